//! Progress output: one timed line per step on stderr, and a heartbeat every 10 s during a long step.

use anyhow::{Context, Result};
use std::sync::Mutex;
use std::time::{Duration, Instant};

const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(10);
/// Shorter steps are left out of the time summary.
const SUMMARY_THRESHOLD: Duration = Duration::from_secs(5);

/// The long steps of this run, in order of completion.
static SPENT: Mutex<Vec<(String, Duration)>> = Mutex::new(Vec::new());

/// Runs a step. Its name is added as context to any error.
pub async fn step<T>(name: &str, work: impl Future<Output = Result<T>>) -> Result<T> {
    let start = Instant::now();
    tokio::pin!(work);
    let mut ticks =
        tokio::time::interval_at((start + HEARTBEAT_INTERVAL).into(), HEARTBEAT_INTERVAL);
    loop {
        tokio::select! {
            done = &mut work => {
                let word = if done.is_ok() { "" } else { "  FAILED" };
                say(&format!("{}{word}", row(name, start.elapsed())));
                spent(name, start.elapsed());
                return done.with_context(|| name.to_owned());
            }
            _ = ticks.tick() => say(&format!("… {name}, {:.0} s so far", start.elapsed().as_secs_f64())),
        }
    }
}

pub fn spent(name: &str, time: Duration) {
    if time >= SUMMARY_THRESHOLD {
        let mut spent = SPENT.lock().expect("no holder panics");
        spent.push((name.to_owned(), time));
    }
}

/// One line per long step. Concurrent steps add up to more than the total.
pub fn time_summary() -> String {
    let spent = SPENT.lock().expect("no holder panics");
    let rows = spent.iter().map(|(name, time)| row(name, *time) + "\n");
    rows.collect()
}

fn row(name: &str, time: Duration) -> String {
    format!("{name:<52} {:>6.1} s", time.as_secs_f64())
}

pub fn say(text: &str) {
    eprintln!("  {text}");
}
