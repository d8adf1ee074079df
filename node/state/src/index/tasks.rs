//! Finds namespaces, queues and tasks by name, and tasks by their deadlines. Nothing is iterated in hash order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::{Accounts, Child, IdAllocator, KeptPayloads, Liveness, Need, Relation, TaskIdIndex};
use crate::format::TaskTable;
use crate::model::{
    DelayTime, Direction, EffectiveSettings, LeaseTime, Name, NamespaceId, Part, Phase, QueueId,
    Seq, TaskId, TaskRow, WallTime, charge,
};
use crate::queue::{QueueIndex, SeqSet};

/// Sorted by hash, so that a lookup compares numbers instead of long, similar texts.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ClaimId {
    hash: u64,
    text: Arc<str>,
}

impl ClaimId {
    fn new(text: Arc<str>) -> ClaimId {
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
    pub children: Relation<Child>,
    /// The steps that wait with each step.
    pub waiters: Relation<Need>,
    /// The steps of each workflow, by its last step.
    pub workflow_steps: Relation<Liveness>,
    /// The parents whose children's results some task may still read.
    pub awaited: SeqSet,
    /// Discarded and cancelled tasks that can be retried, by finish time.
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

    /// Indexes a new task, which has no group yet.
    pub fn add(&mut self, row: &TaskRow) {
        let queue = &mut self.queues[row.queue];
        queue.tasks.track(Direction::Add, row.seq);
        self.ids.insert(queue.namespace, &row.id, row.seq);
        self.track(Direction::Add, row, None, 0);
    }

    pub fn remove(&mut self, row: &TaskRow, group: Option<&Arc<str>>, extra_bytes: u64) {
        self.track(Direction::Remove, row, group, extra_bytes);
        let queue = &mut self.queues[row.queue];
        queue.tasks.track(Direction::Remove, row.seq);
        self.ids.remove(queue.namespace, &row.id, row.seq);
    }

    /// Adds a row to all indexes, or removes it. To change a row, remove it, change it and add it again.
    /// `extra_bytes` is the charge of the task's rows in other tables.
    pub fn track(
        &mut self,
        direction: Direction,
        row: &TaskRow,
        group: Option<&Arc<str>>,
        extra_bytes: u64,
    ) {
        let seq = row.seq;
        if let error_bytes @ 1.. = charge::long_error(row) {
            self.queues[row.queue].long_errors.track(direction, seq);
            self.charge(direction, row.queue, Part::History, error_bytes);
        }
        let bytes = charge::task(row) + extra_bytes;
        let queue = &mut self.queues[row.queue];
        let (namespace, mut part) = (queue.namespace, Part::Tasks);
        direction.count(&mut queue.counts[row.state() as usize], 1);
        if let Some(group) = group {
            let startable = queue.groups.startable();
            queue
                .groups
                .track(direction, group, row, queue.settings.group_settings());
            // A task that leaves a FIFO group unblocks the one behind it.
            if queue.groups.startable() > startable {
                self.ready_queues.insert(row.queue);
            }
        }
        direction.count(&mut self.result_bytes, row.result_bytes());
        let payload_bytes = u64::from(row.payload_bytes);
        if row.finished_ms().is_none() {
            direction.count(&mut queue.unfinished_bytes, payload_bytes);
        }
        match &row.history().phase {
            Phase::Available
            | Phase::AvailableAgain { .. }
            | Phase::Requeued { .. }
            | Phase::AvailableOverdue => {
                if group.is_none() {
                    queue.available.track(direction, row);
                }
                if direction == Direction::Add {
                    self.ready_queues.insert(row.queue);
                }
            }
            Phase::Running(running)
            | Phase::RunningFor(running, _)
            | Phase::RunningWithoutPayload(running, _) => {
                if direction == Direction::Remove && queue.settings.limits_concurrency() {
                    self.ready_queues.insert(row.queue);
                }
                direction.entry(&mut self.leases, (running.deadline_ms, seq));
                let claim_id = ClaimId::new(running.holder.claim_id.clone());
                let claim = (queue.namespace, claim_id, running.position, seq);
                direction.entry(&mut self.claims, claim);
                if row.is_suspect() {
                    let worker = running.holder.worker.clone();
                    direction.entry(&mut self.suspects, (namespace, worker, seq));
                }
                self.accounts.charge(
                    direction,
                    Some(namespace),
                    Part::Leases,
                    charge::LEASE_BYTES,
                );
            }
            Phase::Scheduled => direction.entry(&mut self.due, (row.not_before_ms, seq)),
            Phase::Retryable { due_ms } => direction.entry(&mut self.due, (*due_ms, seq)),
            Phase::Backoff { until_ms } | Phase::Isolated { until_ms } => {
                direction.entry(&mut self.delays, (*until_ms, seq))
            }
            Phase::Pending => {}
            Phase::DiscardedWithPayload { finished_ms }
            | Phase::Cancelled {
                finished_ms,
                has_payload: true,
            } => {
                direction.entry(&mut self.ended_with_payload, (*finished_ms, seq));
                direction.count(&mut self.ended_payload_bytes, payload_bytes);
                part = Part::DeadLetters;
            }
            Phase::Completed(_)
            | Phase::CompletedWithPayload(_)
            | Phase::Discarded { .. }
            | Phase::Cancelled { .. }
            | Phase::Replaced { .. } => {
                if row.payload().is_some() {
                    self.kept_payloads.track(direction, row);
                    direction.count(&mut self.ended_payload_bytes, payload_bytes);
                    direction.count(&mut queue.payload_bytes, payload_bytes);
                    direction.count(&mut self.payload_bytes, payload_bytes);
                }
                let is_history = self.set_retention(direction, row);
                let part = if is_history {
                    Part::History
                } else {
                    Part::Results
                };
                return self.charge(direction, row.queue, part, bytes);
            }
        }
        let payload_bytes = row.payload().map_or(0, |_| payload_bytes);
        direction.count(&mut queue.payload_bytes, payload_bytes);
        direction.count(&mut self.payload_bytes, payload_bytes);
        self.accounts
            .charge(direction, Some(namespace), part, bytes);
        self.accounts
            .charge_payload(direction, namespace, part, payload_bytes);
    }

    /// The part of its namespace's account that a task is charged to.
    pub fn part_of(&self, row: &TaskRow) -> Part {
        match row.finished_ms() {
            None => Part::Tasks,
            Some(_) if row.may_run() => Part::DeadLetters,
            Some(at) if self.queues[row.queue].finished.contains(&(at, row.seq)) => Part::History,
            Some(_) => Part::Results,
        }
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

    /// Makes a completed task subject to retention and eviction, or exempts it.
    pub fn track_retention(&mut self, direction: Direction, row: &TaskRow, extra_bytes: u64) {
        if self.set_retention(direction, row) {
            let (from, to) = match direction {
                Direction::Add => (Part::Results, Part::History),
                Direction::Remove => (Part::History, Part::Results),
            };
            let bytes = charge::task(row) + extra_bytes;
            self.charge(Direction::Remove, row.queue, from, bytes);
            self.charge(Direction::Add, row.queue, to, bytes);
        }
    }

    /// Returns whether that changed anything.
    fn set_retention(&mut self, direction: Direction, row: &TaskRow) -> bool {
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
