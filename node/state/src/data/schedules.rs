//! Stores schedules.

use std::collections::btree_map::Entry;
use std::sync::Arc;

use super::state::State;
use crate::model::{
    DelayTime, Direction, Name, NamespaceId, Part, ScheduleRow, WallTime, charge, queue_of_schedule,
};

impl State {
    pub(crate) fn first_schedule(&self, namespace: NamespaceId) -> Option<&Name> {
        let first = (namespace, Name::unchecked(""));
        let ((of, name), _) = self.tables.schedules.range(first..).next()?;
        (*of == namespace).then_some(name)
    }

    pub fn schedule(&self, namespace: &Name, name: &Name) -> Option<&Arc<ScheduleRow>> {
        let namespace = self.index.namespace(namespace)?;
        self.tables.schedules.get(&(namespace, name.clone()))
    }

    /// Inserts or replaces a schedule.
    pub(crate) fn put_schedule(&mut self, row: ScheduleRow) {
        self.take_schedule(row.namespace, &row.name);
        self.charge_schedule(Direction::Add, &row);
        let index = &mut self.schedule_index;
        if row.next_ms != WallTime::NONE {
            index.due.insert(due_entry(&row));
        }
        if let Some(queue) = queue_of_schedule(&row.definition) {
            let names = index.by_queue.entry((row.namespace, queue)).or_default();
            names.insert(row.name.clone());
        }
        self.tables.schedules.set(row, &mut self.scratch);
    }

    /// Schedules in other stores' namespaces keep their rows, but are never due.
    pub(crate) fn index_due_schedules(&mut self) {
        let rows = self.tables.schedules.values();
        let due = rows.filter(|row| row.next_ms != WallTime::NONE && self.owns(row.namespace));
        self.schedule_index.due = due.map(|row| due_entry(row)).collect();
    }

    pub(crate) fn take_schedule(
        &mut self,
        namespace: NamespaceId,
        name: &Name,
    ) -> Option<Arc<ScheduleRow>> {
        let key = (namespace, name.clone());
        let row = self.tables.schedules.take(&key, &mut self.scratch)?;
        self.charge_schedule(Direction::Remove, &row);
        let index = &mut self.schedule_index;
        index.due.remove(&due_entry(&row));
        if let Some(queue) = queue_of_schedule(&row.definition)
            && let Entry::Occupied(mut names) = index.by_queue.entry((namespace, queue))
        {
            names.get_mut().remove(name);
            if names.get().is_empty() {
                names.remove();
            }
        }
        Some(row)
    }

    fn charge_schedule(&mut self, direction: Direction, row: &ScheduleRow) {
        let (accounts, owner) = (&mut self.index.accounts, Some(row.namespace));
        accounts.charge(direction, owner, Part::Definitions, charge::schedule(row));
        accounts.count(direction, owner, 1, |account| &mut account.schedules);
    }
}

fn due_entry(row: &ScheduleRow) -> (DelayTime, NamespaceId, Name) {
    (row.due_ms, row.namespace, row.name.clone())
}
