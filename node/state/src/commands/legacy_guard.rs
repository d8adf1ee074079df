//! Classifies a command for the leader's memory guard, which runs until the store has budgets. Apply never reads this.

use super::{Command, EffectTarget, write_id};
use crate::data::State;
use crate::model::{Name, TaskId};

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
