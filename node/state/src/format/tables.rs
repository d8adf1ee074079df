//! Everything the log has decided, in persistent maps: a copy costs a few pointers and stays as it was
//! while the state goes on. A snapshot is written from such a copy.

use std::borrow::Cow;
use std::sync::Arc;

use imbl::OrdMap;

use super::hash::RowsHash;
use super::record_tables::RecordTables;
use super::row::{Row, RowCounts};
use super::table::Table;
use super::task_table::TaskTable;
use crate::model::{
    AccessRow, DetailsRow, ErrorsRow, LinksRow, Meta, Name, NamespaceId, ParentRow, PayloadFacts,
    QueueId, QueueRow, ScheduleRow, Seq, SettingsRow, TurnRow, UniqueKeyRow,
};

#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub meta: Meta,
    pub namespaces: OrdMap<NamespaceId, Name>,
    pub queues: OrdMap<QueueId, Arc<QueueRow>>,
    pub tasks: TaskTable,
    /// The unique keys of tasks that have one, by their `seq`.
    pub keys: Table<UniqueKeyRow>,
    /// The rules of those queues that have any, by queue.
    pub rules: OrdMap<QueueId, Arc<SettingsRow>>,
    /// The groups and parents of tasks, by their `seq`.
    pub links: Table<LinksRow>,
    /// The turns of groups, by queue and group.
    pub turns: Table<TurnRow>,
    pub parents: Table<ParentRow>,
    /// The errors of the last attempts of tasks that have failed, by their `seq`.
    pub errors: Table<ErrorsRow>,
    /// Labels, limits of time and the like of tasks that have any, by their `seq`.
    pub details: Table<DetailsRow>,
    /// Sum of the hashes of the rows in `tasks`.
    pub(crate) tasks_hash: u128,
    pub records: RecordTables,
    /// The schedules by namespace and name.
    pub schedules: Table<ScheduleRow>,
    /// The rules of access, if the store has any.
    pub access: Option<Arc<AccessRow>>,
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
            .chain(self.links.all())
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

    pub fn counts(&self) -> RowCounts {
        RowCounts {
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
            self.links.hash(),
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
