//! Everything the log has decided, in persistent maps: a copy costs a few pointers and stays as it was
//! while the state goes on. A snapshot is written from such a copy.

use std::borrow::Cow;
use std::sync::Arc;

use imbl::OrdMap;
use serde::{Deserialize, Serialize};

use super::access::row::AccessRow;
use super::clocks::{DelayTime, LeaseTime, WallTime};
use super::hash::RowsHash;
use super::id::Name;
use super::numbers::{NamespaceId, QueueId, Seq};
use super::record::table::Records;
use super::row::{Counts, PayloadFacts, Row};
use super::schedule::row::ScheduleRow;
use super::table::Table;
use super::task::details::DetailsRow;
use super::task::errors::ErrorsRow;
use super::task::groups::TurnRow;
use super::task::queue::QueueRow;
use super::task::rows::TaskRows;
use super::task::rules::RulesRow;
use super::task::tie::{ParentRow, TieRow};
use super::task::unique::KeyRow;

#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub meta: Meta,
    pub namespaces: OrdMap<NamespaceId, Name>,
    pub queues: OrdMap<QueueId, Arc<QueueRow>>,
    pub tasks: TaskRows,
    /// The unique keys of tasks that have one, by their `seq`.
    pub keys: Table<KeyRow>,
    /// The rules of those queues that have any, by queue.
    pub rules: OrdMap<QueueId, Arc<RulesRow>>,
    /// The groups and parents of tasks, by their `seq`.
    pub ties: Table<TieRow>,
    /// The turns of groups, by queue and group.
    pub turns: Table<TurnRow>,
    pub parents: Table<ParentRow>,
    /// The errors of the last attempts of tasks that have failed, by their `seq`.
    pub errors: Table<ErrorsRow>,
    /// Labels, limits of time and the like of tasks that have any, by their `seq`.
    pub details: Table<DetailsRow>,
    /// Sum of the hashes of the rows in `tasks`.
    pub(super) tasks_hash: u128,
    pub records: Records,
    /// The schedules by namespace and name.
    pub schedules: Table<ScheduleRow>,
    /// The rules of access, if the store has any.
    pub access: Option<Arc<AccessRow>>,
}

/// The clocks and counters of the whole store. Persisted as `old/meta.rs` says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Meta {
    pub lease_time_ms: LeaseTime,
    pub wall_time_ms: WallTime,
    pub feature_level: u32,
    /// The revision of the last entry applied, with the incarnation in the high bits.
    pub revision: u64,
    pub last_seq: u64,
    /// The highest member number ever given.
    pub members_reserved_to: u64,
    /// The last reservations, so that a retried one gets the same numbers.
    pub reservations: Vec<Reservation>,
    /// The sum of all steps ahead of the wall time. It never goes back, so a record that has ended does not return.
    /// Persisted from feature level 2 on.
    pub delay_time_ms: DelayTime,
    /// The revision at which the last namespace was forgotten. Whoever followed its records has to list them again.
    /// Persisted from feature level 5 on.
    pub namespace_forgotten: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reservation {
    pub operation_id: String,
    pub members: Vec<u64>,
}

impl Default for Meta {
    fn default() -> Meta {
        Meta {
            lease_time_ms: LeaseTime(0),
            wall_time_ms: WallTime(0),
            feature_level: 1,
            revision: 0,
            last_seq: 0,
            members_reserved_to: 0,
            reservations: Vec::new(),
            delay_time_ms: DelayTime(0),
            namespace_forgotten: 0,
        }
    }
}

impl Meta {
    /// The wall time at which the delay time will be this.
    pub fn wall_time_at(&self, delay_time_ms: DelayTime) -> WallTime {
        let ahead = self.wall_time_ms.after(delay_time_ms.0);
        WallTime(ahead.0.saturating_sub(self.delay_time_ms.0))
    }
}

impl Tables {
    /// Every row, in the order in which they are loaded.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let tasks = self.tasks.values();
        self.few()
            .chain(tasks.map(|row| Row::Task(Cow::Borrowed(row))))
            .chain(self.keys.all())
            .chain(self.records.rows())
            .chain(self.rules())
            .chain(self.ties.all())
            .chain(self.turns.all())
            .chain(self.parents.all())
            .chain(self.schedules.all())
            .chain(self.errors.all())
            .chain(self.details.all())
            .chain(self.access())
    }

    fn access(&self) -> impl Iterator<Item = Row<'_>> {
        let row = self.access.iter();
        row.map(|row| Row::Access(Cow::Borrowed(row)))
    }

    fn rules(&self) -> impl Iterator<Item = Row<'_>> {
        let rules = self.rules.values();
        rules.map(|row| Row::Rules(Cow::Borrowed(row)))
    }

    /// The rows of namespaces and queues, which are few enough to be hashed as a whole each time.
    pub fn few(&self) -> impl Iterator<Item = Row<'_>> {
        let namespaces = self.namespaces.iter();
        let queues = self.queues.values();
        namespaces
            .map(|(id, name)| Row::Namespace(*id, name.clone()))
            .chain(queues.map(|row| Row::Queue(Cow::Borrowed(row))))
    }

    pub fn counts(&self) -> Counts {
        Counts {
            namespaces: self.namespaces.len() as u64,
            queues: self.queues.len() as u64,
            tasks: self.tasks.len() as u64,
        }
    }

    /// The facts of a task's payload, while the store holds it.
    pub fn payload(&self, seq: u64) -> Option<PayloadFacts> {
        self.tasks.get(Seq(seq))?.payload()
    }

    /// All payloads that the store holds, in the order of their tasks.
    pub fn payloads(&self) -> impl Iterator<Item = PayloadFacts> {
        self.tasks.values().filter_map(|row| row.payload())
    }

    /// Hash of everything here. Rows of tasks and records are summed as they change; queues, names and the rest are
    /// added now, so it costs the number of queues.
    pub fn hash(&self) -> u128 {
        let mut rows = RowsHash::default();
        rows.meta(&self.meta);
        self.few()
            .chain(self.rules())
            .chain(self.access())
            .for_each(|row| rows.row(&row));
        let sums = [
            rows.sum(),
            self.tasks_hash,
            self.records.hash,
            self.keys.hash(),
            self.ties.hash(),
            self.turns.hash(),
            self.parents.hash(),
            self.schedules.hash(),
            self.errors.hash(),
            self.details.hash(),
        ];
        sums.into_iter().fold(0, u128::wrapping_add)
    }

    /// Computes `hash` from the rows, trusting no hash kept.
    pub fn rehash(&self) -> u128 {
        let mut rows = RowsHash::default();
        rows.meta(&self.meta);
        self.rows().for_each(|row| rows.row(&row));
        rows.sum()
    }
}
