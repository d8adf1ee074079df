//! The model's timers: leases expire, tasks become due or expire, and old ones are deleted.

use super::{Model, Task};
use crate::commands::{Entry, SettleAction};
use crate::model::TaskState::*;
use crate::model::failure;
use crate::testing::back_off_ms;

impl Model {
    pub(super) fn advance(&mut self, entry: &Entry) {
        self.command += 1;
        self.lease = self.lease.max(entry.lease_time_ms);
        if self.level >= 2 {
            self.delay += entry.wall_time_ms.saturating_sub(self.wall);
            self.wall = entry.wall_time_ms;
        } else {
            self.wall = self.wall.max(entry.wall_time_ms);
        }
        for at in 0..self.tasks.len() {
            let mut task = self.tasks[at].clone();
            if task.state == Running && task.until <= self.lease {
                self.end_attempt(&mut task);
            }
            let now = if task.is_delayed {
                self.delay
            } else {
                self.wall
            };
            if task.until <= now {
                let is_untouched = task.token == 0 && task.errors.is_empty();
                match task.state {
                    Scheduled if is_untouched => task.state = Available,
                    Scheduled | Retryable => self.retry_after(&mut task, 0),
                    _ => {}
                }
            }
            self.tasks[at] = task;
        }
        self.propagate();
        self.delete_old();
        self.expire();
    }

    fn end_attempt(&self, task: &mut Task) {
        if task.times_out.is_some_and(|at| at <= self.lease) {
            let timeout = SettleAction::Fail {
                error: failure::message(failure::TIMED_OUT).into(),
                retry_after_ms: None,
                discard: false,
            };
            return self.finish_attempt(task, &timeout);
        }
        task.lease_expirations += 1;
        let (most, wait) = match self.level {
            ..2 => (5, 0),
            2.. => (
                match self.queue(&task.queue).settings.max_lease_expirations {
                    0 => task.max_attempts.max(5),
                    max => max,
                },
                back_off_ms(task.lease_expirations, task.seq),
            ),
        };
        if task.lease_expirations >= most {
            self.record_error(task, &format!("abandoned: {most} leases ran out"));
            self.discard(task);
        } else {
            if self.level >= 8 {
                self.record_error(task, "the lease expired");
            }
            self.retry_after(task, wait);
        }
    }

    pub(super) fn is_expired(&self, task: &Task) -> bool {
        task.token == 0 && task.expires != 0 && task.expires < self.wall
    }

    /// The order matters, because a step that expires stops the next one.
    pub(super) fn expire(&mut self) {
        let mut earliest_first = Vec::from_iter(0..self.tasks.len());
        earliest_first.sort_by_key(|at| self.tasks[*at].expires);
        for at in earliest_first {
            if self.tasks[at].is_unfinished() && self.is_expired(&self.tasks[at]) {
                let mut task = self.tasks[at].clone();
                let error = failure::message(failure::EXPIRED);
                self.record_error(&mut task, &error);
                self.discard(&mut task);
                self.put(task);
            }
        }
    }

    /// Without a wait, the task is available at once.
    pub(super) fn retry_after(&self, task: &mut Task, wait: u64) {
        task.is_delayed = self.level >= 2;
        let now = if task.is_delayed {
            self.delay
        } else {
            self.wall
        };
        (task.state, task.until, task.granted_ms) = (Retryable, now + wait, None);
        if wait == 0 {
            task.state = Available;
            task.returned = (self.level >= 2).then_some(self.wall);
            task.is_requeued = self.level >= 5;
        }
    }

    pub(super) fn record_error(&self, task: &mut Task, error: &str) {
        if self.level >= 4 {
            task.errors.push((self.wall, error.to_owned()));
            task.errors = task.errors.split_off(task.errors.len().saturating_sub(5));
        }
    }

    pub(super) fn discard(&self, task: &mut Task) {
        (task.state, task.until) = (Discarded, self.wall);
        task.has_payload = self.level >= 2;
    }

    /// One at a time, because each deletion may end the need for other tasks.
    fn delete_old(&mut self) {
        while let Some(at) = self.next_to_delete() {
            match self.is_shared(&self.tasks[at]) || self.is_kept(&self.tasks[at]) {
                true => self.tasks[at].has_payload = false,
                false => self.remove(at),
            }
            self.propagate();
        }
    }

    fn next_to_delete(&self) -> Option<usize> {
        let (limits, age) = (self.limits, |task: &Task| (task.until, task.seq));
        let oldest = |is_due: &dyn Fn(&Task) -> bool| {
            let due = (0..self.tasks.len()).filter(|at| is_due(&self.tasks[*at]));
            due.min_by_key(|at| age(&self.tasks[*at]))
        };
        let is_history = |task: &Task| !task.has_payload && !self.is_retained(task);
        let newer = |task: &Task| {
            self.count(|it| is_history(it) && it.queue == task.queue && age(it) > age(task))
        };
        oldest(&|it| is_history(it) && it.until + limits.finished_age_ms_max <= self.wall)
            .or_else(|| {
                oldest(&|it| {
                    it.is_dead()
                        && it.has_payload
                        && it.until + limits.discarded_age_ms_max <= self.wall
                })
            })
            .or_else(|| oldest(&|it| is_history(it) && newer(it) >= limits.finished_rows_max))
    }
}
