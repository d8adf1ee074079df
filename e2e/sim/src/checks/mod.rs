//! The invariants, and pure checks of a run's `History` against them.

pub mod history;
mod isolation;
pub mod lag;
pub mod leases;
mod ledger;
mod locks;
mod ownership;
pub mod quorum;
mod records;
#[cfg(feature = "simulation")]
pub mod reload;
pub mod restorable;
pub mod status;
#[cfg(test)]
mod tests;
pub mod volumes;
pub mod waits;

use std::time::Duration;

use serde::{Deserialize, Serialize};

use self::history::History;
pub use self::isolation::check_isolated;
pub use self::ledger::check_tasks;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, derive_more::Display)]
pub enum Invariant {
    #[display("no acknowledged write is lost")]
    Durability,
    #[display("a create whose error says that nothing was done has no effect")]
    Rejection,
    #[display("a client retries a call until its deadline, and no longer")]
    Deadline,
    #[display("no delay, backoff, lease, timeout, TTL or retention ends early")]
    EarlyTimer,
    #[display("each of a store's timers ends on time, even if the store is idle")]
    LateTimer,
    #[display("a task is completed once, and never runs afterwards")]
    SettledOnce,
    #[display("a FIFO group is delivered in order")]
    Order,
    #[display("a lease never ends early unless its holder ends it")]
    Lease,
    #[display("records are linearizable")]
    Linearizability,
    #[display("an add is applied once, and a follower read sees it")]
    Counters,
    #[display("a transaction over tasks and records has all its effects or none")]
    Atomicity,
    #[display("a lock has one holder, and an earlier holder cannot write under it")]
    Locks,
    #[display("a watch reports every changed record, in order")]
    Watches,
    #[display("a schedule creates one task per tick, or one for all ticks that it has missed")]
    Schedules,
    #[display("a unique key has at most one unfinished task")]
    UniqueTasks,
    #[display("all copies of a store have the same state at the same log index")]
    Agreement,
    #[display("status reports members that differ within five minutes, and no others")]
    Divergence,
    #[display("a term has at most one leader")]
    SingleLeader,
    #[display("a leader changes the membership only after it has committed an entry of its term")]
    MembershipChange,
    #[display("a member without a quorum rejects writes before they time out")]
    FailFast,
    #[display("only one store serves a namespace")]
    SingleOwner,
    #[display("no action of the operator costs a store its quorum")]
    Quorum,
    #[display("no eviction that the disruption budget allows costs a store its quorum")]
    DisruptionBudget,
    #[display("a member that is twice as fast as the writes catches up within ten snapshots")]
    CatchUp,
    #[display("a member that is promoted, or relied on in a rolling update, lags by at most 2 s")]
    Lag,
    #[display("one sick member pauses creates, claims and settles for at most 5 s")]
    Failover,
    #[display("a member that stays sick is named in status, and is replaced")]
    Replacement,
    #[display(
        "a lost member is replaced after `replacement.after`, and a stalled one after at least a minute"
    )]
    ReplacementWait,
    #[display("at most `maxPerHour` lost members are replaced, and status says so")]
    ReplacementLimit,
    #[display("a brief failover does not change `Ready`, and a disk counts as stalled for 30 s")]
    GracePeriod,
    #[display("a recovery from quorum loss is offered after 30 s, and never forced")]
    RecoveryOffer,
    #[display(
        "a failover waits 30 s for a seal, and a recreated store two minutes for its predecessor"
    )]
    TakeoverWait,
    #[display("if all disks are slow, the store serves, and keeps its members and its leader")]
    SlowDisks,
    #[display("a store that cannot commit is not Ready after a minute")]
    Readiness,
    #[display("status names a hung disk within 30 s")]
    HungDisk,
    #[display("a stalled leader hands over within 5 s, or 10 s if it has stalled before")]
    Handover,
    #[display("no member is replaced while the store cannot commit")]
    HeldReplacement,
    #[display("a new member is not discarded while it loads or replays")]
    NewMember,
    #[display("with onDrain: Replace, each drained member is replaced at once")]
    Drains,
    #[display("a store regains its spread after a zone outage")]
    Zones,
    #[display("a follower that lags by under ten seconds throttles nobody")]
    Throttle,
    #[display("autoscaling counts on memory only once the container has it")]
    Autoscaling,
    #[display("a backup with a manifest has all its parts")]
    WholeBackups,
    #[display("retention keeps the newest backups, and the log after them")]
    Retention,
    #[display("every point that status or the heartbeat calls restorable is in the bucket")]
    RestoreWindow,
    #[display("a restored or recreated store has the newest data in the bucket, or is stalled")]
    Recovery,
    #[display(
        "a store repairs a bucket that it could not be recovered from, and reports a successor"
    )]
    Vigilance,
    #[display("no process panics, exits or finds its disk damaged without a cause")]
    NoCrash,
    #[display(
        "a step runs only with the results of all earlier ones, a cancel holds, and a group keeps to its limits"
    )]
    Workflows,
    #[display("the store makes progress once faults stop")]
    Liveness,
    #[display("a seed replays exactly")]
    Determinism,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct Violation {
    pub invariant: Invariant,
    /// `None` means at the end of the run.
    pub at: Option<Duration>,
    pub detail: String,
}

impl Invariant {
    pub fn broken(self, detail: impl Into<String>) -> Violation {
        Violation {
            invariant: self,
            at: None,
            detail: detail.into(),
        }
    }

    fn broken_at(self, at: Duration, detail: String) -> Violation {
        let at = Some(at);
        Violation {
            at,
            ..self.broken(detail)
        }
    }
}

/// Returns the earliest violation of safety.
pub fn check(history: &History) -> Result<(), Violation> {
    let checks = [
        ledger::check_completions,
        ledger::check_rejections,
        ledger::check_order,
        leases::check,
        locks::check,
        records::check,
        records::check_freshness,
        ownership::check_single_owner,
        ownership::check_lossless,
    ];
    let violations = checks.iter().filter_map(|check| check(history).err());
    violations.min_by_key(|it| it.at).map_or(Ok(()), Err)
}
