//! Reads a workflow, or the children of one of its steps.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use super::{TaskPage, WorkflowSummary};
use crate::data::State;
use crate::model::{Caller, Name, Permission, Rejection, Seq, TaskId, TaskState};
use limits::{RESPONSE_BYTES_MAX, WORKFLOW_STEPS_MAX};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WorkflowQuery {
    pub namespace: Name,
    pub id: TaskId,
    pub only_children: bool,
    /// Empty matches every state.
    pub states: Vec<TaskState>,
    pub with_payload: bool,
    pub page_size: u32,
    pub after_seq: u64,
}

impl WorkflowQuery {
    /// How many children one page looks at.
    fn children_max(&self) -> usize {
        match self.states.is_empty() {
            true => self.page_size as usize + 1,
            false => WORKFLOW_STEPS_MAX,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct WorkflowPage {
    pub last_step: TaskId,
    /// In a list of children, the state of their parent.
    pub state: TaskState,
    /// By `TaskState`. All are 0 in a list of children.
    pub counts: [u64; TaskState::COUNT],
    pub steps: TaskPage,
    /// Empty in a list of children. It is not part of the encoding by position.
    #[serde(skip)]
    pub summary: WorkflowSummary,
}

/// Running while any step is unfinished, and then the worst outcome of any step.
pub(super) fn overall(counts: &[u64; TaskState::COUNT]) -> TaskState {
    let has = |state: &TaskState| counts[*state as usize] > 0;
    if TaskState::ALL
        .iter()
        .any(|state| has(state) && !TaskState::FINISHED.contains(state))
    {
        return TaskState::Running;
    }
    let failed = [TaskState::Discarded, TaskState::Cancelled]
        .into_iter()
        .find(has);
    failed.unwrap_or(TaskState::Completed)
}

/// Leaves out the states that no step has.
pub fn step_counts(counts: [u64; TaskState::COUNT]) -> Vec<v1::StepCount> {
    let counts = TaskState::ALL
        .into_iter()
        .zip(counts)
        .filter(|(_, steps)| *steps > 0);
    let count = |(state, steps)| v1::StepCount {
        state: v1::TaskState::from(state).into(),
        steps,
    };
    counts.map(count).collect()
}

impl State {
    pub fn workflow_page(
        &self,
        by: Option<&Caller>,
        query: &WorkflowQuery,
    ) -> Result<WorkflowPage, Rejection> {
        let row = self.task(&query.namespace, &query.id);
        let row = row.filter(|_| {
            self.check_task(by, Permission::Monitor, &query.namespace, &query.id)
                .is_ok()
        });
        let row = row.ok_or_else(|| Rejection::TaskNotFound {
            id: query.id.clone(),
        })?;
        let (after, index) = (Seq(query.after_seq), &self.index);
        let seqs = match (row.step(), query.only_children) {
            (Some(step), false) => self.steps_of(step.workflow),
            (Some(_), true) => index
                .workflows
                .children
                .after(row.join(), after)
                .take(query.children_max())
                .collect(),
            (None, false) => self.legacy_steps(row.seq)?,
            (None, true) => {
                let children = index
                    .legacy
                    .children
                    .after(self.owner_of_children(row.seq), after);
                children.take(query.children_max()).collect()
            }
        };
        self.check_steps(by, Permission::to_view(query.with_payload), &seqs)?;
        let rows = || seqs.iter().filter_map(|seq| self.tables.tasks.get(*seq));
        let mut counts = [0; TaskState::COUNT];
        if !query.only_children {
            rows().for_each(|row| counts[row.state() as usize] += 1);
        }
        let is_cut = query.only_children && seqs.len() == query.children_max();
        let mut steps: TaskPage = TaskPage {
            tasks: Vec::new(),
            next_after_seq: seqs.last().filter(|_| is_cut).map_or(0, |seq| seq.0),
            revision: self.revision(),
        };
        let is_wanted = |state| query.states.is_empty() || query.states.contains(&state);
        let mut bytes = 0;
        for row in rows().filter(|row| row.seq.0 > query.after_seq && is_wanted(row.state())) {
            bytes += self.response_bytes(row, query.with_payload);
            let is_full =
                steps.tasks.len() >= query.page_size as usize || bytes > RESPONSE_BYTES_MAX as u64;
            if let Some(last) = steps.tasks.last().filter(|_| is_full) {
                steps.next_after_seq = last.seq;
                break;
            }
            steps.tasks.push(self.view(row, query.with_payload));
        }
        let last = row
            .step()
            .map_or_else(|| self.last_step(row.seq), |step| step.workflow);
        let last = self.row(last).unwrap_or(row);
        Ok(WorkflowPage {
            last_step: last.id.clone(),
            summary: match query.only_children {
                true => WorkflowSummary::default(),
                false => self.summary(last, &seqs),
            },
            state: if query.only_children {
                row.state()
            } else {
                overall(&counts)
            },
            counts,
            steps,
        })
    }
}
