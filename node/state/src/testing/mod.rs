//! A test harness: a state whose clocks the test controls. Other crates' tests use it too.

use std::collections::BTreeMap;

use bytes::Bytes;
use taskstore_proto::v1;

use crate::State;
use crate::commands::{
    Action, Claim, Claimed, Command, Created, Entry, Extend, Outcome, Settle, SettleAction,
    Settled, Target,
};
use crate::data::PayloadEffect;
use crate::model::{
    Backoff, CreateTasks, Creation, Feature, Level, Limits, Links, LogPosition, Name, NewTask,
    Progress, Rejection, Seq, TaskId, TaskOptions, TaskState, Token, UniqueKey, turn,
};
use crate::query::{Search, Selection, TaskFilter, TaskPage, collect};

mod commands;
pub mod golden;
pub mod random;
pub mod records;
mod reloaded;
pub(crate) mod variants;

pub use commands::*;
pub use reloaded::{assert_equals_reloaded, reload};

pub fn name(text: &str) -> Name {
    Name::parse(text).expect("tests use valid names")
}

pub fn id(text: &str) -> TaskId {
    TaskId::parse(text).expect("tests use valid ids")
}

pub fn task(text: &str) -> NewTask {
    NewTask {
        id: id(text),
        kind: "mail".into(),
        content_type: "text/plain".into(),
        priority: 5,
        not_before_ms: 0,
        lease_ms: 30_000,
        max_attempts: 3,
        payload_hash: crate::model::payload_hash(text.as_bytes()),
        payload: Bytes::from(text.to_owned()),
    }
}

/// Like `task`, but as a protobuf message with additional fields.
pub fn creation(text: &str, fields: v1::NewTask) -> Creation {
    let not_before_ms = fields.not_before_ms;
    with_fields(
        NewTask {
            not_before_ms,
            ..task(text)
        },
        fields,
    )
}

/// The task as a protobuf message, with a unique key and links.
pub fn with_options(task: NewTask, options: impl Into<TaskOptions>) -> Creation {
    let TaskOptions { unique, links, .. } = options.into();
    let fields = v1::NewTask {
        unique_running: unique.as_ref().is_some_and(|it| it.running),
        replace: unique.as_ref().is_some_and(|it| it.replace),
        unique_key: unique.map(|it| it.key).unwrap_or_default(),
        group: links.group.to_string(),
        parent: links
            .parent
            .as_ref()
            .map(TaskId::to_text)
            .unwrap_or_default(),
        ..v1::NewTask::default()
    };
    with_fields(task, fields)
}

fn with_fields(task: NewTask, fields: v1::NewTask) -> Creation {
    Creation::new(v1::NewTask {
        id: task.id.to_text(),
        kind: task.kind,
        content_type: task.content_type,
        priority: task.priority.into(),
        not_before_ms: task.not_before_ms,
        lease_ms: task.lease_ms,
        max_attempts: task.max_attempts,
        payload: task.payload,
        ..fields
    })
}

pub fn claim_of(queues: &[&str], claim_id: &str, max_tasks: u32) -> Claim {
    Claim {
        namespace: name("ns"),
        queues: queues.iter().map(|queue| name(queue)).collect(),
        max_tasks,
        max_bytes: 1 << 20,
        lease_ms: 0,
        claim_id: claim_id.into(),
        worker: "w".into(),
    }
}

/// The default backoff after this many failures.
pub fn back_off_ms(failures: u32, seq: u64) -> u64 {
    Backoff::default().wait_ms(failures, Seq(seq))
}

pub fn complete() -> SettleAction {
    SettleAction::Complete {
        result: Bytes::from_static(b"fine"),
    }
}

pub fn fail() -> SettleAction {
    SettleAction::Fail {
        error: "no".into(),
        retry_after_ms: None,
        discard: false,
    }
}

pub fn discard() -> SettleAction {
    SettleAction::Fail {
        error: "never".into(),
        retry_after_ms: None,
        discard: true,
    }
}

impl State {
    /// A page from one step of a search.
    pub fn list(
        &self,
        (namespace, queue): (&Name, &Name),
        selection: &Selection,
        after_seq: u64,
        size: usize,
        full: bool,
    ) -> TaskPage {
        let filter = TaskFilter::new(queue.clone(), selection.clone());
        let mut search = Search::new(
            namespace.clone(),
            TaskFilter {
                after_seq,
                ..filter
            },
        );
        let mut found = Vec::new();
        let end = search.step(self, |row| collect(&mut found, size, row));
        self.page(&search, end, &found, full)
    }

    /// `None` if the queue does not exist.
    pub fn queue_stats(
        &self,
        namespace: &Name,
        queue: &Name,
        now_ms: u64,
    ) -> Option<v1::QueueStatsResponse> {
        self.stats(self.queue_id(namespace, queue)?, now_ms)
    }
}

/// A state with manual clocks and an in-memory payload store.
pub struct World {
    pub state: State,
    pub payloads: BTreeMap<u64, Bytes>,
    pub index: u64,
    pub incarnation: u16,
    pub lease_time_ms: u64,
    pub wall_time_ms: u64,
}

pub const START_MS: u64 = 1_700_000_000_000;

/// The last level that creates them.
pub const LEGACY_WORKFLOWS: Level = Level(Feature::WorkflowRules.level().0 - 1);

// The budgets of a member with 1 GiB of memory and a volume of 10 GiB.
const MEMORY_BUDGET: u64 = 332 << 20;
const STORAGE_BUDGET: u64 = 4_992 << 20;

impl World {
    /// A new store: it has the latest feature level, and budgets.
    #[allow(clippy::new_without_default, reason = "a test says World::new()")]
    pub fn new() -> World {
        World::with(Limits::default())
    }

    /// Like `new`. The budgets lift those limits that they replace.
    pub fn with(limits: Limits) -> World {
        World::served_at(Level::LATEST, limits)
    }

    /// A store with budgets whose new workflows follow `legacy_workflows`.
    pub fn with_legacy_workflows(limits: Limits) -> World {
        World::served_at(LEGACY_WORKFLOWS, limits)
    }

    fn served_at(level: Level, limits: Limits) -> World {
        let mut world = World::at_level(level, limits);
        assert_eq!(
            world.one(budgets(MEMORY_BUDGET, STORAGE_BUDGET)),
            Outcome::Done
        );
        world
    }

    /// A store without budgets, for tests of the rules that old logs replay under.
    pub fn at_level(level: impl Into<Level>, limits: Limits) -> World {
        let mut world = World::before_first_entry(limits);
        assert_eq!(world.one(Command::SetLevel(level.into())), Outcome::Done);
        world
    }

    /// The state that every log starts from.
    pub fn before_first_entry(limits: Limits) -> World {
        World {
            state: State::with_limits(limits),
            payloads: BTreeMap::new(),
            index: 0,
            incarnation: 1,
            lease_time_ms: 0,
            wall_time_ms: START_MS,
        }
    }

    pub fn entry(&self, commands: Vec<Command>) -> Entry {
        Entry {
            lease_time_ms: self.lease_time_ms,
            wall_time_ms: self.wall_time_ms,
            commands,
        }
    }

    pub fn apply(&mut self, commands: Vec<Command>) -> Vec<Outcome> {
        self.index += 1;
        let at = LogPosition::new(self.incarnation, self.index);
        let entry = self.entry(commands);
        let mut effects = Vec::new();
        let outcomes = self
            .state
            .apply(at, entry, &mut effects)
            .expect("a known level");
        for effect in effects {
            match effect {
                PayloadEffect::Keep { seq, payload } => {
                    assert_eq!(self.payloads.insert(seq, payload), None)
                }
                PayloadEffect::Drop { seq } => assert!(self.payloads.remove(&seq).is_some()),
            }
        }
        outcomes
    }

    pub fn one(&mut self, command: Command) -> Outcome {
        self.apply(vec![command]).remove(0)
    }

    pub fn tick(&mut self) {
        assert_eq!(self.one(Command::Tick), Outcome::Done);
    }

    /// Advances both clocks and ticks.
    pub fn pass(&mut self, ms: u64) {
        self.lease_time_ms += ms;
        self.wall_time_ms += ms;
        self.tick();
    }

    pub fn create(&mut self, queue: &str, tasks: Vec<NewTask>) -> Vec<Result<Created, Rejection>> {
        let tasks = tasks
            .into_iter()
            .map(|task| with_options(task, TaskOptions::default()));
        self.create_all(create_of(queue, tasks.collect()))
    }

    /// Uses the command that a log of the store's feature level holds.
    pub fn create_all(&mut self, create: CreateTasks) -> Vec<Result<Created, Rejection>> {
        let has =
            |test: fn(&TaskOptions) -> bool| create.tasks.iter().any(|new| test(&new.options));
        let command = match self.state.feature_level().has(Feature::TaskDetails) {
            true => Command::CreateTasks(create),
            false if has(|options| options.links != Links::default()) => {
                Command::CreateLinked(create)
            }
            false if has(|options| options.unique.is_some()) => Command::CreateUnique(create),
            false => Command::Create(create.with(|new| new.task)),
        };
        match self.one(command) {
            Outcome::Created(results) => results,
            Outcome::BatchRejected { rejection, .. } => vec![Err(rejection)],
            other => panic!("{other:?}"),
        }
    }

    /// Creates one task in the queue `q`.
    pub fn create_one(&mut self, task: NewTask) -> Result<Created, Rejection> {
        self.create("q", vec![task]).remove(0)
    }

    pub fn create_unique(&mut self, text: &str, unique: UniqueKey) -> Result<Created, Rejection> {
        let new = with_options(task(text), Some(unique));
        self.create_all(create_of("q", vec![new])).remove(0)
    }

    pub fn claim(&mut self, claim: Claim) -> Vec<Claimed<v1::Task>> {
        match self.one(Command::Claim(claim)) {
            Outcome::Claimed(tasks) => {
                let views = tasks
                    .iter()
                    .map(|one| self.state.view_claimed(one).expect("it runs"));
                views.map(|one| one.with(|view| view.task)).collect()
            }
            other => panic!("{other:?}"),
        }
    }

    pub fn settle(
        &mut self,
        text: &str,
        token: Token,
        action: SettleAction,
    ) -> Result<Settled, Rejection> {
        let lease = lease_of(text, token);
        match self.one(Command::Settle(vec![Settle { lease, action }])) {
            Outcome::Settled(mut results) => results.remove(0),
            other => panic!("{other:?}"),
        }
    }

    pub fn extend(&mut self, text: &str, token: Token, lease_ms: u64) -> Result<u64, Rejection> {
        let lease = lease_of(text, token);
        match self.one(Command::Extend(Extend { lease, lease_ms })) {
            Outcome::Extended(result) => result,
            other => panic!("{other:?}"),
        }
    }

    pub fn act(&mut self, text: &str, action: Action) -> Result<Settled, Rejection> {
        let act = action_of(Target::Ids(vec![id(text)]), action);
        match self.one(Command::Act(act)) {
            Outcome::Acted(mut results) | Outcome::Continuing { mut results, .. } => {
                results.remove(0)
            }
            other => panic!("{other:?}"),
        }
    }

    /// A task as a client sees it.
    pub fn get(&self, text: &str) -> Option<v1::Task> {
        Some(self.state.get(&name("ns"), &id(text))?.task)
    }

    pub fn state_of(&self, text: &str) -> Option<TaskState> {
        Some(self.state.task(&name("ns"), &id(text))?.state())
    }

    /// The key of a task's row and payload. Panics if the task does not exist.
    pub fn seq_of(&self, text: &str) -> u64 {
        let row = self.state.task(&name("ns"), &id(text));
        row.expect("it exists").seq.0
    }

    /// Panics if the task does not exist.
    pub fn message(&self, text: &str) -> v1::Task {
        self.get(text).expect("it exists")
    }

    /// Checks that the state equals its reloaded copy, and that exactly the tasks that can still run have payloads.
    pub fn check(&self) {
        self.check_and_reload();
    }

    fn check_and_reload(&self) -> State {
        let expected = self.state.tables().payloads();
        assert!(
            expected
                .map(|payload| payload.seq)
                .eq(self.payloads.keys().copied())
        );
        assert_eq!(
            self.state.payload_bytes(),
            self.payloads.values().map(|p| p.len() as u64).sum::<u64>()
        );
        assert_steps_in_turn(&self.state);
        assert_equals_reloaded(&self.state)
    }
}

/// No change may have been left unfollowed, and no step may have gone from a workflow that is open.
fn assert_steps_in_turn(state: &State) {
    for (row, step) in state
        .tables
        .tasks
        .values()
        .filter_map(|row| Some((row, row.step()?)))
    {
        let children = state.progress_of_children(row);
        assert_eq!(
            turn(row, children, state.now()),
            None,
            "the turn of {}",
            row.id
        );
        assert!(
            children != Progress::Unended || row.state() == TaskState::Pending,
            "{} is ahead",
            row.id
        );
        let mut others = [Some(step.workflow), step.parent, step.waits_with]
            .into_iter()
            .flatten();
        let is_kept = |seq| {
            state
                .row(seq)
                .and_then(|it| it.step())
                .is_some_and(|it| it.is_kept())
        };
        assert!(
            !step.is_kept() || others.all(is_kept),
            "the workflow of {} is not whole",
            row.id
        );
    }
}
