//! The row of one queue and what is derived from its tasks.

use std::collections::BTreeSet;
use std::ops;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::available::Available;
use super::groups::Groups;
use super::row::Texts;
use super::rows::TaskRows;
use super::rules::Rules;
use super::seqs::SeqSet;
use crate::clocks::{DelayTime, WallTime};
use crate::command::TaskState;
use crate::id::Name;
use crate::numbers::{NamespaceId, QueueId, Seq};

/// Texts of new tasks that a queue shares with the tasks before.
const TEXTS_SHARED_MAX: usize = 8;

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRow {
    pub id: QueueId,
    pub namespace: NamespaceId,
    pub name: Name,
    pub totals: Totals,
}

/// Counters since the queue came into being.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Totals {
    pub created: u64,
    pub completed: u64,
    pub failed: u64,
    pub abandoned: u64,
    pub discarded: u64,
}

/// Rebuilt from the rows; neither hashed nor persisted.
pub(crate) struct QueueIndex {
    pub namespace: NamespaceId,
    /// The rules of the queue, with defaults.
    pub rules: Arc<Rules>,
    /// Tasks without a group.
    pub available: Available,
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
    pub texts: Vec<Arc<Texts>>,
}

/// The namespace of a number that no queue has.
const NONE: NamespaceId = NamespaceId::MAX;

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
    pub fn none(rules: Arc<Rules>) -> QueueIndex {
        QueueIndex {
            namespace: NONE,
            rules,
            available: Available::default(),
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
        self.namespace == NONE
    }

    /// Age of the task that a worker could have had for longest; 0 when nothing is available.
    pub fn oldest_available_ms(&self, rows: &TaskRows, now_ms: u64) -> u64 {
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
pub(crate) fn share(last: &mut Vec<Arc<Texts>>, kind: &str, content_type: &str) -> Arc<Texts> {
    let is_it = |texts: &&Arc<Texts>| *texts.kind == *kind && *texts.content_type == *content_type;
    if let Some(texts) = last.iter().find(is_it) {
        return texts.clone();
    }
    let texts = Arc::new(Texts {
        kind: kind.into(),
        content_type: content_type.into(),
    });
    if last.len() == TEXTS_SHARED_MAX {
        last.remove(0);
    }
    last.push(texts.clone());
    texts
}
