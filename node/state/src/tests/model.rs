//! What the rules say, written as plainly as possible: one list of tasks, searched from end to end. Some rules differ
//! by feature level.

use super::super::command::{
    Act, Action, Claim, Command, Create, Entry, Extend, NewTask, Outcome, Settle, SettleAction,
    Target, TaskState, Unique,
};
use super::super::id::Name;
use super::super::{At, Bounds};
use super::back_off_ms;
use TaskState::*;

#[derive(Debug, Clone)]
pub struct Task {
    pub queue: String,
    pub id: String,
    pub body: String,
    pub order: (u8, u64, u64),
    pub bytes: u64,
    pub lease_ms: u64,
    pub attempts_max: u32,
    pub state: TaskState,
    pub token: u64,
    pub failures: u32,
    pub abandonments: u32,
    /// In the clock of its state: a deadline, a due time, a time of finish.
    pub until: u64,
    /// Whether a wait is in delay time.
    pub is_delayed: bool,
    /// Whether the create named a time.
    pub is_timed: bool,
    /// Whether the payload is there.
    pub is_whole: bool,
    /// Cancelled by a create of another task with its key.
    pub is_replaced: bool,
    /// Since when it is available again, and whether it stands in line with others from then on.
    pub returned: Option<u64>,
    pub is_in_line: bool,
    /// How long its lease was given for, from feature level 5 on.
    pub given: Option<u64>,
    pub key: Option<String>,
    pub held: (String, usize),
    pub settled: Option<(u64, u8, TaskState)>,
    /// The last five, with their times.
    pub errors: Vec<(u64, String)>,
}

pub struct Model {
    pub tasks: Vec<Task>,
    pub bounds: Bounds,
    lease: u64,
    wall: u64,
    delay: u64,
    level: u32,
    seq: u64,
}

impl Task {
    fn is_given_up(&self) -> bool {
        matches!(self.state, Discarded | Cancelled)
    }

    /// A late worker counts as long as nobody else has had the task.
    fn may_go_on(&self, completes: bool) -> bool {
        let has_settled = self.settled.is_some_and(|last| last.0 == self.token);
        let has_run_out = match self.state {
            Available | Retryable => true,
            Discarded => self.is_whole && completes,
            _ => false,
        };
        self.token > 0 && has_run_out && !has_settled
    }

    fn place(&self) -> (u8, u64, u64) {
        let (priority, since, seq) = self.order;
        let since = match self.returned {
            Some(returned) if self.is_in_line => returned,
            Some(returned) => since.min(returned),
            None => since,
        };
        (priority, since, seq)
    }
}

impl Model {
    pub fn new(bounds: Bounds) -> Model {
        Model {
            tasks: Vec::new(),
            bounds,
            lease: 0,
            wall: 0,
            delay: 0,
            level: 1,
            seq: 0,
        }
    }

    pub fn apply(&mut self, at: At, entry: &Entry) -> Vec<String> {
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
                task.abandonments += 1;
                let (most, wait) = match self.level >= 2 {
                    true => (
                        task.attempts_max.max(5),
                        back_off_ms(task.abandonments, task.order.2),
                    ),
                    false => (5, 0),
                };
                match task.abandonments >= most {
                    true => {
                        self.note(&mut task, &format!("abandoned: {most} leases ran out"));
                        self.discard(&mut task);
                    }
                    false => self.wait(&mut task, wait),
                }
            }
            let now = if task.is_delayed {
                self.delay
            } else {
                self.wall
            };
            if task.state == Retryable && task.until <= now {
                self.wait(&mut task, 0);
            }
            if task.state == Scheduled && task.until <= now {
                task.state = Available;
            }
            self.tasks[at] = task;
        }
        self.forget();
        entry
            .commands
            .iter()
            .map(|command| self.command(at, command))
            .collect()
    }

    /// The task is retried after a wait; without one it is available.
    fn wait(&self, task: &mut Task, wait: u64) {
        task.is_delayed = self.level >= 2;
        let now = if self.level >= 2 {
            self.delay
        } else {
            self.wall
        };
        (task.state, task.until) = (Retryable, now + wait);
        task.given = None;
        if wait == 0 {
            task.state = Available;
            task.returned = (self.level >= 2).then_some(self.wall);
            task.is_in_line = self.level >= 5;
        }
    }

    fn note(&self, task: &mut Task, error: &str) {
        if self.level >= 4 {
            task.errors.push((self.wall, error.to_owned()));
            task.errors = task.errors.split_off(task.errors.len().saturating_sub(5));
        }
    }

    fn discard(&self, task: &mut Task) {
        (task.state, task.until) = (Discarded, self.wall);
        task.is_whole = self.level >= 2;
    }

    fn forget(&mut self) {
        let done = |t: &Task| (t.state == Completed || t.is_given_up()) && !t.is_whole;
        let (bounds, wall) = (self.bounds, self.wall);
        self.tasks.retain(|task| match task.state {
            _ if task.is_given_up() && task.is_whole => {
                task.until + bounds.discarded_age_ms_max > wall
            }
            _ => !done(task) || task.until + bounds.finished_age_ms_max > wall,
        });
        let mut finished: Vec<(u64, u64, String)> = self
            .tasks
            .iter()
            .filter(|t| done(t))
            .map(|t| (t.until, t.order.2, t.queue.clone()))
            .collect();
        finished.sort();
        for (at, (_, seq, queue)) in finished.iter().enumerate() {
            let newer = finished[at + 1..]
                .iter()
                .filter(|other| other.2 == *queue)
                .count() as u64;
            if newer >= self.bounds.finished_rows_max {
                self.tasks.retain(|task| task.order.2 != *seq);
            }
        }
    }

    fn command(&mut self, at: At, command: &Command) -> String {
        match command {
            Command::Create(create) => format!("{:?}", self.create(create)),
            Command::Claim(claim) => format!("{:?}", self.claim(at, claim)),
            Command::Settle(settles) => {
                format!(
                    "{:?}",
                    settles
                        .iter()
                        .map(|settle| self.settle(at, settle))
                        .collect::<Vec<_>>()
                )
            }
            Command::Extend(extend) => format!("{:?}", self.extend(at, extend)),
            Command::CreateUnique(create) => {
                let tasks = create.tasks.iter();
                let answers = tasks.map(|new| {
                    self.create_one(&create.queue, &new.task, new.extras.unique.as_ref())
                });
                format!("{:?}", answers.collect::<Vec<_>>())
            }
            Command::Act(act) => format!("{:?}", self.act(act)),
            Command::SetLevel(level) => {
                self.level = self.level.max(*level);
                String::new()
            }
            _ => String::new(),
        }
    }

    fn create(&mut self, create: &Create) -> Vec<&'static str> {
        let tasks = create.tasks.iter();
        tasks
            .map(|new| self.create_one(&create.queue, new, None))
            .collect()
    }

    fn create_one(&mut self, queue: &Name, new: &NewTask, unique: Option<&Unique>) -> &'static str {
        let body = format!("{queue} {new:?}");
        if let Some(task) = self.tasks.iter().find(|t| t.id == new.id.to_string()) {
            let has_key = self.level < 5 || task.key == unique.map(|unique| unique.key.clone());
            let is_refused = self.level >= 2 && task.is_given_up() && !task.is_replaced;
            return match task.body == body && has_key {
                true if is_refused => "given up",
                true => "existed",
                false => "duplicate",
            };
        }
        let holder = self.tasks.iter().position(|task| {
            let is_open = !task.is_given_up() && task.state != Completed;
            unique.is_some_and(|unique| {
                let is_of_key =
                    task.key.as_ref() == Some(&unique.key) && task.queue == queue.as_str();
                is_open && is_of_key && (unique.running || task.state != Running)
            })
        });
        let replaces = unique.is_some_and(|unique| unique.replace);
        if holder.is_some_and(|at| !replaces || self.tasks[at].state == Running) {
            return "existed";
        }
        let bytes = new.payload.len() as u64;
        if self.payload_bytes(false) + bytes > self.bounds.payloads_bytes_max {
            return "full";
        }
        if let Some(at) = holder {
            let task = &mut self.tasks[at];
            (task.state, task.until) = (Cancelled, self.wall);
            (task.is_whole, task.is_replaced) = (false, true);
        }
        self.make_room(bytes);
        self.seq += 1;
        let (since, state) = match new.not_before_ms {
            0 => (self.wall, Available),
            later if later > self.wall => (later, Scheduled),
            _ if self.level >= 5 => (self.wall, Available),
            passed => (passed, Available),
        };
        self.tasks.push(Task {
            queue: queue.to_string(),
            id: new.id.to_string(),
            body,
            order: (new.priority, since, self.seq),
            bytes,
            lease_ms: new.lease_ms,
            attempts_max: new.attempts_max,
            state,
            token: 0,
            failures: 0,
            abandonments: 0,
            until: new.not_before_ms,
            is_delayed: false,
            is_timed: match self.level {
                ..5 => new.not_before_ms != 0,
                5.. => new.not_before_ms > self.wall,
            },
            is_whole: true,
            is_replaced: false,
            returned: None,
            is_in_line: false,
            given: None,
            key: unique.map(|unique| unique.key.clone()),
            held: (String::new(), 0),
            settled: None,
            errors: Vec::new(),
        });
        "created"
    }

    fn payload_bytes(&self, all: bool) -> u64 {
        let held = self.tasks.iter().filter(|t| t.is_whole);
        let counted = held.filter(|t| all || !t.is_given_up());
        counted.map(|t| t.bytes).sum()
    }

    /// Takes the payloads of the tasks that were given up first.
    fn make_room(&mut self, bytes: u64) {
        while self.payload_bytes(true) + bytes > self.bounds.payloads_bytes_max {
            let given_up = self.tasks.iter_mut();
            let given_up = given_up.filter(|t| t.is_whole && t.is_given_up());
            let oldest = given_up.min_by_key(|task| (task.until, task.order.2));
            oldest.expect("they take the room").is_whole = false;
        }
    }

    fn act(&mut self, act: &Act) -> Vec<Result<TaskState, &'static str>> {
        let Target::Ids(ids) = &act.target else {
            return Vec::new();
        };
        let mut answers = Vec::new();
        for id in ids {
            let found = self.tasks.iter().position(|t| t.id == id.to_string());
            let Some(at) = found else {
                answers.push(Err("not found"));
                continue;
            };
            if act.action == Action::Delete {
                answers.push(Ok(self.tasks.remove(at).state));
                continue;
            }
            let mut task = self.tasks[at].clone();
            answers.push(match (act.action, task.state) {
                (Action::Delete, _) => unreachable!("it was done"),
                (_, Completed) => Err("wrong state"),
                (Action::Cancel, state) => {
                    if !task.is_given_up() {
                        (task.state, task.until) = (Cancelled, self.wall);
                    }
                    Ok(if state == Discarded { state } else { Cancelled })
                }
                (Action::Run, _) if !task.is_whole => Err("payload gone"),
                (Action::Run, Running) => Ok(Running),
                (Action::Run, state) => {
                    if task.is_given_up() {
                        (task.failures, task.abandonments) = (0, 0);
                        // A late result counts no more.
                        if task.token > 0 && task.settled.is_none_or(|last| last.0 != task.token) {
                            task.settled = Some((task.token, 2, Available));
                        }
                    }
                    if state != Available {
                        self.wait(&mut task, 0);
                    }
                    Ok(Available)
                }
            });
            self.tasks[at] = task;
        }
        answers
    }

    /// Tasks that were available at once come in the order of their creation, and others between them by their times.
    fn first_of(&self, queue: &str) -> Option<usize> {
        let first = |timed: bool| {
            let all = self.tasks.iter().enumerate();
            let open = all.filter(|(_, t)| t.state == Available && t.queue == queue);
            let open = open.filter(|(_, t)| (t.is_timed || t.returned.is_some()) == timed);
            open.min_by_key(|(_, task)| {
                let (priority, since, seq) = task.place();
                (priority, if timed { since } else { 0 }, seq)
            })
        };
        let (at_once, timed) = (first(false), first(true));
        let place = |found: Option<(usize, &Task)>| found.map(|(_, task)| task.place());
        let is_timed = timed.is_some() && (at_once.is_none() || place(timed) < place(at_once));
        if is_timed { timed } else { at_once }.map(|(at, _)| at)
    }

    fn claim(&mut self, at: At, claim: &Claim) -> Vec<(String, u64, u64)> {
        let level = self.level;
        let is_held = |task: &&Task| {
            let mut queues = claim.queues.iter();
            let is_asked = level < 5 || queues.any(|queue| queue.as_str() == task.queue);
            is_asked && task.state == Running && task.held.0 == claim.claim_id
        };
        let mut held: Vec<&Task> = self.tasks.iter().filter(is_held).collect();
        if held.is_empty() {
            let (mut bytes, mut place) = (0, 0);
            'queues: for queue in &claim.queues {
                while let Some(first) = self.first_of(queue.as_str()) {
                    let task = &mut self.tasks[first];
                    bytes += task.bytes;
                    if place == claim.tasks_max as usize || place > 0 && bytes > claim.bytes_max {
                        break 'queues;
                    }
                    let lease_ms = if claim.lease_ms == 0 {
                        task.lease_ms
                    } else {
                        claim.lease_ms
                    };
                    (task.state, task.token, task.until) =
                        (Running, at.token().0, self.lease + lease_ms);
                    task.held = (claim.claim_id.clone(), place);
                    task.given = (self.level >= 5).then_some(lease_ms);
                    place += 1;
                }
            }
            held = self.tasks.iter().filter(is_held).collect();
        }
        held.sort_by_key(|task| task.held.1);
        held.into_iter()
            .map(|task| (task.id.clone(), task.token, task.until - self.lease))
            .collect()
    }

    fn settle(&mut self, at: At, settle: &Settle) -> Result<TaskState, &'static str> {
        let id = settle.lease.id.to_string();
        let Some(place) = self.tasks.iter().position(|t| t.id == id) else {
            return Err("not found");
        };
        let mut task = self.tasks[place].clone();
        let token = settle.lease.token;
        let kind = match &settle.action {
            SettleAction::Complete { .. } => 0,
            SettleAction::Fail { .. } => 1,
            SettleAction::Release | SettleAction::ReleaseLater { .. } => 2,
        };
        let counts_late = self.level >= 2 && task.may_go_on(kind == 0);
        let holds = task.state == Running && token != at.token();
        if task.token != token.0 || !(holds || counts_late) {
            return match task.settled {
                Some((last, same, state)) if last == token.0 && same == kind => Ok(state),
                _ => Err("lost"),
            };
        }
        match &settle.action {
            SettleAction::Complete { .. } => {
                (task.state, task.until, task.is_whole) = (Completed, self.wall, false);
            }
            SettleAction::Release => self.wait(&mut task, 0),
            SettleAction::ReleaseLater { delay_ms } => self.wait(&mut task, *delay_ms),
            SettleAction::Fail {
                error,
                retry_after_ms,
                discard,
            } => {
                self.note(&mut task, error);
                task.failures += 1;
                let wait = retry_after_ms.unwrap_or(back_off_ms(task.failures, task.order.2));
                match *discard || task.failures >= task.attempts_max {
                    true => self.discard(&mut task),
                    false => self.wait(&mut task, wait),
                }
            }
        }
        task.settled = Some((token.0, kind, task.state));
        let stands = task.state;
        self.tasks[place] = task;
        Ok(stands)
    }

    fn extend(&mut self, at: At, extend: &Extend) -> Result<u64, &'static str> {
        let Some(task) = self
            .tasks
            .iter_mut()
            .find(|t| t.id == extend.lease.id.to_string())
        else {
            return Err("not found");
        };
        let token = extend.lease.token;
        let goes_on = self.level >= 2 && task.may_go_on(false);
        let holds = task.state == Running && token != at.token();
        if task.token != token.0 || !(holds || goes_on) {
            return Err("lost");
        }
        if goes_on {
            (task.state, task.held) = (Running, (String::new(), 0));
        }
        let lease_ms = if extend.lease_ms == 0 {
            task.given.unwrap_or(task.lease_ms)
        } else {
            extend.lease_ms
        };
        task.until = self.lease + lease_ms;
        Ok(lease_ms)
    }
}

/// The same words for what the state answered.
pub fn said(outcome: &Outcome) -> String {
    use super::super::command::Rejection;
    let why = |rejection: &Rejection| match rejection {
        Rejection::TaskNotFound { .. } => "not found",
        Rejection::LeaseLost { .. } => "lost",
        Rejection::Duplicate { .. } => "duplicate",
        Rejection::Full { .. } | Rejection::AtLimit { .. } => "full",
        Rejection::GivenUp { .. } => "given up",
        Rejection::WrongState { .. } => "wrong state",
        Rejection::PayloadGone { .. } => "payload gone",
        _ => "something else",
    };
    match outcome {
        Outcome::Created(results) => {
            let answers: Vec<&str> = results
                .iter()
                .map(|result| match result {
                    Ok(created) if created.existed => "existed",
                    Ok(_) => "created",
                    Err(rejection) => why(rejection),
                })
                .collect();
            format!("{answers:?}")
        }
        Outcome::Claimed(claimed) => {
            let tasks = claimed
                .iter()
                .map(|c| (c.task.id.to_string(), c.token.0, c.lease_ms));
            format!("{:?}", tasks.collect::<Vec<_>>())
        }
        Outcome::Settled(results) | Outcome::Acted(results) => {
            let states = results
                .iter()
                .map(|result| result.as_ref().map(|settled| settled.state).map_err(why));
            format!("{:?}", states.collect::<Vec<_>>())
        }
        Outcome::Extended(result) => format!(
            "{:?}",
            result.as_ref().map(|lease_ms| *lease_ms).map_err(why)
        ),
        _ => String::new(),
    }
}
