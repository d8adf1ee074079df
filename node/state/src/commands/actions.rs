//! Runs, cancels and deletes tasks, whoever holds them: some by their ids, or all that match a filter.

use serde::{Deserialize, Serialize};

use super::outcome::{Outcome, Settled};
use crate::model::{Caller, Name, Permission, Phase, Rejection, Seq, TaskId, TaskRow, TaskState};
use crate::query::Selection;
use crate::store::State;
use limits::LIST_SCAN_ROWS_MAX;

/// Runs, cancels or deletes tasks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskAction {
    pub namespace: Name,
    pub target: Target,
    pub action: Action,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Target {
    Ids(Vec<TaskId>),
    /// All that match, up to a limit for each entry.
    Filter(TaskFilter),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TaskFilter {
    pub queue: Name,
    pub selection: Selection,
    /// Empty: each kind.
    pub kind: String,
    /// 0: those that are not finished, too.
    pub finished_from_ms: u64,
    /// 0: without an end.
    pub finished_before_ms: u64,
    /// Where the entry before this one ended.
    pub after_seq: u64,
}

impl TaskFilter {
    fn matches(&self, row: &TaskRow, state: &State) -> bool {
        let finished_ms = row.finished_ms().map_or(0, |finished| finished.0);
        self.selection.takes(row, state)
            && (self.kind.is_empty() || *self.kind == *row.texts.kind)
            && finished_ms >= self.finished_from_ms
            && (self.finished_before_ms == 0 || finished_ms < self.finished_before_ms)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    /// A discarded or cancelled task starts anew with all its attempts; one that waits need not wait any more.
    Run,
    /// The task does not run any more. Its worker, if it has one, loses its lease.
    Cancel,
    /// The task is compacted at once, and its id is free again.
    Delete,
}

enum ActionPlan {
    /// The task state_now as wanted: this may be a retry.
    Unchanged(Settled),
    /// Makes a waiting task available. `from_start`: as if it had never been tried.
    Run {
        seq: Seq,
        from_start: bool,
    },
    Cancel {
        seq: Seq,
    },
    Delete {
        seq: Seq,
        state_now: TaskState,
    },
}

impl ActionPlan {
    fn act(self, state: &mut State) -> Settled {
        let now = state.now();
        let revision = state.revision();
        let state_now = match self {
            ActionPlan::Unchanged(settled) => return settled,
            ActionPlan::Run { seq, from_start } => {
                let children = state.tables.parents.get(&seq).map_or(0, |row| row.children);
                // A parent that was cancelled goes on waiting. One that waits is run at the user's word.
                let (phase, state_now) = match from_start && children > 0 {
                    true => (Phase::Pending, TaskState::Pending),
                    false => (now.available(), TaskState::Available),
                };
                if from_start {
                    state.clear_past_expiration(seq);
                }
                state.update(seq, |row| {
                    let mut history = row.history().clone();
                    history.phase = phase;
                    if from_start {
                        (history.failures, history.abandonments) = (0, 0);
                        history.end_lease(revision);
                    }
                    row.set_history(history);
                });
                if from_start {
                    state.recount_child(seq);
                }
                state_now
            }
            ActionPlan::Cancel { seq } => {
                let cancelled = Phase::Cancelled {
                    finished_ms: now.wall_time_ms,
                    has_payload: true,
                };
                state.update(seq, |row| row.enter(cancelled));
                TaskState::Cancelled
            }
            ActionPlan::Delete { seq, state_now } => {
                state.delete(seq);
                state_now
            }
        };
        Settled {
            state: state_now,
            revision,
        }
    }
}

impl State {
    pub(crate) fn act(&mut self, by: Option<&Caller>, act: TaskAction) -> Outcome {
        let (namespace, action) = (&act.namespace, act.action);
        match act.target {
            Target::Ids(ids) => {
                let acted = ids.into_iter().map(|id| {
                    self.check_task(by, Permission::Manage, namespace, &id)?;
                    self.act_on(namespace, id, action)
                });
                Outcome::Acted(acted.collect())
            }
            Target::Filter(filter) => self.act_on_all(namespace, &filter, action),
        }
    }

    pub(crate) fn act_on(
        &mut self,
        namespace: &Name,
        id: TaskId,
        action: Action,
    ) -> Result<Settled, Rejection> {
        let row = self.task(namespace, &id);
        let row = row.ok_or(Rejection::TaskNotFound { id })?;
        Ok(plan(row, action)?.act(self))
    }

    fn act_on_all(&mut self, namespace: &Name, filter: &TaskFilter, action: Action) -> Outcome {
        let (plans, next_after_seq) = self.plan_all(namespace, filter, action);
        let tasks = plans.len() as u64;
        for plan in plans {
            plan.act(self);
        }
        Outcome::ActedOnAll {
            tasks,
            next_after_seq,
        }
    }

    /// Looks at the tasks of a queue in the order of their creation. Those that stand as wanted are left out.
    fn plan_all(
        &self,
        namespace: &Name,
        filter: &TaskFilter,
        action: Action,
    ) -> (Vec<ActionPlan>, u64) {
        let mut plans = Vec::new();
        let Some(queue) = self.queue_id(namespace, &filter.queue) else {
            return (plans, 0);
        };
        let mut last = filter.after_seq;
        let seqs = &self.index.queues[queue].tasks;
        for (looked_at, seq) in seqs.after(filter.after_seq).enumerate() {
            if plans.len() == self.bounds.tick_items_max || looked_at == LIST_SCAN_ROWS_MAX {
                return (plans, last);
            }
            let row = self.tables.tasks.get(seq);
            let wanted = row.filter(|row| filter.matches(row, self));
            match wanted.map(|row| plan(row, action)) {
                None | Some(Err(_) | Ok(ActionPlan::Unchanged(_))) => {}
                Some(Ok(plan)) => plans.push(plan),
            }
            last = seq.0;
        }
        (plans, 0)
    }
}

fn plan(row: &TaskRow, action: Action) -> Result<ActionPlan, Rejection> {
    use TaskState::{
        Available, Cancelled, Completed, Discarded, Pending, Retryable, Running, Scheduled,
    };
    let (seq, state_now) = (row.seq, row.state());
    let id = || row.id.clone();
    let unchanged = ActionPlan::Unchanged(Settled {
        state: state_now,
        revision: row.revision,
    });
    match (action, state_now) {
        (Action::Run, Discarded | Cancelled) => match row.payload() {
            Some(_) => Ok(ActionPlan::Run {
                seq,
                from_start: true,
            }),
            None => Err(Rejection::PayloadGone { id: id() }),
        },
        (Action::Run, Scheduled | Retryable | Pending) => Ok(ActionPlan::Run {
            seq,
            from_start: false,
        }),
        (Action::Run, Available | Running) => Ok(unchanged),
        (Action::Cancel, Scheduled | Available | Running | Retryable | Pending) => {
            Ok(ActionPlan::Cancel { seq })
        }
        (Action::Cancel, Discarded | Cancelled) => Ok(unchanged),
        (Action::Run | Action::Cancel, Completed) => Err(Rejection::WrongState {
            id: id(),
            state: state_now,
        }),
        (Action::Delete, _) => Ok(ActionPlan::Delete { seq, state_now }),
    }
}
