//! Finds namespaces, queues and tasks by name, and tasks by their deadlines. Nothing is iterated in hash order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::{Accounts, IdAllocator, KeptPayloads, LegacyIndex, TaskIdIndex, WorkflowIndex};
use crate::format::TaskTable;
use crate::model::{
    DelayTime, Direction, EffectiveSettings, LeaseTime, Name, NamespaceId, Part, QueueId, Seq,
    TaskId, TaskRow, WallTime, charge,
};
use crate::queue::{QueueIndex, SeqSet};

/// Sorted by hash, so that a lookup compares numbers instead of long, similar texts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClaimId {
    hash: u64,
    text: Arc<str>,
}

impl ClaimId {
    pub(super) fn new(text: Arc<str>) -> ClaimId {
        let hash = xxh3_64(text.as_bytes());
        ClaimId { hash, text }
    }
}

/// An unfinished task, as its unique key sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum KeyHolder {
    Waiting,
    Running,
    /// No entry has discarded it yet.
    Expired,
}

#[derive(Default)]
pub(crate) struct TaskIndex {
    pub namespaces: BTreeMap<Name, NamespaceId>,
    pub queue_ids: BTreeMap<(NamespaceId, Name), QueueId>,
    /// Indexed by `QueueId`. Unused ids hold an empty placeholder.
    pub queues: Vec<QueueIndex>,
    pub namespace_allocator: IdAllocator,
    pub queue_allocator: IdAllocator,
    /// Namespaces with no queues, records or schedules. From feature level 5 on.
    pub empty: BTreeSet<NamespaceId>,
    pub ids: TaskIdIndex,
    /// Scheduled and retryable tasks by due time.
    pub due: BTreeSet<(WallTime, Seq)>,
    pub delays: BTreeSet<(DelayTime, Seq)>,
    /// Unfinished tasks that were never claimed, by their `expires_ms`.
    pub expirations: BTreeSet<(WallTime, Seq)>,
    /// Running tasks by lease deadline.
    pub leases: BTreeSet<(LeaseTime, Seq)>,
    /// The oldest finished task of each queue, by finish time and by the end of its retention.
    pub finished: BTreeSet<(WallTime, Seq)>,
    pub retained_until: BTreeSet<(WallTime, Seq)>,
    pub workflows: WorkflowIndex,
    pub legacy: LegacyIndex,
    /// The tasks that may be the last step of a workflow.
    pub listed: SeqSet,
    /// Discarded and cancelled tasks with a payload, by finish time, unless their workflow keeps them.
    pub ended_with_payload: BTreeSet<(WallTime, Seq)>,
    pub kept_payloads: KeptPayloads,
    /// The total payload size of both.
    pub ended_payload_bytes: u64,
    /// Running tasks by (namespace, claim id, position in the response, seq).
    pub claims: BTreeSet<(NamespaceId, ClaimId, u32, Seq)>,
    /// Running suspects by (namespace, worker, seq).
    pub suspects: BTreeSet<(NamespaceId, Arc<str>, Seq)>,
    /// Unfinished tasks with a unique key.
    pub keys: BTreeSet<(QueueId, Arc<str>, KeyHolder, Seq)>,
    /// Queues in which a task may have become claimable since the last `take_ready_queues`.
    pub ready_queues: BTreeSet<QueueId>,
    /// Rate-limited queues, by the time at which they may start a task again.
    pub rate_limited: BTreeSet<(DelayTime, QueueId)>,
    /// The rate limit windows of groups, by the time at which their oldest start leaves them.
    pub group_windows: BTreeSet<(DelayTime, QueueId, Arc<str>)>,
    /// Timed pauses of groups, by their end.
    pub group_pauses: BTreeSet<(DelayTime, QueueId, Arc<str>)>,
    /// Shared by all queues without settings.
    pub default_settings: Arc<EffectiveSettings>,
    /// The total size of stored payloads, and of results and last errors.
    pub payload_bytes: u64,
    pub result_bytes: u64,
    /// Likewise of error histories and of details.
    pub errors_bytes: u64,
    pub details_bytes: u64,
    pub accounts: Accounts,
}

impl TaskIndex {
    pub fn namespace(&self, name: &Name) -> Option<NamespaceId> {
        self.namespaces.get(name).copied()
    }

    /// The namespaces at or after `start`, in name order.
    pub fn namespaces_from<'a>(
        &'a self,
        start: &str,
    ) -> impl Iterator<Item = (&'a Name, NamespaceId)> + use<'a> {
        let from = self.namespaces.range(Name::unchecked(start)..);
        from.map(|(name, id)| (name, *id))
    }

    pub fn add_namespace(&mut self, id: NamespaceId, name: Name) {
        self.namespace_allocator.take(id.0);
        self.namespaces.insert(name, id);
    }

    pub fn remove_namespace(&mut self, id: NamespaceId, name: &Name) {
        self.empty.remove(&id);
        self.namespace_allocator.release(id.0);
        self.namespaces.remove(name);
    }

    pub fn queue(&self, namespace: NamespaceId, name: &Name) -> Option<QueueId> {
        self.queue_ids.get(&(namespace, name.clone())).copied()
    }

    /// A namespace's queues at or after `start`, in name order.
    pub fn queues_from(
        &self,
        namespace: NamespaceId,
        start: &str,
    ) -> impl Iterator<Item = (&Name, QueueId)> {
        let from = self.queue_ids.range((namespace, Name::unchecked(start))..);
        let of_namespace = from.take_while(move |((of, _), _)| *of == namespace);
        of_namespace.map(|((_, name), id)| (name, *id))
    }

    pub fn add_queue(&mut self, id: QueueId, namespace: NamespaceId, name: Name) {
        self.queue_allocator.take(id.0);
        self.charge_queue(Direction::Add, namespace, &name);
        self.queue_ids.insert((namespace, name), id);
        let settings = &self.default_settings;
        let end = self.queue_allocator.end() as usize;
        self.queues
            .resize_with(end, || QueueIndex::none(settings.clone()));
        self.queues[id].namespace = namespace;
    }

    /// The queue must have no tasks and no settings.
    pub fn remove_queue(&mut self, id: QueueId, namespace: NamespaceId, name: &Name) {
        self.ready_queues.remove(&id);
        self.charge_queue(Direction::Remove, namespace, name);
        self.queue_allocator.release(id.0);
        self.queue_ids.remove(&(namespace, name.clone()));
        self.queues[id] = QueueIndex::none(self.default_settings.clone());
        self.queues.truncate(self.queue_allocator.end() as usize);
    }

    pub fn set_settings(&mut self, id: QueueId, settings: Arc<EffectiveSettings>) {
        let queue = &mut self.queues[id];
        let before = std::mem::replace(&mut queue.settings, settings);
        let (before, now) = (before.group_settings(), queue.settings.group_settings());
        if before != now {
            queue.groups.set_settings(before, now);
        }
        self.index_retention(id);
        self.ready_queues.insert(id);
    }

    pub fn set_rate_limited_until(&mut self, id: QueueId, at_ms: Option<DelayTime>) {
        let queue = &mut self.queues[id];
        if let Some(before_ms) = std::mem::replace(&mut queue.rate_limited_until_ms, at_ms) {
            self.rate_limited.remove(&(before_ms, id));
        }
        self.rate_limited.extend(at_ms.map(|at_ms| (at_ms, id)));
    }

    pub fn task<'a>(
        &self,
        rows: &'a TaskTable,
        namespace: NamespaceId,
        id: &TaskId,
    ) -> Option<&'a TaskRow> {
        let of_namespace = |row: &TaskRow| self.queues[row.queue].namespace == namespace;
        self.ids.find(namespace, id, |seq| {
            let row = rows.get(seq)?;
            (row.id == *id && of_namespace(row)).then_some(&**row)
        })
    }

    /// The running tasks of a claim, in the order of its first response.
    pub fn claimed(&self, namespace: NamespaceId, claim_id: &str) -> impl Iterator<Item = Seq> {
        let (hash, text) = (xxh3_64(claim_id.as_bytes()), Arc::default());
        self.claims
            .range((namespace, ClaimId { hash, text }, 0, Seq::MIN)..)
            .take_while(move |(of, id, ..)| *of == namespace && id.hash == hash)
            .filter(move |(_, id, ..)| *id.text == *claim_id)
            .map(|(_, _, _, seq)| *seq)
    }

    pub fn runs_suspect(&self, namespace: NamespaceId, worker: &str) -> bool {
        let first = self
            .suspects
            .range((namespace, worker.into(), Seq::MIN)..)
            .next();
        first.is_some_and(|(of, name, _)| *of == namespace && **name == *worker)
    }

    /// The namespaces that have running tasks.
    pub fn running_namespaces(&self) -> impl Iterator<Item = NamespaceId> {
        let first_from = |id: u32| {
            let first = (NamespaceId(id), ClaimId::default(), 0, Seq::MIN);
            self.claims.range(first..).next().map(|(id, ..)| *id)
        };
        std::iter::successors(first_from(0), move |id| first_from(id.0 + 1))
    }

    pub fn charge(&mut self, direction: Direction, id: QueueId, part: Part, bytes: u64) {
        let queue = &mut self.queues[id];
        if part == Part::History {
            direction.count(&mut queue.history_bytes, bytes);
        }
        self.accounts
            .charge(direction, Some(queue.namespace), part, bytes);
    }

    fn charge_queue(&mut self, direction: Direction, namespace: NamespaceId, name: &Name) {
        let (accounts, owner) = (&mut self.accounts, Some(namespace));
        accounts.charge(direction, owner, Part::Definitions, charge::queue(name));
        accounts.count(direction, owner, 1, |account| &mut account.queues);
    }

    /// Returns whether that changed anything.
    pub(super) fn set_retention(&mut self, direction: Direction, row: &TaskRow) -> bool {
        let queue = &mut self.queues[row.queue];
        let before = queue.finished.first().copied();
        let is_changed = row.finished_ms().is_some_and(|at| match direction {
            Direction::Add => queue.finished.insert((at, row.seq)),
            Direction::Remove => queue.finished.remove(&(at, row.seq)),
        });
        let after = queue.finished.first().copied();
        if before != after {
            before.map(|oldest| self.finished.remove(&oldest));
            self.finished.extend(after);
        }
        self.index_retention(row.queue);
        is_changed
    }

    /// Updates when the retention of the queue's oldest finished task ends.
    fn index_retention(&mut self, id: QueueId) {
        let queue = &mut self.queues[id];
        let settings = &queue.settings;
        let retention_ms = match queue.finished.len() as u64 > settings.retention_count {
            true => settings.retention_ms_min.min(settings.retention_ms),
            false => settings.retention_ms,
        };
        let oldest = queue.finished.first();
        let until = oldest.map(|(ended, seq)| (ended.after(retention_ms), *seq));
        if until != queue.retained_until {
            queue
                .retained_until
                .map(|before| self.retained_until.remove(&before));
            self.retained_until.extend(until);
            queue.retained_until = until;
        }
    }
}

/// The first task of a time-ordered set, if it is due.
pub(crate) fn first_until<T: Ord>(order: &BTreeSet<(T, Seq)>, now: T) -> Option<Seq> {
    let (at, seq) = order.first()?;
    (*at <= now).then_some(*seq)
}
