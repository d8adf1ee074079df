//! Gets and lists tasks, and reports totals.

use serde::{Deserialize, Serialize};

use super::search::{Search, StepEnd};
use crate::data::State;
use crate::model::{Name, Part, Pause, Resource, Seq, TaskId, TaskRow, TaskState, TaskView, Token};
use limits::RESPONSE_BYTES_MAX;

/// The snapshot size of a row, excluding its payload, result and error.
const ROW_BYTES_ESTIMATE: u64 = 512;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TaskPage<T = TaskView> {
    pub tasks: Vec<T>,
    /// The cursor for the next page, or 0 on the last page. Earlier pages may be short.
    pub next_after_seq: u64,
    pub revision: u64,
}

impl<T> TaskPage<T> {
    pub fn with<U>(self, task: impl FnMut(T) -> U) -> TaskPage<U> {
        TaskPage {
            tasks: self.tasks.into_iter().map(task).collect(),
            next_after_seq: self.next_after_seq,
            revision: self.revision,
        }
    }
}

impl State {
    pub fn get(&self, namespace: &Name, id: &TaskId) -> Option<TaskView> {
        Some(self.view(self.task(namespace, id)?, true))
    }

    pub fn get_by_seq(&self, seq: u64) -> Option<TaskView> {
        Some(self.view(self.tables.tasks.get(Seq(seq))?, true))
    }

    /// Makes a page of the `found` tasks that still match. Only a `full` page includes results and leaves space for
    /// payloads.
    pub fn page(&self, search: &Search, end: StepEnd, found: &[u64], full: bool) -> TaskPage {
        let mut page: TaskPage = TaskPage {
            tasks: Vec::new(),
            next_after_seq: match end {
                StepEnd::Finished => 0,
                StepEnd::Stopped | StepEnd::Paused => search.filter.after_seq,
            },
            revision: self.revision(),
        };
        let mut bytes = 0;
        let rows = found
            .iter()
            .filter_map(|seq| self.tables.tasks.get(Seq(*seq)));
        for row in rows.filter(|row| search.matches(row, self)) {
            bytes += self.response_bytes(row, full);
            if let Some(last) = page
                .tasks
                .last()
                .filter(|_| bytes > RESPONSE_BYTES_MAX as u64)
            {
                page.next_after_seq = last.seq;
                break;
            }
            page.tasks.push(self.view(row, full));
        }
        page
    }

    /// Whether the lease is still held, or was ended by a settle with its own token.
    pub fn is_held_or_settled(&self, namespace: &Name, id: &TaskId, token: Token) -> bool {
        self.task(namespace, id).is_some_and(|row| {
            let history = row.history();
            let is_held = row.state() == TaskState::Running && history.token == token.0;
            is_held && !row.is_stopping()
                || history
                    .last_settle
                    .is_some_and(|last| last.token == token.0)
        })
    }

    /// Whether the task's queue or group is paused.
    pub fn is_paused(&self, namespace: &Name, id: &TaskId) -> bool {
        self.task(namespace, id).is_some_and(|row| {
            let of_group = |group| self.group_row(row.queue, group).pause != Pause::None;
            self.index.queues[row.queue].settings.paused || row.group().is_some_and(of_group)
        })
    }

    /// How many of the queue's tasks could be claimed now.
    pub fn available(&self, namespace: &Name, queue: &Name) -> u64 {
        self.queue_id(namespace, queue).map_or(0, |id| {
            let queue = &self.index.queues[id];
            match queue.startable().min(self.start_capacity(id)) {
                0 => 0,
                tasks => tasks.min(self.lease_capacity(queue.namespace)),
            }
        })
    }

    pub fn unfinished(&self, namespace: &Name, queue: &Name) -> u64 {
        let id = self.queue_id(namespace, queue);
        id.map_or(0, |id| self.index.queues[id].unfinished())
    }

    /// How many of the queue's tasks are steps of running or stuck workflows.
    pub fn live_steps(&self, namespace: &Name, queue: &Name) -> u64 {
        let queue = self
            .queue_id(namespace, queue)
            .filter(|_| !self.index.workflows.steps.is_empty());
        let seqs = queue
            .into_iter()
            .flat_map(|id| self.index.queues[id].tasks.after(0));
        seqs.filter(|seq| self.row(*seq).is_some_and(|row| self.is_live_step(row)))
            .count() as u64
    }

    /// How many of the queue's completed tasks `legacy_workflows` still need.
    pub fn needed_results(&self, namespace: &Name, queue: &Name) -> u64 {
        let queue = self
            .queue_id(namespace, queue)
            .map(|id| &self.index.queues[id]);
        let retained_bytes = |id| {
            self.index
                .accounts
                .get(Some(id))
                .part(Part::Results, Resource::Memory)
        };
        let seqs = queue
            .filter(|it| retained_bytes(it.namespace) > 0)
            .into_iter()
            .flat_map(|it| it.tasks.after(0));
        let rows = seqs.filter_map(|seq| self.tables.tasks.get(seq));
        rows.filter(|row| self.blocks_queue_deletion(row)).count() as u64
    }

    /// Whether tasks are still running under this claim id, so that a retry would get them.
    pub fn holds_claim(&self, namespace: &Name, claim_id: &str) -> bool {
        self.held_by(namespace, claim_id).next().is_some()
    }

    /// The tasks that are running under a claim id, in the order of its first response.
    pub(crate) fn held_by(
        &self,
        namespace: &Name,
        claim_id: &str,
    ) -> impl Iterator<Item = &TaskRow> {
        let namespace = self.index.namespace(namespace).into_iter();
        let seqs = namespace.flat_map(move |namespace| self.index.claimed(namespace, claim_id));
        seqs.filter_map(|seq| self.tables.tasks.get(seq).map(|row| &**row))
    }

    pub fn task_rows(&self) -> u64 {
        self.tables.tasks.len() as u64
    }

    /// Errs on the high side.
    pub fn estimated_snapshot_bytes(&self) -> u64 {
        let rows = self.task_rows() + self.record_rows();
        self.index.payload_bytes
            + self.index.result_bytes
            + self.index.errors_bytes
            + self.index.details_bytes
            + self.record_bytes()
            + self.record_index.tombstone_bytes
            + self.record_index.recent_writes.bytes()
            + rows * ROW_BYTES_ESTIMATE
    }
}
