//! Gets and lists tasks, and reports totals.

use serde::{Deserialize, Serialize};

use super::selection::Selection;
use crate::data::State;
use crate::model::{Name, Seq, TaskId, TaskView};
use limits::{LIST_SCAN_ROWS_MAX, PAGE_SIZE_MAX, RESPONSE_BYTES_MAX};

/// The snapshot size of a row, excluding its payload, result and error.
const ROW_BYTES_ESTIMATE: u64 = 512;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TaskPage<T = TaskView> {
    pub tasks: Vec<T>,
    /// The cursor for the next page, or 0 on the last page. Earlier pages may be short or even empty.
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

    /// Lists the selected tasks of a queue by `seq`. Only a `full` page includes results and leaves space for payloads.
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
        for (scanned, seq) in rows.enumerate() {
            if page.tasks.len() == size || scanned == LIST_SCAN_ROWS_MAX {
                page.next_after_seq = last;
                break;
            }
            if let Some(row) = self.tables.tasks.get(seq)
                && selection.matches(row, self)
            {
                bytes += self.response_bytes(row, full);
                if bytes > RESPONSE_BYTES_MAX as u64 && !page.tasks.is_empty() {
                    page.next_after_seq = last;
                    break;
                }
                page.tasks.push(self.view(row, full));
            }
            last = seq.0;
        }
        page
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

    /// Whether tasks are still running under this claim id, so that a retry would get them.
    pub fn holds_claim(&self, namespace: &Name, claim_id: &str) -> bool {
        self.index
            .namespace(namespace)
            .is_some_and(|namespace| !self.index.claimed(namespace, claim_id).is_empty())
    }

    pub fn task_rows(&self) -> u64 {
        self.tables.tasks.len() as u64
    }

    /// Errs on the high side.
    pub fn estimated_snapshot_bytes(&self) -> u64 {
        let rows = self.task_rows() + self.record_rows();
        self.index.payload_bytes
            + self.index.result_bytes
            + self.tables.errors.bytes()
            + self.tables.details.bytes()
            + self.record_bytes()
            + self.record_index.tombstone_bytes
            + self.record_index.recent_writes.bytes()
            + rows * ROW_BYTES_ESTIMATE
    }
}
