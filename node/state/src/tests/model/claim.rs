//! Claims in the model: priorities, fair queuing, FIFO groups, pause, and concurrency and rate limits.

use super::{Model, Takeover, Task};
use crate::commands::{Claim, Outcome};
use crate::model::LogPosition;
use crate::model::TaskState::*;

/// The id, token and remaining lease of a claimed task.
pub type Leased = (String, u64, u64);

impl Task {
    fn position(&self) -> (u8, u64, u64) {
        let since = match self.returned {
            Some(returned) if self.is_requeued => returned,
            Some(returned) => self.since.min(returned),
            None => self.since,
        };
        (self.priority, since, self.seq)
    }
}

impl Model {
    pub(super) fn claim(
        &mut self,
        at: LogPosition,
        claim: &Claim,
        actual: &Outcome,
    ) -> Vec<Leased> {
        let Outcome::Claimed(actual) = actual else {
            panic!("a claim returned {actual:?}");
        };
        if self.held(claim).is_empty() {
            let (mut bytes, mut count) = (0, 0);
            'queues: for queue in &claim.queues {
                while count < claim.max_tasks as usize {
                    let is_too_much =
                        |task: &&Task| count > 0 && bytes + task.bytes > claim.max_bytes;
                    let actual = actual.get(count).map(|one| one.task.id.to_string());
                    let next = self.candidates(queue.as_str());
                    let chosen = next.iter().find(|task| Some(&task.id) == actual.as_ref());
                    let Some(task) = chosen.or(next.iter().find(is_too_much)).or(next.first())
                    else {
                        continue 'queues;
                    };
                    if is_too_much(&task) {
                        break 'queues;
                    }
                    bytes += task.bytes;
                    self.start(task.clone(), at.token().0, claim, count);
                    count += 1;
                }
            }
        }
        self.held(claim)
    }

    fn held(&self, claim: &Claim) -> Vec<Leased> {
        let mut held = self.tasks.clone();
        held.retain(|task| {
            let is_named = claim
                .queues
                .iter()
                .any(|queue| queue.as_str() == task.queue);
            (is_named || self.level < 5) && task.state == Running && task.claim.0 == claim.claim_id
        });
        held.sort_by_key(|task| task.claim.1);
        let leased = |task: Task| (task.id, task.token, task.until - self.lease);
        held.into_iter().map(leased).collect()
    }

    fn start(&mut self, mut task: Task, token: u64, claim: &Claim, position: usize) {
        let lease_ms = match claim.lease_ms {
            0 => task.lease_ms,
            named => named,
        };
        task.times_out = (task.timeout_ms > 0).then(|| self.lease + task.timeout_ms);
        task.until = (self.lease + lease_ms).min(task.times_out.unwrap_or(u64::MAX));
        (task.state, task.token) = (Running, token);
        task.claim = (claim.claim_id.clone(), position);
        task.granted_ms = (self.level >= 5).then_some(lease_ms);
        let queue = self.queues.entry(task.queue.clone()).or_default();
        if queue.settings.rate_limit > 0 {
            let period = queue.settings.rate_period_ms;
            queue.starts.retain(|at| at + period > self.delay);
            queue.starts.push(self.delay);
        }
        if !task.group.is_empty() {
            if queue.group_rate(&task.group).is_some() {
                queue.group_starts.push((task.group.clone(), self.delay));
            }
            queue
                .turns
                .insert(task.group.clone(), (self.command, position + 1));
        }
        self.put(task);
    }

    /// How many tasks one claim without limits of its own would get.
    pub(super) fn claimable(&self, queue: &str) -> u64 {
        let (mut model, mut count) = (self.clone(), 0);
        let claim = crate::testing::claim_of(&[], "", 0);
        while let Some(task) = model.candidates(queue).pop() {
            model.start(task, u64::MAX, &claim, count);
            count += 1;
        }
        count as u64
    }

    /// The tasks that may be claimed next: the first one without a group, and the first one of the group whose turn it
    /// is, unless one of them has the more urgent priority.
    fn candidates(&self, name: &str) -> Vec<Task> {
        let queue = self.queue(name);
        let settings = &queue.settings;
        let recent = queue
            .starts
            .iter()
            .filter(|at| *at + settings.rate_period_ms > self.delay);
        let is_paused = queue.paused || self.takeover >= Takeover::Draining(0);
        if is_paused || is_reached(recent.count() as u64, settings.rate_limit) {
            return Vec::new();
        }
        let next_of = |group| {
            self.next_of(name, group)
                .filter(|task| self.may_run(task) && !self.is_throttled(task))
        };
        let groups = queue.turns.iter();
        let groups = groups.filter_map(|(group, turn)| Some((next_of(group)?, turn)));
        let grouped = groups.min_by_key(|(task, turn)| (task.priority, *turn));
        let next = [next_of(""), grouped.map(|(task, _)| task)];
        let next = next.into_iter().flatten();
        let priority = next.clone().map(|task| task.priority).min();
        next.filter(|task| Some(task.priority) == priority)
            .cloned()
            .collect()
    }

    /// The next available task of a group, or of those without one.
    pub(super) fn next_of(&self, queue: &str, group: &str) -> Option<&Task> {
        let tasks = self.tasks.iter();
        let mut tasks = tasks.filter(|task| task.queue == queue && task.group == group);
        if self.queue(queue).settings.ordered && !group.is_empty() {
            let head = tasks.find(|task| matches!(task.state, Available | Running | Retryable));
            return head.filter(|task| task.state == Available);
        }
        // Tasks that were available at once go in the order of creation, even if the clock was set back in between.
        let available = tasks.filter(|task| task.state == Available);
        let (timed, at_once): (Vec<&Task>, _) =
            available.partition(|task| task.is_timed || task.returned.is_some());
        let at_once = at_once
            .into_iter()
            .min_by_key(|task| (task.priority, task.seq));
        timed
            .into_iter()
            .chain(at_once)
            .min_by_key(|task| task.position())
    }

    pub(super) fn is_throttled(&self, task: &Task) -> bool {
        self.queue(&task.queue).holds(&task.group, self.delay)
    }

    /// Whether the concurrency limits of its queue and its group let the task run.
    pub(super) fn may_run(&self, task: &Task) -> bool {
        let settings = self.queue(&task.queue).settings;
        let runs = |other: &Task| other.queue == task.queue && other.state == Running;
        let group_max = match (task.group.is_empty(), settings.ordered) {
            (true, _) => 0,
            (false, true) => 1,
            (false, false) => self.queue(&task.queue).group_concurrency(&task.group),
        };
        !is_reached(self.count(runs), settings.max_concurrency)
            && !is_reached(
                self.count(|other| runs(other) && other.group == task.group),
                group_max,
            )
    }
}

/// A limit of 0 means unlimited.
fn is_reached(count: u64, limit: u32) -> bool {
    limit != 0 && count >= u64::from(limit)
}
