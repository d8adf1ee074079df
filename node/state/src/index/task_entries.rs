//! Derives all index entries and charges of a task from its row. Creating, changing, deleting and loading a task all use
//! `track`, so no index can be left stale.

use super::{ClaimId, KeyHolder, TaskIndex};
use crate::model::{
    Delay, Direction, Extras, Link, Part, Phase, Step, TaskRow, WallTime, charge, errors_bytes,
};

impl TaskIndex {
    /// For a task that is created or deleted.
    pub fn track_with_id(&mut self, direction: Direction, row: &TaskRow, now: WallTime) {
        let queue = &mut self.queues[row.queue];
        queue.tasks.track(direction, row.seq);
        match direction {
            Direction::Add => self.ids.insert(queue.namespace, &row.id, row.seq),
            Direction::Remove => self.ids.remove(queue.namespace, &row.id, row.seq),
        }
        self.track(direction, row, now);
    }

    /// Adds a row to all indexes, or removes it. To change a row, remove it, change it and add it again.
    pub fn track(&mut self, direction: Direction, row: &TaskRow, now: WallTime) {
        if let error_bytes @ 1.. = charge::long_error(row) {
            self.queues[row.queue].long_errors.track(direction, row.seq);
            self.charge(direction, row.queue, Part::History, error_bytes);
        }
        if let Some(extras) = &row.extras {
            self.track_extras(direction, row, extras, now);
        }
        self.track_phase(direction, row);
        self.track_charges(direction, row);
    }

    fn track_extras(
        &mut self,
        direction: Direction,
        row: &TaskRow,
        extras: &Extras,
        now: WallTime,
    ) {
        let Extras {
            unique_key: _,
            group,
            errors,
            details,
            link,
        } = extras;
        let queue = &mut self.queues[row.queue];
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
        if let Some(errors) = errors {
            queue.error_histories.track(direction, row.seq);
            direction.count(&mut self.errors_bytes, errors_bytes(errors));
            self.charge(direction, row.queue, Part::History, errors_bytes(errors));
        }
        direction.count(
            &mut self.details_bytes,
            details.as_ref().map_or(0, |it| it.bytes()),
        );
        if let Some(at) = row.expiration() {
            direction.entry(&mut self.expirations, (at, row.seq));
        }
        self.track_key(direction, row, now);
        let is_listed = match link.as_deref() {
            None => false,
            Some(Link::Step(step)) => {
                self.workflows.track(direction, row, step);
                step.parent.is_none()
            }
            Some(Link::Legacy(link)) => {
                self.legacy.track(direction, row, link);
                link.children.is_some()
            }
        };
        if is_listed {
            self.listed.track(direction, row.seq);
        }
    }

    /// The only entry that depends on the time. A cancelled step gives up its key, because it will not do the work.
    pub fn track_key(&mut self, direction: Direction, row: &TaskRow, now: WallTime) {
        let is_cancelled = row.step().and_then(Step::cancel_cause).is_some();
        let key = row.extras().unique_key.as_ref();
        let Some(key) = key.filter(|_| row.finished_ms().is_none() && !is_cancelled) else {
            return;
        };
        let entry = |holder| (row.queue, key.clone(), holder, row.seq);
        if row.history().phase.running().is_some() {
            direction.entry(&mut self.keys, entry(KeyHolder::Running));
        } else if direction == Direction::Remove {
            _ = self.keys.remove(&entry(KeyHolder::Waiting))
                || self.keys.remove(&entry(KeyHolder::Expired));
        } else if row.expiration().is_some_and(|at| at < now) {
            self.keys.insert(entry(KeyHolder::Expired));
        } else {
            self.keys.insert(entry(KeyHolder::Waiting));
        }
    }

    fn track_phase(&mut self, direction: Direction, row: &TaskRow) {
        let (seq, queue) = (row.seq, &mut self.queues[row.queue]);
        direction.count(&mut queue.counts[row.state() as usize], 1);
        match &row.history().phase {
            Phase::Available(_) => {
                if row.group().is_none() {
                    queue.available.track(direction, row);
                }
                if direction == Direction::Add {
                    self.ready_queues.insert(row.queue);
                }
            }
            Phase::Running(running) => {
                if direction == Direction::Remove && queue.settings.limits_concurrency() {
                    self.ready_queues.insert(row.queue);
                }
                let (namespace, holder) = (queue.namespace, &running.holder);
                direction.entry(&mut self.leases, (running.deadline_ms, seq));
                let claim_id = ClaimId::new(holder.claim_id.clone());
                direction.entry(
                    &mut self.claims,
                    (namespace, claim_id, running.position, seq),
                );
                if row.is_suspect() {
                    direction.entry(&mut self.suspects, (namespace, holder.worker.clone(), seq));
                }
                self.charge(direction, row.queue, Part::Leases, charge::LEASE_BYTES);
            }
            Phase::Scheduled => direction.entry(&mut self.due, (row.not_before_ms, seq)),
            Phase::Retryable(Delay::WallClock(due_ms)) => {
                direction.entry(&mut self.due, (*due_ms, seq))
            }
            Phase::Retryable(Delay::Backoff(until_ms) | Delay::Isolation(until_ms)) => {
                direction.entry(&mut self.delays, (*until_ms, seq))
            }
            Phase::Pending
            | Phase::Completed(_)
            | Phase::Discarded { .. }
            | Phase::Cancelled { .. } => {}
        }
    }

    /// Also enters a finished task for retention, which decides what it is charged to.
    fn track_charges(&mut self, direction: Direction, row: &TaskRow) {
        let queue = &mut self.queues[row.queue];
        let (namespace, payload_bytes) = (
            queue.namespace,
            row.payload().map_or(0, |it| it.bytes as u64),
        );
        direction.count(&mut queue.payload_bytes, payload_bytes);
        direction.count(&mut self.payload_bytes, payload_bytes);
        direction.count(&mut self.result_bytes, row.result_bytes());
        let is_kept = row.step().is_some_and(Step::is_kept);
        let part = match row.finished_ms() {
            None => {
                direction.count(&mut queue.unfinished_bytes, row.payload_bytes.into());
                Part::Tasks
            }
            Some(finished_ms) if row.may_run() => {
                if !is_kept {
                    direction.entry(&mut self.ended_with_payload, (finished_ms, row.seq));
                    direction.count(&mut self.ended_payload_bytes, payload_bytes);
                }
                Part::DeadLetters
            }
            Some(_) => {
                if row.payload().is_some() {
                    self.kept_payloads.track(direction, row);
                    direction.count(&mut self.ended_payload_bytes, payload_bytes);
                }
                let is_history = !is_kept && self.set_retention(direction, row);
                let part = if is_history {
                    Part::History
                } else {
                    Part::Results
                };
                return self.charge(direction, row.queue, part, charge::task(row));
            }
        };
        self.accounts
            .charge(direction, Some(namespace), part, charge::task(row));
        self.accounts
            .charge_payload(direction, namespace, part, payload_bytes);
    }

    /// Makes a task that can never run again subject to retention and eviction, or exempts it. `track` makes it subject
    /// unless it is a step. Only `legacy_workflows` corrects that.
    pub fn track_retention(&mut self, direction: Direction, row: &TaskRow) {
        if self.set_retention(direction, row) {
            let (from, to) = match direction {
                Direction::Add => (Part::Results, Part::History),
                Direction::Remove => (Part::History, Part::Results),
            };
            self.charge(Direction::Remove, row.queue, from, charge::task(row));
            self.charge(Direction::Add, row.queue, to, charge::task(row));
        }
    }
}
