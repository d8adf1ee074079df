//! Orders and look-ups over the rows. All of it follows from the tables, is rebuilt when a snapshot is
//! loaded, and is never iterated in hash order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::ids::Ids;
use super::queue::QueueIndex;
use super::row::{Phase, TaskRow};
use super::rows::TaskRows;
use super::rules::Rules;
use crate::clocks::{DelayTime, LeaseTime, WallTime};
use crate::id::{Name, TaskId};
use crate::numbers::{NamespaceId, Numbers, QueueId, Seq};

/// Whether a row comes into the orders or leaves them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Way {
    In,
    Out,
}

impl Way {
    pub fn entry<T: Ord>(self, order: &mut BTreeSet<T>, entry: T) {
        match self {
            Way::In => order.insert(entry),
            Way::Out => order.remove(&entry),
        };
    }

    pub fn count(self, sum: &mut u64, by: u64) {
        match self {
            Way::In => *sum += by,
            Way::Out => *sum -= by,
        }
    }
}

#[derive(Default)]
pub(crate) struct Index {
    namespaces: BTreeMap<Name, NamespaceId>,
    /// The number of each queue, by the namespace's id and the queue's name.
    queue_ids: BTreeMap<(NamespaceId, Name), QueueId>,
    /// The queues by their numbers. A number that no queue has stands for an empty one.
    pub queues: Vec<QueueIndex>,
    pub namespace_numbers: Numbers,
    pub queue_numbers: Numbers,
    /// Namespaces without a queue, a record or a schedule, from feature level 5 on.
    pub empty: BTreeSet<NamespaceId>,
    pub ids: Ids,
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
    pub gained: BTreeSet<QueueId>,
    /// Queues whose rate lets nothing start, by the moment at which that ends.
    pub starts_again: BTreeSet<(DelayTime, QueueId)>,
    /// The rules of all queues that have none of their own.
    pub default_rules: Arc<Rules>,
    /// Held payloads, and kept results with the last errors.
    pub payload_bytes: u64,
    pub kept_bytes: u64,
}

impl Index {
    pub fn namespace(&self, name: &Name) -> Option<NamespaceId> {
        self.namespaces.get(name).copied()
    }

    pub fn add_namespace(&mut self, id: NamespaceId, name: Name) {
        self.namespace_numbers.take(id.0);
        self.namespaces.insert(name, id);
    }

    pub fn remove_namespace(&mut self, id: NamespaceId, name: &Name) {
        self.empty.remove(&id);
        self.namespace_numbers.give_back(id.0);
        self.namespaces.remove(name);
    }

    pub fn queue(&self, namespace: NamespaceId, name: &Name) -> Option<QueueId> {
        self.queue_ids.get(&(namespace, name.clone())).copied()
    }

    pub fn add_queue(&mut self, id: QueueId, namespace: NamespaceId, name: Name) {
        self.queue_numbers.take(id.0);
        self.queue_ids.insert((namespace, name), id);
        let rules = &self.default_rules;
        let end = self.queue_numbers.end() as usize;
        self.queues
            .resize_with(end, || QueueIndex::none(rules.clone()));
        self.queues[id].namespace = namespace;
    }

    /// The queue has neither tasks nor rules.
    pub fn remove_queue(&mut self, id: QueueId, namespace: NamespaceId, name: &Name) {
        self.gained.remove(&id);
        self.queue_numbers.give_back(id.0);
        self.queue_ids.remove(&(namespace, name.clone()));
        self.queues[id] = QueueIndex::none(self.default_rules.clone());
        self.queues.truncate(self.queue_numbers.end() as usize);
    }

    pub fn task<'a>(
        &self,
        rows: &'a TaskRows,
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
        let from = self.namespaces.range(Name::place(place)..);
        from.map(|(name, id)| (name, *id))
    }

    /// Returns the queues of a namespace from a place in the order of names on, with their ids.
    pub fn queues_from(
        &self,
        namespace: NamespaceId,
        place: &str,
    ) -> impl Iterator<Item = (&Name, QueueId)> {
        let from = self.queue_ids.range((namespace, Name::place(place))..);
        let of_namespace = from.take_while(move |((of, _), _)| *of == namespace);
        of_namespace.map(|((_, name), id)| (name, *id))
    }

    pub fn set_rules(&mut self, id: QueueId, rules: Arc<Rules>) {
        let queue = &mut self.queues[id];
        let before = std::mem::replace(&mut queue.rules, rules);
        let (before, now) = (before.of_groups(), queue.rules.of_groups());
        if before != now {
            queue.groups.set_rule(before, now);
        }
        self.note_kept(id);
        self.gained.insert(id);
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
        queue.tasks.place(Way::In, row.seq);
        self.ids.insert(queue.namespace, &row.id, row.seq);
        self.place(Way::In, row, None);
    }

    /// A row that goes for good.
    pub fn remove(&mut self, row: &TaskRow, group: Option<&Arc<str>>) {
        self.place(Way::Out, row, group);
        let queue = &mut self.queues[row.queue];
        queue.tasks.place(Way::Out, row.seq);
        self.ids.remove(queue.namespace, &row.id, row.seq);
    }

    /// Takes a row into all orders, or out of them. Each change of a row is a way out, the change, and a way in.
    pub fn place(&mut self, way: Way, row: &TaskRow, group: Option<&Arc<str>>) {
        let seq = row.seq;
        let queue = &mut self.queues[row.queue];
        way.count(&mut queue.counts[row.state() as usize], 1);
        if let Some(group) = group {
            let startable = queue.groups.startable();
            queue.groups.place(way, group, row, queue.rules.of_groups());
            // A task that leaves a FIFO group unblocks the one behind it.
            if queue.groups.startable() > startable {
                self.gained.insert(row.queue);
            }
        }
        way.count(&mut self.kept_bytes, row.kept_bytes());
        let payload_bytes = u64::from(row.payload_bytes);
        if row.finished_ms().is_none() {
            way.count(&mut queue.unfinished_bytes, payload_bytes);
        }
        match &row.past().phase {
            Phase::Available
            | Phase::AvailableAgain { .. }
            | Phase::AvailableInLine { .. }
            | Phase::AvailableOverdue => {
                if group.is_none() {
                    queue.available.place(way, row);
                }
                if way == Way::In {
                    self.gained.insert(row.queue);
                }
            }
            Phase::Running(running) | Phase::RunningFor(running, _) => {
                if way == Way::Out && queue.rules.limit_running() {
                    self.gained.insert(row.queue);
                }
                way.entry(&mut self.leases, (running.deadline_ms, seq));
                let claim_id = running.holder.claim_id.clone();
                let claim = (queue.namespace, claim_id, running.place, seq);
                way.entry(&mut self.claims, claim);
            }
            Phase::Scheduled => way.entry(&mut self.due, (row.not_before_ms, seq)),
            Phase::Retryable { due_ms } => way.entry(&mut self.due, (*due_ms, seq)),
            Phase::RetryableLater { until_ms } => way.entry(&mut self.delays, (*until_ms, seq)),
            Phase::Pending => {}
            Phase::DiscardedWithPayload { finished_ms }
            | Phase::Cancelled {
                finished_ms,
                has_payload: true,
            } => {
                way.entry(&mut self.ended_with_payload, (*finished_ms, seq));
                way.count(&mut self.ended_payload_bytes, payload_bytes);
            }
            Phase::Completed(_)
            | Phase::Discarded { .. }
            | Phase::Cancelled { .. }
            | Phase::CancelledForAnother { .. } => {
                self.forget_in_time(way, row);
                return;
            }
        }
        way.count(&mut queue.payload_bytes, payload_bytes);
        way.count(&mut self.payload_bytes, payload_bytes);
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

    /// Lets a finished task be forgotten when it is old, or keeps it from that.
    pub fn forget_in_time(&mut self, way: Way, row: &TaskRow) {
        let queue = &mut self.queues[row.queue];
        let before = queue.finished.first().copied();
        if let Some(finished_ms) = row.finished_ms() {
            way.entry(&mut queue.finished, (finished_ms, row.seq));
        }
        let after = queue.finished.first().copied();
        if before != after {
            before.map(|oldest| self.finished.remove(&oldest));
            self.finished.extend(after);
        }
        self.note_kept(row.queue);
    }

    /// Keeps until when a queue has its oldest finished task.
    fn note_kept(&mut self, id: QueueId) {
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
