//! Creates in the model: ids, unique keys, parents, and the limits of the store and of queues.

use super::outcome::{Creation, Reason};
use super::{Model, Task};
use crate::commands::{Effect, Lease, Settle, Write};
use crate::model::TaskState::*;
use crate::model::{LogPosition, Name, NewTask, QueueLimit, TaskOptions, When};

impl Model {
    pub(super) fn create(
        &mut self,
        queue: &Name,
        new: &NewTask,
        options: &TaskOptions,
    ) -> Result<Creation, Reason> {
        self.within_limits(queue, new, |model| model.insert(queue, new, options, true))
    }

    /// A transaction that settles a task and creates its successor.
    pub(super) fn settle_and_create(
        &mut self,
        at: LogPosition,
        write: &Write,
    ) -> Result<(), Reason> {
        let [Effect::Settle(settle), Effect::CreateTask(create)] = &write.effects[..] else {
            unreachable!("no history has {write:?}");
        };
        let lease = Lease {
            namespace: write.namespace.clone(),
            id: settle.id.clone(),
            token: settle.token,
        };
        let action = settle.action.clone();
        let settle = Settle { lease, action };
        self.holder_of(at, &settle)?;
        let (queue, new) = (&create.queue, &create.new.task);
        if self.find(&new.id.to_string()).is_some() {
            return Err(Reason::Duplicate);
        }
        // Unlike the limits of a queue, those of the store look at the state before the transaction.
        self.check_store_limit(new)?;
        self.within_limits(queue, new, |model| {
            model.settle(at, &settle)?;
            model
                .insert(queue, new, &create.new.options, false)
                .map(drop)
        })
    }

    /// A transaction that creates steps, in queues without length limits.
    pub(super) fn create_workflow(&mut self, write: &Write) -> Result<(), Reason> {
        for new in write.new_tasks() {
            if self.find(&new.id.to_string()).is_some() {
                return Err(Reason::Duplicate);
            }
            self.check_store_limit(new)?;
        }
        let mut changed = self.clone();
        for effect in &write.effects {
            if let Effect::CreateTask(create) = effect {
                changed.insert(&create.queue, &create.new.task, &create.new.options, true)?;
            }
        }
        *self = changed;
        Ok(())
    }

    /// Keeps a change unless it raises a count of the queue and leaves it above its limit.
    fn within_limits<T>(
        &mut self,
        queue: &Name,
        new: &NewTask,
        change: impl FnOnce(&mut Model) -> Result<T, Reason>,
    ) -> Result<T, Reason> {
        let mut changed = self.clone();
        let result = change(&mut changed)?;
        let (before, mut after) = (self.length(queue.as_str()), changed.length(queue.as_str()));
        // Steps that stop or resume as a consequence neither make nor take room for this change.
        for was in self
            .tasks
            .iter()
            .filter(|task| task.queue == queue.as_str())
        {
            match changed.tasks.iter().find(|task| task.seq == was.seq) {
                Some(is) if was.is_unfinished() && is.is_stopped => {
                    after = (after.0 + 1, after.1 + was.bytes)
                }
                Some(is) if was.is_stopped && is.is_unfinished() => {
                    after = (after.0 - 1, after.1 - was.bytes)
                }
                _ => {}
            }
        }
        let settings = self.queue(queue.as_str()).settings;
        let exceeds = |before, after, limit| limit != 0 && after > before && after > limit;
        if exceeds(before.1, after.1, settings.max_bytes) {
            return Err(match new.payload.len() as u64 > settings.max_bytes {
                true => Reason::TooLarge,
                false => Reason::QueueFull(QueueLimit::Bytes),
            });
        }
        if exceeds(before.0, after.0, settings.max_length) {
            return Err(Reason::QueueFull(QueueLimit::Length));
        }
        *self = changed;
        Ok(result)
    }

    fn insert(
        &mut self,
        queue: &Name,
        new: &NewTask,
        options: &TaskOptions,
        checks_store_limit: bool,
    ) -> Result<Creation, Reason> {
        let body = format!("{queue} {new:?}");
        let key = options.unique.as_ref().map(|unique| unique.key.clone());
        let named_parent = options.links.parent.as_ref();
        let parent = named_parent.map(|id| Some(self.tasks[self.find(&id.to_string())?].clone()));
        if let Some(at) = self.find(&new.id.to_string()) {
            let task = &self.tasks[at];
            let has_same_parent = match &parent {
                None => task.parent.is_none(),
                // The parent may have been deleted since.
                Some(None) => task.parent.is_some(),
                Some(Some(parent)) => task.parent == Some(parent.seq),
            };
            let has_same_key = self.level < 5 || task.key == key;
            if task.body != body
                || !has_same_key
                || !has_same_parent
                || task.group != *options.links.group
            {
                return Err(Reason::Duplicate);
            }
            return match self.level >= 2 && task.is_dead() && !task.is_replaced {
                true => Err(Reason::Dead),
                false => Ok(Creation::Existed),
            };
        }
        let mut replaced = None;
        if let Some(unique) = &options.unique {
            let holder = self.tasks.iter().find(|task| {
                let has_key = task.key == key && task.queue == queue.as_str();
                let is_live = task.is_unfinished() && !self.is_expired(task);
                has_key && is_live && (unique.running || task.state != Running)
            });
            if holder.is_some_and(|holder| !unique.replace || holder.state == Running) {
                return Ok(Creation::Existed);
            }
            replaced = holder.cloned();
        }
        if checks_store_limit {
            self.check_store_limit(new)?;
        }
        let parent = parent
            .map(|found| found.ok_or(Reason::NotFound))
            .transpose()?;
        if parent
            .as_ref()
            .is_some_and(|parent| !self.may_get_children(parent))
        {
            return Err(Reason::ParentStarted);
        }
        if let Some(mut task) = replaced {
            (task.state, task.until) = (Cancelled, self.wall);
            (task.has_payload, task.is_replaced) = (false, true);
            self.put(task);
        }
        let bytes = new.payload.len() as u64;
        self.evict_payloads(bytes);
        self.last_seq += 1;
        let is_scheduled = new.not_before_ms > self.wall;
        let is_timed = is_scheduled || self.level < 5 && new.not_before_ms != 0;
        let details = options.details.as_deref().cloned().unwrap_or_default();
        let parent = parent.map(|parent| parent.seq);
        let named = options
            .step
            .waits_with
            .as_ref()
            .and_then(|id| self.find(&id.to_string()));
        let waits_with = named.map(|at| {
            self.tasks[at].is_marked = true;
            self.tasks[at].seq
        });
        self.tasks.push(Task {
            seq: self.last_seq,
            queue: queue.to_string(),
            id: new.id.to_string(),
            body,
            priority: new.priority,
            bytes,
            not_before: new.not_before_ms,
            lease_ms: new.lease_ms,
            max_attempts: new.max_attempts,
            key,
            group: options.links.group.to_string(),
            parent,
            needs_success: details.needs_success,
            is_stopped: false,
            has_lost_child: false,
            had_children: false,
            passes_on: options.step.when == When::Cleanup,
            waits_with,
            is_cleanup: options.step.when == When::Cleanup,
            is_cut: false,
            workflow: None,
            is_marked: options.step.has_legacy_option(),
            timeout_ms: details.timeout_ms,
            expires: details.expires_ms.0,
            state: if is_scheduled { Scheduled } else { Available },
            until: new.not_before_ms,
            is_delayed: false,
            since: if is_timed {
                new.not_before_ms
            } else {
                self.wall
            },
            is_timed,
            returned: None,
            is_requeued: false,
            has_payload: true,
            is_replaced: false,
            released_in: self.command,
            token: 0,
            claim: Default::default(),
            granted_ms: None,
            times_out: None,
            failures: 0,
            lease_expirations: 0,
            settled: None,
            errors: Vec::new(),
        });
        self.propagate();
        Ok(Creation::New)
    }

    /// Only a task that no worker can have seen becomes a parent.
    fn may_get_children(&self, task: &Task) -> bool {
        let is_unseen = task.released_in == self.command && task.token == 0;
        task.waits_with.is_none()
            && (task.state == Pending || is_unseen && matches!(task.state, Available | Scheduled))
    }

    fn check_store_limit(&self, new: &NewTask) -> Result<(), Reason> {
        let bytes = self.payload_bytes(Task::is_unfinished) + new.payload.len() as u64;
        match bytes > self.limits.payloads_bytes_max {
            true => Err(Reason::StoreFull),
            false => Ok(()),
        }
    }

    fn payload_bytes(&self, filter: impl Fn(&Task) -> bool) -> u64 {
        let tasks = self.tasks.iter().filter(|task| filter(task));
        tasks.map(|task| task.bytes).sum()
    }

    /// Drops the payloads of discarded and cancelled tasks, oldest first, until a new one fits.
    fn evict_payloads(&mut self, bytes: u64) {
        while self.payload_bytes(|task| task.has_payload) + bytes > self.limits.payloads_bytes_max {
            let dead = self
                .tasks
                .iter_mut()
                .filter(|task| task.has_payload && task.is_dead());
            // A settle in the same transaction may have resumed steps beyond the limit.
            let Some(oldest) = dead.min_by_key(|task| (task.until, task.seq)) else {
                return;
            };
            oldest.has_payload = false;
        }
    }
}
