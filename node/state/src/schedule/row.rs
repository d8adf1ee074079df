//! The row of a schedule, and what follows from all of them.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use crate::State;
use crate::clocks::{DelayTime, WallTime};
use crate::id::{Name, TaskId};
use crate::numbers::NamespaceId;

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduleRow {
    pub namespace: NamespaceId,
    pub name: Name,
    /// Revision of the last change. Each tick is a change.
    pub revision: u64,
    /// The next tick; `NONE`: there is none.
    pub next_ms: WallTime,
    /// When the leader looks at the schedule: soon enough even if `next_ms` was computed with a clock
    /// that was far ahead.
    pub due_ms: DelayTime,
    /// The last tick that has created a task; `NONE` before the first.
    pub last_ms: WallTime,
    /// An encoded `v1::Schedule` with what the user has set.
    pub definition: Bytes,
}

impl ScheduleRow {
    /// The id of the task that a tick creates.
    pub fn task_id(&self, tick_ms: WallTime) -> TaskId {
        let id = TaskId::parse(&format!("{}-{}", self.name, tick_ms.0));
        id.expect("a name and a number are short and have no control characters")
    }

    pub fn bytes(&self) -> u64 {
        (self.name.as_str().len() + self.definition.len()) as u64
    }
}

/// Names the queue into which a schedule puts its tasks.
pub fn queue_of(definition: &[u8]) -> Option<Name> {
    let schedule = v1::Schedule::decode(definition).ok()?;
    Name::parse(&schedule.queue).ok()
}

/// The index of the schedules. It is rebuilt from the rows, and neither hashed nor persisted.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct ScheduleIndex {
    /// Schedules that have a next tick, by (due_ms, namespace, name).
    pub due: BTreeSet<(DelayTime, NamespaceId, Name)>,
    /// The names of schedules by their namespace and queue.
    pub by_queue: BTreeMap<(NamespaceId, Name), BTreeSet<Name>>,
}

impl State {
    pub fn schedule(&self, namespace: &Name, name: &Name) -> Option<&Arc<ScheduleRow>> {
        let namespace = self.index.namespace(namespace)?;
        self.tables.schedules.get(&(namespace, name.clone()))
    }

    /// Gives a schedule its new row.
    pub(crate) fn put_schedule(&mut self, row: ScheduleRow) {
        self.take_schedule(row.namespace, &row.name);
        let index = &mut self.schedule_index;
        if row.next_ms != WallTime::NONE {
            index.due.insert(place(&row));
        }
        if let Some(queue) = queue_of(&row.definition) {
            let names = index.by_queue.entry((row.namespace, queue)).or_default();
            names.insert(row.name.clone());
        }
        self.tables.schedules.set(row, &mut self.scratch);
    }

    pub(crate) fn take_schedule(
        &mut self,
        namespace: NamespaceId,
        name: &Name,
    ) -> Option<Arc<ScheduleRow>> {
        let key = (namespace, name.clone());
        let row = self.tables.schedules.take(&key, &mut self.scratch)?;
        let index = &mut self.schedule_index;
        index.due.remove(&place(&row));
        if let Some(queue) = queue_of(&row.definition)
            && let Entry::Occupied(mut names) = index.by_queue.entry((namespace, queue))
        {
            names.get_mut().remove(name);
            if names.get().is_empty() {
                names.remove();
            }
        }
        Some(row)
    }
}

fn place(row: &ScheduleRow) -> (DelayTime, NamespaceId, Name) {
    (row.due_ms, row.namespace, row.name.clone())
}
