//! Authorizes the parts of transactions and schedule changes that only the state can resolve to a queue.

use super::{Condition, EffectTarget, HeldLease, ScheduleChange, Write};
use crate::data::State;
use crate::model::{Caller, Permission, Rejection, ScheduleRow, WritePart, WriteRejection};

impl State {
    /// Authorizes the parts of a transaction that refer to a task by id. Its keys and queues were checked earlier.
    pub fn check_write(
        &self,
        caller: Option<&Caller>,
        write: &Write,
    ) -> Result<(), WriteRejection> {
        if caller.is_none() {
            return Ok(());
        }
        let check = |permission, id| self.check_task(caller, permission, &write.namespace, id);
        let reject = |at, checked: Result<(), Rejection>| {
            let at = Some(at);
            checked.map_err(|rejection| WriteRejection { at, rejection })
        };
        for (index, condition) in (0..).zip(&write.conditions) {
            if let Condition::Lease(HeldLease::Task { id, .. }) = condition {
                reject(WritePart::Condition(index), check(Permission::Read, id))?;
            }
        }
        for (index, effect) in (0..).zip(&write.effects) {
            let checked = match effect.rule().target() {
                EffectTarget::Record(_) => Ok(()),
                EffectTarget::HeldTask { id, .. } => check(Permission::Work, id),
                EffectTarget::NewTask { parent, .. } => {
                    self.check_parent(caller, &write.namespace, parent)
                }
            };
            reject(WritePart::Effect(index), checked)?;
        }
        Ok(())
    }

    /// Authorizes a change against the queue of the existing schedule. The error is the command's outcome.
    pub(crate) fn check_schedule(
        &self,
        caller: Option<&Caller>,
        change: &ScheduleChange,
    ) -> Result<(), Result<Option<ScheduleRow>, Rejection>> {
        let Some((namespace, name)) = change.target() else {
            return Ok(());
        };
        let is_delete = matches!(change, ScheduleChange::Delete { .. });
        match self.check_schedule_of(caller, Permission::Manage, namespace, name) {
            // Respond as if the schedule did not exist, which is not an error for a delete.
            Err(Rejection::ScheduleNotFound { .. }) if is_delete => Err(Ok(None)),
            checked => checked.map_err(Err),
        }
    }
}
