//! Searches, failure groups, and actions on the tasks that a search found.

use std::ops::ControlFlow;

use taskstore_proto::v1;

use super::*;
use crate::model::TaskState;
use crate::query::{Failures, Fingerprint, Search, Selection, StepEnd, TaskFilter, collect};
use limits::{FAILURE_GROUPS_COUNTED_MAX, FAILURE_GROUPS_MAX, SEARCH_STEP_ROWS_MAX};

fn world_with(tasks: usize) -> World {
    let mut world = World::new();
    world.create("q", (0..tasks).map(|n| task(&format!("t{n}"))).collect());
    world
}

fn everything() -> Search {
    Search::new(name("ns"), TaskFilter::new(name("q"), Selection::default()))
}

fn settle_next(world: &mut World, action: SettleAction) {
    let claimed = world.claim(claim_of(&["q"], "c", 1)).remove(0);
    world
        .settle(&claimed.task.id, claimed.token, action)
        .unwrap();
}

fn failures(world: &World) -> v1::ListFailuresResponse {
    let (mut search, mut failures) = (everything(), Failures::new(None));
    let mut add = |row: &_| {
        failures.add(&world.state, row);
        ControlFlow::Continue(())
    };
    while search.step(&world.state, &mut add) == StepEnd::Paused {}
    failures.finish(&world.state, false)
}

#[test]
fn short_steps_visit_every_task_once_in_either_order() {
    let world = world_with(SEARCH_STEP_ROWS_MAX + 130);
    for page_size in [1, 63, 64, usize::MAX] {
        let [up, down] = [false, true].map(|newest_first| {
            let (mut search, mut all) = (
                Search {
                    newest_first,
                    ..everything()
                },
                Vec::new(),
            );
            loop {
                let mut found = Vec::new();
                let end = search.step(&world.state, |row| collect(&mut found, page_size, row));
                assert!(found.len() <= SEARCH_STEP_ROWS_MAX);
                all.extend(found);
                if end == StepEnd::Finished {
                    return all;
                }
            }
        });
        assert!(up.iter().copied().eq(1..=world.state.task_rows()));
        assert!(up.iter().eq(down.iter().rev()));
    }
}

#[test]
fn a_group_begins_with_the_first_attempt_that_had_its_error() {
    let mut world = world_with(0);
    world.create(
        "q",
        vec![NewTask {
            max_attempts: 9,
            ..task("a")
        }],
    );
    for error in ["refused", "no user 1", "no user 22"] {
        world.pass(1_000);
        settle_next(&mut world, retry_after(error, 500));
    }
    let group = failures(&world).groups.remove(0);
    assert_eq!(
        (group.first_ms, group.last_ms),
        (START_MS + 2_000, START_MS + 3_000)
    );
    assert_eq!(
        (&*group.pattern, &*group.example_error),
        ("no user *", "no user 22")
    );
}

#[test]
fn many_variants_of_a_message_are_one_group_that_its_fingerprint_selects() {
    let names = ('g'..='z').map(|letter| format!("tenant {letter}corp is suspended"));
    let codes = (400..409).map(|code| format!("the API returned {code}"));
    let others = [
        "disk is full",
        "disk is slow",
        "no user 'a'",
        "no user 'b'",
        "key 'to'",
        "key 'to'",
    ];
    let errors = Vec::from_iter(names.chain(codes).chain(others.map(String::from)));
    let mut world = world_with(errors.len());
    for error in &errors {
        settle_next(&mut world, retry_after(error, 500));
    }
    let groups = failures(&world).groups;
    let largest = Vec::from_iter(groups[..3].iter().map(|it| (&*it.pattern, it.retryable)));
    assert_eq!(
        largest,
        [
            ("tenant * is suspended", 20),
            ("key 'to'", 2),
            ("no user '*'", 2)
        ]
    );
    assert_eq!(groups.len(), 3 + 9 + 2);
    for group in groups {
        let (mut search, mut found) = (everything(), Vec::new());
        search.criteria.fingerprint = Fingerprint::parse(&group.fingerprint);
        search.step(&world.state, |row| collect(&mut found, usize::MAX, row));
        assert_eq!(found.len() as u64, group.retryable, "{}", group.pattern);
    }
}

#[test]
fn each_attempt_has_its_start_and_its_worker() {
    let mut world = world_with(1);
    for (worker, action) in [("a", retry_after("no", 0)), ("b", complete())] {
        let claim = Claim {
            worker: worker.into(),
            ..claim_of(&["q"], worker, 1)
        };
        let token = world.claim(claim).remove(0).token;
        world.pass(700);
        world.settle("t0", token, action).unwrap();
    }
    world.check();
    let task = world.message("t0");
    assert_eq!(
        (task.errors[0].started_ms, &*task.errors[0].worker),
        (START_MS, "a")
    );
    assert_eq!((task.started_ms, &*task.last_worker), (START_MS + 700, "b"));
    let runs = world.state.queue_times("ns", "q").runs;
    assert_eq!((runs.count(), runs.total_ms), (2, 1_400));
}

#[test]
fn an_expired_lease_is_a_failure_and_a_snooze_is_not() {
    let mut world = world_with(2);
    settle_next(&mut world, SettleAction::ReleaseLater { delay_ms: 1 << 20 });
    world.claim(claim_of(&["q"], "c", 1));
    world.pass(30_000);
    let groups = failures(&world).groups;
    let groups = Vec::from_iter(groups.iter().map(|it| (&*it.pattern, it.retryable)));
    assert_eq!(groups, [("the lease expired", 1)]);
}

#[test]
fn failures_beyond_the_largest_groups_are_still_counted() {
    let unique = FAILURE_GROUPS_COUNTED_MAX + 10;
    let mut world = world_with(unique + 2);
    let errors = ('一'..).take(unique).map(String::from);
    for error in ["twice".into(), "twice".into()].into_iter().chain(errors) {
        settle_next(&mut world, retry_after(&error, 500));
    }
    let v1::ListFailuresResponse {
        groups,
        other_tasks,
    } = failures(&world);
    assert_eq!(groups.len(), FAILURE_GROUPS_MAX);
    assert_eq!(groups[0].pattern, "twice");
    assert_eq!(other_tasks as usize, unique + 1 - FAILURE_GROUPS_MAX);
}

#[test]
fn an_action_skips_found_tasks_that_no_longer_match() {
    let mut world = world_with(3);
    world.create("other", vec![task("elsewhere")]);
    for text in ["t0", "t1", "t2", "elsewhere"] {
        world.act(text, Action::Cancel).unwrap();
    }
    world.act("t1", Action::Run).unwrap();
    let filter = TaskFilter::new(name("q"), Selection::of_states([TaskState::Cancelled]));
    let found = Target::Found(Box::new(filter), vec![1, 2, 4, 99]);
    let outcome = world.one(Command::Act(action_of(found, Action::Delete)));
    assert_eq!(
        outcome,
        Outcome::ActedOnAll {
            tasks: 1,
            next_after_seq: 0
        }
    );
    assert!(world.get("t0").is_none());
    world.check();
}
