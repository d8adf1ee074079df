//! Settles and extends in the model.

use super::outcome::Reason;
use super::{Model, Task};
use crate::commands::{Extend, Lease, Settle, SettleAction};
use crate::model::TaskState::*;
use crate::model::{LogPosition, TaskState};
use crate::testing::back_off_ms;

const COMPLETE: u8 = 0;
const FAIL: u8 = 1;
pub const RELEASE: u8 = 2;

fn kind(action: &SettleAction) -> u8 {
    match action {
        SettleAction::Complete { .. } => COMPLETE,
        SettleAction::Fail { .. } => FAIL,
        _ => RELEASE,
    }
}

impl Model {
    pub(super) fn settle(&mut self, at: LogPosition, settle: &Settle) -> Result<TaskState, Reason> {
        let mut task = match self.holder_of(at, settle) {
            Err(Reason::LeaseLost) => return self.repeated(settle),
            task => task?,
        };
        self.finish_attempt(&mut task, &settle.action);
        if let SettleAction::PauseGroup { delay_ms } = settle.action {
            let pauses = &mut self
                .queues
                .entry(task.queue.clone())
                .or_default()
                .group_pauses;
            let until = pauses.entry(task.group.clone()).or_default();
            *until = (self.delay + delay_ms).max(*until);
        }
        let state = task.state;
        self.put(task);
        Ok(state)
    }

    /// The task, if the lease may settle it.
    pub(super) fn holder_of(&self, at: LogPosition, settle: &Settle) -> Result<Task, Reason> {
        self.leased(at, &settle.lease, kind(&settle.action) == COMPLETE)
    }

    fn repeated(&self, settle: &Settle) -> Result<TaskState, Reason> {
        let at = self.find(&settle.lease.id.to_string());
        match at.and_then(|at| self.tasks[at].settled) {
            Some((token, last, state))
                if token == settle.lease.token.0 && last == kind(&settle.action) =>
            {
                Ok(state)
            }
            _ => Err(Reason::LeaseLost),
        }
    }

    /// An expired lease remains valid until someone else claims the task.
    fn leased(&self, at: LogPosition, lease: &Lease, completes: bool) -> Result<Task, Reason> {
        let task = &self.tasks[self.find(&lease.id.to_string()).ok_or(Reason::NotFound)?];
        let has_settled = task.settled.is_some_and(|last| last.0 == task.token);
        let may_be_late = self.level >= 2 && task.token > 0 && !has_settled;
        let is_good = match task.state {
            Running => lease.token != at.token(),
            Available | Retryable => may_be_late,
            Discarded => may_be_late && task.has_payload && completes,
            _ => false,
        };
        match is_good && task.token == lease.token.0 {
            true => Ok(task.clone()),
            false => Err(Reason::LeaseLost),
        }
    }

    pub(super) fn finish_attempt(&self, task: &mut Task, action: &SettleAction) {
        match action {
            SettleAction::Complete { .. } => {
                (task.state, task.until, task.has_payload) = (Completed, self.wall, false);
            }
            SettleAction::Release => self.retry_after(task, 0),
            SettleAction::Unhandled { .. } => unreachable!("no history has {action:?}"),
            SettleAction::ReleaseLater { delay_ms } | SettleAction::PauseGroup { delay_ms } => {
                self.retry_after(task, *delay_ms)
            }
            SettleAction::Fail {
                error,
                retry_after_ms,
                discard,
            } => {
                self.record_error(task, error);
                task.failures += 1;
                let wait = retry_after_ms.unwrap_or(back_off_ms(task.failures, task.seq));
                match *discard || task.failures >= task.max_attempts {
                    true => self.discard(task),
                    false => self.retry_after(task, wait),
                }
            }
        }
        task.settled = Some((task.token, kind(action), task.state));
    }

    pub(super) fn extend(&mut self, at: LogPosition, extend: &Extend) -> Result<u64, Reason> {
        let mut task = self.leased(at, &extend.lease, false)?;
        let times_out = task.times_out.unwrap_or(u64::MAX);
        if times_out <= self.lease || task.state != Running && !self.may_run(&task) {
            return Err(Reason::LeaseLost);
        }
        if task.state != Running {
            (task.state, task.claim) = (Running, Default::default());
        }
        let lease_ms = match extend.lease_ms {
            0 => task.granted_ms.unwrap_or(task.lease_ms),
            named => named,
        };
        task.until = times_out.min(self.lease + lease_ms);
        let left_ms = task.until - self.lease;
        self.put(task);
        Ok(left_ms)
    }
}
