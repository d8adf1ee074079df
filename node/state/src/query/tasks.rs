//! Reads tasks, and sums of the state.

use serde::{Deserialize, Serialize};

use super::selection::Selection;
use crate::model::{Name, Seq, TaskId, TaskView};
use crate::store::State;
use limits::{ANSWER_BYTES_MAX, LIST_SCAN_ROWS_MAX, PAGE_SIZE_MAX};

/// A row of a snapshot beside payload, result and error.
const ROW_BYTES_ABOUT: u64 = 512;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TaskPage<T = TaskView> {
    pub tasks: Vec<T>,
    /// Where the next page starts; 0 at the end. A page may be short, even empty, before the end.
    pub next_after_seq: u64,
    pub revision: u64,
}

impl<T> TaskPage<T> {
    /// The same page with its tasks in another form.
    pub fn with<U>(self, task: impl FnMut(T) -> U) -> TaskPage<U> {
        TaskPage {
            tasks: self.tasks.into_iter().map(task).collect(),
            next_after_seq: self.next_after_seq,
            revision: self.revision,
        }
    }
}

impl State {
    /// About what a snapshot of this takes, rather more.
    pub fn estimated_snapshot_bytes(&self) -> u64 {
        let rows = self.task_rows() + self.record_rows();
        self.index.payload_bytes
            + self.index.kept_bytes
            + self.tables.errors.bytes()
            + self.tables.details.bytes()
            + self.record_bytes()
            + self.record_index.tombstone_bytes
            + self.record_index.remembered.bytes()
            + rows * ROW_BYTES_ABOUT
    }

    pub fn task_rows(&self) -> u64 {
        self.tables.tasks.len() as u64
    }

    /// How many tasks of the queue a claim could get now.
    pub fn available(&self, namespace: &Name, queue: &Name) -> u64 {
        self.queue_id(namespace, queue).map_or(0, |id| {
            let startable = self.index.queues[id].startable();
            startable.min(self.may_start(id))
        })
    }

    /// How many tasks of the queue are not finished.
    pub fn unfinished(&self, namespace: &Name, queue: &Name) -> u64 {
        let id = self.queue_id(namespace, queue);
        id.map_or(0, |id| self.index.queues[id].unfinished())
    }

    /// Whether tasks still run under this claim id: its retry gets them back.
    pub fn holds_claim(&self, namespace: &Name, claim_id: &str) -> bool {
        self.index
            .namespace(namespace)
            .is_some_and(|namespace| !self.index.claimed(namespace, claim_id).is_empty())
    }

    pub fn get(&self, namespace: &Name, id: &TaskId) -> Option<TaskView> {
        Some(self.view(self.task(namespace, id)?, true))
    }

    /// Returns the task with this number as it is now.
    pub fn get_by_seq(&self, seq: u64) -> Option<TaskView> {
        Some(self.view(self.tables.tasks.get(Seq(seq))?, true))
    }

    /// Returns the selected tasks of a queue by `seq`. Only a `full` page has results, and leaves room for payloads.
    pub fn list(
        &self,
        (namespace, queue): (&Name, &Name),
        selection: &Selection,
        after_seq: u64,
        size: usize,
        full: bool,
    ) -> TaskPage {
        let mut page = TaskPage {
            tasks: Vec::new(),
            next_after_seq: 0,
            revision: self.revision(),
        };
        let Some(id) = self.queue_id(namespace, queue) else {
            return page;
        };
        let size = size.clamp(1, PAGE_SIZE_MAX);
        let mut last = after_seq;
        let mut bytes = 0;
        let rows = self.index.queues[id].tasks.after(after_seq);
        for (looked_at, seq) in rows.enumerate() {
            if page.tasks.len() == size || looked_at == LIST_SCAN_ROWS_MAX {
                page.next_after_seq = last;
                return page;
            }
            if let Some(row) = self.tables.tasks.get(seq)
                && selection.takes(row, self)
            {
                bytes += self.response_bytes(row, full);
                if bytes > ANSWER_BYTES_MAX as u64 && !page.tasks.is_empty() {
                    page.next_after_seq = last;
                    return page;
                }
                page.tasks.push(self.view(row, full));
            }
            last = seq.0;
        }
        page
    }
}
