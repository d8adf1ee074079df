//! Estimates the state's memory use, and what a command would add to it. Only the leader's admission control reads
//! these, so they may change without a feature level.

use crate::commands::{Command, EffectTarget, write_id};
use crate::model::{Name, TaskId};
use crate::store::State;

// Memory per row with its index entries, measured with mimalloc and rounded up. Ids, unique keys and group names are
// assumed to be about as long as a UUID.
/// A completed task. A waiting one takes a third less, but needs room to complete.
const TASK_BYTES: u64 = 330;
const UNIQUE_KEY_BYTES: u64 = 250;
/// A task's membership in a group, or its link to a parent.
const LINK_BYTES: u64 = 190;
const GROUP_BYTES: u64 = 870;
const PARENT_BYTES: u64 = 100;
const QUEUE_BYTES: u64 = 1_500;
// These exclude the sizes that the state tracks.
const DETAILS_BYTES: u64 = 50;
const RECORD_BYTES: u64 = 250;
const SCHEDULE_BYTES: u64 = 400;

/// Why a command that may add rows could be admitted to a full store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Growth {
    /// It was applied before and adds nothing. Rejecting it would tell the caller that it had no effect.
    Resent,
    /// It continues work that the store has accepted: it settles a task, takes a lock, or was partly applied before.
    Continuation,
    New,
}

impl State {
    /// The approximate memory of all rows and indexes, excluding payloads. It is the same on every member, and unlike
    /// resident memory it falls as soon as rows are deleted.
    pub fn estimated_memory_bytes(&self) -> u64 {
        let (tables, records) = (&self.tables, &self.record_index);
        let rows = [
            (tables.tasks.len(), TASK_BYTES),
            (tables.keys.len(), UNIQUE_KEY_BYTES),
            (tables.links.len(), LINK_BYTES),
            (tables.turns.len(), GROUP_BYTES),
            (tables.parents.len(), PARENT_BYTES),
            (tables.queues.len(), QUEUE_BYTES),
            (tables.details.len(), DETAILS_BYTES),
            (tables.records.live.len(), RECORD_BYTES),
            (tables.schedules.len(), SCHEDULE_BYTES),
        ];
        let rows: u64 = rows.iter().map(|(rows, bytes)| *rows as u64 * bytes).sum();
        rows + self.index.result_bytes
            + tables.errors.bytes()
            + tables.details.bytes()
            + tables.schedules.bytes()
            + records.bytes
            + records.tombstone_bytes
            + records.recent_writes.bytes()
    }

    /// Classifies a command that may add rows.
    pub fn growth(&self, command: &Command) -> Growth {
        match command.content() {
            Command::Create(create) => {
                self.growth_by_ids(&create.namespace, create.tasks.iter().map(|task| &task.id))
            }
            Command::CreateUnique(create)
            | Command::CreateLinked(create)
            | Command::CreateTasks(create) => {
                let ids = create.tasks.iter().map(|new| &new.task.id);
                self.growth_by_ids(&create.namespace, ids)
            }
            Command::Write(write) if self.recent_write(&write_id(write)).is_some() => {
                Growth::Resent
            }
            Command::Write(write) => {
                let mut targets = write.effects.iter().map(|effect| effect.rule().target());
                let holds_task = targets.any(|at| matches!(at, EffectTarget::HeldTask { .. }));
                match holds_task || !write.adds_data() {
                    true => Growth::Continuation,
                    false => Growth::New,
                }
            }
            _ => Growth::New,
        }
    }

    fn growth_by_ids<'a>(
        &self,
        namespace: &Name,
        ids: impl ExactSizeIterator<Item = &'a TaskId>,
    ) -> Growth {
        let all = ids.len();
        match ids.filter(|id| self.task(namespace, id).is_some()).count() {
            0 => Growth::New,
            existing if existing < all => Growth::Continuation,
            _ => Growth::Resent,
        }
    }
}
