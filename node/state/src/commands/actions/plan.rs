//! What an action does to a task that is no step. A task with a `LegacyLink` has a few more conditions.

use super::{Action, Scans};
use crate::commands::Settled;
use crate::data::{State, Tier};
use crate::model::{CancelCause, Feature, Name, Phase, Rejection, Seq, TaskRow, TaskState};

pub(crate) enum ActionPlan {
    /// The task is already in the requested state, so this may be a retry.
    Unchanged(Settled),
    /// Makes a task available. `reset` also clears its attempts.
    Run {
        seq: Seq,
        reset: bool,
    },
    Cancel(Seq),
    Delete(Seq, TaskState),
}

impl ActionPlan {
    pub fn of(state: &State, row: &TaskRow, action: Action) -> Result<ActionPlan, Rejection> {
        use TaskState::*;
        let (seq, task_state, level) = (row.seq, row.state(), state.feature_level());
        let id = || row.id.clone();
        let unchanged = ActionPlan::Unchanged(Settled {
            state: task_state,
            revision: row.revision,
        });
        match (action, task_state) {
            _ if action.spares(state, row) => Ok(unchanged),
            (Action::RunUnexpired, _) => ActionPlan::of(state, row, Action::Run),
            (Action::Run, Discarded | Cancelled | Pending) if state.is_held_by_children(row) => {
                Err(Rejection::NeedsSuccess { id: id() })
            }
            (Action::Run, Discarded | Cancelled) => match row.payload() {
                Some(_) => Ok(ActionPlan::Run { seq, reset: true }),
                None => Err(Rejection::PayloadGone { id: id() }),
            },
            (Action::Run, Scheduled | Retryable | Pending) => {
                Ok(ActionPlan::Run { seq, reset: false })
            }
            (Action::Run, Available | Running) => Ok(unchanged),
            (Action::Cancel, Scheduled | Available | Running | Retryable | Pending) => {
                Ok(ActionPlan::Cancel(seq))
            }
            (Action::Cancel, Cancelled)
                if row.is_stopped() && row.may_run() && level.has(Feature::FinalCancels) =>
            {
                Ok(ActionPlan::Cancel(seq))
            }
            (Action::Cancel, Discarded)
                if row.may_run()
                    && (level.has(Feature::CancelDeadLetters)
                        || level.has(Feature::WorkflowActions) && state.is_legacy_step(seq)) =>
            {
                Ok(ActionPlan::Cancel(seq))
            }
            (Action::Cancel, Discarded | Cancelled) => Ok(unchanged),
            (Action::Run | Action::Cancel, Completed) => Err(Rejection::WrongState {
                id: id(),
                state: task_state,
            }),
            (Action::Delete | Action::Prune | Action::Purge | Action::ForceDelete, _) => {
                Ok(ActionPlan::Delete(seq, task_state))
            }
        }
    }

    pub fn check_space(
        &self,
        state: &State,
        namespace: &Name,
        scans: &mut Scans,
    ) -> Result<(), Rejection> {
        let ActionPlan::Run { seq, reset: true } = *self else {
            return Ok(());
        };
        let row = state.tables.tasks.get(seq);
        let demand = row.map(|row| state.demand_of_redrive(row, scans));
        let demand = demand.unwrap_or_default() + state.demand_of_live_workflow(seq);
        state.check_space(namespace, demand, Tier::Worker)
    }

    pub fn act(self, state: &mut State) -> Settled {
        let now = state.now();
        let revision = state.revision();
        let task_state = match self {
            ActionPlan::Unchanged(settled) => return settled,
            ActionPlan::Run { seq, reset } => {
                let children = state.child_counts(seq).unfinished;
                // A cancelled parent waits for its children again. A pending parent is forced to run.
                let (phase, task_state) = match reset && children > 0 {
                    true => (Phase::Pending, TaskState::Pending),
                    false => (now.available(), TaskState::Available),
                };
                if reset {
                    state.clear_past_expiration(seq);
                }
                state.update(seq, |row| {
                    let mut history = row.history().clone();
                    history.phase = phase;
                    // Otherwise a later cancel would look like a stop.
                    history
                        .error
                        .take_if(|_| row.is_stopped() && now.level.has(Feature::WorkflowActions));
                    if reset {
                        history.reset_attempts(revision);
                    }
                    row.set_history(history);
                });
                if reset {
                    state.recount_child(seq);
                }
                task_state
            }
            ActionPlan::Cancel(seq) => {
                state.update(seq, |row| {
                    if row.is_stopped() {
                        // Without this error, the step does not resume.
                        row.history_mut().error = None;
                    }
                    row.enter(now.cancelled(CancelCause::User));
                });
                TaskState::Cancelled
            }
            ActionPlan::Delete(seq, task_state) => {
                state.delete(seq);
                task_state
            }
        };
        Settled {
            state: task_state,
            revision,
        }
    }
}
