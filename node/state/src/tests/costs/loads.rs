//! The products that the search has found, so that every run notices if one returns.

use taskstore_proto::v1;

use super::measure_heap;
use crate::commands::{
    Action, Command, Effect, ExtendLease, Settle, SettleAction, Target, TaskFilter,
};
use crate::model::{CreateEffect, Level, Limits};
use crate::query::Selection;
use crate::testing::random::{CostCheck, MeteredStore, SIZES};
use crate::testing::records::{acquire, add, held, put, write};
use crate::testing::*;

/// At both levels that a leader serves. Two timers per entry stand for a backlog of them.
fn assert_no_product(load: impl Fn(&mut MeteredStore, usize)) {
    for level in [Level::FIRST_SERVED, Level::LATEST] {
        let limits = Limits {
            tick_items_max: 2,
            ..Limits::default()
        };
        let check = CostCheck {
            level,
            limits,
            measure_heap,
        };
        let load = |store: &mut MeteredStore, size| store.phase(|store| load(store, size));
        if let Err(product) = check.run(&SIZES, load) {
            panic!("at level {level}, {product}");
        }
    }
}

pub(super) type Tasks = Vec<(String, v1::NewTask)>;

pub(super) fn many(prefix: &str, count: usize, fields: impl Fn(usize) -> v1::NewTask) -> Tasks {
    Vec::from_iter((0..count).map(|at| (format!("{prefix}{at}"), fields(at))))
}

pub(super) fn batch(queue: &str, tasks: Tasks) -> Command {
    let tasks = tasks.into_iter().map(|(id, fields)| creation(&id, fields));
    Command::CreateTasks(create_of(queue, tasks.collect()))
}

fn transaction(tasks: Tasks) -> Command {
    let request_id = tasks[0].0.clone();
    let effects = tasks.into_iter().map(|(id, fields)| {
        let (queue, new) = (name("q"), creation(&id, fields));
        Effect::CreateTask(CreateEffect { queue, new })
    });
    Command::Write(write(&request_id, Vec::new(), effects.collect()))
}

pub(super) fn child(parent: &str) -> v1::NewTask {
    v1::NewTask {
        parent: parent.into(),
        ..Default::default()
    }
}

pub(super) fn step(parent: &str) -> v1::NewTask {
    v1::NewTask {
        needs_success: true,
        ..child(parent)
    }
}

pub(super) fn replacing(parent: &str) -> v1::NewTask {
    v1::NewTask {
        unique_key: "k".into(),
        replace: true,
        ..child(parent)
    }
}

/// `s0` runs last. The step that runs first is returned too.
pub(super) fn chain(
    steps: usize,
    step: impl Fn(&str) -> v1::NewTask,
    last: &str,
) -> (Tasks, String) {
    let parent = |at: usize| at.checked_sub(1).map_or(last.into(), |it| format!("s{it}"));
    (
        many("s", steps, |at| step(&parent(at))),
        format!("s{}", steps - 1),
    )
}

pub(super) fn cleanup(parent: &str) -> v1::NewTask {
    v1::NewTask {
        cleanup: true,
        ..child(parent)
    }
}

/// `children` are those of `first0`, which the branches wait with.
fn fan_out(branches: usize, first: v1::NewTask, children: Tasks) -> Command {
    let branch = |_| v1::NewTask {
        waits_with: "first0".into(),
        ..first.clone()
    };
    let (last, first) = (
        many("last", 1, |_| step("")),
        many("first", 1, |_| first.clone()),
    );
    transaction([last, first, many("branch", branches, branch), children].concat())
}

fn run_next(store: &mut MeteredStore, action: SettleAction) {
    let claim = claim_of(&["q"], &store.world.index.to_string(), 1);
    if let Some(claimed) = store.world.claim(claim).pop() {
        let lease = lease_of(&claimed.task.id, claimed.token);
        store.submit([Command::Settle(vec![Settle { lease, action }])]);
    }
}

#[test]
fn a_step_is_replaced_again_and_again() {
    let start = |store: &mut MeteredStore, size| {
        let (steps, first) = chain(size, step, "");
        store.submit([batch(
            "q",
            [steps, many("old", 1, |_| replacing(&first))].concat(),
        )]);
        many("new", size, |_| replacing(&first))
    };
    assert_no_product(|store, size| {
        let new = start(store, size);
        store.submit([batch("q", new)]);
    });
    assert_no_product(|store, size| {
        let new = start(store, size);
        store.submit(new.into_iter().map(|it| transaction(vec![it])));
    });
}

#[test]
fn a_unique_key_moves_to_and_from_a_parent_with_branches() {
    assert_no_product(|store, size| {
        store.submit([fan_out(
            size,
            child("last0"),
            many("old", 1, |_| replacing("first0")),
        )]);
        store.submit([batch(
            "q",
            many("new", size, |at| replacing(["", "first0"][at % 2])),
        )]);
    });
}

#[test]
fn expired_tasks_share_a_unique_key() {
    assert_no_product(|store, size| {
        let expired = |_| v1::NewTask {
            expires_ms: START_MS - 1,
            ..replacing("")
        };
        store.submit([batch("q", many("t", size, expired))]);
    });
}

#[test]
fn a_large_record_is_extended_and_added_to() {
    assert_no_product(|store, size| {
        let value = "x".repeat(size << 10);
        store
            .world
            .done(vec![put("locked", &value), put("free", &value)]);
        let token = store.world.done(vec![acquire("locked", "me", false)]);
        let extend = Effect::Extend(ExtendLease {
            held: held("locked", token),
            lease_ms: 0,
        });
        for effect in [extend, add("free", 1)] {
            let one = |at| write(&format!("{effect:?}{at}"), Vec::new(), vec![effect.clone()]);
            store.submit((0..size).map(one).map(Command::Write));
        }
    });
}

#[test]
fn branches_stop_behind_a_chain_of_cleanup_steps() {
    assert_no_product(|store, size| {
        let (steps, first) = chain(size, cleanup, "first0");
        let steps = [steps, many("fails", 1, |_| step(&first))].concat();
        store.submit([fan_out(size, step("last0"), steps)]);
        run_next(store, discard());
        store.phase(|store| (0..size).for_each(|_| run_next(store, complete())));
    });
}

#[test]
fn actions_and_settings_each_pass_over_many_rows() {
    assert_no_product(|store, size| {
        let (steps, first) = chain(size, step, "");
        let grouped = |at: usize| v1::NewTask {
            group: at.to_string(),
            ..Default::default()
        };
        store.submit([batch("q", steps), batch("groups", many("t", size, grouped))]);
        let act = |target, action| Command::Act(action_of(target, action));
        let toggle = |at| {
            act(
                Target::Ids(vec![id(&first)]),
                [Action::Cancel, Action::Run][at % 2],
            )
        };
        let all = || Target::Filter(TaskFilter::new(name("groups"), Selection::default()));
        let limit = |at| v1::QueueSettings {
            max_group_concurrency: at as u32,
            ..Default::default()
        };
        store.submit((0..size).map(toggle));
        store.submit((0..size).map(|_| act(all(), Action::Run)));
        store
            .submit((0..size).map(|at| Command::ConfigureQueue(configure_of("groups", limit(at)))));
    });
}
