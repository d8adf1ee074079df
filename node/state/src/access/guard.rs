//! Checks what only the state knows: the queue of a task or schedule that a request names by its id, and what a list
//! may show. A task that the caller may not read answers like one that is absent.

use serde::{Deserialize, Serialize};

use super::pattern::Pattern;
use super::range::KeyRange;
use super::{Caller, Denial, Of, Right, Scope};
use crate::State;
use crate::command::{Command, Rejection};
use crate::id::{Name, TaskId};
use crate::record::command::{Condition, Held, Part, Refused, Write};
use crate::record::effects::Subject;
use crate::schedule::command::Change;
use crate::schedule::row::{ScheduleRow, queue_of};

/// A command of a caller whose rules do not cover all queues of the namespace.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Called {
    pub by: Caller,
    pub command: Box<Command>,
}

impl State {
    /// Checks a right on the queue of a task. A task that is not there is left to the operation.
    pub fn check_task(
        &self,
        caller: Option<&Caller>,
        right: Right,
        namespace: &Name,
        id: &TaskId,
    ) -> Result<(), Rejection> {
        let row = caller.and_then(|_| self.task(namespace, id));
        let queue = row.and_then(|row| Some(self.queue_names(row.queue)?.1));
        let absent = || Rejection::TaskNotFound { id: id.clone() };
        self.check_queue(caller, right, namespace, queue, absent)
    }

    /// Whoever may not even read the queue gets the same answer as for something that is not there.
    fn check_queue(
        &self,
        caller: Option<&Caller>,
        right: Right,
        namespace: &Name,
        queue: Option<Name>,
        absent: impl Fn() -> Rejection,
    ) -> Result<(), Rejection> {
        let (Some(caller), Some(queue)) = (caller, queue) else {
            return Ok(());
        };
        let scope = Scope::Queue(namespace.clone(), queue);
        let denied = self.check_right(caller, right, scope.clone());
        denied.map_err(
            |denial| match self.check_right(caller, Right::Read, scope) {
                Ok(()) => Rejection::NotAllowed(denial),
                Err(_) => absent(),
            },
        )
    }

    /// A child holds up its parent, so it needs the same right on the queue of both.
    pub(crate) fn check_parent(
        &self,
        caller: Option<&Caller>,
        namespace: &Name,
        parent: Option<&TaskId>,
    ) -> Result<(), Rejection> {
        parent.map_or(Ok(()), |parent| {
            self.check_task(caller, Right::Create, namespace, parent)
        })
    }

    /// Checks the parts of a write that name a task. Its keys and queues were checked before.
    pub fn check_write(&self, caller: Option<&Caller>, write: &Write) -> Result<(), Refused> {
        if caller.is_none() {
            return Ok(());
        }
        let check = |right, id| self.check_task(caller, right, &write.namespace, id);
        let refused = |at, checked: Result<(), Rejection>| {
            checked.map_err(|why| Refused { at: Some(at), why })
        };
        for (place, condition) in (0..).zip(&write.conditions) {
            if let Condition::Lease(Held::Task { id, .. }) = condition {
                refused(Part::Condition(place), check(Right::Read, id))?;
            }
        }
        for (place, effect) in (0..).zip(&write.effects) {
            let checked = match effect.rule().subject() {
                Subject::Record(_) => Ok(()),
                Subject::HeldTask { id, .. } => check(Right::Work, id),
                Subject::NewTask { parent, .. } => {
                    self.check_parent(caller, &write.namespace, parent)
                }
            };
            refused(Part::Effect(place), checked)?;
        }
        Ok(())
    }

    /// Checks the right on the queue of the schedule that is there under this name. If it is refused, returns the answer.
    pub(crate) fn check_schedule(
        &self,
        caller: Option<&Caller>,
        change: &Change,
    ) -> Result<(), Result<Option<ScheduleRow>, Rejection>> {
        let (namespace, name, is_delete) = match change {
            Change::Set(set) => (&set.namespace, &set.name, false),
            Change::Delete { namespace, name } => (namespace, name, true),
            Change::Tick(_) | Change::TickAll(_) => return Ok(()),
        };
        match self.check_schedule_of(caller, Right::Manage, namespace, name) {
            // The answer to a delete of a schedule that is not there says that there was none.
            Err(Rejection::ScheduleNotFound { .. }) if is_delete => Err(Ok(None)),
            checked => checked.map_err(Err),
        }
    }

    pub fn check_schedule_of(
        &self,
        caller: Option<&Caller>,
        right: Right,
        namespace: &Name,
        name: &Name,
    ) -> Result<(), Rejection> {
        let row = caller.and_then(|_| self.schedule(namespace, name));
        let queue = row.and_then(|row| queue_of(&row.definition));
        let absent = || Rejection::ScheduleNotFound { name: name.clone() };
        self.check_queue(caller, right, namespace, queue, absent)
    }

    /// The patterns of names with this prefix that a caller may read. A store without rules shows all of them. A list looks
    /// at no other names, so that neither a page nor the token of the next one has a name that is hidden from the caller.
    pub(crate) fn readable(
        &self,
        caller: Option<&Caller>,
        namespace: &Name,
        of: Of,
        prefix: &str,
    ) -> Vec<Pattern> {
        match self.access().zip(caller) {
            Some((row, caller)) => row
                .access
                .common(caller, Right::Read, namespace, of, prefix),
            None => vec![Pattern::prefix(prefix)],
        }
    }

    /// The ranges of keys with this prefix that a caller may list and watch.
    pub(crate) fn listable_keys(
        &self,
        caller: Option<&Caller>,
        namespace: &Name,
        prefix: &str,
    ) -> Vec<KeyRange> {
        match self.access().zip(caller) {
            Some((row, caller)) => row.access.listable_keys(caller, namespace, prefix),
            None => vec![KeyRange::prefix(prefix)],
        }
    }

    /// Like `listable_keys`, but fails if no rule lets the caller read under this prefix.
    pub fn keys_for(
        &self,
        caller: Option<&Caller>,
        namespace: &Name,
        prefix: &str,
    ) -> Result<Vec<KeyRange>, Box<Denial>> {
        if let Some(caller) = caller {
            let scope = Scope::Records(namespace.clone(), prefix.to_owned());
            self.check_right(caller, Right::Read, scope)?;
        }
        Ok(self.listable_keys(caller, namespace, prefix))
    }
}
