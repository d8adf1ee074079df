//! Authorizes the parts of transactions and schedule changes that only the state can resolve to a queue.

use super::schedules::ScheduleChange;
use crate::commands::transaction::{Condition, EffectTarget, HeldLease, Write};
use crate::model::{Caller, Permission, Rejection, ScheduleRow, WritePart, WriteRejection};
use crate::store::State;

impl State {
    /// Checks the parts of a write that name a task. Its keys and queues were checked before.
    pub fn check_write(
        &self,
        caller: Option<&Caller>,
        write: &Write,
    ) -> Result<(), WriteRejection> {
        if caller.is_none() {
            return Ok(());
        }
        let check = |right, id| self.check_task(caller, right, &write.namespace, id);
        let refused = |at, checked: Result<(), Rejection>| {
            checked.map_err(|why| WriteRejection { at: Some(at), why })
        };
        for (place, condition) in (0..).zip(&write.conditions) {
            if let Condition::Lease(HeldLease::Task { id, .. }) = condition {
                refused(WritePart::Condition(place), check(Permission::Read, id))?;
            }
        }
        for (place, effect) in (0..).zip(&write.effects) {
            let checked = match effect.rule().subject() {
                EffectTarget::Record(_) => Ok(()),
                EffectTarget::HeldTask { id, .. } => check(Permission::Work, id),
                EffectTarget::NewTask { parent, .. } => {
                    self.check_parent(caller, &write.namespace, parent)
                }
            };
            refused(WritePart::Effect(place), checked)?;
        }
        Ok(())
    }

    /// Checks the right on the queue of the schedule that is there under this name. If it is refused, returns the answer.
    pub(crate) fn check_schedule(
        &self,
        caller: Option<&Caller>,
        change: &ScheduleChange,
    ) -> Result<(), Result<Option<ScheduleRow>, Rejection>> {
        let (namespace, name, is_delete) = match change {
            ScheduleChange::Set(set) => (&set.namespace, &set.name, false),
            ScheduleChange::Delete { namespace, name } => (namespace, name, true),
            ScheduleChange::Tick(_) | ScheduleChange::TickAll(_) => return Ok(()),
        };
        match self.check_schedule_of(caller, Permission::Manage, namespace, name) {
            // The answer to a delete of a schedule that is not there says that there was none.
            Err(Rejection::ScheduleNotFound { .. }) if is_delete => Err(Ok(None)),
            checked => checked.map_err(Err),
        }
    }
}
