//! Groups, parents and workflows.

use super::workflows::bulk_cancel_of_chains;
use super::*;
use crate::model::{Links, TaskState};
use crate::tests::links::{children_failed_after_a_late_complete, resend_without_links};

#[test]
fn a_retried_child_still_counts_as_failed_at_level_3() {
    assert_eq!([3, 4].map(at).map(children_failed_after_a_retry), [2, 1]);
}

#[test]
fn a_resent_create_may_omit_its_links_at_level_3() {
    resend_without_links(at(3), false);
    resend_without_links(at(4), true);
}

#[test]
fn a_child_that_completes_late_still_counts_as_failed_up_to_level_4() {
    let failed = [4, 5].map(at).map(children_failed_after_a_late_complete);
    assert_eq!(failed, [1, 0]);
}

#[test]
fn stopped_steps_do_not_count_against_the_work_limit_at_level_8() {
    let cancelled =
        [8, 9].map(|level| bulk_cancel_of_chains(|limits| World::at_level(level, limits)));
    assert_eq!(cancelled, [5, 2]);
}

/// Of four children, one is deleted, and one is dead-lettered but completes after a retry.
fn children_failed_after_a_retry(mut world: World) -> u32 {
    let report = [
        ("report", "", ""),
        ("p1", "", "report"),
        ("p2", "", "report"),
        ("p3", "", "report"),
    ];
    assert!(world.tied(&report).iter().all(Result::is_ok));
    assert_eq!(world.state_of("report"), Some(TaskState::Pending));
    assert_eq!(world.next("c1", 9), "p1 p2 p3");
    // A retry changes nothing.
    assert!(
        world
            .tied(&report)
            .iter()
            .flatten()
            .all(|created| created.existed)
    );
    world.end("p1", complete());
    world.end("p2", discard());
    world.act("p2", Action::Run).unwrap();
    assert_eq!(world.next("c2", 1), "p2");
    world.end("p2", complete());
    assert_eq!(world.state_of("report"), Some(TaskState::Pending));
    // A pending parent accepts more children.
    assert!(world.tied(&[("p4", "", "report")])[0].is_ok());
    world.act("p4", Action::Delete).unwrap();
    world.end("p3", complete());
    assert_eq!(world.state_of("report"), Some(TaskState::Available));
    let more = world.message("report");
    assert_eq!(more.children, 0);
    let late = world.tied(&[("p5", "", "report")]);
    assert_eq!(late, [Err(Rejection::ParentStarted { id: id("report") })]);
    assert_eq!(world.next("c3", 9), "report");
    more.children_failed
}

#[test]
fn a_parent_waits_for_all_its_children_and_sees_how_many_failed() {
    assert_eq!(
        children_failed_after_a_retry(World::with_legacy_workflows(Limits::default())),
        1
    );
}

#[test]
fn a_parent_waits_again_for_children_that_run_again_before_it_has_started() {
    let mut world = World::with_legacy_workflows(Limits::default());
    let all = ["report", "p1", "p2"];
    world.tied(&[
        ("report", "", ""),
        ("p1", "", "report"),
        ("p2", "", "report"),
    ]);
    // All of them were cancelled by mistake.
    for action in [Action::Cancel, Action::Run] {
        for text in all {
            world.act(text, action).unwrap();
            world.check();
        }
    }
    assert_eq!(world.next("c1", 9), "p1 p2");
    world.end("p1", discard());
    world.end("p2", complete());
    assert_eq!(world.state_of("report"), Some(TaskState::Available));
    world.act("p1", Action::Run).unwrap();
    assert_eq!(world.state_of("report"), Some(TaskState::Pending));
    assert_eq!(world.next("c2", 9), "p1");
    world.end("p1", discard());
    let children = |world: &World| {
        let more = world.message("report");
        (more.children, more.children_failed)
    };
    assert_eq!(children(&world), (0, 1));
    // The report has started, so it no longer waits.
    assert_eq!(world.next("c3", 9), "report");
    world.act("p1", Action::Run).unwrap();
    assert_eq!(world.state_of("report"), Some(TaskState::Running));
    assert_eq!(world.next("c4", 9), "p1");
    assert_eq!(children(&world), (1, 0));
    world.end("p1", complete());
    assert_eq!(children(&world), (0, 0));
}

#[test]
fn a_chain_runs_in_its_order_and_a_cancelled_parent_stays_so() {
    let mut world = World::with_legacy_workflows(Limits::default());
    world.tied(&[("c", "", ""), ("b", "", "c"), ("a", "", "b")]);
    for (round, next) in ["a", "b", "c"].into_iter().enumerate() {
        assert_eq!(world.next(&format!("c{round}"), 9), next);
        world.end(next, complete());
    }
    world.tied(&[("late", "", ""), ("early", "", "late")]);
    world.act("late", Action::Cancel).unwrap();
    assert_eq!(world.next("c9", 9), "early");
    // A retried parent waits again.
    world.act("late", Action::Run).unwrap();
    assert_eq!(world.state_of("late"), Some(TaskState::Pending));
    world.act("late", Action::Cancel).unwrap();
    world.end("early", complete());
    assert_eq!(world.state_of("late"), Some(TaskState::Cancelled));
    let missing = world.tied(&[("x", "", "nobody")]);
    assert_eq!(missing, [Err(Rejection::TaskNotFound { id: id("nobody") })]);
}

#[test]
fn a_parent_that_its_own_child_replaces_stays_cancelled() {
    let mut world = World::with_legacy_workflows(Limits::default());
    let unique = UniqueKey {
        key: "k".into(),
        running: false,
        replace: true,
    };
    let of = |parent: &str| Links {
        parent: Some(id(parent)),
        ..Links::default()
    };
    let create = |tasks| Command::CreateTasks(create_of("q", tasks));
    let first = vec![
        with_options(task("parent"), Some(unique.clone())),
        with_options(task("first"), (None, of("parent"))),
    ];
    world.one(create(first));
    assert_eq!(world.state_of("parent"), Some(TaskState::Pending));
    world.one(create(vec![with_options(
        task("second"),
        (Some(unique), of("parent")),
    )]));
    world.check();
    assert_eq!(world.state_of("parent"), Some(TaskState::Cancelled));
    assert_eq!(world.next("c1", 9), "first second");
}
