//! Closed-loop clients, which send a request as soon as the previous one returns, and their measurements.

use std::time::{Duration, Instant};

use anyhow::Result;
use hdrhistogram::Histogram;
use tokio::sync::watch;
use tokio::task::JoinSet;

const WARM_UP: Duration = Duration::from_secs(1);
const ERROR_BACKOFF: Duration = Duration::from_millis(50);
/// Two minutes.
const LATENCY_US_MAX: u64 = 120_000_000;

/// A client that repeats one step, concurrently with others.
pub trait Client: Send + 'static {
    fn step(&mut self) -> impl Future<Output = Result<Step>> + Send;
}

pub struct Step {
    pub tasks: u64,
    /// Duration of the call that is measured.
    pub took: Duration,
}

/// Lets the clients take turns, one in each `interval`. Latency counts from when a step was due, so that a stall counts
/// for all that it delays.
pub fn paced(clients: Vec<impl Client>, interval: Duration) -> Vec<impl Client> {
    let (start, count) = (Instant::now(), clients.len() as u32);
    let paced = clients.into_iter().zip(0..).map(|(client, number)| Paced {
        client,
        due: start + interval * number,
        interval: interval * count,
    });
    paced.collect()
}

struct Paced<C> {
    client: C,
    due: Instant,
    interval: Duration,
}

impl<C: Client> Client for Paced<C> {
    async fn step(&mut self) -> Result<Step> {
        tokio::time::sleep_until(self.due.into()).await;
        let late = self.due.elapsed();
        self.due += self.interval;
        let Step { tasks, took } = self.client.step().await?;
        Ok(Step {
            tasks,
            took: late + took,
        })
    }
}

/// The measurements of all clients.
pub struct Measured {
    pub tasks: u64,
    pub elapsed: Duration,
    /// CPU time of the servers.
    pub cpu: Duration,
    pub latency_us: Histogram<u64>,
    pub errors: u64,
    pub error: Option<String>,
    /// When each step ended, and how long its call took.
    pub steps: Vec<(Instant, Duration)>,
    pub ended: Instant,
}

impl Measured {
    fn new() -> Measured {
        Measured {
            tasks: 0,
            elapsed: Duration::ZERO,
            cpu: Duration::ZERO,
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
            .expect("all histograms have the same range");
        self.errors += other.errors;
        self.error = self.error.take().or(other.error);
        self.steps.extend(other.steps);
    }

    pub fn per_second(&self) -> f64 {
        self.tasks as f64 / self.elapsed.as_secs_f64()
    }

    /// Returns the servers' CPU time per 1,000 tasks.
    pub fn cpu_ms_per_1000(&self) -> f64 {
        match self.tasks {
            0 => 0.0,
            tasks => self.cpu.as_secs_f64() * 1e6 / tasks as f64,
        }
    }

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

pub fn latencies_us() -> Histogram<u64> {
    Histogram::new_with_max(LATENCY_US_MAX, 3).expect("the limits are valid")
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
    WarmUp,
    Measuring,
    Done,
}

/// Runs the clients for `time`, after a warm-up. `servers` are the PIDs whose CPU time is measured.
pub async fn run_for(
    clients: Vec<impl Client>,
    time: Duration,
    servers: &[u32],
) -> Result<Measured> {
    let wait = async {
        tokio::time::sleep(time).await;
        Ok(())
    };
    Ok(run_during(clients, Phase::WarmUp, servers, wait).await?.0)
}

/// Runs the clients for `before` and then during `event`, without a warm-up. Also returns the event's result and start
/// time.
pub async fn run_around<T>(
    clients: Vec<impl Client>,
    before: Duration,
    event: impl Future<Output = Result<T>>,
) -> Result<(Measured, T, Instant)> {
    let later = async {
        tokio::time::sleep(before).await;
        Ok((Instant::now(), event.await?))
    };
    let (measured, (from, result)) = run_during(clients, Phase::Measuring, &[], later).await?;
    Ok((measured, result, from))
}

/// Starts the clients in the `first` phase and measures them during `event`.
async fn run_during<T>(
    clients: Vec<impl Client>,
    first: Phase,
    servers: &[u32],
    event: impl Future<Output = Result<T>>,
) -> Result<(Measured, T)> {
    let phase = watch::Sender::new(first);
    let start = |client| run(client, phase.subscribe());
    let mut running: JoinSet<_> = clients.into_iter().map(start).collect();
    if first == Phase::WarmUp {
        tokio::time::sleep(WARM_UP).await;
        phase.send_replace(Phase::Measuring);
    }
    let (begin, used) = (Instant::now(), cpu_time(servers));
    let result = event.await?;
    phase.send_replace(Phase::Done);
    let mut all = Measured::new();
    all.elapsed = all.ended - begin;
    all.cpu = cpu_time(servers) - used;
    while let Some(one) = running.join_next().await {
        all.add(one?);
    }
    Ok((all, result))
}

async fn run(mut client: impl Client, phase: watch::Receiver<Phase>) -> Measured {
    let mut measured = Measured::new();
    while *phase.borrow() != Phase::Done {
        let step = client.step().await;
        if step.is_err() {
            // Otherwise rejected clients would spin and take CPU from the servers.
            tokio::time::sleep(ERROR_BACKOFF).await;
        }
        // A step counts if it ends during the measurement. The partial steps at both ends cancel out.
        if *phase.borrow() != Phase::Measuring {
            continue;
        }
        match step {
            Ok(Step { tasks, took }) => {
                measured.tasks += tasks;
                measured
                    .latency_us
                    .saturating_record(took.as_micros() as u64);
                measured.steps.push((Instant::now(), took));
            }
            Err(error) => {
                measured.errors += 1;
                measured.error.get_or_insert_with(|| format!("{error:#}"));
            }
        }
    }
    measured
}

/// Returns the bytes that these processes have written to disk, without those that were deleted before write-back.
pub fn written_bytes(processes: &[u32]) -> std::io::Result<u64> {
    let of = |pid| {
        let text = std::fs::read_to_string(format!("/proc/{pid}/io"))?;
        let number = |name| {
            text.lines()
                .find_map(|line| line.strip_prefix(name)?.parse::<u64>().ok())
        };
        let both = number("write_bytes: ").zip(number("cancelled_write_bytes: "));
        let (written, cancelled) = both.ok_or(std::io::ErrorKind::InvalidData)?;
        Ok(written.saturating_sub(cancelled))
    };
    processes.iter().map(of).sum()
}

/// Returns the user and system CPU time of these processes.
pub fn cpu_time(processes: &[u32]) -> Duration {
    const TICKS_PER_SECOND: u64 = 100;
    let ticks = |pid: &u32| {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
        // The second field is the process name in parentheses. Fields 14 and 15 are the times.
        let fields = stat.rsplit(')').next().unwrap_or_default();
        let times = fields.split_whitespace().skip(11).take(2);
        times
            .filter_map(|ticks| ticks.parse::<u64>().ok())
            .sum::<u64>()
    };
    let ticks: u64 = processes.iter().map(ticks).sum();
    Duration::from_millis(ticks * 1_000 / TICKS_PER_SECOND)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_gap_counts_until_the_end() {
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
