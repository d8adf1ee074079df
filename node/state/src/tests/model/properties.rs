//! Runs random histories on the state and on the model. A failure prints the smallest history and how to rerun it.

use std::collections::BTreeMap;

use proptest::prelude::*;
use taskstore_proto::v1;

use super::outcome::Expected;
use super::{Model, Task};
use crate::State;
use crate::commands::{Action, Command, Entry, Target};
use crate::model::{Level, Limits, LogPosition, TaskState};
use crate::testing::random::Topic::{self, *};
use crate::testing::random::{Choices, Generator, QUEUES, Topics};
use crate::testing::{
    LEGACY_WORKFLOWS, World, action_of, budgets, configure_of, create_of, creation, id, name,
    reload,
};
use crate::tests::history::{Checked, History, check};

/// What the model knows at every feature level.
#[rustfmt::skip]
const PLAIN: &[Topic] = &[Priorities, Delays, Extends, StaleLeases, ClockJumps, Upgrades, Actions, UniqueKeys];
/// What it also knows at the latest level.
#[rustfmt::skip]
const FEATURED: &[Topic] = &[
    BulkActions, Groups, Concurrency, RateLimits, Pauses, Crashes, Fifo, Timeouts, Expiration, Successors,
    LengthLimits, GroupRateLimits, GroupOverrides,
];

/// Some of the topics that the model knows at the latest level, and the required ones.
pub(super) fn featured(choices: &Choices, required: &[Topic]) -> Topics {
    // The model has few topics, so it can take more of them at once.
    let topics = [(); 2].map(|()| Topics::random(choices));
    let is_chosen = |it: &&Topic| topics.iter().any(|all| all.has(**it));
    let known = PLAIN.iter().chain(FEATURED).filter(is_chosen);
    known.chain(required).copied().collect()
}

#[test]
#[ignore = "slow"]
fn plain_tasks_match_the_model_at_every_feature_level() {
    check("plain_tasks_match", 300, 60, |history| {
        let start = history.start();
        let topics = Topics::random(&start).only(PLAIN).with(&[Actions]);
        let level = Level(1 + start.below(Level::LATEST.0 as usize) as u32);
        run(history, &start, level, topics)
    });
}

#[test]
#[ignore = "slow"]
fn all_queue_features_together_match_the_model() {
    check("all_queue_features", 400, 60, |history| {
        let start = history.start();
        let topics = featured(&start, &[Groups]);
        let topics = topics.with(&[start.one_of(&[LengthLimits, Fifo, Concurrency])]);
        run(history, &start, Level::LATEST, topics)
    });
}

/// `business` checks the workflows of later levels.
#[test]
#[ignore = "slow"]
fn legacy_workflows_match_the_model() {
    check("legacy_workflows_match", 400, 60, |history| {
        let start = history.start();
        let topics = Topics::random(&start).only(&[PLAIN, FEATURED, &[Parents]].concat());
        let topics = topics.with(&[Workflows, FanOut, Actions, BulkActions]);
        // It does not know which of several full queues rejects a transaction.
        run(
            history,
            &start,
            LEGACY_WORKFLOWS,
            topics.without(&[LengthLimits, Upgrades]),
        )
    });
}

#[test]
fn a_parent_that_a_replacement_would_stop_makes_no_room_in_a_full_queue() {
    let task = |id: &str, parent: &str| {
        let fields = v1::NewTask {
            parent: parent.into(),
            needs_success: id == "p",
            unique_key: if id == "p" { "" } else { "key" }.into(),
            replace: id != "p",
            ..Default::default()
        };
        creation(id, fields)
    };
    let create = |tasks| vec![Command::CreateTasks(create_of(QUEUES[0], tasks))];
    let full = v1::QueueSettings {
        max_bytes: 2,
        ..Default::default()
    };
    let mut pair = Pair::with_budgets(LEGACY_WORKFLOWS);
    let configure = Command::ConfigureQueue(configure_of(QUEUES[0], full));
    pair.apply(vec![configure]).unwrap();
    pair.apply(create(vec![task("p", ""), task("c", "p")]))
        .unwrap();
    pair.apply(create(vec![task("c2", "")])).unwrap();
    assert_eq!(pair.model.tasks.len(), 2);
}

#[test]
fn the_branches_before_a_deleted_last_step_are_cancelled_separately() {
    let step = |id: &str, parent: &str| {
        let fields = v1::NewTask {
            parent: parent.into(),
            needs_success: id != "charge",
            waits_with: if id == "bill" { "ship" } else { "" }.into(),
            // It expires at once.
            expires_ms: (id == "charge").into(),
            ..Default::default()
        };
        creation(id, fields)
    };
    let steps = vec![
        step("order", ""),
        step("ship", "order"),
        step("bill", "order"),
        step("charge", "ship"),
    ];
    let act = |target, action| vec![Command::Act(action_of(target, action))];
    let mut pair = Pair::with_budgets(LEGACY_WORKFLOWS);
    pair.apply(vec![Command::CreateTasks(create_of(QUEUES[0], steps))])
        .unwrap();
    pair.apply(act(Target::Ids(vec![id("order")]), Action::Delete))
        .unwrap();
    for (branch, charge) in [
        ("bill", TaskState::Discarded),
        ("ship", TaskState::Cancelled),
    ] {
        pair.apply(act(Target::Workflow(id(branch)), Action::Cancel))
            .unwrap();
        assert_eq!(pair.world.state_of("charge").unwrap(), charge);
    }
}

#[test]
#[ignore = "slow"]
fn a_drain_and_a_seal_match_the_model() {
    check("a_drain_and_a_seal", 300, 60, |history| {
        let start = history.start();
        run(
            history,
            &start,
            Level::LATEST,
            featured(&start, &[Topic::Takeover]),
        )
    });
}

fn run(history: &History, start: &Choices, level: Level, topics: Topics) -> Checked {
    let generator = Generator { topics, home: "ns" };
    let mut pair = match level >= Level::FIRST_SERVED && start.percent(60) {
        true => Pair::with_budgets(level),
        false => Pair::without_budgets(level, start.one_of(&[18, 24, 40])),
    };
    pair.is_verbose = history.is_verbose;
    pair.apply(generator.setup(start, &pair.world))?;
    let mut entries = history.entries();
    entries.try_for_each(|choices| pair.apply_random(generator, &choices))
}

/// A state and the model of its namespace `ns`.
pub(super) struct Pair {
    pub world: World,
    pub model: Model,
    tokens: BTreeMap<u64, u64>,
    /// Prints each entry.
    pub is_verbose: bool,
    /// How many tasks each queue offered after the last entry.
    pub claimable: [u64; QUEUES.len()],
}

impl Pair {
    /// No history reaches them.
    pub fn with_budgets(level: Level) -> Pair {
        let mut pair = Pair::without_budgets(level, u64::MAX);
        pair.world.one(budgets(1 << 30, 1 << 30));
        pair
    }

    fn without_budgets(level: Level, payloads_bytes_max: u64) -> Pair {
        let limits = Limits {
            finished_rows_max: 3,
            finished_age_ms_max: 40_000,
            discarded_age_ms_max: 90_000,
            payloads_bytes_max,
            ..Limits::default()
        };
        let mut pair = Pair {
            world: World::before_first_entry(limits),
            model: Model::new(limits),
            tokens: BTreeMap::new(),
            is_verbose: false,
            claimable: [0; QUEUES.len()],
        };
        pair.apply(vec![Command::SetLevel(level)])
            .expect("an empty store matches");
        pair
    }

    /// Sometimes restarts from a snapshot first.
    pub fn apply_random(&mut self, generator: Generator, choices: &Choices) -> Checked {
        if choices.percent(4) {
            self.world.state = reload(&self.world.state);
        }
        let commands = generator.entry(choices, &mut self.world);
        self.apply(commands)
    }

    pub fn apply(&mut self, commands: Vec<Command>) -> Checked {
        let entry = self.world.entry(commands);
        if self.is_verbose {
            println!("{}: {entry:?}", self.world.index + 1);
        }
        let Pair { world, model, .. } = self;
        check_timers(world, model, &entry)?;
        world.state.take_ready_queues();

        let outcomes = world.apply(entry.commands.clone());
        let expected = model.apply(LogPosition::new(1, world.index), &entry, &outcomes);
        prop_assert_eq!(
            Vec::from_iter(outcomes.into_iter().map(Expected::from)),
            expected
        );
        self.compare()
    }

    pub fn compare(&mut self) -> Checked {
        self.world.check();
        compare_tasks(&self.world, &self.model)?;
        if self.world.state.check_owner(&name("ns")).is_ok() {
            compare_queues(&mut self.world, &self.model, &mut self.claimable)?;
        }
        for task in &self.model.tasks {
            let before = self.tokens.insert(task.seq, task.token).unwrap_or(0);
            prop_assert!(task.token >= before, "the token of {} went back", task.id);
        }
        Ok(())
    }
}

/// An idle leader writes an entry only at a deadline of the state. So if time alone changes a task or lets a claim
/// succeed, a deadline must have passed.
fn check_timers(world: &World, model: &Model, entry: &Entry) -> Checked {
    let is_same_time = (entry.lease_time_ms, entry.wall_time_ms) == (model.lease, model.wall);
    if is_same_time || model.takeover == super::Takeover::Sealed {
        return Ok(());
    }
    let mut later = model.clone();
    later.advance(entry);
    let summary = |model: &Model| {
        let unfinished = model.tasks.iter().filter(|task| task.is_unfinished());
        let states = Vec::from_iter(unfinished.map(|task| (task.seq, task.state)));
        (states, QUEUES.map(|queue| model.claimable(queue) > 0))
    };
    let next = world.state.next_deadlines();
    let is_due = next.lease_time_ms.is_some_and(|at| at.0 <= later.lease)
        || next.wall_time_ms.is_some_and(|at| at.0 <= later.wall);
    let is_set_back = later.wall < model.wall;
    prop_assert!(
        is_due || is_set_back || summary(model) == summary(&later),
        "no timer fires: {next:?}"
    );
    Ok(())
}

fn compare_tasks(world: &World, model: &Model) -> Checked {
    let State { tables, index, .. } = &world.state;
    let namespace = index.namespace(&name("ns"));
    let rows = tables.tasks.values();
    let rows = rows.filter(|row| Some(index.queues[row.queue].namespace) == namespace);
    prop_assert_eq!(rows.count(), model.tasks.len());
    for task in &model.tasks {
        let Some(view) = world.get(&task.id) else {
            return Err(TestCaseError::fail(format!("{} is missing", task.id)));
        };
        let has_last = matches!(task.state, TaskState::Running | TaskState::Completed);
        let attempts = task.failures + u32::from(has_last);
        prop_assert_eq!(
            (
                world.seq_of(&task.id),
                view.state(),
                view.lease_token,
                view.attempts,
                view.lease_expirations
            ),
            (
                task.seq,
                task.state.into(),
                task.token,
                attempts,
                task.lease_expirations
            )
        );
        prop_assert_eq!(u64::from(view.children), model.children(task));
        prop_assert_eq!(
            (view.children_failed > 0, view.step),
            (model.has_failed_child(task), model.is_step(task))
        );
        prop_assert_eq!(view.expires_ms, task.expires);
        let errors = view
            .errors
            .into_iter()
            .map(|error| (error.failed_ms, error.message));
        prop_assert_eq!(&Vec::from_iter(errors), &task.errors);
    }
    Ok(())
}

/// A waiting claim is proposed when its queue is reported as ready and has available tasks. So both must hold whenever
/// more tasks can be claimed than before.
fn compare_queues(world: &mut World, model: &Model, last_claimable: &mut [u64]) -> Checked {
    let (namespace, ready_queues) = (name("ns"), world.state.take_ready_queues());
    for (queue, last) in QUEUES.into_iter().zip(last_claimable) {
        let claimable = model.claimable(queue);
        let before = std::mem::replace(last, claimable);
        prop_assert_eq!(world.state.available(&namespace, &name(queue)), claimable);
        // A rate limit frees starts gradually. Claims wait beyond the first one only for claims in flight, whose
        // completion wakes them.
        let is_gradual = before > 0 && model.queue(queue).settings.rate_limit > 0;
        let is_woken = ready_queues.contains(&(namespace.clone(), name(queue)));
        prop_assert!(
            is_woken || is_gradual || claimable <= before,
            "claims that wait for {queue} are not woken"
        );

        let stats = world
            .state
            .queue(&namespace, &name(queue), model.wall)
            .stats
            .unwrap_or_default();
        prop_assert_eq!(stats.unfinished_bytes, model.length(queue).1);
        let waits_for_worker = |task: &Task| {
            let in_group = |other: &Task| other.queue == queue && other.group == task.group;
            let is_free = || {
                model
                    .next_of(queue, &task.group)
                    .is_some_and(|next| next.seq == task.seq)
                    && model.count(|other| in_group(other) && other.state == TaskState::Running)
                        == 0
            };
            let is_fifo = model.queue(queue).settings.ordered && !task.group.is_empty();
            task.queue == queue
                && task.state == TaskState::Available
                && (!is_fifo || is_free())
                && !model.is_throttled(task)
        };
        prop_assert_eq!(
            stats.oldest_available_ms > 0,
            model.count(waits_for_worker) > 0
        );
    }
    Ok(())
}
