//! Settle and extend: only the holder of the current lease token decides about a task (I7), and its
//! decision takes effect once (I8).

use std::sync::Arc;

use super::row::{Completed, LastSettle, Phase, Running, SettleKind, TaskRow};
use crate::State;
use crate::access::{Caller, Right};
use crate::clocks::Now;
use crate::command::{Extend, Lease, Rejection, Settle, SettleAction, Settled, TaskState};
use crate::id::Token;
use crate::numbers::Seq;
use limits::{ERROR_BYTES_CROWDED, ERROR_BYTES_DISCARDED_CROWDED, NOT_BEFORE_AHEAD_MS_MAX};

/// The waits between the attempts of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct BackOff {
    pub first_ms: u64,
    pub max_ms: u64,
}

impl Default for BackOff {
    fn default() -> BackOff {
        BackOff {
            first_ms: 1_000,
            max_ms: 3_600_000,
        }
    }
}

impl BackOff {
    /// The first wait, doubled with every failure up to the longest, and up to a tenth more that differs by task, so
    /// that tasks which failed together do not come back together.
    pub fn wait_ms(self, failures: u32, seq: Seq) -> u64 {
        let doublings = failures.saturating_sub(1).min(32);
        let wait_ms = self
            .first_ms
            .saturating_mul(1 << doublings)
            .min(self.max_ms);
        let mixed = (seq.0 ^ (u64::from(failures) << 48)).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
        wait_ms + mixed % (wait_ms / 10 + 1)
    }
}

pub enum SettlePlan {
    /// The lease has settled the task in this way before: this is a retry.
    Before(Settled),
    Now {
        seq: Seq,
        action: SettleAction,
    },
}

impl Settle {
    pub(crate) fn check(self, state: &State) -> Result<SettlePlan, Rejection> {
        let Settle { lease, action } = self;
        let row = state.leased(&lease)?;
        // A discarded task accepts only a late completion.
        let is_over = row.state() == TaskState::Discarded;
        let counts = !is_over || matches!(action, SettleAction::Complete { .. });
        if state.holds(row, &lease) || (counts && state.may_go_on(row, &lease)) {
            return Ok(SettlePlan::Now {
                seq: row.seq,
                action,
            });
        }
        let before = settled_before(row, &lease, &action);
        before
            .map(SettlePlan::Before)
            .ok_or(Rejection::LeaseLost { id: lease.id })
    }

    pub(crate) fn act(state: &mut State, plan: SettlePlan) -> Settled {
        let (seq, action) = match plan {
            SettlePlan::Before(settled) => return settled,
            SettlePlan::Now { seq, action } => (seq, action),
        };
        let (now, revision) = (state.now(), state.revision());
        let back_off = state.rules_of(seq).back_off;
        let kind = kind(&action);
        let is_crowded = state.index.kept_bytes > state.bounds.results_bytes_max / 2;
        let settled = state.update(seq, |row| {
            let error_before = match kind {
                // A release leaves the last error as it is.
                SettleKind::Release => None,
                _ => row.past_mut().error.take(),
            };
            settle_row(row, action, now, back_off, is_crowded);
            let stands = row.state();
            let past = row.past_mut();
            past.last_settle = Some(LastSettle {
                token: past.token,
                kind,
                state: stands,
                revision,
            });
            (row.queue, stands, error_before)
        });
        let (queue, stands, error_before) = settled.expect("the plan is of a task that is there");
        let failed = kind == SettleKind::Fail;
        if kind != SettleKind::Release {
            state.note_end(seq, error_before, failed.then_some(now.wall_time_ms));
        }
        if failed {
            state.totals(queue, |totals| totals.failed += 1);
        }
        Settled {
            state: stands,
            revision,
        }
    }
}

pub struct ExtendPlan {
    pub seq: Seq,
    lease_ms: u64,
    /// Empty keeps the progress that the task has.
    pub progress: String,
}

impl Extend {
    pub(crate) fn check(self, state: &State) -> Result<ExtendPlan, Rejection> {
        let row = state.leased(&self.lease)?;
        let is_over = row.state() == TaskState::Discarded;
        // Another task may have started since the lease ran out, and taken the last place that the queue has.
        let may_run_again =
            !is_over && state.may_go_on(row, &self.lease) && state.has_room_to_run(row);
        let has_time = state.run_until_ms(row.seq) > state.now().lease_time_ms;
        if !has_time || !may_run_again && !state.holds(row, &self.lease) {
            return Err(Rejection::LeaseLost { id: self.lease.id });
        }
        let given_ms = row
            .past()
            .phase
            .running()
            .and_then(|(_, given_ms)| given_ms);
        let lease_ms = match self.lease_ms {
            0 => given_ms.unwrap_or(row.lease_ms).into(),
            asked => asked,
        };
        Ok(ExtendPlan {
            seq: row.seq,
            lease_ms,
            progress: String::new(),
        })
    }

    /// Returns the lease now held, in milliseconds from this entry.
    pub(crate) fn act(state: &mut State, plan: ExtendPlan) -> u64 {
        let ExtendPlan {
            seq,
            lease_ms,
            progress,
        } = plan;
        let now_ms = state.tables.meta.lease_time_ms;
        let until_ms = now_ms.after(lease_ms);
        let until_ms = until_ms.min(state.run_until_ms(seq));
        state.update(seq, |row| match &mut row.past_mut().phase {
            Phase::Running(running) | Phase::RunningFor(running, _) => {
                running.deadline_ms = until_ms;
            }
            // The claim that the lease came from is not known any more, so its retry gets other tasks.
            ran_out => {
                *ran_out = Phase::Running(Running {
                    deadline_ms: until_ms,
                    holder: Arc::default(),
                    place: 0,
                });
            }
        });
        state.set_progress(seq, &progress);
        until_ms.since(now_ms)
    }
}

impl State {
    /// Extends a lease. Returns its length in milliseconds.
    pub(crate) fn extend(
        &mut self,
        by: Option<&Caller>,
        extend: Extend,
        progress: String,
    ) -> Result<u64, Rejection> {
        let Lease { namespace, id, .. } = &extend.lease;
        self.check_task(by, Right::Work, namespace, id)?;
        let plan = ExtendPlan {
            progress,
            ..extend.check(self)?
        };
        Ok(Extend::act(self, plan))
    }

    fn leased(&self, lease: &Lease) -> Result<&TaskRow, Rejection> {
        let row = self.task(&lease.namespace, &lease.id);
        row.ok_or_else(|| Rejection::TaskNotFound {
            id: lease.id.clone(),
        })
    }

    /// Whether the lease ran out and nobody else has had the task since, in the same incarnation. From feature level 2
    /// on its worker may go on as if it had been in time.
    fn may_go_on(&self, row: &TaskRow, lease: &Lease) -> bool {
        let past = row.past();
        let has_run_out = match row.state() {
            TaskState::Available | TaskState::Retryable => true,
            TaskState::Discarded => row.payload().is_some(),
            _ => false,
        };
        self.feature_level() >= 2
            && has_run_out
            && past.token == lease.token.0
            && !past.is_settled()
            && lease.token.incarnation() == Token(self.revision()).incarnation()
    }

    /// A token of this very entry cannot have reached its holder yet: whoever names it has guessed, and a
    /// second lease within the entry would carry the same one.
    fn holds(&self, row: &TaskRow, lease: &Lease) -> bool {
        row.state() == TaskState::Running
            && row.past().token == lease.token.0
            && lease.token != self.new_token
    }
}

fn settled_before(row: &TaskRow, lease: &Lease, action: &SettleAction) -> Option<Settled> {
    let last = row.past().last_settle?;
    (last.token == lease.token.0 && last.kind == kind(action)).then_some(Settled {
        state: last.state,
        revision: last.revision,
    })
}

fn kind(action: &SettleAction) -> SettleKind {
    match action {
        SettleAction::Complete { .. } => SettleKind::Complete,
        SettleAction::Fail { .. } => SettleKind::Fail,
        SettleAction::Release | SettleAction::ReleaseLater { .. } => SettleKind::Release,
    }
}

impl TaskRow {
    pub(super) fn is_finished_by(&self, action: &SettleAction) -> bool {
        match action {
            SettleAction::Complete { .. } => true,
            SettleAction::Fail { discard, .. } => {
                *discard || self.past().failures + 1 >= u32::from(self.attempts_max)
            }
            SettleAction::Release | SettleAction::ReleaseLater { .. } => false,
        }
    }
}

fn settle_row(
    row: &mut TaskRow,
    action: SettleAction,
    now: Now,
    back_off: BackOff,
    is_crowded: bool,
) {
    let (seq, is_over) = (row.seq, row.is_finished_by(&action));
    let past = row.past_mut();
    match action {
        SettleAction::Complete { result } => {
            past.phase = Phase::Completed(Completed {
                finished_ms: now.wall_time_ms,
                result: Vec::from(result).into(),
            });
        }
        SettleAction::Fail {
            mut error,
            retry_after_ms,
            ..
        } => {
            past.failures += 1;
            let error_bytes_max = match (is_crowded, is_over) {
                (true, false) => ERROR_BYTES_CROWDED,
                (true, true) if now.level >= 2 => ERROR_BYTES_DISCARDED_CROWDED,
                _ => error.len(),
            };
            error.truncate(error.floor_char_boundary(error_bytes_max));
            past.error = (!error.is_empty()).then(|| error.into());
            past.phase = if is_over {
                now.discarded()
            } else {
                let wait_ms =
                    retry_after_ms.unwrap_or_else(|| back_off.wait_ms(past.failures, seq));
                now.retryable(wait_ms.min(NOT_BEFORE_AHEAD_MS_MAX))
            };
        }
        SettleAction::Release => past.phase = now.available(),
        SettleAction::ReleaseLater { delay_ms } => past.phase = now.retryable(delay_ms),
    }
}
