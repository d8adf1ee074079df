//! All replicated data, in persistent (copy-on-write) maps. A clone costs a few pointers and is unaffected by later
//! changes, so snapshots are written from one.

use std::borrow::Cow;
use std::sync::Arc;

use imbl::OrdMap;

use super::extras::Extra;
use super::{RecordTables, Row, RowCounts, RowsHash, Table, TaskTable};
use crate::model::{
    AccessRow, CapacityRow, GroupRow, GroupWindowRow, Meta, Name, NamespaceId, Ownership,
    PayloadFacts, QueueId, QueueRow, Quotas, ScheduleRow, SealRow, Seq, SettingsRow, TakeoverRow,
    TurnRow,
};

#[derive(Debug, Clone, Default)]
pub struct Tables {
    pub meta: Meta,
    pub namespaces: OrdMap<NamespaceId, Name>,
    pub queues: OrdMap<QueueId, Arc<QueueRow>>,
    pub tasks: TaskTable,
    /// Only for queues that have settings.
    pub settings: OrdMap<QueueId, Arc<SettingsRow>>,
    /// Each group's position in the fair queuing rotation.
    pub turns: Table<TurnRow>,
    pub group_windows: Table<GroupWindowRow>,
    pub groups: Table<GroupRow>,
    pub records: RecordTables,
    pub schedules: Table<ScheduleRow>,
    /// `None` disables authorization.
    pub access: Option<Arc<AccessRow>>,
    /// `None` if the store does not allow takeover.
    pub takeover: Option<Arc<TakeoverRow>>,
    /// Set in a promoted standby until its access rules are set.
    pub awaits_access: bool,
    /// `None` if the store has never taken part in a split.
    pub ownership: Option<Arc<Ownership>>,
    /// By the number of their successor record.
    pub seals: OrdMap<u32, SealRow>,
    /// `None` until the leader has set the budgets. The fixed limits apply until then.
    pub capacity: Option<CapacityRow>,
    pub quotas: Arc<Quotas>,
}

impl Tables {
    /// All rows in load order.
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let tasks = self.tasks.values();
        self.namespace_and_queue_rows()
            .chain(tasks.map(|row| Row::Task(Cow::Borrowed(row))))
            .chain(self.tasks.extras(Extra::Key))
            .chain(self.records.rows())
            .chain(self.settings())
            .chain(self.tasks.extras(Extra::Links))
            .chain(self.turns.all())
            .chain(self.tasks.extras(Extra::LegacyChildren))
            .chain(self.schedules.all())
            .chain(self.tasks.extras(Extra::Errors))
            .chain(self.tasks.extras(Extra::Details))
            .chain(self.store_rows())
            .chain(self.tasks.extras(Extra::LegacyStep))
            .chain(self.groups.all())
            .chain(self.group_windows.all())
            .chain(self.tasks.extras(Extra::LegacyWorkflow))
            .chain(self.tasks.extras(Extra::Step))
    }

    /// The few rows that belong to the store as a whole.
    fn store_rows(&self) -> impl Iterator<Item = Row<'_>> {
        let access = self.access.as_deref().map(Cow::Borrowed);
        let takeover = self.takeover.as_deref().map(Cow::Borrowed);
        let ownership = self.ownership.as_deref().map(Cow::Borrowed);
        let rows = [
            access.map(Row::Access),
            takeover.map(Row::Takeover),
            self.awaits_access.then_some(Row::AwaitsAccess),
            ownership.map(Row::Ownership),
        ];
        let seals = self.seals.values().copied().map(Row::Seal);
        let quotas = (self.quotas.patterns() > 0).then(|| Cow::Borrowed(&*self.quotas));
        let capacity = [self.capacity.map(Row::Capacity), quotas.map(Row::Quotas)];
        let rows = rows.into_iter().flatten().chain(seals);
        rows.chain(capacity.into_iter().flatten())
    }

    fn settings(&self) -> impl Iterator<Item = Row<'_>> {
        let settings = self.settings.values();
        settings.map(|row| Row::Settings(Cow::Borrowed(row)))
    }

    /// These rows are few enough to be rehashed every time.
    pub fn namespace_and_queue_rows(&self) -> impl Iterator<Item = Row<'_>> {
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

    pub fn payload(&self, seq: u64) -> Option<PayloadFacts> {
        self.tasks.get(Seq(seq))?.payload()
    }

    /// Describes all stored payloads, in `seq` order.
    pub fn payloads(&self) -> impl Iterator<Item = PayloadFacts> {
        self.tasks.values().filter_map(|row| row.payload())
    }

    /// The state hash. Most tables maintain their sums incrementally, so the cost is linear in the number of queues.
    pub fn hash(&self) -> u128 {
        let mut rows = RowsHash::new(&self.meta);
        self.namespace_and_queue_rows()
            .chain(self.settings())
            .chain(self.store_rows())
            .for_each(|row| rows.row(&row));
        let sums = [
            rows.sum(),
            self.tasks.hash(),
            self.records.hash,
            self.turns.hash(),
            self.group_windows.hash(),
            self.groups.hash(),
            self.schedules.hash(),
        ];
        sums.into_iter().fold(0, u128::wrapping_add)
    }

    /// Recomputes `hash` from all rows, ignoring the cached sums.
    pub fn rehash(&self) -> u128 {
        let mut rows = RowsHash::new(&self.meta);
        self.rows().for_each(|row| rows.row(&row));
        rows.sum()
    }
}
