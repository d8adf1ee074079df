//! What clients saw and members applied, in true time. A call without a response is absent: its outcome is unknown.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use crds::MemberId;

use super::quorum::Member;
use super::restorable::Archive;
use super::{Invariant, Violation};
use crate::faults::Fault;

#[derive(Default)]
pub struct History {
    /// In the order in which they returned.
    pub calls: Vec<Call>,
    /// When a worker first tried to settle a task, by task id and lease token.
    pub settles_sent: BTreeMap<(String, u64), Duration>,
    /// When the holder of a lock tried to release it, by lease token.
    pub releases_sent: BTreeMap<u64, Duration>,
    /// The incarnation that first got the queue settings, by store and namespace.
    pub configured_in: BTreeMap<(&'static str, &'static str), u16>,
    /// The creates whose error says that nothing was done, by task id, and when.
    pub rejections: BTreeMap<String, Duration>,
    /// The creation times with which each task id was delivered.
    pub creation_times: BTreeMap<String, BTreeSet<u64>>,
    /// How many tasks each incarnation reports as evicted.
    evictions: BTreeMap<u16, usize>,
    /// By incarnation and log index. The bucket keeps incarnations unique across all stores.
    entries: BTreeMap<(u16, u64), Entry>,
    /// When each entry was first applied.
    pub applied_at: BTreeMap<(u16, u64), Duration>,
    /// By incarnation and term.
    pub leaders: BTreeMap<(u16, u64), MemberId>,
    /// The incarnations and terms of which an entry was applied.
    committed_terms: BTreeSet<(u16, u64)>,
    /// When each revision first existed on any member.
    revisions: BTreeMap<u64, Duration>,
    /// Where each incarnation but the first came from.
    pub origins: BTreeMap<u16, Origin>,
    /// In the order in which they began.
    pub faults: Vec<Injected>,
    /// By the name of their pod.
    pub members: BTreeMap<String, Member>,
    /// The revision that each pod has applied. It is recorded only in runs whose faults cannot cause sudden lag.
    pub applied_by: Option<BTreeMap<String, u64>>,
    /// The index and the voter sets of each incarnation's last applied membership.
    pub voters: BTreeMap<u16, (u64, Vec<Vec<u64>>)>,
    /// By incarnation.
    pub archives: BTreeMap<u16, Archive>,
}

pub struct Injected {
    pub site: &'static str,
    pub during: Range<Duration>,
    pub kind: Fault,
}

#[derive(Debug, Clone)]
pub struct Call {
    /// Each site has one store, of the same name.
    pub store: &'static str,
    pub namespace: &'static str,
    pub sent: Duration,
    pub returned: Duration,
    pub revision: u64,
    pub result: Response,
}

#[derive(Debug, Clone)]
pub enum Response {
    Created {
        id: String,
        /// Empty outside the FIFO queue.
        group: String,
    },
    Claimed {
        id: String,
        token: u64,
        lease: Duration,
    },
    Completed {
        id: String,
        token: u64,
    },
    Wrote {
        key: &'static str,
        value: String,
        /// The revision that a compare-and-set required.
        replaced: Option<u64>,
    },
    /// An acquire or an extend. The call's revision is the lease token.
    Locked {
        lease: Duration,
    },
    WroteLocked {
        token: u64,
    },
    Read {
        key: &'static str,
        value: String,
        /// The record's revision, or 0 if it is missing.
        version: u64,
    },
}

/// The state after a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Entry {
    pub term: u64,
    pub revision: u64,
    pub hash: u128,
    pub wall_time_ms: u64,
}

#[derive(Debug, Clone)]
pub struct Origin {
    pub parent: u16,
    /// The parent's last revision that this incarnation has.
    pub revision: u64,
    /// The namespaces that the parent must stop serving.
    pub taken_over: &'static [&'static str],
    pub is_lossless: bool,
}

pub fn incarnation(revision: u64) -> u16 {
    (revision >> 48) as u16
}

impl Call {
    pub fn incarnation(&self) -> u16 {
        incarnation(self.revision)
    }

    pub fn is_write(&self) -> bool {
        !matches!(self.result, Response::Read { .. })
    }
}

impl History {
    /// Records that a member, standby or restore has applied an entry.
    pub fn applied(
        &mut self,
        (incarnation, index): (u16, u64),
        entry: Entry,
        now: Duration,
    ) -> Result<(), Violation> {
        self.revisions.entry(entry.revision).or_insert(now);
        self.applied_at.entry((incarnation, index)).or_insert(now);
        self.committed_terms.insert((incarnation, entry.term));
        let first = *self.entries.entry((incarnation, index)).or_insert(entry);
        let detail = || {
            format!(
                "entry {index} of incarnation {incarnation} gave {first:x?}, and now {entry:x?}"
            )
        };
        (first == entry)
            .then_some(())
            .ok_or_else(|| Invariant::Agreement.broken(detail()))
    }

    /// Records that a member leads, and that the newest membership in its log is from `membership_term`.
    pub fn leading(
        &mut self,
        member: MemberId,
        term: u64,
        membership_term: u64,
    ) -> Result<(), Violation> {
        let (key, number) = ((member.incarnation(), term), member.number());
        let first = *self.leaders.entry(key).or_insert(member);
        if first != member {
            let detail = format!("m{} and m{number} both lead in term {term}", first.number());
            return Err(Invariant::SingleLeader.broken(detail));
        }
        if membership_term == term && !self.committed_terms.contains(&key) {
            let detail = format!("m{number} has appended a membership in term {term}");
            return Err(Invariant::MembershipChange.broken(detail));
        }
        Ok(())
    }

    pub fn evicted(&mut self, incarnation: u16, tasks: usize) {
        let total = self.evictions.entry(incarnation).or_default();
        *total = tasks.max(*total);
    }

    /// A restored store inherits the count.
    pub fn evicted_tasks(&self, incarnation: u16) -> usize {
        self.evictions.get(&incarnation).copied().unwrap_or(0)
    }

    /// Only finished tasks may be evicted, so a worker must have tried to settle this one by then.
    pub fn may_be_evicted(&self, id: &str, by: Duration) -> bool {
        !self.evictions.is_empty() && self.was_settle_sent(id, by)
    }

    pub fn was_settle_sent(&self, id: &str, by: Duration) -> bool {
        let leases = (id.to_owned(), 0)..=(id.to_owned(), u64::MAX);
        self.settles_sent.range(leases).any(|(_, sent)| *sent <= by)
    }

    /// Eviction frees a task's id, so a late attempt of its create makes a second task.
    pub fn was_created_again(&self, id: &str) -> bool {
        self.creation_times.get(id).is_some_and(|it| it.len() > 1)
            && self.may_be_evicted(id, Duration::MAX)
    }

    pub fn entry(&self, incarnation: u16, index: u64) -> Option<Entry> {
        self.entries.get(&(incarnation, index)).copied()
    }

    /// The index and time of each entry that advanced the store's clock.
    pub fn entry_times(&self, incarnation: u16) -> impl Iterator<Item = (u64, u64)> {
        let entries = self
            .entries
            .range((incarnation, 0)..=(incarnation, u64::MAX));
        let pairs = entries.clone().zip(entries.skip(1));
        pairs.filter_map(|((_, before), ((_, index), entry))| {
            (entry.wall_time_ms > before.wall_time_ms).then_some((*index, entry.wall_time_ms))
        })
    }

    /// When a later revision first existed.
    pub fn outdated_at(&self, revision: u64) -> Option<Duration> {
        self.revisions
            .range(revision + 1..)
            .next()
            .map(|(_, at)| *at)
    }

    pub fn has_clock_jumped(&self) -> bool {
        self.faults.iter().any(|it| it.kind == Fault::ClockJump)
    }

    /// The earliest time at which the call can have taken effect.
    pub fn effective_at(&self, call: &Call) -> Duration {
        let applied = self.revisions.range(call.revision..).next();
        applied.map_or(call.sent, |(_, at)| call.sent.max(*at))
    }

    /// Whether this incarnation must have the write with this revision.
    pub fn includes(&self, current: u16, revision: u64) -> bool {
        incarnation(revision) == current
            || self.origins.get(&current).is_some_and(|origin| {
                revision <= origin.revision && self.includes(origin.parent, revision)
            })
    }
}

impl std::fmt::Display for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Call {
            store,
            namespace,
            sent,
            returned,
            result,
            ..
        } = self;
        let (incarnation, revision) = (self.incarnation(), self.revision << 16 >> 16);
        write!(
            f,
            "{result:?} ({store}/{namespace}, revision {incarnation}:{revision}, {sent:.3?} to {returned:.3?})"
        )
    }
}
