//! Lists queues with their statistics, and selects the queues that get their own metrics.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use crate::data::State;
use crate::model::{
    Caller, Name, NamespaceId, Permission, QueueId, QueueTimes, ResourceKind, Scope, TaskState,
    disjoint,
};
use limits::{LIST_SCAN_ROWS_MAX, PAGE_SIZE_MAX};

/// Queues scanned per scan step.
const STEP_QUEUES: usize = 2_000;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueFilter {
    /// `None` means every namespace.
    pub namespace: Option<Name>,
    /// A prefix of the queue name.
    pub prefix: String,
}

/// Where a page starts. The strings need not be valid names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueCursor {
    pub namespace: String,
    pub queue: String,
}

#[derive(Debug, Clone, PartialEq)]
pub struct QueuePage {
    pub queues: Vec<v1::ListedQueue>,
    /// `None` on the last page. Earlier pages may be short or even empty.
    pub next: Option<QueueCursor>,
}

/// Totals over all queues. They are collected in steps, because apply is blocked while a step reads the state.
#[derive(Debug, Default)]
pub struct QueueScan {
    /// Indexed by `TaskState`. Only this includes moved namespaces, whose tasks still count against the store's limits.
    pub tasks: [u64; TaskState::COUNT],
    pub oldest_available_ms: u64,
    ranks: Vec<QueueRank>,
    scanned: usize,
}

impl QueueScan {
    pub fn queues(&self) -> u64 {
        self.ranks.len() as u64
    }

    /// Selects at most `max` queues: half by the number of unfinished tasks, and half by the age of the oldest
    /// available task.
    pub fn choose(&mut self, max: usize) -> BTreeSet<QueueId> {
        if self.ranks.len() <= max {
            return self.ranks.iter().map(|rank| rank.id).collect();
        }
        let mut chosen = self.highest(max / 2, |rank| rank.unfinished);
        chosen.extend(self.highest(max / 2, |rank| rank.oldest_available_ms));
        chosen
    }

    /// The top queues by a measure. Ties go to the lowest id, so that the selection of idle queues is stable.
    fn highest(&mut self, count: usize, by: impl Fn(&QueueRank) -> u64) -> BTreeSet<QueueId> {
        let order = |rank: &QueueRank| (Reverse(by(rank)), rank.id);
        self.ranks.select_nth_unstable_by_key(count, order);
        self.ranks[..count].iter().map(|rank| rank.id).collect()
    }
}

#[derive(Debug)]
struct QueueRank {
    id: QueueId,
    unfinished: u64,
    oldest_available_ms: u64,
}

impl State {
    /// Returns a queue with its settings. An unknown queue is reported as empty. Ages are relative to `now_ms`.
    pub fn queue(&self, namespace: &Name, queue: &Name, now_ms: u64) -> v1::Queue {
        let id = self.queue_id(namespace, queue);
        let row = id.and_then(|id| self.tables.settings.get(&id));
        let stats = id.and_then(|id| self.stats(id, now_ms));
        v1::Queue {
            namespace: namespace.to_string(),
            queue: queue.to_string(),
            paused: row.is_some_and(|row| row.paused),
            settings: Some(row.map_or_else(v1::QueueSettings::default, |row| row.settings.0)),
            stats: Some(stats.unwrap_or_default()),
        }
    }

    /// Lists the queues that the caller may read, by namespace and name. Ages are relative to `now_ms`.
    pub fn list_queues(
        &self,
        caller: Option<&Caller>,
        filter: &QueueFilter,
        from: &QueueCursor,
        size: usize,
        now_ms: u64,
    ) -> QueuePage {
        let size = size.clamp(1, PAGE_SIZE_MAX);
        let only = filter.namespace.as_ref();
        let first = only.map_or("", Name::as_str).max(&from.namespace);
        let namespaces = self.namespaces_for(caller, first);
        let namespaces = namespaces.take_while(|(name, _)| only.is_none_or(|only| only == *name));
        let mut queues = Vec::new();
        for (scanned, (namespace, id)) in namespaces.enumerate() {
            let cursor = |queue: &str| QueueCursor {
                namespace: namespace.as_str().to_owned(),
                queue: queue.to_owned(),
            };
            if scanned == LIST_SCAN_ROWS_MAX {
                let next = Some(cursor(""));
                return QueuePage { queues, next };
            }
            if !self.owns(id) {
                continue;
            }
            let first = match namespace.as_str() == from.namespace {
                true => &*from.queue,
                false => "",
            };
            for pattern in self.readable(
                caller,
                Permission::Monitor,
                namespace,
                ResourceKind::Queues,
                &filter.prefix,
            ) {
                let of_namespace = self.index.queues_from(id, first.max(pattern.text()));
                let covered = |(name, _): &(&Name, QueueId)| pattern.covers(name.as_str());
                for (queue, id) in of_namespace.take_while(covered) {
                    if queues.len() == size {
                        let next = Some(cursor(queue.as_str()));
                        return QueuePage { queues, next };
                    }
                    queues.extend(self.listed_queue(id, now_ms));
                }
            }
        }
        QueuePage { queues, next: None }
    }

    /// The namespaces at or after `first` in which the caller may see something.
    pub(super) fn namespaces_for<'a>(
        &'a self,
        caller: Option<&'a Caller>,
        first: &'a str,
    ) -> Box<dyn Iterator<Item = (&'a Name, NamespaceId)> + 'a> {
        let Some((row, caller)) = self.access().zip(caller) else {
            return Box::new(self.index.namespaces_from(first));
        };
        let rules = row.access.granting(caller, Permission::Monitor);
        let patterns = disjoint(rules.flat_map(|rule| &rule.namespaces).cloned().collect());
        let known = patterns.into_iter().flat_map(move |pattern| {
            let from = self.index.namespaces_from(first.max(pattern.text()));
            from.take_while(move |(name, _)| pattern.covers(name.as_str()))
        });
        Box::new(known)
    }

    /// Returns a queue as lists and metrics show it. The service fills in `recent` and `no_worker`.
    pub fn listed_queue(&self, id: QueueId, now_ms: u64) -> Option<v1::ListedQueue> {
        let (namespace, queue) = self.queue_names(id)?;
        let row = self.tables.settings.get(&id);
        let settings = row.map_or_else(v1::QueueSettings::default, |row| row.settings.0);
        Some(v1::ListedQueue {
            namespace: namespace.to_string(),
            queue: queue.to_string(),
            stats: self.stats(id, now_ms),
            recent: Vec::new(),
            paused: row.is_some_and(|row| row.paused),
            has_settings: settings != v1::QueueSettings::default(),
            max_length: settings.max_length,
            max_bytes: settings.max_bytes,
            no_worker: false,
        })
    }

    pub fn queue_times(&self, namespace: &str, queue: &str) -> QueueTimes {
        let id = self.queue_id(&Name::unchecked(namespace), &Name::unchecked(queue));
        id.and_then(|id| self.index.queues[id].times.as_deref().copied())
            .unwrap_or_default()
    }

    /// Whether the caller may see a queue, which need not exist.
    pub fn may_see_queue(&self, caller: Option<&Caller>, namespace: &Name, queue: &Name) -> bool {
        let scope = || Scope::Queue(namespace.clone(), queue.clone());
        caller.is_none_or(|caller| {
            self.check_permission(caller, Permission::Monitor, scope())
                .is_ok()
        })
    }

    pub(crate) fn stats(&self, id: QueueId, now_ms: u64) -> Option<v1::QueueStatsResponse> {
        let totals = self.tables.queues.get(&id)?.totals;
        let queue = &self.index.queues[id];
        let count = |state: TaskState| queue.counts[state as usize];
        Some(v1::QueueStatsResponse {
            scheduled: count(TaskState::Scheduled),
            available: count(TaskState::Available),
            startable: queue.startable().min(self.start_capacity(id)),
            running: count(TaskState::Running),
            retryable: count(TaskState::Retryable),
            completed: count(TaskState::Completed),
            discarded: count(TaskState::Discarded),
            cancelled: count(TaskState::Cancelled),
            pending: count(TaskState::Pending),
            created_total: totals.created,
            completed_total: totals.completed,
            failed_total: totals.failed,
            lease_expirations_total: totals.abandoned,
            discarded_total: totals.discarded,
            payload_bytes: queue.payload_bytes,
            unfinished_bytes: queue.unfinished_bytes,
            oldest_available_ms: queue.oldest_available_ms(&self.tables.tasks, now_ms),
        })
    }

    /// Runs the next step of a scan, and returns whether more remain.
    pub fn scan_queues(&self, scan: &mut QueueScan, now_ms: u64) -> bool {
        let from = scan.scanned;
        // Queues may have been removed since the last step.
        let queues = self.index.queues.get(from..).unwrap_or_default();
        scan.scanned += STEP_QUEUES;
        for (at, queue) in queues.iter().take(STEP_QUEUES).enumerate() {
            let counts = scan.tasks.iter_mut().zip(queue.counts);
            counts.for_each(|(sum, count)| *sum += count);
            if queue.is_none() || !self.owns(queue.namespace) {
                continue;
            }
            let oldest_available_ms = queue.oldest_available_ms(&self.tables.tasks, now_ms);
            scan.ranks.push(QueueRank {
                id: QueueId((from + at) as u32),
                unfinished: queue.unfinished(),
                oldest_available_ms,
            });
            scan.oldest_available_ms = scan.oldest_available_ms.max(oldest_available_ms);
        }
        queues.len() > STEP_QUEUES
    }
}
