//! The index of one queue: its counters, and its available and finished tasks.

use std::collections::BTreeSet;
use std::ops;
use std::sync::Arc;

use super::available::AvailableTasks;
use super::groups::Groups;
use super::seq_set::SeqSet;
use crate::format::TaskTable;
use crate::model::{
    DelayTime, NamespaceId, QueueId, QueueSettings, Seq, TaskState, TaskTexts, WallTime,
};

/// Texts of new tasks that a queue shares with the tasks before.
const TEXTS_SHARED_MAX: usize = 8;

/// The namespace of a number that no queue has.
const NO_NAMESPACE: NamespaceId = NamespaceId::MAX;

/// Rebuilt from the rows; neither hashed nor persisted.
pub(crate) struct QueueIndex {
    pub namespace: NamespaceId,
    /// The rules of the queue, with defaults.
    pub rules: Arc<QueueSettings>,
    /// Tasks without a group.
    pub available: AvailableTasks,
    pub groups: Groups,
    /// When the queue may start more tasks, if its rate allows none before.
    pub starts_again_ms: Option<DelayTime>,
    /// Every row of the queue by `seq`.
    pub tasks: SeqSet,
    /// Finished tasks by their end, and until when the first of them is kept.
    pub finished: BTreeSet<(WallTime, Seq)>,
    pub kept_until: Option<(WallTime, Seq)>,
    pub counts: [u64; TaskState::COUNT],
    pub payload_bytes: u64,
    pub unfinished_bytes: u64,
    /// The kinds and content types of the last creates: most tasks of a queue share a few.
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
    /// The empty index of a number that no queue has.
    pub fn none(rules: Arc<QueueSettings>) -> QueueIndex {
        QueueIndex {
            namespace: NO_NAMESPACE,
            rules,
            available: AvailableTasks::default(),
            groups: Groups::default(),
            starts_again_ms: None,
            tasks: SeqSet::default(),
            finished: BTreeSet::new(),
            kept_until: None,
            counts: [0; TaskState::COUNT],
            payload_bytes: 0,
            unfinished_bytes: 0,
            texts: Vec::new(),
        }
    }

    pub fn is_none(&self) -> bool {
        self.namespace == NO_NAMESPACE
    }

    /// Age of the task that a worker could have had for longest; 0 when nothing is available.
    pub fn oldest_available_ms(&self, rows: &TaskTable, now_ms: u64) -> u64 {
        let single = self.available.oldest_since_ms(rows);
        let since = single.into_iter().chain(self.groups.oldest_since_ms(rows));
        since
            .min()
            .map_or(0, |since| WallTime(now_ms).since(since).max(1))
    }

    /// How many available tasks a claim could get now, if the queue may start any number.
    pub fn startable(&self) -> u64 {
        let single = self.counts[TaskState::Available as usize] - self.groups.waiting();
        single + self.groups.startable()
    }

    /// How many tasks still need work.
    pub fn unfinished(&self) -> u64 {
        use TaskState::*;
        let states = [Scheduled, Available, Running, Retryable, Pending];
        states.map(|state| self.counts[state as usize]).iter().sum()
    }
}

/// These texts as one of the last used ones, else as a copy that becomes one.
pub(crate) fn intern_texts(
    last: &mut Vec<Arc<TaskTexts>>,
    kind: &str,
    content_type: &str,
) -> Arc<TaskTexts> {
    let is_it =
        |texts: &&Arc<TaskTexts>| *texts.kind == *kind && *texts.content_type == *content_type;
    if let Some(texts) = last.iter().find(is_it) {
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
