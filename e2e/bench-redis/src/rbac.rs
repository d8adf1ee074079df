//! `cargo xtask bench-redis --rbac`: measures the cost of authorization, in alternating runs with and without it.

use super::{Options, Run, taskstore};
use anyhow::Result;
use std::path::Path;

/// Total for both configurations.
const RUNS: usize = 10;

pub async fn compare(binary: &Path, options: &Options) -> Result<()> {
    println!(
        "{:>7}  {:<13} {:>9} {:>6} {:>12} {:>14} {:>6} {:>12}",
        "clients", "", "cycles/s", "ratio", "spread", "CPU ms/1,000", "ratio", "spread"
    );
    for clients in &options.clients {
        let (mut open, mut authorized) = (Vec::new(), Vec::new());
        for _ in 0..RUNS / 2 {
            open.push(taskstore(binary, options, *clients, &[]).await?);
            authorized.push(taskstore(binary, options, *clients, &["--rbac"]).await?);
        }
        let of = |runs: &[Run]| {
            [
                Summary::of(runs, |run| run.cycles_per_second),
                Summary::of(runs, |run| run.cpu_ms_per_1000),
            ]
        };
        let [speed, cpu] = of(&open);
        for (name, runs) in [("without RBAC", &open), ("with RBAC", &authorized)] {
            let [own_speed, own_cpu] = of(runs);
            println!(
                "{clients:>7}  {name:<13} {:>9.0} {:>6.3} {:>11.1}% {:>14.0} {:>6.3} {:>11.1}%",
                own_speed.median,
                own_speed.median / speed.median,
                own_speed.spread_percent,
                own_cpu.median,
                own_cpu.median / cpu.median,
                own_cpu.spread_percent,
            );
        }
    }
    Ok(())
}

struct Summary {
    median: f64,
    /// Mean absolute deviation from the median.
    spread_percent: f64,
}

impl Summary {
    fn of(runs: &[Run], metric: fn(&Run) -> f64) -> Summary {
        let mut all: Vec<f64> = runs.iter().map(metric).collect();
        all.sort_by(f64::total_cmp);
        let median = all[all.len() / 2];
        let deviation: f64 = all.iter().map(|one| (one - median).abs()).sum();
        Summary {
            median,
            spread_percent: 100.0 * deviation / median / all.len() as f64,
        }
    }
}
