//! Retries, cancels or deletes a whole workflow, and cancels the dead letters before a stopped step.

use crate::commands::{Action, ActionPlan, Scans, TaskAction};
use crate::data::{Demand, State, Tier};
use crate::model::{Caller, Feature, Name, Permission, Rejection, Seq, TaskId, TaskState, charge};

impl State {
    /// Returns the number of steps that changed.
    pub(crate) fn act_on_legacy_workflow(
        &mut self,
        by: Option<&Caller>,
        act: &TaskAction,
        seq: Seq,
    ) -> Result<u64, Rejection> {
        let (namespace, action) = (&act.namespace, act.action);
        let mut steps = self.legacy_steps(seq)?;
        self.check_steps(by, Permission::Manage, &steps)?;
        self.check_steps_unchanged(act, &steps)?;
        let is_finished = |state: &State, seq: Seq| {
            state
                .tables
                .tasks
                .get(seq)
                .is_some_and(|row| row.finished_ms().is_some())
        };
        if action.kind() != Action::Run {
            let takes_plain = self.feature_level().has(Feature::WorkflowActions);
            // Parents go first, so that none is released by the end of its children.
            let changed = steps.iter().filter(|seq| {
                self.act_if_possible(**seq, action)
                    || action == Action::Cancel && self.cancel_dead_letter(**seq, takes_plain)
            });
            return Ok(changed.count() as u64);
        }
        steps.retain(|seq| is_finished(self, *seq));
        let rows = steps
            .iter()
            .filter_map(|seq| self.tables.tasks.get(*seq))
            .filter(|row| row.may_run());
        let is_redrive = rows.clone().next().is_some();
        let of_workflow = is_redrive.then(|| self.demand_of_live_workflow(steps[0]));
        let demand = rows.fold(of_workflow.unwrap_or_default(), |sum, row| {
            sum + self.demand_of_redrive(row, &mut Scans::default())
        });
        self.check_space(namespace, demand, Tier::Worker)?;
        // Children go first, so that their parents wait for them. That also resumes the steps that had stopped.
        for seq in steps.iter().rev() {
            if is_finished(self, *seq) {
                self.act_if_possible(*seq, action);
            }
        }
        Ok(steps.iter().filter(|seq| !is_finished(self, **seq)).count() as u64)
    }

    /// A redrive makes its workflow live, which keeps the last step.
    pub(crate) fn demand_of_live_workflow(&self, step: Seq) -> Demand {
        Demand::of_change(0, self.last_step_to_keep(step).map_or(0, charge::task))
    }

    /// Cancels a dead-lettered step, or the dead letters that have stopped it, as far as the caller may manage them.
    pub(crate) fn cancel_dead_letters(
        &mut self,
        by: Option<&Caller>,
        namespace: &Name,
        id: &TaskId,
        scans: &mut Scans,
    ) {
        let steps = match self.task(namespace, id) {
            Some(row) if row.is_stopped() => {
                self.dead_letters_before(row.seq, &mut scans.cancelled)
            }
            row => Vec::from_iter(row.map(|row| row.seq)),
        };
        for seq in steps {
            if self.check_steps(by, Permission::Manage, &[seq]).is_ok() {
                self.cancel_dead_letter(seq, false);
            }
        }
    }

    /// Takes a step out of its queue's dead letters, so that a redrive skips it. Returns whether it was among them.
    /// With `takes_plain`, the task need not be a step.
    fn cancel_dead_letter(&mut self, seq: Seq, takes_plain: bool) -> bool {
        let row = self.tables.tasks.get(seq);
        let is_dead_step = self.feature_level().has(Feature::FinalCancels)
            && row.is_some_and(|row| row.state() == TaskState::Discarded && row.may_run())
            && (takes_plain || self.is_legacy_step(seq));
        if is_dead_step {
            ActionPlan::Cancel(seq).act(self);
        }
        is_dead_step
    }

    /// Returns whether the task changed.
    fn act_if_possible(&mut self, seq: Seq, action: Action) -> bool {
        match self
            .tables
            .tasks
            .get(seq)
            .map(|row| ActionPlan::of(self, row, action))
        {
            None | Some(Err(_) | Ok(ActionPlan::Unchanged(_))) => false,
            Some(Ok(plan)) => {
                plan.act(self);
                true
            }
        }
    }
}
