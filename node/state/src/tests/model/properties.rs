//! Runs random histories on the state and on the model. A failure prints the smallest history and how to rerun it.

use std::collections::BTreeMap;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::{RngSeed, TestRunner};
use taskstore_proto::v1;

use super::history::{
    QUEUES, Step, featured_step, has_claimed, plain_step, settings, takeover_step, workflow_step,
};
use super::outcome::Expected;
use super::{Model, Takeover, Task};
use crate::State;
use crate::commands::{Action, Command, Entry, Target};
use crate::model::{Level, Limits, LogPosition, TaskState};
use crate::testing::{World, action_of, create_of, creation, id, name, reload};

pub(super) type Checked = Result<(), TestCaseError>;

#[test]
fn plain_tasks_match_the_model_at_every_feature_level() {
    let histories = vec(vec(plain_step(), 1..4), 1..60);
    check("plain_tasks_match", histories, |entries| run(20, entries));
}

#[test]
fn all_queue_features_together_match_the_model() {
    let histories = (
        settings(),
        settings(),
        vec(vec(featured_step(), 1..4), 1..60),
    );
    check("all_queue_features", histories, |(p, q, mut entries)| {
        let level = Step::RaiseLevel(Level::LATEST.0);
        entries.insert(0, vec![level, Step::Configure(0, p), Step::Configure(1, q)]);
        run(24, entries)
    });
}

#[test]
fn workflows_match_the_model() {
    let histories = (
        prop_oneof![Just(18), Just(40)],
        vec(vec(workflow_step(), 1..4), 1..60),
    );
    check(
        "workflows_match",
        histories,
        |(payload_bytes, mut entries)| {
            entries.insert(0, vec![Step::RaiseLevel(Level::LATEST.0)]);
            run(payload_bytes, entries)
        },
    );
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
    let full = v1::QueueRules {
        max_bytes: 2,
        ..Default::default()
    };
    let mut pair = Pair::new(24);
    let setup = [Step::RaiseLevel(Level::LATEST.0), Step::Configure(0, full)];
    pair.apply_steps(&setup).unwrap();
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
            start_by_ms: (id == "charge").into(),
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
    let mut pair = Pair::new(40);
    pair.apply_steps(&[Step::RaiseLevel(Level::LATEST.0)])
        .unwrap();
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
        assert_eq!(pair.world.get("charge").unwrap().state, charge);
    }
}

#[test]
fn a_drain_and_a_seal_match_the_model() {
    let histories = vec(vec(takeover_step(), 1..4), 1..40);
    check("a_drain_and_a_seal", histories, |mut entries| {
        entries.insert(
            0,
            vec![Step::RaiseLevel(Level::LATEST.0), Step::AllowTakeover(true)],
        );
        run(24, entries)
    });
}

#[test]
fn the_same_entries_give_the_same_hash_on_every_member() {
    let histories = (vec(plain_step(), 1..60), 0..60usize);
    check("the_same_entries_give", histories, |(steps, reload_at)| {
        let (mut one, mut two) = (World::new(), World::new());
        for (at, step) in steps.iter().enumerate() {
            if at == reload_at {
                two.state = reload(&two.state);
            }
            step.set_clocks(&mut one);
            step.set_clocks(&mut two);
            let command = step.command(&one, at as u64, 0);
            prop_assert_eq!(one.apply(vec![command.clone()]), two.apply(vec![command]));
            prop_assert_eq!(one.state.hash(), two.state.hash());
        }
        Ok(())
    });
}

pub(super) fn check<S: Strategy>(test: &str, histories: S, property: impl Fn(S::Value) -> Checked) {
    let mut runner = TestRunner::new(ProptestConfig {
        cases: trials::count(400, 20_000),
        max_shrink_iters: 4_000,
        rng_seed: RngSeed::Fixed(trials::seed(&format!("--lib {test}"))),
        failure_persistence: None,
        ..ProptestConfig::default()
    });
    if let Err(failure) = runner.run(&histories, property) {
        panic!("{failure}");
    }
}

fn run(payloads_bytes_max: u64, entries: Vec<Vec<Step>>) -> Checked {
    let mut pair = Pair::new(payloads_bytes_max);
    entries.iter().try_for_each(|steps| pair.apply_steps(steps))
}

/// A state and the model of its namespace `ns`.
pub(super) struct Pair {
    pub world: World,
    pub model: Model,
    tokens: BTreeMap<u64, u64>,
    last_claim: u64,
    /// How many tasks each queue offered after the last entry.
    pub claimable: [u64; QUEUES.len()],
}

impl Pair {
    pub fn new(payloads_bytes_max: u64) -> Pair {
        let limits = Limits {
            finished_rows_max: 3,
            finished_age_ms_max: 40_000,
            discarded_age_ms_max: 90_000,
            payloads_bytes_max,
            ..Limits::default()
        };
        Pair {
            world: World::with(limits),
            model: Model::new(limits),
            tokens: BTreeMap::new(),
            last_claim: 0,
            claimable: [0; QUEUES.len()],
        }
    }

    /// Applies the steps as one entry.
    pub fn apply_steps(&mut self, steps: &[Step]) -> Checked {
        for step in steps {
            step.set_clocks(&mut self.world);
            if let Step::Reload = step {
                self.world.state = reload(&self.world.state);
            }
        }
        let command =
            |(position, step): (usize, &Step)| step.command(&self.world, self.last_claim, position);
        let commands = steps.iter().enumerate().map(command).collect();
        self.apply(commands)
    }

    pub fn entry(&self, commands: Vec<Command>) -> Entry {
        Entry {
            lease_time_ms: self.world.lease_time_ms,
            wall_time_ms: self.world.wall_time_ms,
            commands,
        }
    }

    pub fn apply(&mut self, commands: Vec<Command>) -> Checked {
        let entry = self.entry(commands);
        let Pair { world, model, .. } = self;
        check_timers(world, model, &entry)?;
        world.state.take_ready_queues();

        let outcomes = world.apply(entry.commands.clone());
        let expected = model.apply(LogPosition::new(1, world.index), &entry, &outcomes);
        if outcomes.iter().any(has_claimed) {
            self.last_claim = world.index;
        }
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
    if is_same_time || model.takeover == Takeover::Sealed {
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
                view.seq,
                view.state,
                view.token,
                view.attempts,
                view.abandonments
            ),
            (
                task.seq,
                task.state,
                task.token,
                attempts,
                task.abandonments
            )
        );
        let message = world.message(&task.id);
        prop_assert_eq!(u64::from(message.children), model.children(task));
        prop_assert_eq!(
            (message.children_failed > 0, message.step),
            (model.has_failed_child(task), model.is_step(task))
        );
        prop_assert_eq!(message.start_by_ms, task.start_by);
        let errors = message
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
        let is_gradual = before > 0 && model.queue(queue).settings.starts_max > 0;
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
