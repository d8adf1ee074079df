//! An action with a `max_revision` changes only what its caller has seen.

use taskstore_proto::v1;

use super::*;
use crate::commands::TaskFilter;
use crate::model::{Rejection, Seen, TaskState};
use crate::query::Selection;

fn act(world: &mut World, target: Target, action: Action, seen: Seen) -> Outcome {
    world.one(Command::Act(TaskAction {
        seen: Some(seen),
        ..action_of(target, action)
    }))
}

fn by_ids(
    world: &mut World,
    ids: &[&str],
    action: Action,
    seen: Seen,
) -> Vec<Result<TaskState, Rejection>> {
    let target = Target::Ids(ids.iter().map(|it| id(it)).collect());
    let (Outcome::Acted(results) | Outcome::Continuing { results, .. }) =
        act(world, target, action, seen)
    else {
        panic!("an action by id has results");
    };
    Vec::from_iter(results.into_iter().map(|it| it.map(|it| it.state)))
}

fn now(world: &World) -> Seen {
    let tokens = world
        .state
        .tables
        .tasks
        .values()
        .map(|row| row.history().token);
    Seen {
        revision: world.state.revision(),
        lease_token: tokens.max().unwrap_or(0),
    }
}

fn changed(task: &str) -> Rejection {
    Rejection::TaskChanged { id: id(task) }
}

fn claim_next(world: &mut World) -> Token {
    let claim = claim_of(&["q"], &world.index.to_string(), 1);
    world.claim(claim).remove(0).token
}

/// `last` runs after `a` and `b`.
fn workflow() -> World {
    let step = |name, parent: &str| {
        let options = v1::NewTask {
            parent: parent.into(),
            needs_success: parent.is_empty(),
            ..Default::default()
        };
        creation(name, options)
    };
    let mut world = World::new();
    let steps = vec![step("last", ""), step("a", "last"), step("b", "last")];
    world.one(Command::CreateTasks(create_of("q", steps)));
    world
}

#[test]
fn a_filter_skips_tasks_that_arrived_or_started_later_but_not_one_whose_lease_was_renewed() {
    let mut world = World::new();
    for name in ["renewed", "started", "waiting"] {
        world.create_one(task(name)).unwrap();
    }
    let token = claim_next(&mut world);
    let seen = now(&world);
    world.extend("renewed", token, 600_000).unwrap();
    claim_next(&mut world);
    world.create_one(task("new")).unwrap();

    let all = Target::Filter(TaskFilter::new(name("q"), Selection::default()));
    act(&mut world, all, Action::Delete, seen);
    let exists = |task| world.state.task(&name("ns"), &id(task)).is_some();
    assert_eq!(
        ["renewed", "started", "waiting", "new"].map(exists),
        [false, true, false, true]
    );
}

#[test]
fn a_resent_retry_succeeds_but_does_not_undo_a_later_cancel() {
    let mut world = World::new();
    world.create_one(task("a")).unwrap();
    world.act("a", Action::Cancel).unwrap();
    let seen = now(&world);
    for _ in 0..2 {
        assert_eq!(
            by_ids(&mut world, &["a"], Action::Run, seen),
            [Ok(TaskState::Available)]
        );
    }
    world.act("a", Action::Cancel).unwrap();
    assert_eq!(
        by_ids(&mut world, &["a"], Action::Run, seen),
        [Err(changed("a"))]
    );
}

#[test]
fn the_effect_of_an_action_on_its_other_tasks_is_no_change() {
    let mut world = workflow();
    world.act("last", Action::Cancel).unwrap();
    let seen = now(&world);
    let results = by_ids(&mut world, &["a", "b", "last"], Action::Delete, seen);
    assert!(results.iter().all(Result::is_ok), "{results:?}");
}

#[test]
fn a_workflow_is_retried_while_other_steps_go_on_but_not_after_a_further_cancel() {
    let mut world = workflow();
    let whole = || Target::Workflow(id("last"));
    world.act("a", Action::Cancel).unwrap();
    let seen = now(&world);
    claim_next(&mut world);
    let rejected = Outcome::ActRejected(changed("b"));
    assert_eq!(act(&mut world, whole(), Action::Delete, seen), rejected);
    let retried = act(&mut world, whole(), Action::Run, seen).bulk_progress();
    assert!(retried.is_some_and(|it| it.tasks > 0), "{retried:?}");

    world.act("a", Action::Cancel).unwrap();
    let seen = now(&world);
    world.act("b", Action::Cancel).unwrap();
    let outcome = act(&mut world, whole(), Action::Run, seen);
    assert!(matches!(
        outcome,
        Outcome::ActRejected(Rejection::TaskChanged { .. })
    ));
}
