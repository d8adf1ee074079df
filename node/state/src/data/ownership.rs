//! Stores which namespaces the store serves, and deletes the rows of the others.

use std::sync::Arc;

use super::state::State;
use crate::model::{Name, NamespaceId, Ownership, Pattern, Rejection, SettingsRow};

impl State {
    /// `None` if the store has never taken part in a split.
    pub fn ownership(&self) -> Option<&Arc<Ownership>> {
        self.tables.ownership.as_ref()
    }

    /// A copy of the ownership to change, even if the store has no such row yet.
    pub fn ownership_or_all(&self) -> Ownership {
        self.tables
            .ownership
            .as_deref()
            .cloned()
            .unwrap_or_default()
    }

    /// The number of the last successor record that the state includes, or 0.
    pub fn last_successor_record(&self) -> u32 {
        self.ownership().map_or(0, |row| row.last_record)
    }

    pub(crate) fn check_owner(&self, namespace: &Name) -> Result<(), Rejection> {
        self.ownership().map_or(Ok(()), |row| row.check(namespace))
    }

    pub(crate) fn owns(&self, namespace: NamespaceId) -> bool {
        self.ownership().is_none_or(|row| {
            let name = self.tables.namespaces.get(&namespace);
            name.is_some_and(|name| row.owns(name))
        })
    }

    pub(crate) fn set_ownership(&mut self, row: Ownership) {
        self.tables.ownership = Some(Arc::new(row));
        self.index_due_schedules();
    }

    /// The namespaces in the state that match the pattern, owned or not.
    pub fn namespaces_matching<'a>(
        &'a self,
        pattern: &'a Pattern,
    ) -> impl Iterator<Item = (&'a Name, NamespaceId)> {
        let from = self.index.namespaces_from(pattern.text());
        from.take_while(|(name, _)| pattern.covers(name.as_str()))
    }

    /// Deletes up to `rows_max` tasks, queues, schedules and records. Returns whether the namespace is gone.
    pub(crate) fn delete_namespace_rows(&mut self, id: NamespaceId, rows_max: usize) -> bool {
        let is_gone = (0..rows_max).any(|_| !self.delete_first_row(id));
        match is_gone {
            true => self.remove_namespace(id),
            false => self.index_if_empty(id),
        }
        is_gone
    }

    /// Returns false if there is none.
    fn delete_first_row(&mut self, id: NamespaceId) -> bool {
        let queue = self.index.queues_from(id, "").next().map(|(_, id)| id);
        if let Some(queue) = queue {
            let first = self.index.queues[queue].tasks.after(0).next();
            match first {
                Some(seq) => self.delete_with_workflow(seq),
                None if self.index.queues[queue].groups.has_overrides() => {
                    self.reset_groups(queue, 1)
                }
                None => self.set_settings(SettingsRow {
                    queue,
                    ..SettingsRow::default()
                }),
            }
            return true;
        }
        if let Some(name) = self.first_schedule(id).cloned() {
            return self.take_schedule(id, &name).is_some();
        }
        let records = &self.tables.records;
        let record = records.live.in_namespace(id).next();
        let record = record.or_else(|| records.tombstones.in_namespace(id).next());
        let record = record.cloned();
        record.is_some_and(|row| self.take_row(&row).is_some())
    }
}
