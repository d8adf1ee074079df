//! Settles tasks and extends their leases. Only the current lease token is accepted (I7), and a settle is idempotent
//! (I8).

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::outcome::Settled;
use crate::data::{State, Tier};
use crate::model::{
    Backoff, Caller, Completion, Evicted, Feature, LastSettle, Name, Now, Permission, Phase,
    Rejection, RunningLease, Seq, SettleKind, Stage, TaskId, TaskRow, TaskState, Token,
};
use limits::NOT_BEFORE_AHEAD_MS_MAX;
use limits::legacy::{DISCARDED_ERROR_BYTES_LOW_MEMORY, ERROR_BYTES_LOW_MEMORY};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lease {
    pub namespace: Name,
    pub id: TaskId,
    pub token: Token,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Settle {
    pub lease: Lease,
    pub action: SettleAction,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub enum SettleAction {
    Complete {
        result: Bytes,
    },
    Fail {
        error: String,
        retry_after_ms: Option<u64>,
        discard: bool,
    },
    /// Makes the task available again, counting neither an attempt nor a lease expiration.
    Release,
    /// A release with a delay.
    ReleaseLater {
        delay_ms: u64,
    },
    // From feature level 9 on:
    /// A release that also pauses the task's group for the delay.
    PauseGroup {
        delay_ms: u64,
    },
    /// A release by a worker that has no handler for the task, which has therefore not started.
    Unhandled {
        delay_ms: u64,
    },
}

pub enum SettlePlan {
    /// A retry of a settle that was already applied.
    Repeat(Settled),
    New {
        seq: Seq,
        action: SettleAction,
    },
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Extend {
    pub lease: Lease,
    /// 0 renews the lease for its original duration.
    pub lease_ms: u64,
}

pub struct ExtendPlan {
    pub seq: Seq,
    lease_ms: u64,
    /// Empty keeps the current progress.
    pub progress: String,
    /// Set if the step is stopping.
    cancelled: Option<Rejection>,
}

impl SettleAction {
    /// The size of the caller's result or error.
    pub fn bytes(&self) -> usize {
        match self {
            SettleAction::Complete { result } => result.len(),
            SettleAction::Fail { error, .. } => error.len(),
            _ => 0,
        }
    }
}

impl Settle {
    pub(crate) fn check(self, state: &State) -> Result<SettlePlan, Rejection> {
        let Settle { lease, action } = self;
        let row = state.leased(&lease)?;
        if row.is_stopping() && state.holds(row, &lease) {
            return Err(Rejection::LeaseCancelled { id: lease.id });
        }
        // A discarded task accepts only a late completion.
        let is_final = row.state() == TaskState::Discarded;
        let accepts_late = !is_final || matches!(action, SettleAction::Complete { .. });
        if state.holds(row, &lease) || (accepts_late && state.may_resume(row, &lease)) {
            return Ok(SettlePlan::New {
                seq: row.seq,
                action,
            });
        }
        let before = previous_settle(row, &lease, &action);
        before
            .map(SettlePlan::Repeat)
            .ok_or(Rejection::LeaseLost { id: lease.id })
    }

    pub(crate) fn act(state: &mut State, plan: SettlePlan) -> Settled {
        let (seq, action) = match plan {
            SettlePlan::Repeat(settled) => return settled,
            SettlePlan::New { seq, action } => (seq, action),
        };
        let (now, revision) = (state.now(), state.revision());
        let settings = state.settings_of(seq);
        // Without a storage budget, nothing would evict them.
        let (backoff, keeps_payload) = (
            settings.backoff,
            settings.keep_payloads && state.tables.capacity.is_some(),
        );
        let kind = kind(&action);
        let release = (kind == SettleKind::Release).then(|| action.clone());
        let is_low_on_memory = state.index.result_bytes > state.limits.results_bytes_max / 2;
        let row = state.tables.tasks.get(seq);
        let is_final = row.is_some_and(|row| state.is_finished_by(row, &action));
        let settled = state.update(seq, |row| {
            let error_before = match kind {
                // A release leaves the last error as it is.
                SettleKind::Release => None,
                _ => row.history_mut().error.take(),
            };
            settle_row(
                row,
                action,
                is_final,
                now,
                backoff,
                is_low_on_memory,
                keeps_payload,
            );
            let task_state = row.state();
            let history = row.history_mut();
            let kind = match release {
                Some(SettleAction::Unhandled { delay_ms }) => {
                    SettleKind::Unhandled(history.next_unhandled(delay_ms))
                }
                _ => kind,
            };
            history.last_settle = Some(LastSettle {
                token: history.token,
                kind,
                state: task_state,
                revision,
            });
            (row.queue, task_state, error_before)
        });
        let (queue, task_state, error_before) = settled.expect("the planned task exists");
        let failed = kind == SettleKind::Fail;
        match release {
            None => state.end_attempt(seq, error_before, failed),
            Some(SettleAction::PauseGroup { delay_ms }) => {
                state.pause_group_of(queue, seq, delay_ms)
            }
            Some(SettleAction::Unhandled { .. }) => state.undo_start(queue, seq),
            Some(_) => {}
        }
        if kind != SettleKind::Complete {
            state.stop_if_result_is_missing(seq);
        }
        if failed {
            state.totals(queue, |totals| totals.failed += 1);
        }
        Settled {
            state: task_state,
            revision,
        }
    }
}

impl Extend {
    pub(crate) fn check(self, state: &State) -> Result<ExtendPlan, Rejection> {
        let mut plan = self.plan(state)?;
        plan.cancelled.take().map_or(Ok(plan), Err)
    }

    fn plan(self, state: &State) -> Result<ExtendPlan, Rejection> {
        let row = state.leased(&self.lease)?;
        let is_final = row.state() == TaskState::Discarded;
        // Since the lease expired, another task may have taken the last concurrency slot.
        let may_run_again =
            !is_final && state.may_resume(row, &self.lease) && state.has_free_slot(row);
        let has_time = row.run_until_ms() > state.now().lease_time_ms;
        if !has_time || !may_run_again && !state.holds(row, &self.lease) {
            return Err(Rejection::LeaseLost { id: self.lease.id });
        }
        let running = row.history().phase.running();
        let granted_ms = running.map(|it| it.granted_ms).filter(|ms| *ms > 0);
        let lease_ms = match self.lease_ms {
            0 => granted_ms.unwrap_or(row.lease_ms).into(),
            requested => requested,
        };
        Ok(ExtendPlan {
            seq: row.seq,
            lease_ms,
            progress: String::new(),
            cancelled: row
                .is_stopping()
                .then_some(Rejection::LeaseCancelled { id: self.lease.id }),
        })
    }

    /// Returns the granted lease duration in milliseconds.
    pub(crate) fn act(state: &mut State, plan: ExtendPlan) -> u64 {
        let (seq, now_ms) = (plan.seq, state.tables.meta.lease_time_ms);
        let until_ms = state.update(seq, |row| {
            let until_ms = now_ms.after(plan.lease_ms).min(row.run_until_ms());
            match &mut row.history_mut().phase {
                Phase::Running(running) => running.deadline_ms = until_ms,
                // The original claim id is gone, so a retry of that claim gets other tasks.
                expired => {
                    *expired = Phase::Running(RunningLease::new(until_ms, Arc::default(), 0))
                }
            }
            until_ms
        });
        state.excuse_expirations(seq, &plan.progress);
        state.set_progress(seq, &plan.progress);
        until_ms.expect("the planned task exists").since(now_ms)
    }
}

impl State {
    /// Any settle of a step that is stopping lets go of it, but only a release succeeds.
    pub(super) fn settle(
        &mut self,
        by: Option<&Caller>,
        settle: Settle,
    ) -> Result<Settled, Rejection> {
        let Lease { namespace, id, .. } = &settle.lease;
        self.check_owner(namespace)?;
        self.check_task(by, Permission::Work, namespace, id)?;
        let (namespace, kind) = (namespace.clone(), kind(&settle.action));
        match settle.check(self) {
            Ok(plan) => self
                .check_result_space(&plan)
                .map(|()| Settle::act(self, plan)),
            Err(Rejection::LeaseCancelled { id })
                if let Some(seq) = self.task(&namespace, &id).map(|it| it.seq) =>
            {
                self.let_go(seq);
                let (row, revision) = (
                    self.row(seq).filter(|_| kind == SettleKind::Release),
                    self.revision(),
                );
                row.map(|row| Settled {
                    state: row.state(),
                    revision,
                })
                .ok_or(Rejection::LeaseLost { id })
            }
            Err(rejection) => Err(rejection),
        }
    }

    /// Returns the granted lease duration in milliseconds. For a step that is stopping, it renews the lease, and yet
    /// fails: its worker must stop the handler, and the next steps must wait for that.
    pub(crate) fn extend(
        &mut self,
        by: Option<&Caller>,
        extend: Extend,
        progress: String,
    ) -> Result<u64, Rejection> {
        let Lease { namespace, id, .. } = &extend.lease;
        self.check_task(by, Permission::Work, namespace, id)?;
        let namespace = namespace.clone();
        let mut plan = extend.plan(self)?;
        if let Some(cancelled) = plan.cancelled.take() {
            Extend::act(self, plan);
            return Err(cancelled);
        }
        plan.progress = progress;
        // The lease matters more than the progress.
        if self
            .check_space(&namespace, self.demand_of_extend(&plan), Tier::Worker)
            .is_err()
        {
            plan.progress.clear();
            self.count_eviction(self.index.namespace(&namespace), Evicted::Progress);
        }
        Ok(Extend::act(self, plan))
    }

    /// Rejects a complete whose result will be retained, if it does not fit. Other results are history.
    fn check_result_space(&self, plan: &SettlePlan) -> Result<(), Rejection> {
        let SettlePlan::New { seq, .. } = plan else {
            return Ok(());
        };
        let parent = self.row(*seq).and_then(|row| self.result_keeper(row));
        let parent = parent.and_then(|parent| self.tables.tasks.get(parent));
        let Some((parent, (namespace, _))) =
            parent.and_then(|row| Some((row, self.queue_names(row.queue)?)))
        else {
            return Ok(());
        };
        let mut checked = self.check_space(&namespace, self.demand_of_settle(plan), Tier::Worker);
        if let Err(Rejection::NoSpace(shortage)) = &mut checked {
            shortage.parent = (parent.seq != *seq).then(|| parent.id.clone());
        }
        checked
    }

    fn leased(&self, lease: &Lease) -> Result<&TaskRow, Rejection> {
        let row = self.task(&lease.namespace, &lease.id);
        row.ok_or_else(|| Rejection::TaskNotFound {
            id: lease.id.clone(),
        })
    }

    /// From feature level 2 on, a worker may continue after its lease has expired, provided that nobody else has
    /// claimed the task since and the incarnation is the same.
    fn may_resume(&self, row: &TaskRow, lease: &Lease) -> bool {
        let history = row.history();
        let has_run_out = match row.state() {
            TaskState::Available | TaskState::Retryable => true,
            TaskState::Discarded => {
                row.may_run() && row.step().is_none_or(|it| it.stage == Stage::Open)
            }
            _ => false,
        };
        self.feature_level().has(Feature::LateSettles)
            && has_run_out
            && history.token == lease.token.0
            && !history.is_settled()
            && lease.token.incarnation() == Token(self.revision()).incarnation()
    }

    /// Rejects the token of the entry being applied. No worker can have received it yet, so it was guessed, and a
    /// second lease in this entry would have the same token.
    fn holds(&self, row: &TaskRow, lease: &Lease) -> bool {
        row.state() == TaskState::Running
            && row.history().token == lease.token.0
            && lease.token != self.new_token
    }
}

fn previous_settle(row: &TaskRow, lease: &Lease, action: &SettleAction) -> Option<Settled> {
    let last = row.history().last_settle?;
    let last_kind = match last.kind {
        SettleKind::Unhandled(_) => SettleKind::Release,
        other => other,
    };
    (last.token == lease.token.0 && last_kind == kind(action)).then_some(Settled {
        state: last.state,
        revision: last.revision,
    })
}

fn kind(action: &SettleAction) -> SettleKind {
    match action {
        SettleAction::Complete { .. } => SettleKind::Complete,
        SettleAction::Fail { .. } => SettleKind::Fail,
        SettleAction::Release
        | SettleAction::ReleaseLater { .. }
        | SettleAction::PauseGroup { .. }
        | SettleAction::Unhandled { .. } => SettleKind::Release,
    }
}

fn settle_row(
    row: &mut TaskRow,
    action: SettleAction,
    is_final: bool,
    now: Now,
    backoff: Backoff,
    is_low_on_memory: bool,
    keeps_payload: bool,
) {
    let seq = row.seq;
    let keeps_payload = keeps_payload && row.payload_bytes > 0;
    let history = row.history_mut();
    match action {
        SettleAction::Complete { result } => {
            let done = Completion {
                finished_ms: now.wall_time_ms,
                result: Vec::from(result).into(),
            };
            history.phase = Phase::Completed(done);
            history.has_payload &= keeps_payload;
        }
        SettleAction::Fail {
            mut error,
            retry_after_ms,
            ..
        } => {
            history.failures = history.failures.saturating_add(1);
            let error_bytes_max = match (is_low_on_memory, is_final) {
                (true, false) => ERROR_BYTES_LOW_MEMORY,
                (true, true) if now.level.has(Feature::Redrive) => DISCARDED_ERROR_BYTES_LOW_MEMORY,
                _ => error.len(),
            };
            error.truncate(error.floor_char_boundary(error_bytes_max));
            history.error = (!error.is_empty()).then(|| error.into());
            history.phase = if is_final {
                now.discarded()
            } else {
                let wait_ms =
                    retry_after_ms.unwrap_or_else(|| backoff.wait_ms(history.failures.into(), seq));
                now.retryable(wait_ms.min(NOT_BEFORE_AHEAD_MS_MAX))
            };
        }
        SettleAction::Release => history.phase = now.available(),
        SettleAction::ReleaseLater { delay_ms }
        | SettleAction::PauseGroup { delay_ms }
        | SettleAction::Unhandled { delay_ms } => history.phase = now.retryable(delay_ms),
    }
}
