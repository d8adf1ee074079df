//! Each timer of a store ends neither early nor late. They first run one by one, so that no write wakes the idle store,
//! and then all at once through each kind of disruption.

mod calls;

use std::ops::Range;
use std::time::Duration;

use clap::ValueEnum;
use futures::future::try_join_all;
use serde_json::json;
use sim_os::now;
use taskstore_api::v1::{self, effect::Effect};
use taskstore_api::{CallError, TaskStoreClient};
use tokio::time::{sleep, timeout};

use self::calls::{Subject, Timer};
use crate::checks::history::Injected;
use crate::checks::leases::TOLERANCE;
use crate::checks::{Invariant, Violation};
use crate::faults::{Fault, Faults};
use crate::kubernetes::Node;
use crate::pick;
use crate::run::history;
use crate::timeline::say;
use crate::user::seconds;
use crate::workload::NAMESPACES;

/// Covers a commit, and the pause between two reads.
const LATENESS_MAX: Duration = Duration::from_millis(1_200);
const RETENTION_MIN: Duration = Duration::from_mins(1);
/// Just under the three minutes for which a store remembers a request id.
const RESEND_AFTER: Duration = Duration::from_secs(178);
/// How long the timers run before a disruption.
const LEAD_TIME: Duration = Duration::from_secs(5);
const FAILOVER_MAX: Duration = Duration::from_secs(5);
/// Longer than any timer.
const OUTAGE: Duration = Duration::from_secs(20);
/// A leader notices within this time that it has no quorum.
const DETECTION: Duration = Duration::from_secs(3);
/// For members to restart, and to elect a leader.
const RESTART_MAX: Duration = Duration::from_secs(15);
const JUMP_MS: i64 = 3_600_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Disruption {
    Failover,
    QuorumLoss,
    LeaderClockAhead,
    /// For good, so it comes last.
    ClocksSetBack,
}

struct Run {
    faults: Faults,
    client: TaskStoreClient,
}

/// A timer that has started.
struct Running<'a> {
    subject: Subject<'a>,
    /// When it may end.
    due: Range<Duration>,
}

pub async fn run() -> Result<(), Violation> {
    let (faults, client) = super::start(pick(&[3, 3, 5]), json!({"after": "1h"})).await?;
    let run = Run { faults, client };
    let all = async {
        let retention = run.start(Timer::Retention, RETENTION_MIN).await?;
        tokio::try_join!(retention.check(), run.one_by_one())?;
        run.disrupt(Disruption::Failover).await?;
        run.disrupt(Disruption::QuorumLoss).await?;
        run.disrupt(Disruption::LeaderClockAhead).await?;
        run.disrupt(Disruption::ClocksSetBack).await
    };
    tokio::try_join!(all, run.resend_transaction()).map(drop)
}

fn short_timers() -> impl Iterator<Item = Timer> {
    let all = Timer::value_variants().iter().copied();
    all.filter(|it| *it != Timer::Retention)
}

fn failed(error: CallError) -> Violation {
    Invariant::Liveness.broken(error.to_string())
}

impl Run {
    async fn start(&self, timer: Timer, length: Duration) -> Result<Running<'_>, Violation> {
        let subject = Subject::new(&self.client, timer);
        let started = subject.start(length).await.map_err(failed)?;
        let jitter = length / 10 * u32::from(timer == Timer::Backoff);
        let due = started.start + length - TOLERANCE..started.end + length + jitter + LATENESS_MAX;
        Ok(Running { subject, due })
    }

    async fn one_by_one(&self) -> Result<(), Violation> {
        for timer in short_timers() {
            self.start(timer, seconds(3..6)).await?.check().await?;
        }
        Ok(())
    }

    async fn disrupt(&self, disruption: Disruption) -> Result<(), Violation> {
        // Times of day move with the clock.
        let is_checked = |timer: &Timer| {
            disruption != Disruption::ClocksSetBack || timer.is_retry() || timer.is_lease()
        };
        let timers = short_timers().filter(is_checked);
        let mut all = try_join_all(timers.map(|it| self.start(it, seconds(15..19)))).await?;
        for running in &mut all {
            let (least, most) = disruption.delay(running.subject.timer);
            running.due = running.due.start + least..running.due.end + most;
        }
        let (store, nodes) = (&self.faults.stores[0], self.faults.stores[0].nodes());
        let fault = async {
            sleep(LEAD_TIME).await;
            say!("{disruption:?}");
            match disruption {
                Disruption::Failover => self.faults.kill(&nodes[..1]),
                Disruption::QuorumLoss => self.faults.power_cycle(&nodes[1..], sleep(OUTAGE)).await,
                Disruption::LeaderClockAhead => {
                    set_clock(&nodes[0], JUMP_MS);
                    sleep(OUTAGE).await;
                    set_clock(&nodes[0], 0);
                }
                Disruption::ClocksSetBack => nodes.iter().for_each(|it| set_clock(it, -JUMP_MS)),
            }
            Ok(())
        };
        tokio::try_join!(fault, try_join_all(all.into_iter().map(Running::check)))?;
        super::recover(store).await
    }

    async fn resend_transaction(&self) -> Result<(), Violation> {
        let add = Effect::Add(v1::Add {
            key: "resent".into(),
            by: 1,
            ..Default::default()
        });
        let request = v1::WriteRequest {
            namespace: NAMESPACES[0].into(),
            request_id: "resent".into(),
            effects: vec![v1::Effect { effect: Some(add) }],
            ..Default::default()
        };
        let first = self.client.write(request.clone()).await.map_err(failed)?;
        sleep(RESEND_AFTER).await;
        let second = self.client.write(request).await.map_err(failed)?;
        let detail =
            format!("a transaction returned {first:?}, and after {RESEND_AFTER:?} {second:?}");
        match first == second {
            true => Ok(()),
            false => Err(Invariant::EarlyTimer.broken(detail)),
        }
    }
}

impl Disruption {
    /// By how much it must, and may, delay the end of a timer.
    fn delay(self, timer: Timer) -> (Duration, Duration) {
        // Leases resume from the last write after a failover, and backoffs after a clock was set back.
        let idle = LEAD_TIME + LATENESS_MAX;
        let idle_lease = idle * u32::from(timer.is_lease() || timer == Timer::Timeout);
        match self {
            Disruption::Failover => (Duration::ZERO, idle_lease + FAILOVER_MAX),
            Disruption::QuorumLoss => (
                (OUTAGE - DETECTION) * u32::from(timer.is_lease()),
                idle_lease + OUTAGE + RESTART_MAX,
            ),
            Disruption::LeaderClockAhead => (Duration::ZERO, Duration::ZERO),
            Disruption::ClocksSetBack => (Duration::ZERO, idle * u32::from(timer.is_retry())),
        }
    }
}

impl Running<'_> {
    async fn check(self) -> Result<(), Violation> {
        let Running { subject, due } = self;
        let timer = subject.timer;
        let Ok(ended) = timeout(due.end.saturating_sub(now()), subject.wait()).await else {
            let detail = format!("{timer:?} was due within {due:.3?}, and has not ended");
            return Err(Invariant::LateTimer.broken(detail));
        };
        ended.map_err(failed)?;
        if now() < due.start {
            let detail = format!(
                "{timer:?} was due within {due:.3?}, and ended by {:.3?}",
                now()
            );
            return Err(Invariant::EarlyTimer.broken(detail));
        }
        subject.clean_up().await.map_err(failed)
    }
}

fn set_clock(node: &Node, offset_ms: i64) {
    history().faults.push(Injected {
        site: node.site,
        during: now()..now(),
        kind: Fault::ClockJump,
    });
    node.machine.set_clock_offset_ms(offset_ms);
}
