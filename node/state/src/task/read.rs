//! Reads tasks, and sums of the state.

use serde::{Deserialize, Serialize};

use super::row::TaskRow;
use super::show::Shown;
use crate::State;
use crate::command::Selection;
use crate::id::{Name, TaskId};
use crate::numbers::{QueueId, Seq};
use limits::{ANSWER_BYTES_MAX, LIST_SCAN_ROWS_MAX, PAGE_SIZE_MAX};

/// A row of a snapshot beside payload, result and error.
const ROW_BYTES_ABOUT: u64 = 512;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Page<T = Shown> {
    pub tasks: Vec<T>,
    /// Where the next page starts; 0 at the end. A page may be short, even empty, before the end.
    pub next_after_seq: u64,
    pub revision: u64,
}

impl<T> Page<T> {
    /// The same page with its tasks in another form.
    pub fn with<U>(self, task: impl FnMut(T) -> U) -> Page<U> {
        Page {
            tasks: self.tasks.into_iter().map(task).collect(),
            next_after_seq: self.next_after_seq,
            revision: self.revision,
        }
    }
}

impl State {
    /// Payload bytes held for all tasks that are not finished, or can be run again.
    pub fn payload_bytes(&self) -> u64 {
        self.index.payload_bytes
    }

    /// Payload bytes that count when a store is full. Those of discarded and cancelled tasks give way to new
    /// ones.
    pub fn unfinished_payload_bytes(&self) -> u64 {
        self.index.payload_bytes - self.index.ended_payload_bytes
    }

    /// About what a snapshot of this takes, rather more.
    pub fn snapshot_bytes_about(&self) -> u64 {
        let rows = self.task_rows() + self.record_rows();
        self.index.payload_bytes
            + self.index.kept_bytes
            + self.tables.errors.bytes()
            + self.tables.details.bytes()
            + self.record_bytes()
            + self.record_index.marks_bytes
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

    pub fn get(&self, namespace: &Name, id: &TaskId) -> Option<Shown> {
        Some(self.show(self.task(namespace, id)?, true))
    }

    /// Returns the task with this number as it is now.
    pub fn get_again(&self, seq: u64) -> Option<Shown> {
        Some(self.show(self.tables.tasks.get(Seq(seq))?, true))
    }

    pub(crate) fn task(&self, namespace: &Name, id: &TaskId) -> Option<&TaskRow> {
        let namespace = self.index.namespace(namespace)?;
        self.index.task(&self.tables.tasks, namespace, id)
    }

    /// Returns the selected tasks of a queue by `seq`. Only a `full` page has results, and leaves room for payloads.
    pub fn list(
        &self,
        (namespace, queue): (&Name, &Name),
        selection: &Selection,
        after_seq: u64,
        size: usize,
        full: bool,
    ) -> Page {
        let mut page = Page {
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
                bytes += self.answer_bytes(row, full);
                if bytes > ANSWER_BYTES_MAX as u64 && !page.tasks.is_empty() {
                    page.next_after_seq = last;
                    return page;
                }
                page.tasks.push(self.show(row, full));
            }
            last = seq.0;
        }
        page
    }

    pub(crate) fn queue_id(&self, namespace: &Name, queue: &Name) -> Option<QueueId> {
        self.index.queue(self.index.namespace(namespace)?, queue)
    }

    pub(crate) fn queue_names(&self, queue: QueueId) -> Option<(Name, Name)> {
        let row = self.tables.queues.get(&queue)?;
        Some((
            self.tables.namespaces.get(&row.namespace)?.clone(),
            row.name.clone(),
        ))
    }
}
