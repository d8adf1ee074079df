//! The index of one queue: its counters, and its available and finished tasks.

use std::collections::BTreeSet;
use std::ops;
use std::sync::Arc;

use super::available::AvailableTasks;
use super::groups::Groups;
use super::seq_set::SeqSet;
use crate::format::TaskTable;
use crate::model::{
    DelayTime, EffectiveSettings, NamespaceId, QueueId, QueueTimes, Seq, TaskState, TaskTexts,
    WallTime,
};

/// How many recent (kind, content type) pairs a queue interns.
const TEXTS_SHARED_MAX: usize = 8;

/// Marks the placeholder of an unused queue id.
const NO_NAMESPACE: NamespaceId = NamespaceId::MAX;

#[derive(Default)]
pub(crate) struct QueueIndex {
    pub namespace: NamespaceId,
    pub settings: Arc<EffectiveSettings>,
    /// Tasks without a group.
    pub available: AvailableTasks,
    pub groups: Groups,
    /// When a rate-limited queue may start a task again.
    pub rate_limited_until_ms: Option<DelayTime>,
    /// All of the queue's tasks.
    pub tasks: SeqSet,
    /// Finished tasks by finish time, and when the retention of the first one ends.
    pub finished: BTreeSet<(WallTime, Seq)>,
    pub retained_until: Option<(WallTime, Seq)>,
    pub counts: [u64; TaskState::COUNT],
    pub payload_bytes: u64,
    pub unfinished_bytes: u64,
    /// The charge of the tasks in `finished`, and of the error texts of the tasks in the two sets below.
    pub history_bytes: u64,
    pub long_errors: SeqSet,
    /// Since this state was loaded, so members differ.
    pub times: Option<Box<QueueTimes>>,
    pub error_histories: SeqSet,
    /// The kinds and content types of recent creates. Most tasks of a queue share a few.
    pub texts: Vec<Arc<TaskTexts>>,
}

impl ops::Index<QueueId> for Vec<QueueIndex> {
    type Output = QueueIndex;

    fn index(&self, id: QueueId) -> &QueueIndex {
        &self[id.0 as usize]
    }
}

impl ops::IndexMut<QueueId> for Vec<QueueIndex> {
    fn index_mut(&mut self, id: QueueId) -> &mut QueueIndex {
        &mut self[id.0 as usize]
    }
}

impl QueueIndex {
    /// The placeholder for an unused queue id.
    pub fn none(settings: Arc<EffectiveSettings>) -> QueueIndex {
        QueueIndex {
            namespace: NO_NAMESPACE,
            settings,
            ..QueueIndex::default()
        }
    }

    pub fn is_none(&self) -> bool {
        self.namespace == NO_NAMESPACE
    }

    /// The age of the oldest available task, or 0 if there is none.
    pub fn oldest_available_ms(&self, rows: &TaskTable, now_ms: u64) -> u64 {
        let ungrouped = self.available.oldest_since_ms(rows);
        let grouped = self.groups.oldest_since_ms(rows);
        let since = ungrouped.into_iter().chain(grouped).min();
        since.map_or(0, |since| WallTime(now_ms).since(since).max(1))
    }

    /// How many tasks could be claimed now, ignoring the queue-wide limits.
    pub fn startable(&self) -> u64 {
        let ungrouped = self.counts[TaskState::Available as usize] - self.groups.waiting();
        ungrouped + self.groups.startable()
    }

    pub fn unfinished(&self) -> u64 {
        use TaskState::*;
        let states = [Scheduled, Available, Running, Retryable, Pending];
        states.map(|state| self.counts[state as usize]).iter().sum()
    }
}

/// Returns a shared copy of these texts, adding one to `last` if necessary.
pub(crate) fn intern_texts(
    last: &mut Vec<Arc<TaskTexts>>,
    kind: &str,
    content_type: &str,
) -> Arc<TaskTexts> {
    let matches =
        |texts: &&Arc<TaskTexts>| *texts.kind == *kind && *texts.content_type == *content_type;
    if let Some(texts) = last.iter().find(matches) {
        return texts.clone();
    }
    let texts = Arc::new(TaskTexts {
        kind: kind.into(),
        content_type: content_type.into(),
    });
    if last.len() == TEXTS_SHARED_MAX {
        last.remove(0);
    }
    last.push(texts.clone());
    texts
}
