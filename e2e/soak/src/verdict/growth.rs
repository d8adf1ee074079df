//! Decides whether a measurement keeps growing.
//!
//! The samples after the warm-up are split into windows. The level of a window is its 10th percentile, which a leak
//! raises but bursts and faults do not. The trend is the median slope between all pairs of windows (Theil–Sen).
//!
//! A measurement grows if three quarters of those slopes would exceed its tolerance over the whole run. So a longer run
//! finds a slower leak, and a single step, which separates only half of the pairs, is not growth.

use std::ops::Range;
use std::time::Duration;

use derive_more::Display;

/// Longer than all retention periods of the workload, and than the three minutes that transaction results are kept.
const WARM_UP_MIN: Duration = Duration::from_mins(4);
const WINDOWS_MIN: usize = 4;
const WINDOWS_MAX: u32 = 24;
/// Longer than the period of the large payloads and of the backups.
const WINDOW_MIN: Duration = Duration::from_secs(85);
const WINDOW_SAMPLES_MIN: usize = 8;

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
pub enum Metric {
    /// The resident set size: the live heap, what the allocator retains, code and stacks.
    #[display("memory (MiB)")]
    Memory,
    #[display("live heap (MiB)")]
    Heap,
    /// What the state charges against its memory budget.
    #[display("state (MiB)")]
    State,
    #[display("standby's live heap (MiB)")]
    StandbyHeap,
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
    pub const ALL: [Metric; 9] = [
        Metric::Memory,
        Metric::Heap,
        Metric::State,
        Metric::StandbyHeap,
        Metric::Disk,
        Metric::Bucket,
        Metric::OpenFiles,
        Metric::Threads,
        Metric::Latency,
    ];

    /// The rise from this level over the whole run that still counts as noise.
    fn tolerance(self, level: f64) -> f64 {
        match self {
            // Each new peak leaves the allocator with more pages.
            Metric::Memory => (level * 0.25).max(32.0),
            // The state holds the last minute's tasks, which are fewer on a busy machine.
            Metric::Heap | Metric::State | Metric::StandbyHeap => 4.0,
            // Snapshots and backups are larger if they coincide with a burst of large payloads.
            Metric::Disk | Metric::Bucket => 64.0,
            Metric::OpenFiles | Metric::Threads => 4.0,
            Metric::Latency => level.max(20.0),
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

#[derive(Debug)]
pub struct Window {
    pub time: Range<Duration>,
    pub level: f64,
}

#[derive(Debug)]
pub struct Trend {
    pub windows: Vec<Window>,
    /// The median level.
    pub level: f64,
    pub per_hour: f64,
    pub is_growing: bool,
}

/// Returns `None` if there are too few samples.
pub fn judge(metric: Metric, samples: &[Sample]) -> Option<Trend> {
    let windows = windows(metric, samples)?;
    let hours = |time: Duration| time.as_secs_f64() / 3_600.0;
    let mut slopes = Vec::new();
    for (index, later) in windows.iter().enumerate() {
        let slope = |it: &Window| (later.level - it.level) / hours(later.time.end - it.time.end);
        slopes.extend(windows[..index].iter().map(slope));
    }
    let (first, last) = (windows.first()?, windows.last()?);
    let rise = percentile(&mut slopes, 25) * hours(last.time.end - first.time.start);
    // Fewer windows are more likely to line up by chance.
    let tolerance = metric.tolerance(first.level) * f64::from(WINDOWS_MAX) / windows.len() as f64;
    Some(Trend {
        level: percentile(&mut Vec::from_iter(windows.iter().map(|it| it.level)), 50),
        per_hour: percentile(&mut slopes, 50),
        is_growing: rise > tolerance,
        windows,
    })
}

/// Leaves out windows with too few samples, up to a quarter of them.
fn windows(metric: Metric, samples: &[Sample]) -> Option<Vec<Window>> {
    let end = samples.last()?.at;
    let warm_up = WARM_UP_MIN.max(end / 6);
    let judged = end.checked_sub(warm_up)?;
    let count = WINDOWS_MAX.min(judged.div_duration_f64(WINDOW_MIN) as u32);
    let start = |number: u32| warm_up + judged * number / count;
    let window = |number: u32| {
        let time = start(number)..start(number + 1);
        let within = samples.iter().filter(|it| time.contains(&it.at));
        let mut values = Vec::from_iter(within.filter_map(|it| it.get(metric)));
        let level = (values.len() >= WINDOW_SAMPLES_MIN).then(|| percentile(&mut values, 10))?;
        Some(Window { time, level })
    };
    let windows = Vec::from_iter((0..count).filter_map(window));
    (windows.len() >= WINDOWS_MIN.max(count as usize * 3 / 4)).then_some(windows)
}

fn percentile(values: &mut [f64], percent: usize) -> f64 {
    values.sort_by(f64::total_cmp);
    values[values.len() * percent / 100]
}

#[cfg(test)]
mod tests {
    use fastrand::Rng;

    use super::*;

    /// Judges a run with a sample every five seconds. `value` takes the time in minutes.
    fn run(
        metric: Metric,
        minutes: u64,
        mut value: impl FnMut(f64) -> Option<f64>,
    ) -> Option<Trend> {
        let sample = |number: u64| Sample {
            at: Duration::from_secs(number * 5),
            values: [value(number as f64 / 12.0); Metric::ALL.len()],
        };
        judge(metric, &Vec::from_iter((1..=minutes * 12).map(sample)))
    }

    fn grows(metric: Metric, minutes: u64, mut value: impl FnMut(f64) -> f64) -> bool {
        run(metric, minutes, |at| Some(value(at)))
            .unwrap()
            .is_growing
    }

    fn sawtooth(minute: f64) -> f64 {
        200.0 + 80.0 * (minute / 1.1).fract()
    }

    /// Adds 7 MiB in each quarter of the time after the warm-up.
    fn leak(minutes: u64, at: f64) -> f64 {
        7.0 * 4.0 * at / (minutes as f64 * 5.0 / 6.0)
    }

    /// A noisy heap with this added to it must pass, and must fail with a leak.
    fn neither_fails_nor_hides_a_leak(extra: impl Fn(f64, &mut Rng) -> Option<f64>) {
        for (seed, leaks) in (0..20).flat_map(|seed| [(seed, false), (seed, true)]) {
            let mut rng = Rng::with_seed(seed);
            let heap = |at: f64| {
                let leaked = if leaks { leak(150, at) } else { 0.0 };
                Some(sawtooth(at) + 10.0 * rng.f64() + extra(at, &mut rng)? + leaked)
            };
            let trend = run(Metric::Heap, 150, heap).unwrap();
            assert_eq!(trend.is_growing, leaks, "seed {seed}: {trend:?}");
        }
    }

    #[test]
    fn a_leak_of_7_mib_per_quarter_fails_however_long_the_run() {
        for minutes in [30, 90, 150, 720] {
            let heap = |at| Some(sawtooth(at) + leak(minutes, at));
            let trend = run(Metric::Heap, minutes, heap).unwrap();
            let error = trend.per_hour / leak(minutes, 60.0) - 1.0;
            assert!(trend.is_growing && error.abs() < 0.2, "{trend:?}");
        }
    }

    #[test]
    fn a_leak_fails_even_if_it_starts_late_or_comes_in_steps() {
        assert!(grows(Metric::Heap, 150, |at| leak(150, at.max(75.0))));
        assert!(grows(Metric::Heap, 150, |at| 7.0 * (at / 30.0).floor()));
    }

    #[test]
    fn every_measurement_can_grow() {
        for metric in Metric::ALL {
            assert!(!grows(metric, 90, sawtooth), "{metric}");
            assert!(grows(metric, 90, |at| 5.0 + at), "{metric}");
        }
    }

    #[test]
    fn noise_neither_fails_nor_hides_a_leak() {
        // Bursts affect a third of the samples, and get worse.
        neither_fails_nor_hides_a_leak(|at, rng| Some(f64::from(rng.u8(..3) == 0) * 10.0 * at));
        // A cache keeps its size for minutes.
        neither_fails_nor_hides_a_leak(|at, _| Some(6.0 * Rng::with_seed(at as u64 / 7).f64()));
    }

    #[test]
    fn warm_up_neither_fails_nor_hides_a_leak() {
        for change in [-150.0, 150.0] {
            neither_fails_nor_hides_a_leak(|at, _| Some(change * (-at / 9.0).exp()));
        }
    }

    /// The measured processes never restart. They send snapshots to those that do, and drop their buffers for them.
    #[test]
    fn restarts_of_peers_neither_fail_nor_hide_a_leak() {
        neither_fails_nor_hides_a_leak(|at, _| match at {
            60.0..72.0 => None,
            25.0..31.0 | 144.0.. => Some(100.0),
            _ if at % 13.0 < 0.2 => Some(-150.0),
            _ => Some(0.0),
        });
    }

    #[test]
    fn a_single_step_is_not_growth() {
        for minute in (30..150).step_by(5) {
            let heap = |at: f64| sawtooth(at) + 50.0 * f64::from(at > minute.into());
            assert!(!grows(Metric::Heap, 150, heap), "{minute}");
        }
    }

    #[test]
    fn too_few_samples_are_not_judged() {
        for minutes in [0, 1, 4, 9] {
            assert!(run(Metric::Heap, minutes, Some).is_none());
        }
        assert!(grows(Metric::Heap, 10, |at| 10.0 * at));
        assert!(run(Metric::Heap, 90, |at| (at < 60.0).then_some(at)).is_none());
    }
}
