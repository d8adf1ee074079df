//! Lists the workflows of a namespace, newest first.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::workflow_status::short_error;
use super::workflows::{overall, step_counts};
use crate::data::State;
use crate::model::{Caller, Name, Permission, Seq, TaskRow, TaskState};

/// Apply is blocked while a step of the list reads the state. It reads this many tasks, and the rest of a workflow.
const STEP_ROWS: usize = 5_000;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct ListWorkflows {
    pub namespace: Name,
    /// Empty matches every state.
    pub states: Vec<TaskState>,
    pub page_size: u32,
    /// Only workflows whose last step was created before this task are listed. `None` once there are no more.
    pub before_seq: Option<u64>,
    /// Empty matches every status. This field and the next are not part of the encoding by position.
    #[serde(skip)]
    pub statuses: Vec<v1::WorkflowStatus>,
    #[serde(skip)]
    pub step: StepFilter,
}

/// A workflow matches if one of its steps does.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct StepFilter {
    pub group: Option<String>,
    pub labels: Vec<String>,
}

impl StepFilter {
    fn matches(&self, row: &TaskRow) -> bool {
        self.group
            .as_deref()
            .is_none_or(|group| row.group().is_some_and(|it| **it == *group))
            && row.has_labels(&self.labels)
    }
}

impl ListWorkflows {
    /// Adds the next workflows to `page`. Returns whether the page is complete.
    pub fn step(
        &mut self,
        state: &State,
        by: Option<&Caller>,
        page: &mut Vec<v1::ListedWorkflow>,
    ) -> bool {
        let (namespace, mut scanned) = (state.index.namespace(&self.namespace), 0);
        let is_last_step = |row: &TaskRow| {
            Some(state.index.queues[row.queue].namespace) == namespace
                && (row.step().is_some() || state.is_last_step(row.seq))
        };
        let listed = state.index.listed.before(self.before_seq.unwrap_or(0));
        for row in listed.filter_map(|seq| state.row(seq)) {
            let is_full = page.len() >= self.page_size as usize;
            if is_full || scanned >= STEP_ROWS {
                return is_full;
            }
            (self.before_seq, scanned) = (Some(row.seq.0), scanned + 1);
            if is_last_step(row) {
                let steps = match row.step() {
                    Some(_) => state.steps_of(row.seq),
                    None => state.steps_up_to(row.seq),
                };
                scanned += steps.len();
                if state.check_steps(by, Permission::Monitor, &steps).is_ok() {
                    page.extend(self.listed(state, row, &steps));
                }
            }
        }
        self.before_seq = None;
        true
    }

    /// `None` if the workflow does not match.
    fn listed(&self, state: &State, last: &TaskRow, steps: &[Seq]) -> Option<v1::ListedWorkflow> {
        let rows = || steps.iter().filter_map(|seq| state.tables.tasks.get(*seq));
        let mut counts = [0; TaskState::COUNT];
        rows().for_each(|row| counts[row.state() as usize] += 1);
        let overall = overall(&counts);
        if !self.states.is_empty() && !self.states.contains(&overall)
            || !rows().any(|row| self.step.matches(row))
        {
            return None;
        }
        let failed = rows().find(|row| row.state() == TaskState::Discarded);
        let summary = state.summary(last, steps);
        if !self.statuses.is_empty() && !self.statuses.contains(&summary.status) {
            return None;
        }
        Some(v1::ListedWorkflow {
            id: last.id.to_text(),
            queue: state.queue_names(last.queue)?.1.to_string(),
            state: v1::TaskState::from(overall).into(),
            counts: step_counts(counts),
            created_ms: last.created_ms.0,
            failed_step: failed.map_or_else(String::new, |row| row.id.to_text()),
            error: failed.map_or_else(String::new, |row| short_error(row)),
            status: summary.status.into(),
            failing_step: summary.failing_step,
            failing_error: summary.failing_error,
        })
    }
}
