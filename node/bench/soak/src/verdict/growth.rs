//! Decides whether a measurement keeps growing.
//!
//! The samples after the warm-up are split into four windows. The level of a window is its lower quartile, which a leak
//! raises but bursts and faults do not. A measurement grows if every level exceeds the previous one by more than a
//! tolerance. So a single step, or a curve that flattens, is not growth.

use std::time::Duration;

use derive_more::Display;

/// Longer than all retention periods of the workload, and than the three minutes that transaction results are kept.
const WARM_UP_MIN: Duration = Duration::from_mins(4);
const WINDOWS: usize = 4;
/// Longer than the period of the large payloads and of the backups.
const WINDOW_MIN: Duration = Duration::from_secs(85);
const WINDOW_SAMPLES_MIN: usize = 8;

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
pub enum Metric {
    #[display("memory (MiB)")]
    Memory,
    #[display("disk (MiB)")]
    Disk,
    #[display("bucket (MiB)")]
    Bucket,
    #[display("open files")]
    OpenFiles,
    #[display("threads")]
    Threads,
    #[display("p99 latency (ms)")]
    Latency,
}

impl Metric {
    pub const ALL: [Metric; 6] = [
        Metric::Memory,
        Metric::Disk,
        Metric::Bucket,
        Metric::OpenFiles,
        Metric::Threads,
        Metric::Latency,
    ];

    /// The rise from this level to the next that still counts as noise.
    fn tolerance(self, level: f64) -> f64 {
        match self {
            Metric::Memory => (level * 0.03).max(8.0),
            // Snapshots and backups are larger if they coincide with a burst of large payloads.
            Metric::Disk | Metric::Bucket => (level * 0.1).max(32.0),
            Metric::OpenFiles | Metric::Threads => 2.0,
            Metric::Latency => (level * 0.3).max(5.0),
        }
    }
}

#[derive(Clone, Copy, Debug)]
pub struct Sample {
    pub at: Duration,
    /// In the order of `Metric::ALL`. `None` if the measurement was not available.
    pub values: [Option<f64>; Metric::ALL.len()],
}

impl Sample {
    pub fn get(&self, metric: Metric) -> Option<f64> {
        self.values[metric as usize]
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Growth {
    /// There are too few samples.
    NotJudged,
    Steady([f64; WINDOWS]),
    Growing([f64; WINDOWS]),
}

impl Growth {
    pub fn levels(&self) -> &[f64] {
        match self {
            Growth::NotJudged => &[],
            Growth::Steady(levels) | Growth::Growing(levels) => levels,
        }
    }
}

/// Returns the start and end of each window, or `None` if the run is too short.
pub fn windows(samples: &[Sample]) -> Option<[(Duration, Duration); WINDOWS]> {
    let end = samples.last()?.at;
    let warm_up = WARM_UP_MIN.max(end / 6);
    let length = end.checked_sub(warm_up)? / WINDOWS as u32;
    let start = |window: usize| warm_up + length * window as u32;
    (length >= WINDOW_MIN).then(|| std::array::from_fn(|at| (start(at), start(at + 1))))
}

pub fn judge(metric: Metric, samples: &[Sample]) -> Growth {
    let Some(levels) = levels(metric, samples) else {
        return Growth::NotJudged;
    };
    let rises = |pair: &[f64]| pair[1] - pair[0] > metric.tolerance(pair[0]);
    match levels.windows(2).all(rises) {
        true => Growth::Growing(levels),
        false => Growth::Steady(levels),
    }
}

fn levels(metric: Metric, samples: &[Sample]) -> Option<[f64; WINDOWS]> {
    let mut levels = [0.0; WINDOWS];
    for (level, (from, to)) in levels.iter_mut().zip(windows(samples)?) {
        let within = samples.iter().filter(|it| from < it.at && it.at <= to);
        let mut values: Vec<f64> = within.filter_map(|sample| sample.get(metric)).collect();
        if values.len() < WINDOW_SAMPLES_MIN {
            return None;
        }
        values.sort_by(f64::total_cmp);
        *level = values[values.len() / 4];
    }
    Some(levels)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Judges a run with a sample every five seconds. `value` takes the time in minutes.
    fn run(metric: Metric, minutes: u64, mut value: impl FnMut(f64) -> Option<f64>) -> Growth {
        let sample = |number: u64| Sample {
            at: Duration::from_secs(number * 5),
            values: [value(number as f64 / 12.0); Metric::ALL.len()],
        };
        let samples: Vec<Sample> = (1..=minutes * 12).map(sample).collect();
        judge(metric, &samples)
    }

    fn grows(metric: Metric, mut value: impl FnMut(f64) -> f64) -> bool {
        let growth = run(metric, 90, |minute| Some(value(minute)));
        assert_ne!(growth, Growth::NotJudged);
        matches!(growth, Growth::Growing(_))
    }

    fn sawtooth(minute: f64) -> f64 {
        200.0 + 80.0 * (minute / 1.1).fract()
    }

    #[test]
    fn a_slow_leak_is_found_under_a_sawtooth() {
        assert!(!grows(Metric::Memory, sawtooth));
        assert!(grows(Metric::Memory, |at| sawtooth(at) + 0.6 * at));
        assert!(grows(Metric::Disk, |at| sawtooth(at) + 2.0 * at));
        assert!(grows(Metric::Bucket, |at| sawtooth(at) + 5.0 * at));
        assert!(grows(Metric::OpenFiles, |at| 40.0 + (at / 5.0).floor()));
        assert!(grows(Metric::Threads, |at| 10.0 + (at / 5.0).floor()));
        assert!(grows(Metric::Latency, |at| 5.0 + at));
    }

    #[test]
    fn warm_up_a_step_and_a_flattening_curve_are_not_growth() {
        assert!(!grows(Metric::Memory, |at| 40.0 * at.min(15.0)));
        assert!(!grows(Metric::Memory, |at| match at < 50.0 {
            true => 100.0,
            false => 300.0,
        }));
        assert!(!grows(Metric::Memory, |at| 300.0 - 200.0 * (-at / 15.0).exp()));
    }

    #[test]
    fn latency_spikes_are_not_growth() {
        for seed in 0..100 {
            let mut rng = fastrand::Rng::with_seed(seed);
            // Faults affect half of the samples, and get worse.
            let spiky = |at: f64| match rng.bool() {
                true => 100.0 * at * rng.f64(),
                false => 10.0 + 30.0 * rng.f64(),
            };
            assert!(!grows(Metric::Latency, spiky), "seed {seed}");
        }
    }

    #[test]
    fn too_few_samples_are_not_judged() {
        let steep = |at: f64| Some(100.0 * at);
        for minutes in [0, 1, 9] {
            assert_eq!(run(Metric::Memory, minutes, steep), Growth::NotJudged);
        }
        assert!(matches!(run(Metric::Memory, 10, steep), Growth::Growing(_)));
        let with_gap = |at: f64| steep(at).filter(|_| at < 60.0);
        assert_eq!(run(Metric::Memory, 90, with_gap), Growth::NotJudged);
    }
}
