//! The reference model: the semantics of tasks and queues over one list that is searched from end to end.
//!
//! It has no index, so nothing in it can go stale. Plain tasks and unique keys are modelled at every feature level.
//! Groups, queue settings, dependencies, timeouts, expiration, transactions and takeover are modelled at the current
//! level.

mod claim;
mod create;
mod groups;
mod outcome;
mod properties;
mod settle;
mod split;
mod time;
mod workflows;

use std::collections::BTreeMap;

use taskstore_proto::v1::{GroupSettings, QueueSettings};

use self::outcome::{Expected, Reason};
use crate::commands::{
    Action, Command, ConfigureQueue, Entry, Outcome, SettingsChange, Target, TaskAction,
};
use crate::model::{Limits, LogPosition, TaskState};
use TaskState::*;

#[derive(Debug, Clone)]
struct Task {
    seq: u64,
    queue: String,
    id: String,
    /// The fields that a retried create must repeat.
    body: String,
    priority: u8,
    bytes: u64,
    not_before: u64,
    lease_ms: u64,
    max_attempts: u32,
    key: Option<String>,
    /// Empty for none.
    group: String,
    parent: Option<u64>,
    needs_success: bool,
    /// Cancelled because a child did not complete.
    is_stopped: bool,
    /// Whether a child was deleted without having completed, or while its result was needed.
    has_lost_child: bool,
    /// Whether it had unfinished children after the last change.
    had_children: bool,
    /// Set for a cleanup step, until it and its children have completed.
    passes_on: bool,
    waits_with: Option<u64>,
    is_cleanup: bool,
    /// Stopped because its first branch was deleted, so only a retry lets it run.
    is_cut: bool,
    /// The last step of its workflow.
    workflow: Option<u64>,
    /// A cleanup step, or part of a fan-out.
    is_marked: bool,
    /// 0 for none, as is `expires`.
    timeout_ms: u64,
    expires: u64,

    state: TaskState,
    /// The lease deadline, due time or finish time, in the clock of the state.
    until: u64,
    /// Whether a retry is due by delay time rather than wall time.
    is_delayed: bool,
    /// Its position among available tasks, and whether that is a time other than its creation.
    since: u64,
    is_timed: bool,
    /// When it last became available again, and whether that moved it to the back.
    returned: Option<u64>,
    is_requeued: bool,
    has_payload: bool,
    /// Cancelled by the create of another task with its unique key.
    is_replaced: bool,
    /// The command that created it, or in which its last child finished.
    released_in: u64,

    token: u64,
    /// The claim id, and the position in its response.
    claim: (String, usize),
    /// The duration of the current lease, from feature level 5 on.
    granted_ms: Option<u64>,
    /// The lease time at which the current attempt times out.
    times_out: Option<u64>,
    failures: u32,
    lease_expirations: u32,
    /// The token, kind and resulting state of the last settle.
    settled: Option<(u64, u8, TaskState)>,
    /// The last five, with their times.
    errors: Vec<(u64, String)>,
}

#[derive(Debug, Clone, Default)]
struct Queue {
    settings: QueueSettings,
    paused: bool,
    /// The delay times of recent claims, for the rate limit.
    starts: Vec<u64>,
    group_starts: Vec<(String, u64)>,
    group_limits: BTreeMap<String, GroupSettings>,
    /// The delay time at which each group's pause ends.
    group_pauses: BTreeMap<String, u64>,
    /// When each group with unfinished tasks was created or last served: the command, and the position in its claim.
    turns: BTreeMap<String, (u64, usize)>,
}

#[derive(Clone, Copy, PartialEq, PartialOrd)]
enum Takeover {
    Forbidden,
    Allowed,
    /// Until this lease time at the latest.
    Draining(u64),
    Sealed,
}

#[derive(Clone)]
struct Model {
    takeover: Takeover,
    tasks: Vec<Task>,
    queues: BTreeMap<String, Queue>,
    limits: Limits,
    lease: u64,
    wall: u64,
    delay: u64,
    level: u32,
    last_seq: u64,
    /// Numbers the commands.
    command: u64,
}

impl Task {
    /// Whether a retry starts it from the beginning.
    fn is_dead(&self) -> bool {
        matches!(self.state, Discarded | Cancelled)
    }

    fn is_unfinished(&self) -> bool {
        !self.is_dead() && self.state != Completed
    }
}

impl Model {
    fn new(limits: Limits) -> Model {
        Model {
            takeover: Takeover::Forbidden,
            tasks: Vec::new(),
            queues: BTreeMap::new(),
            limits,
            lease: 0,
            wall: 0,
            delay: 0,
            level: 1,
            last_seq: 0,
            command: 0,
        }
    }

    /// `actual` decides only where the semantics leave a choice: between a task with a group and one without.
    fn apply(&mut self, at: LogPosition, entry: &Entry, actual: &[Outcome]) -> Vec<Expected> {
        if self.takeover == Takeover::Sealed {
            let expected = entry.commands.iter().map(|command| match command {
                Command::SetTakeover(_) => Expected::Done(Ok(())),
                _ => Expected::Sealed,
            });
            return expected.collect();
        }
        self.advance(entry);
        let commands = entry.commands.iter().zip(actual);
        let expected = commands.map(|(command, actual)| {
            self.command += 1;
            let last_seq = self.last_seq;
            let expected = self.execute(at, command, actual);
            self.join_workflows(last_seq);
            self.expire();
            expected
        });
        let expected = expected.collect();
        if let Takeover::Draining(until) = self.takeover
            && (until <= self.lease || self.count(|task| task.state == Running) == 0)
        {
            self.takeover = Takeover::Sealed;
        }
        expected
    }

    fn execute(&mut self, at: LogPosition, command: &Command, actual: &Outcome) -> Expected {
        match command {
            Command::Create(create) => {
                let tasks = create.tasks.iter();
                let tasks = tasks.map(|new| self.create(&create.queue, new, &Default::default()));
                Expected::Created(tasks.collect())
            }
            Command::CreateUnique(create)
            | Command::CreateLinked(create)
            | Command::CreateTasks(create) => {
                let tasks = create.tasks.iter();
                let tasks = tasks.map(|new| self.create(&create.queue, &new.task, &new.options));
                Expected::Created(tasks.collect())
            }
            Command::Claim(claim) => Expected::Claimed(self.claim(at, claim, actual)),
            Command::Settle(settles) => {
                Expected::States(settles.iter().map(|one| self.settle(at, one)).collect())
            }
            Command::Extend(extend) => Expected::Extended(self.extend(at, extend)),
            Command::Act(TaskAction {
                target: Target::Ids(ids),
                action,
                ..
            }) => {
                let acted = ids
                    .iter()
                    .map(|id| self.act_by_id(&id.to_string(), *action));
                Expected::States(acted.collect())
            }
            Command::Act(TaskAction {
                target: Target::Workflow(id),
                action,
                ..
            }) => Expected::Done(self.act_on_workflow(&id.to_string(), *action)),
            Command::Act(TaskAction {
                target: Target::Filter(filter),
                action,
                ..
            }) => {
                self.act_on_all(filter, *action);
                Expected::Done(Ok(()))
            }
            Command::Write(write) if write.effects[0].creates().is_some() => {
                Expected::Done(self.create_workflow(write))
            }
            Command::Write(write) => Expected::Done(self.settle_and_create(at, write)),
            Command::ConfigureQueue(set) => Expected::Done(self.configure(set)),
            Command::SetLevel(level) => {
                self.level = self.level.max(level.0);
                Expected::Done(Ok(()))
            }
            Command::SetTakeover(destination) => {
                if self.takeover <= Takeover::Allowed {
                    self.takeover = destination
                        .as_ref()
                        .map_or(Takeover::Forbidden, |_| Takeover::Allowed);
                }
                Expected::Done(Ok(()))
            }
            Command::Drain(drain) => {
                let until = self.lease + drain.drain_ms;
                self.takeover = match self.takeover {
                    Takeover::Allowed => Takeover::Draining(until),
                    Takeover::Draining(before) => Takeover::Draining(before.min(until)),
                    other => other,
                };
                Expected::Done(Ok(()))
            }
            Command::Tick => Expected::Done(Ok(())),
            other => unreachable!("no history has {other:?}"),
        }
    }

    fn find(&self, id: &str) -> Option<usize> {
        self.tasks.iter().position(|task| task.id == id)
    }

    fn queue(&self, name: &str) -> Queue {
        self.queues.get(name).cloned().unwrap_or_default()
    }

    fn count(&self, filter: impl Fn(&Task) -> bool) -> u64 {
        self.tasks.iter().filter(|task| filter(task)).count() as u64
    }

    /// The number of unfinished tasks in a queue, and the size of their payloads.
    fn length(&self, queue: &str) -> (u64, u64) {
        let tasks = self.tasks.iter();
        let tasks = tasks.filter(|task| task.queue == queue && task.is_unfinished());
        tasks.fold((0, 0), |(count, bytes), task| {
            (count + 1, bytes + task.bytes)
        })
    }

    /// Stores a changed task.
    fn put(&mut self, task: Task) {
        let stored = self.tasks.iter_mut().find(|other| other.seq == task.seq);
        *stored.expect("the task exists") = task;
        self.propagate();
    }

    /// Releases parents whose children have finished, and gives exactly the groups with unfinished tasks a turn.
    fn propagate(&mut self) {
        // Children come after their parents.
        for at in (0..self.tasks.len()).rev() {
            self.stop_or_resume(at);
            if self.tasks[at].state == Pending && self.children(&self.tasks[at]) == 0 {
                let mut task = self.tasks[at].clone();
                task.released_in = self.command;
                if task.not_before > self.wall {
                    (task.state, task.until, task.is_delayed) = (Scheduled, task.not_before, false);
                    (task.since, task.is_timed, task.returned) = (task.not_before, true, None);
                } else {
                    self.retry_after(&mut task, 0);
                }
                self.tasks[at] = task;
            }
        }
        let active = self
            .tasks
            .iter()
            .filter(|task| task.is_unfinished() && !task.group.is_empty());
        for (name, queue) in &mut self.queues {
            let is_active = |group: &String| {
                active
                    .clone()
                    .any(|t| t.queue == *name && t.group == *group)
            };
            queue.turns.retain(|group, _| is_active(group));
        }
        for task in active {
            let turns = &mut self.queues.entry(task.queue.clone()).or_default().turns;
            turns.entry(task.group.clone()).or_insert((self.command, 0));
        }
    }

    fn act(&mut self, id: &str, action: Action) -> Result<TaskState, Reason> {
        let at = self.find(id).ok_or(Reason::NotFound)?;
        let mut task = self.tasks[at].clone();
        let action = match action {
            Action::RunUnexpired if self.is_expired(&task) => return Ok(task.state),
            Action::RunUnexpired => Action::Run,
            other => other,
        };
        let is_redrive = action == Action::Run && task.is_dead();
        match (action, task.state) {
            (Action::Prune, _) if self.is_spared(&task) => {}
            (Action::Purge, _) if self.is_spared(&task) && self.has_running_workflow(&task) => {}
            (Action::Delete | Action::Prune | Action::Purge | Action::ForceDelete, state) => {
                self.remove(at);
                self.propagate();
                return Ok(state);
            }
            (_, Completed) => return Err(Reason::WrongState),
            (Action::Cancel, _) if task.is_stopped && task.has_payload => {
                (task.is_stopped, task.until) = (false, self.wall)
            }
            (Action::Cancel, Discarded)
                if task.has_payload && (self.level >= 11 || self.is_step(&task)) =>
            {
                (task.state, task.until) = (Cancelled, self.wall)
            }
            (Action::Cancel, Discarded | Cancelled) | (Action::Run, Running | Available) => {}
            (Action::Cancel, _) => (task.state, task.until) = (Cancelled, self.wall),
            (Action::Run, Discarded | Cancelled | Pending) if self.is_held(&task) => {
                return Err(Reason::WrongState);
            }
            (Action::Run, _) if !task.has_payload => return Err(Reason::PayloadGone),
            (Action::Run | Action::RunUnexpired, _) => self.retry_after(&mut task, 0),
        }
        if is_redrive {
            (task.failures, task.lease_expirations, task.is_stopped) = (0, 0, false);
            // The last lease can no longer settle the task.
            if task.token > 0 && task.settled.is_none_or(|last| last.0 != task.token) {
                task.settled = Some((task.token, settle::RELEASE, Available));
            }
            if self.is_expired(&task) {
                task.expires = 0;
            }
            if self.children(&task) > 0 {
                task.state = Pending;
            }
        }
        let state = task.state;
        self.put(task);
        Ok(state)
    }

    fn configure(&mut self, set: &ConfigureQueue) -> Result<(), Reason> {
        let (length, _) = self.length(set.queue.as_str());
        let queue = self.queues.entry(set.queue.to_string()).or_default();
        let before = queue.clone();
        match &set.change {
            SettingsChange::Paused(paused) => queue.paused = *paused,
            SettingsChange::Settings(new)
                if new.0.ordered != queue.settings.ordered && length > 0 =>
            {
                return Err(Reason::QueueInUse);
            }
            SettingsChange::Settings(new) => queue.change_settings(new.0),
            SettingsChange::Group(group, change) => queue.change_group(group, change, self.delay),
            SettingsChange::Update(_) => unreachable!("no history has {set:?}"),
            SettingsChange::ResetGroups => {
                (queue.group_limits, queue.group_pauses) = Default::default()
            }
        }
        queue.reset_changed_windows(&before);
        if queue.settings.rate_limit == 0 {
            queue.starts.clear();
        }
        Ok(())
    }
}
