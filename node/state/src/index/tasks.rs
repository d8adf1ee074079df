//! Finds namespaces, queues and tasks by name, and tasks by their deadlines. Nothing is iterated in hash order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::id_allocator::IdAllocator;
use super::task_ids::TaskIdIndex;
use crate::format::TaskTable;
use crate::model::{
    DelayTime, Direction, LeaseTime, Name, NamespaceId, Phase, QueueId, QueueSettings, Seq, TaskId,
    TaskRow, WallTime,
};
use crate::queue::QueueIndex;

/// The number of the first task in an order by time, if its time has come.
pub(crate) fn first_until<T: Ord>(order: &BTreeSet<(T, Seq)>, now: T) -> Option<Seq> {
    let (at, seq) = order.first()?;
    (*at <= now).then_some(*seq)
}

#[derive(Default)]
pub(crate) struct TaskIndex {
    namespaces: BTreeMap<Name, NamespaceId>,
    /// The number of each queue, by the namespace's id and the queue's name.
    queue_ids: BTreeMap<(NamespaceId, Name), QueueId>,
    /// The queues by their numbers. A number that no queue has state_now for an empty one.
    pub queues: Vec<QueueIndex>,
    pub namespace_numbers: IdAllocator,
    pub queue_numbers: IdAllocator,
    /// Namespaces without a queue, a record or a schedule, from feature level 5 on.
    pub empty: BTreeSet<NamespaceId>,
    pub ids: TaskIdIndex,
    /// Scheduled and retryable tasks, by the moment at which they are due.
    pub due: BTreeSet<(WallTime, Seq)>,
    pub delays: BTreeSet<(DelayTime, Seq)>,
    /// Unfinished tasks that were never claimed, by their `start_by_ms`.
    pub expirations: BTreeSet<(WallTime, Seq)>,
    /// Running tasks by their deadline.
    pub leases: BTreeSet<(LeaseTime, Seq)>,
    /// The oldest finished task of each queue that has one, by its end, and by the time until which its queue keeps it.
    pub finished: BTreeSet<(WallTime, Seq)>,
    pub kept_until: BTreeSet<(WallTime, Seq)>,
    /// Completed tasks by the number of the parent that they have, if it was there.
    pub results: BTreeSet<(Seq, Seq)>,
    /// Discarded and cancelled tasks that can be run again, by their end, and the bytes of their payloads.
    pub ended_with_payload: BTreeSet<(WallTime, Seq)>,
    pub ended_payload_bytes: u64,
    /// Running tasks by (namespace, claim id, place in the answer, seq).
    pub claims: BTreeSet<(NamespaceId, Arc<str>, u32, Seq)>,
    /// Unfinished tasks that have a key, by (queue, key, seq).
    pub keys: BTreeSet<(QueueId, Arc<str>, Seq)>,
    /// Queues that got a task which may start since they were last asked for.
    pub ready_queues: BTreeSet<QueueId>,
    /// Queues whose rate lets nothing start, by the moment at which that ends.
    pub starts_again: BTreeSet<(DelayTime, QueueId)>,
    /// The rules of all queues that have none of their own.
    pub default_settings: Arc<QueueSettings>,
    /// Held payloads, and kept results with the last errors.
    pub payload_bytes: u64,
    pub kept_bytes: u64,
}

impl TaskIndex {
    pub fn namespace(&self, name: &Name) -> Option<NamespaceId> {
        self.namespaces.get(name).copied()
    }

    pub fn add_namespace(&mut self, id: NamespaceId, name: Name) {
        self.namespace_numbers.take(id.0);
        self.namespaces.insert(name, id);
    }

    pub fn remove_namespace(&mut self, id: NamespaceId, name: &Name) {
        self.empty.remove(&id);
        self.namespace_numbers.release(id.0);
        self.namespaces.remove(name);
    }

    pub fn queue(&self, namespace: NamespaceId, name: &Name) -> Option<QueueId> {
        self.queue_ids.get(&(namespace, name.clone())).copied()
    }

    pub fn add_queue(&mut self, id: QueueId, namespace: NamespaceId, name: Name) {
        self.queue_numbers.take(id.0);
        self.queue_ids.insert((namespace, name), id);
        let rules = &self.default_settings;
        let end = self.queue_numbers.end() as usize;
        self.queues
            .resize_with(end, || QueueIndex::none(rules.clone()));
        self.queues[id].namespace = namespace;
    }

    /// The queue has neither tasks nor rules.
    pub fn remove_queue(&mut self, id: QueueId, namespace: NamespaceId, name: &Name) {
        self.ready_queues.remove(&id);
        self.queue_numbers.release(id.0);
        self.queue_ids.remove(&(namespace, name.clone()));
        self.queues[id] = QueueIndex::none(self.default_settings.clone());
        self.queues.truncate(self.queue_numbers.end() as usize);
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

    /// Returns the namespaces from a place in the order of names on, with their ids.
    pub fn namespaces_from(&self, place: &str) -> impl Iterator<Item = (&Name, NamespaceId)> {
        let from = self.namespaces.range(Name::unchecked(place)..);
        from.map(|(name, id)| (name, *id))
    }

    /// Returns the queues of a namespace from a place in the order of names on, with their ids.
    pub fn queues_from(
        &self,
        namespace: NamespaceId,
        place: &str,
    ) -> impl Iterator<Item = (&Name, QueueId)> {
        let from = self.queue_ids.range((namespace, Name::unchecked(place))..);
        let of_namespace = from.take_while(move |((of, _), _)| *of == namespace);
        of_namespace.map(|((_, name), id)| (name, *id))
    }

    pub fn set_settings(&mut self, id: QueueId, rules: Arc<QueueSettings>) {
        let queue = &mut self.queues[id];
        let before = std::mem::replace(&mut queue.rules, rules);
        let (before, now) = (before.group_settings(), queue.rules.group_settings());
        if before != now {
            queue.groups.set_rule(before, now);
        }
        self.index_retention(id);
        self.ready_queues.insert(id);
    }

    pub fn set_starts_again(&mut self, id: QueueId, at_ms: Option<DelayTime>) {
        let queue = &mut self.queues[id];
        if let Some(before_ms) = std::mem::replace(&mut queue.starts_again_ms, at_ms) {
            self.starts_again.remove(&(before_ms, id));
        }
        self.starts_again.extend(at_ms.map(|at_ms| (at_ms, id)));
    }

    /// A row that is new, and has no group yet.
    pub fn add(&mut self, row: &TaskRow) {
        let queue = &mut self.queues[row.queue];
        queue.tasks.track(Direction::Add, row.seq);
        self.ids.insert(queue.namespace, &row.id, row.seq);
        self.track(Direction::Add, row, None);
    }

    /// A row that goes for good.
    pub fn remove(&mut self, row: &TaskRow, group: Option<&Arc<str>>) {
        self.track(Direction::Remove, row, group);
        let queue = &mut self.queues[row.queue];
        queue.tasks.track(Direction::Remove, row.seq);
        self.ids.remove(queue.namespace, &row.id, row.seq);
    }

    /// Takes a row into all orders, or out of them. Each change of a row is a direction out, the change, and a direction in.
    pub fn track(&mut self, direction: Direction, row: &TaskRow, group: Option<&Arc<str>>) {
        let seq = row.seq;
        let queue = &mut self.queues[row.queue];
        direction.count(&mut queue.counts[row.state() as usize], 1);
        if let Some(group) = group {
            let startable = queue.groups.startable();
            queue
                .groups
                .track(direction, group, row, queue.rules.group_settings());
            // A task that leaves a FIFO group unblocks the one behind it.
            if queue.groups.startable() > startable {
                self.ready_queues.insert(row.queue);
            }
        }
        direction.count(&mut self.kept_bytes, row.kept_bytes());
        let payload_bytes = u64::from(row.payload_bytes);
        if row.finished_ms().is_none() {
            direction.count(&mut queue.unfinished_bytes, payload_bytes);
        }
        match &row.history().phase {
            Phase::Available
            | Phase::AvailableAgain { .. }
            | Phase::AvailableInLine { .. }
            | Phase::AvailableOverdue => {
                if group.is_none() {
                    queue.available.track(direction, row);
                }
                if direction == Direction::Add {
                    self.ready_queues.insert(row.queue);
                }
            }
            Phase::Running(running) | Phase::RunningFor(running, _) => {
                if direction == Direction::Remove && queue.rules.limits_concurrency() {
                    self.ready_queues.insert(row.queue);
                }
                direction.entry(&mut self.leases, (running.deadline_ms, seq));
                let claim_id = running.holder.claim_id.clone();
                let claim = (queue.namespace, claim_id, running.place, seq);
                direction.entry(&mut self.claims, claim);
            }
            Phase::Scheduled => direction.entry(&mut self.due, (row.not_before_ms, seq)),
            Phase::Retryable { due_ms } => direction.entry(&mut self.due, (*due_ms, seq)),
            Phase::RetryableLater { until_ms } => {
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
            }
            Phase::Completed(_)
            | Phase::Discarded { .. }
            | Phase::Cancelled { .. }
            | Phase::CancelledForAnother { .. } => {
                self.track_retention(direction, row);
                return;
            }
        }
        direction.count(&mut queue.payload_bytes, payload_bytes);
        direction.count(&mut self.payload_bytes, payload_bytes);
    }

    /// Running tasks of a claim, in the order of its first answer.
    pub fn claimed(&self, namespace: NamespaceId, claim_id: &str) -> Vec<Seq> {
        let claim_id: Arc<str> = claim_id.into();
        let first = (namespace, claim_id.clone(), 0, Seq::MIN);
        let last = (namespace, claim_id, u32::MAX, Seq::MAX);
        self.claims
            .range(first..=last)
            .map(|(_, _, _, seq)| *seq)
            .collect()
    }

    /// Lets a finished task be compacted when it is old, or keeps it from that.
    pub fn track_retention(&mut self, direction: Direction, row: &TaskRow) {
        let queue = &mut self.queues[row.queue];
        let before = queue.finished.first().copied();
        if let Some(finished_ms) = row.finished_ms() {
            direction.entry(&mut queue.finished, (finished_ms, row.seq));
        }
        let after = queue.finished.first().copied();
        if before != after {
            before.map(|oldest| self.finished.remove(&oldest));
            self.finished.extend(after);
        }
        self.index_retention(row.queue);
    }

    /// Keeps until when a queue has its oldest finished task.
    fn index_retention(&mut self, id: QueueId) {
        let queue = &mut self.queues[id];
        let rules = &queue.rules;
        let keep_ms = match queue.finished.len() as u64 > rules.keep_tasks {
            true => rules.keep_ms_least.min(rules.keep_ms),
            false => rules.keep_ms,
        };
        let oldest = queue.finished.first();
        let until = oldest.map(|(ended, seq)| (ended.after(keep_ms), *seq));
        if until != queue.kept_until {
            queue
                .kept_until
                .map(|before| self.kept_until.remove(&before));
            self.kept_until.extend(until);
            queue.kept_until = until;
        }
    }
}
