//! Runs, cancels and deletes tasks, whoever holds them: some by their ids, or all that match a filter.

use super::row::{Phase, TaskRow};
use crate::State;
use crate::access::{Caller, Right};
use crate::command::{Act, Action, Filter, Outcome, Rejection, Settled, Target, TaskState};
use crate::id::{Name, TaskId};
use crate::numbers::Seq;
use limits::LIST_SCAN_ROWS_MAX;

enum ActPlan {
    /// The task stands as wanted: this may be a retry.
    Stands(Settled),
    /// Makes a waiting task available. `anew`: as if it had never been tried.
    Run {
        seq: Seq,
        anew: bool,
    },
    Cancel {
        seq: Seq,
    },
    Delete {
        seq: Seq,
        stands: TaskState,
    },
}

impl ActPlan {
    fn act(self, state: &mut State) -> Settled {
        let now = state.now();
        let revision = state.revision();
        let stands = match self {
            ActPlan::Stands(settled) => return settled,
            ActPlan::Run { seq, anew } => {
                let children = state.tables.parents.get(&seq).map_or(0, |row| row.children);
                // A parent that was cancelled goes on waiting. One that waits is run at the user's word.
                let (phase, stands) = match anew && children > 0 {
                    true => (Phase::Pending, TaskState::Pending),
                    false => (now.available(), TaskState::Available),
                };
                if anew {
                    state.clear_past_expiration(seq);
                }
                state.update(seq, |row| {
                    let mut past = row.past().clone();
                    past.phase = phase;
                    if anew {
                        (past.failures, past.abandonments) = (0, 0);
                        past.end_lease(revision);
                    }
                    row.set_past(past);
                });
                if anew {
                    state.renew_child(seq);
                }
                stands
            }
            ActPlan::Cancel { seq } => {
                let cancelled = Phase::Cancelled {
                    finished_ms: now.wall_time_ms,
                    has_payload: true,
                };
                state.update(seq, |row| row.enter(cancelled));
                TaskState::Cancelled
            }
            ActPlan::Delete { seq, stands } => {
                state.delete(seq);
                stands
            }
        };
        Settled {
            state: stands,
            revision,
        }
    }
}

fn plan(row: &TaskRow, action: Action) -> Result<ActPlan, Rejection> {
    use TaskState::{
        Available, Cancelled, Completed, Discarded, Pending, Retryable, Running, Scheduled,
    };
    let (seq, stands) = (row.seq, row.state());
    let id = || row.id.clone();
    let as_it_stands = ActPlan::Stands(Settled {
        state: stands,
        revision: row.revision,
    });
    match (action, stands) {
        (Action::Run, Discarded | Cancelled) => match row.payload() {
            Some(_) => Ok(ActPlan::Run { seq, anew: true }),
            None => Err(Rejection::PayloadGone { id: id() }),
        },
        (Action::Run, Scheduled | Retryable | Pending) => Ok(ActPlan::Run { seq, anew: false }),
        (Action::Run, Available | Running) => Ok(as_it_stands),
        (Action::Cancel, Scheduled | Available | Running | Retryable | Pending) => {
            Ok(ActPlan::Cancel { seq })
        }
        (Action::Cancel, Discarded | Cancelled) => Ok(as_it_stands),
        (Action::Run | Action::Cancel, Completed) => Err(Rejection::WrongState {
            id: id(),
            state: stands,
        }),
        (Action::Delete, _) => Ok(ActPlan::Delete { seq, stands }),
    }
}

impl Filter {
    fn matches(&self, row: &TaskRow, state: &State) -> bool {
        let finished_ms = row.finished_ms().map_or(0, |finished| finished.0);
        self.selection.takes(row, state)
            && (self.kind.is_empty() || *self.kind == *row.texts.kind)
            && finished_ms >= self.finished_from_ms
            && (self.finished_before_ms == 0 || finished_ms < self.finished_before_ms)
    }
}

impl State {
    pub(crate) fn act(&mut self, by: Option<&Caller>, act: Act) -> Outcome {
        let (namespace, action) = (&act.namespace, act.action);
        match act.target {
            Target::Ids(ids) => {
                let acted = ids.into_iter().map(|id| {
                    self.check_task(by, Right::Manage, namespace, &id)?;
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

    fn act_on_all(&mut self, namespace: &Name, filter: &Filter, action: Action) -> Outcome {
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
    fn plan_all(&self, namespace: &Name, filter: &Filter, action: Action) -> (Vec<ActPlan>, u64) {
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
                None | Some(Err(_) | Ok(ActPlan::Stands(_))) => {}
                Some(Ok(plan)) => plans.push(plan),
            }
            last = seq.0;
        }
        (plans, 0)
    }
}
