//! Builds a state from the rows of a snapshot. Any inconsistent row rejects the whole snapshot.

use std::sync::Arc;

use super::state::State;
use crate::format::{InvalidSnapshot, Row};
use crate::index::{IdAllocator, SEQ_MAX};
use crate::model::{
    AccessRow, Feature, Limits, Meta, Name, NamespaceId, QueueId, QueueRow, RecordRow, Seq,
    SettingsRow, TaskRow, WriteRow,
};
use crate::queue::intern_texts;

macro_rules! bail_invalid {
    ($($reason:tt)+) => {
        return Err(InvalidSnapshot(format!($($reason)+)))
    };
}

/// Takes rows in the order of `Tables::rows`.
pub struct Loader {
    state: State,
}

impl Loader {
    pub fn new(meta: Meta, limits: Limits) -> Loader {
        let mut state = State::with_limits(limits);
        state.tables.meta = meta;
        Loader { state }
    }

    pub fn row(&mut self, row: Row<'_>) -> Result<(), InvalidSnapshot> {
        let state = &mut self.state;
        let tables = &state.tables;
        match row {
            Row::Namespace(id, name) => return self.namespace(id, name),
            Row::Queue(row) => return self.queue(row.into_owned()),
            Row::Task(row) => return self.task(row.into_owned()),
            Row::Record(row) => return self.record(row.into_owned()),
            Row::Compacted(namespace, revision) => return self.compacted(namespace, revision),
            Row::Write(row) => return self.write(row.into_owned()),
            Row::NamespaceWrite(namespace, row) => {
                return self.write(WriteRow {
                    namespace: Some(namespace),
                    ..row.into_owned()
                });
            }
            Row::Capacity(_) if tables.capacity.is_some() => {
                bail_invalid!("the capacity row is duplicated");
            }
            Row::Capacity(row) => state.set_capacity(row),
            Row::Quotas(row) => state.tables.quotas = Arc::new(row.into_owned()),
            Row::Settings(row) => return self.settings(row.into_owned()),
            Row::Access(row) => return self.access(row.into_owned()),
            Row::Takeover(row) => {
                let row = Arc::new(row.into_owned());
                if state.tables.takeover.replace(row).is_some() {
                    bail_invalid!("the takeover row is duplicated");
                }
            }
            Row::Seal(row) => {
                if state.tables.seals.insert(row.record, row).is_some() {
                    bail_invalid!("the row of seal {} is duplicated", row.record);
                }
            }
            Row::AwaitsAccess => state.tables.awaits_access = true,
            Row::Ownership(_) if tables.ownership.is_some() => {
                bail_invalid!("the ownership row is duplicated");
            }
            Row::Ownership(row) => state.set_ownership(row.into_owned()),
            Row::Turn(row) => {
                let queue = state.index.queues.get(row.queue.0 as usize);
                let group = queue.and_then(|queue| queue.groups.get(&row.group));
                tables.turns.check_next(&row, group.is_some())?;
                state.set_turn(row.into_owned());
            }
            Row::GroupWindow(row) => {
                let queue = state.index.queues.get(row.queue.0 as usize);
                let has_limit =
                    queue.is_some() && state.group_rate(row.queue, &row.group).is_some();
                tables.group_windows.check_next(&row, has_limit)?;
                state.set_group_window(row.into_owned());
            }
            Row::Group(row) => {
                let is_valid = tables.queues.contains_key(&row.queue) && !row.is_default();
                tables.groups.check_next(&row, is_valid)?;
                state.set_group(row.into_owned());
            }
            Row::Schedule(row) => {
                let is_known = state.is_valid_row(row.namespace, row.revision);
                tables.schedules.check_next(&row, is_known)?;
                state.put_schedule(row.into_owned());
            }
            Row::Key(seq, _)
            | Row::Links { seq, .. }
            | Row::LegacyChildren(seq, _)
            | Row::Errors(seq, _)
            | Row::StartedErrors(seq, ..)
            | Row::Details(seq, _)
            | Row::LegacyStep(seq, _)
            | Row::LegacyWorkflow(seq, _)
            | Row::Step(seq, _) => return self.extra(seq, row),
        }
        Ok(())
    }

    /// Verifies the state hash and returns the state.
    pub fn finish(mut self, hash: u128) -> Result<State, InvalidSnapshot> {
        let found = self.state.hash();
        if found != hash {
            bail_invalid!("state hash mismatch: computed {found:032x}, expected {hash:032x}");
        }
        self.state.retain_all_results();
        for queue in 0..self.state.index.queues.len() as u32 {
            self.state.update_overfull(QueueId(queue));
        }
        let namespaces: Vec<NamespaceId> = self.state.tables.namespaces.keys().copied().collect();
        for namespace in namespaces {
            self.state.index_if_empty(namespace);
        }
        Ok(self.state)
    }

    fn namespace(&mut self, id: NamespaceId, name: Name) -> Result<(), InvalidSnapshot> {
        if !self.is_next(&self.state.index.namespace_allocator, id.0)
            || self.state.index.namespace(&name).is_some()
        {
            bail_invalid!("namespace {id} {name} is out of order or duplicated");
        }
        self.state.index.add_namespace(id, name.clone());
        self.state.tables.namespaces.insert(id, name);
        Ok(())
    }

    fn queue(&mut self, row: QueueRow) -> Result<(), InvalidSnapshot> {
        let is_next = self.is_next(&self.state.index.queue_allocator, row.id.0);
        let State { tables, index, .. } = &mut self.state;
        let known = tables.namespaces.contains_key(&row.namespace);
        if !is_next || !known || index.queue(row.namespace, &row.name).is_some() {
            bail_invalid!(
                "queue {} {} is out of order, duplicated or in an unknown namespace",
                row.id,
                row.name
            );
        }
        index.add_queue(row.id, row.namespace, row.name.clone());
        tables.queues.insert(row.id, Arc::new(row));
        Ok(())
    }

    fn task(&mut self, mut row: TaskRow) -> Result<(), InvalidSnapshot> {
        // They follow in rows of their own.
        row.extras = None;
        let clock_goes_back = self.state.feature_level().has(Feature::DelayClock);
        let State { tables, index, .. } = &mut self.state;
        let last = tables.tasks.last();
        let (last, last_ms) = last.map_or_else(Default::default, |row| (row.seq, row.created_ms));
        let queue = index.queues.get_mut(row.queue.0 as usize);
        let Some(queue) = queue.filter(|queue| !queue.is_none()) else {
            bail_invalid!("task {} refers to unknown queue {}", row.seq, row.queue);
        };
        row.texts = intern_texts(&mut queue.texts, &row.texts.kind, &row.texts.content_type);
        let namespace = queue.namespace;
        if row.seq <= last
            || row.seq.0 > tables.meta.last_seq.min(SEQ_MAX)
            || (row.created_ms < last_ms && !clock_goes_back)
            || index.task(&tables.tasks, namespace, &row.id).is_some()
        {
            bail_invalid!("task {} {} is out of order or duplicated", row.seq, row.id);
        }
        self.state.insert(row);
        Ok(())
    }

    fn extra(&mut self, seq: Seq, mut row: Row<'_>) -> Result<(), InvalidSnapshot> {
        let state = &mut self.state;
        let Some(queue) = state.row(seq).map(|task| task.queue) else {
            bail_invalid!("a row of task {seq} is orphaned");
        };
        match &mut row {
            Row::Links { group, .. } => {
                *group = group.take().map(|it| state.shared_group_name(queue, it))
            }
            Row::StartedErrors(.., starts) => starts
                .iter_mut()
                .for_each(|it| state.worker_names.share(it)),
            _ => {}
        }
        state
            .amend_extras(seq, |extras| extras.load(seq, row))
            .unwrap_or(Ok(()))
    }

    fn record(&mut self, row: RecordRow) -> Result<(), InvalidSnapshot> {
        if !self.state.is_valid_row(row.namespace, row.revision) || self.state.has_row(&row) {
            bail_invalid!(
                "record {} is duplicated, or has an unknown namespace or a future revision",
                row.key()
            );
        }
        self.state.add_row(row);
        Ok(())
    }

    fn compacted(&mut self, namespace: NamespaceId, revision: u64) -> Result<(), InvalidSnapshot> {
        let compacted = &self.state.tables.records.compacted;
        if !self.state.is_valid_row(namespace, revision) || compacted.contains_key(&namespace) {
            bail_invalid!(
                "the compacted revision of namespace {namespace} is duplicated or in the future"
            );
        }
        self.state.set_compacted(namespace, revision);
        Ok(())
    }

    fn write(&mut self, row: WriteRow) -> Result<(), InvalidSnapshot> {
        let before = self.state.tables.records.writes.back();
        let is_newer = before.is_none_or(|before| before.revision < row.revision);
        // The namespace itself may have been removed.
        let namespaces_max = self.state.limits.namespaces_max;
        let is_possible = row
            .namespace
            .is_none_or(|id| (id.0 as usize) < namespaces_max);
        if !is_newer || !is_possible || row.revision > self.state.revision() {
            bail_invalid!(
                "write {} is out of order or has an invalid namespace",
                row.revision
            );
        }
        self.state.add_recent_write(row);
        Ok(())
    }

    fn settings(&mut self, row: SettingsRow) -> Result<(), InvalidSnapshot> {
        let queue = row.queue;
        let tables = &self.state.tables;
        if !tables.queues.contains_key(&queue) || tables.settings.contains_key(&queue) {
            bail_invalid!("the settings of queue {queue} are duplicated or orphaned");
        }
        self.state.set_settings(row);
        Ok(())
    }

    fn access(&mut self, row: AccessRow) -> Result<(), InvalidSnapshot> {
        match self.state.tables.access.replace(Arc::new(row)) {
            None => Ok(()),
            Some(_) => Err(InvalidSnapshot("the access rules are duplicated".into())),
        }
    }

    /// Whether `number` may be the next id. Up to feature level 4 ids are never freed, so there are no gaps.
    fn is_next(&self, numbers: &IdAllocator, number: u32) -> bool {
        // Each gap takes memory. Ids are reused, so a valid one is well below this.
        let end = self.state.limits.queues_max + self.state.limits.namespaces_max;
        match self.state.feature_level().has(Feature::RemoveEmptyQueues) {
            false => number == numbers.end(),
            true => number >= numbers.end() && (number as usize) < end,
        }
    }
}

impl State {
    /// Whether the namespace exists and the revision is not in the future.
    fn is_valid_row(&self, namespace: NamespaceId, revision: u64) -> bool {
        let is_known = self.tables.namespaces.contains_key(&namespace);
        is_known && revision <= self.revision()
    }
}
