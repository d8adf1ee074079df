//! Clients that send their next request as soon as the last one is answered, and what they measure.

use std::time::{Duration, Instant};

use anyhow::Result;
use hdrhistogram::Histogram;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// How long the clients work before their steps count.
const WARM_UP: Duration = Duration::from_secs(1);
/// Pause after a failed step.
const ERROR_PAUSE: Duration = Duration::from_millis(50);
/// Longest latency that is recorded, in microseconds: two minutes.
const LATENCY_US_MAX: u64 = 120_000_000;

/// A client that repeats one step, at the same time as many others.
pub trait Client: Send + 'static {
    fn step(&mut self) -> impl Future<Output = Result<Step>> + Send;
}

/// The result of one step.
pub struct Step {
    pub tasks: u64,
    /// Duration of the call that is measured.
    pub took: Duration,
}

/// The figures of all clients.
pub struct Measured {
    /// Tasks of all steps.
    pub tasks: u64,
    pub elapsed: Duration,
    /// Processor time that the servers used meanwhile.
    pub processor: Duration,
    pub latency_us: Histogram<u64>,
    pub errors: u64,
    /// The first error, for people.
    pub error: Option<String>,
    /// When each step ended, and how long its call took.
    pub steps: Vec<(Instant, Duration)>,
    /// When the clients were told to stop.
    pub ended: Instant,
}

impl Measured {
    fn new() -> Measured {
        Measured {
            tasks: 0,
            elapsed: Duration::ZERO,
            processor: Duration::ZERO,
            latency_us: latencies_us(),
            errors: 0,
            error: None,
            steps: Vec::new(),
            ended: Instant::now(),
        }
    }

    fn add(&mut self, other: Measured) {
        self.tasks += other.tasks;
        self.latency_us
            .add(other.latency_us)
            .expect("all histograms have the same bounds");
        self.errors += other.errors;
        self.error = self.error.take().or(other.error);
        self.steps.extend(other.steps);
    }

    pub fn per_second(&self) -> f64 {
        self.tasks as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns the processor time of the servers for 1,000 tasks, in milliseconds.
    pub fn processor_ms_per_1000(&self) -> f64 {
        match self.tasks {
            0 => 0.0,
            tasks => self.processor.as_secs_f64() * 1e6 / tasks as f64,
        }
    }

    /// Returns the steps per second between two moments.
    pub fn steps_per_second(&self, from: Instant, to: Instant) -> f64 {
        let times = self.steps.iter().map(|(at, _)| *at);
        let counted = times.filter(|at| (from..to).contains(at)).count();
        counted as f64 / (to - from).as_secs_f64()
    }

    /// Returns the longest time in which no step ended, between `from` and the end.
    pub fn longest_gap(&self, from: Instant) -> Duration {
        let steps = self.steps.iter().map(|(at, _)| *at);
        longest_gap(from, steps.collect(), self.ended)
    }
}

/// Returns an empty histogram of latencies in microseconds.
pub fn latencies_us() -> Histogram<u64> {
    Histogram::new_with_max(LATENCY_US_MAX, 3).expect("the bounds are in order")
}

fn longest_gap(from: Instant, mut steps: Vec<Instant>, ended: Instant) -> Duration {
    steps.retain(|at| *at > from && *at < ended);
    steps.extend([from, ended]);
    steps.sort();
    let gaps = steps.windows(2).map(|pair| pair[1] - pair[0]);
    gaps.max().unwrap_or_default()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Phase {
    Warm,
    Counts,
    Over,
}

/// Lets the clients work for `time`, after a second that does not count. `servers` are the processes whose processor
/// time is measured.
pub async fn run_for(
    clients: Vec<impl Client>,
    time: Duration,
    servers: &[u32],
) -> Result<Measured> {
    let wait = async {
        tokio::time::sleep(time).await;
        Ok(())
    };
    Ok(run_during(clients, Phase::Warm, servers, wait).await?.0)
}

/// Lets the clients work for `before` and while `event` runs; all of it counts. Also returns the event's result and when
/// the event began.
pub async fn run_around<T>(
    clients: Vec<impl Client>,
    before: Duration,
    event: impl Future<Output = Result<T>>,
) -> Result<(Measured, T, Instant)> {
    let later = async {
        tokio::time::sleep(before).await;
        Ok((Instant::now(), event.await?))
    };
    let (measured, (from, happened)) = run_during(clients, Phase::Counts, &[], later).await?;
    Ok((measured, happened, from))
}

/// Starts the clients in the `first` phase, and counts their steps while `event` runs.
async fn run_during<T>(
    clients: Vec<impl Client>,
    first: Phase,
    servers: &[u32],
    event: impl Future<Output = Result<T>>,
) -> Result<(Measured, T)> {
    let phase = watch::Sender::new(first);
    let start = |client| run(client, phase.subscribe());
    let mut running: JoinSet<_> = clients.into_iter().map(start).collect();
    if first == Phase::Warm {
        tokio::time::sleep(WARM_UP).await;
        phase.send_replace(Phase::Counts);
    }
    let (begin, used) = (Instant::now(), processor_time(servers));
    let happened = event.await?;
    phase.send_replace(Phase::Over);
    let mut all = Measured::new();
    all.elapsed = all.ended - begin;
    all.processor = processor_time(servers) - used;
    while let Some(one) = running.join_next().await {
        all.add(one?);
    }
    Ok((all, happened))
}

async fn run(mut client: impl Client, phase: watch::Receiver<Phase>) -> Measured {
    let mut seen = Measured::new();
    while *phase.borrow() != Phase::Over {
        let step = client.step().await;
        if step.is_err() {
            // Without a pause, refused clients would take processor time from the servers.
            tokio::time::sleep(ERROR_PAUSE).await;
        }
        // A step counts if it ends in time. The step that the start cuts in two makes up for the one that the end
        // cuts in two.
        if *phase.borrow() != Phase::Counts {
            continue;
        }
        match step {
            Ok(Step { tasks, took }) => {
                seen.tasks += tasks;
                seen.latency_us.saturating_record(took.as_micros() as u64);
                seen.steps.push((Instant::now(), took));
            }
            Err(error) => {
                seen.errors += 1;
                seen.error.get_or_insert_with(|| format!("{error:#}"));
            }
        }
    }
    seen
}

/// Returns the processor time that these processes have used so far, the kernel's on their behalf included.
fn processor_time(processes: &[u32]) -> Duration {
    const TICKS_A_SECOND: u64 = 100;
    let ticks = |pid: &u32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // The second field is the program's name in brackets; the 14th and 15th are the times.
        let fields = stat.rsplit(')').next().unwrap_or_default();
        let times = fields.split_whitespace().skip(11).take(2);
        times
            .filter_map(|ticks| ticks.parse::<u64>().ok())
            .sum::<u64>()
    };
    let ticks: u64 = processes.iter().map(ticks).sum();
    Duration::from_millis(ticks * 1_000 / TICKS_A_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_never_comes_back_has_its_gap_until_the_end() {
        let start = Instant::now();
        let at = |ms| start + Duration::from_millis(ms);
        let steps = || [5, 400, 990].map(at).to_vec();
        let gap = |ended| longest_gap(at(1_000), steps(), at(ended));
        assert_eq!(gap(6_000), Duration::from_secs(5));
        let mut later = steps();
        later.extend([at(1_700), at(1_800)]);
        let gap = longest_gap(at(1_000), later, at(2_000));
        assert_eq!(gap, Duration::from_millis(700));
    }
}
