//! `cargo peers --rules`: what rules of who may do what cost. A store without them and one with them work in turns.

use super::{Settings, Turn, taskstore};
use anyhow::Result;
use std::path::Path;

/// The number of turns of both stores together.
const TURNS: usize = 10;

pub async fn compare(program: &Path, settings: &Settings) -> Result<()> {
    println!(
        "{:>7}  {:<13} {:>9} {:>6} {:>12} {:>14} {:>6} {:>12}",
        "clients", "", "cycles/s", "ratio", "turns differ", "CPU ms/1,000", "ratio", "turns differ"
    );
    for clients in &settings.clients {
        let (mut open, mut ruled) = (Vec::new(), Vec::new());
        for _ in 0..TURNS / 2 {
            open.push(taskstore(program, settings, *clients, &[]).await?);
            ruled.push(taskstore(program, settings, *clients, &["--rules"]).await?);
        }
        let of = |turns: &[Turn]| {
            [
                Figure::of(turns, |turn| turn.cycles_per_second),
                Figure::of(turns, |turn| turn.processor_ms_per_1000),
            ]
        };
        let [speed, processor] = of(&open);
        for (name, turns) in [("without rules", &open), ("with rules", &ruled)] {
            let [own_speed, own_processor] = of(turns);
            println!(
                "{clients:>7}  {name:<13} {:>9.0} {:>6.3} {:>11.1}% {:>14.0} {:>6.3} {:>11.1}%",
                own_speed.median,
                own_speed.median / speed.median,
                own_speed.apart_percent,
                own_processor.median,
                own_processor.median / processor.median,
                own_processor.apart_percent,
            );
        }
    }
    Ok(())
}

/// The median and the spread of a figure, over the turns with the same settings.
struct Figure {
    median: f64,
    /// The mean distance of the turns from their median.
    apart_percent: f64,
}

impl Figure {
    fn of(turns: &[Turn], figure: fn(&Turn) -> f64) -> Figure {
        let mut all: Vec<f64> = turns.iter().map(figure).collect();
        all.sort_by(f64::total_cmp);
        let median = all[all.len() / 2];
        let apart: f64 = all.iter().map(|one| (one - median).abs()).sum();
        Figure {
            median,
            apart_percent: 100.0 * apart / median / all.len() as f64,
        }
    }
}
