//! Charges a task for its rows in other tables, and counts evictions.

use super::state::State;
use crate::model::{DetailsRow, Direction, Evicted, NamespaceId, Seq, charge};

impl DetailsRow {
    pub(crate) fn charge(&self) -> u64 {
        charge::details(&self.details, &self.progress)
    }
}

impl State {
    /// The charge of a task's unique key, links, details, count of children and role in a workflow.
    pub(crate) fn extra_bytes(&self, seq: Seq) -> u64 {
        let tables = &self.tables;
        let links = tables.links.get(&seq);
        let charges = [
            tables
                .keys
                .get(&seq)
                .map(|row| charge::unique_key(&row.key)),
            links.map(|row| charge::links(row.group.as_deref().unwrap_or_default())),
            tables.details.get(&seq).map(|row| row.charge()),
            tables.parents.get(&seq).map(|_| charge::PARENT_BYTES),
            tables.steps.get(&seq).map(|_| charge::STEP_BYTES),
            tables.workflows.get(&seq).map(|_| charge::WORKFLOW_BYTES),
        ];
        charges.into_iter().flatten().sum()
    }

    /// Accounts for a change to one of the rows that `extra_bytes` covers.
    pub(super) fn recharge(&mut self, seq: Seq, before: u64, after: u64) {
        if before != after
            && let Some(row) = self.tables.tasks.get(seq)
        {
            let part = self.index.part_of(row);
            self.index
                .charge(Direction::Remove, row.queue, part, before);
            self.index.charge(Direction::Add, row.queue, part, after);
        }
    }

    pub(crate) fn count_eviction(&mut self, owner: Option<NamespaceId>, what: Evicted) {
        if let Some(capacity) = &mut self.tables.capacity {
            capacity.evicted[what as usize] += 1;
            self.evictions.entry(owner).or_default()[what as usize] += 1;
        }
    }
}
