//! The status of a workflow says whether it needs attention, and names the step.

use taskstore_proto::v1::{self, WorkflowStatus::*};

use super::*;
use crate::query::{ListWorkflows, WorkflowQuery};

/// `charge`, and then `last` with these options.
fn workflow(last: v1::NewTask) -> World {
    let mut world = World::new();
    let charge = v1::NewTask {
        parent: "last".into(),
        ..Default::default()
    };
    let steps = vec![creation("last", last), creation("charge", charge)];
    world.one(Command::CreateTasks(create_of("q", steps)));
    world
}

fn order() -> World {
    workflow(v1::NewTask::default())
}

fn run_next(world: &mut World, action: SettleAction) {
    let claim = claim_of(&["q"], &world.index.to_string(), 1);
    let claimed = world.claim(claim).remove(0);
    let id = claimed.task.id.to_string();
    world.settle(&id, claimed.token, action).unwrap();
}

/// Checks a read, and that a list finds the workflow by this status only.
#[track_caller]
fn assert_status(world: &World, status: v1::WorkflowStatus, step: &str, error: &str) {
    let query = WorkflowQuery {
        namespace: name("ns"),
        id: id("last"),
        only_children: false,
        states: Vec::new(),
        with_payload: false,
        page_size: 1,
        after_seq: 0,
    };
    let read = world.state.workflow_page(None, &query).unwrap().summary;
    assert_eq!(
        (read.status, &*read.failing_step, &*read.failing_error),
        (status, step, error)
    );
    for wanted in [Failing, Running, Completed, Stuck, Cancelled, Failed] {
        let mut list = ListWorkflows {
            namespace: name("ns"),
            states: Vec::new(),
            statuses: vec![wanted],
            step: Default::default(),
            page_size: 9,
            before_seq: Some(u64::MAX),
        };
        let mut page = Vec::new();
        assert!(list.step(&world.state, None, &mut page));
        let listed = Vec::from_iter(page.iter().map(|it| &*it.failing_step));
        assert_eq!(listed, Vec::from_iter((wanted == status).then_some(step)));
    }
}

#[test]
fn an_order_is_failing_then_stuck_and_completes_after_a_redrive() {
    let mut world = order();
    run_next(&mut world, SettleAction::Release);
    assert_status(&world, Running, "", "");
    run_next(&mut world, retry_after("busy", 0));
    assert_status(&world, Failing, "charge", "busy");
    run_next(&mut world, discard());
    assert_status(&world, Stuck, "charge", "never");
    world.act("charge", Action::Run).unwrap();
    assert_status(&world, Running, "", "");
    run_next(&mut world, complete());
    run_next(&mut world, complete());
    assert_status(&world, Completed, "", "");
}

#[test]
fn a_stuck_order_is_cancelled_by_a_cancel() {
    let mut world = order();
    run_next(&mut world, discard());
    world.act("charge", Action::Cancel).unwrap();
    assert_status(&world, Cancelled, "", "");
}

#[test]
fn an_always_step_handles_a_failure_and_a_cleanup_step_does_not() {
    for (cleanup, status, step, error) in [
        (false, Completed, "", ""),
        (true, Failed, "charge", "never"),
    ] {
        let mut world = workflow(v1::NewTask {
            cleanup,
            always: !cleanup,
            ..Default::default()
        });
        run_next(&mut world, discard());
        assert_status(&world, Failing, "charge", "never");
        run_next(&mut world, complete());
        assert_status(&world, status, step, error);
    }
}
