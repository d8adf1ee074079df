//! The rules of workflows, one example at a time. `business` combines them.

use taskstore_proto::v1::{self, Cause, WorkflowStatus};

use super::capacity::{quota, result_of, shortage};
use super::*;
use crate::commands::{Effect, TaskFilter};
use crate::model::TaskState::*;
use crate::model::{CreateEffect, Level, LimitKind, TaskState};
use crate::query::{ListWorkflows, Selection, StepFilter, WorkflowQuery};
use crate::testing::records::write;

const DAY_MS: u64 = 86_400_000;

/// A step is `id`, `id>parent` or `id>parent~waits_with`, and has a queue of its own name. `refund` and `unlock` are
/// cleanup steps, and `report` always runs.
fn add(world: &mut World, steps: &str, change: impl Fn(&str, &mut v1::NewTask)) {
    let effects = steps.split(' ').map(|step| {
        let mut parts = step.split(['>', '~']);
        let [text, parent, waits_with] = [(); 3].map(|()| parts.next().unwrap_or_default());
        let mut fields = v1::NewTask {
            parent: parent.into(),
            waits_with: waits_with.into(),
            cleanup: ["refund", "unlock"].contains(&text),
            always: text == "report",
            ..Default::default()
        };
        change(text, &mut fields);
        let (queue, new) = (name(text), creation(text, fields));
        Effect::CreateTask(CreateEffect { queue, new })
    });
    world
        .send(&write(steps, Vec::new(), effects.collect()))
        .unwrap();
    world.check();
}

fn declared(steps: &str) -> World {
    let mut world = World::new();
    add(&mut world, steps, |_, _| {});
    world
}

const ORDER: &str = "refund ship>refund charge>ship";

impl World {
    fn start_step(&mut self, step: &str) -> Token {
        let claimed = self.claim(claim_of(&[step], &self.index.to_string(), 1));
        claimed.first().expect("it is available").token
    }

    fn run_step(&mut self, step: &str, action: SettleAction) {
        let token = self.start_step(step);
        self.settle(step, token, action).unwrap();
        self.check();
    }

    fn states<const N: usize>(&self, steps: [&str; N]) -> [TaskState; N] {
        self.check();
        steps.map(|step| self.state_of(step).expect("it exists"))
    }

    fn status(&self, step: &str) -> WorkflowStatus {
        let query = WorkflowQuery {
            namespace: name("ns"),
            id: id(step),
            only_children: false,
            states: Vec::new(),
            with_payload: false,
            page_size: 1,
            after_seq: 0,
        };
        self.state
            .workflow_page(None, &query)
            .unwrap()
            .summary
            .status
    }

    fn act_on_workflow(&mut self, step: &str, action: Action) -> Result<u64, Rejection> {
        match self.one(Command::Act(action_of(Target::Workflow(id(step)), action))) {
            Outcome::ActRejected(rejection) => Err(rejection),
            outcome => Ok(outcome.bulk_progress().unwrap().tasks),
        }
    }

    /// Returns how many tasks were changed, and how many spared.
    fn act_on_queue(&mut self, queue: &str, action: Action) -> (u64, u64) {
        let all = TaskFilter::new(name(queue), Selection::default());
        let progress = self
            .one(Command::Act(action_of(Target::Filter(all), action)))
            .bulk_progress()
            .unwrap();
        (progress.tasks, progress.spared)
    }
}

#[test]
fn a_refund_waits_for_the_charge_although_the_shipment_has_expired() {
    let mut world = World::new();
    add(&mut world, ORDER, |step, it| {
        it.expires_ms = u64::from(step == "ship") * (START_MS + 1)
    });
    world.pass(1_000);
    assert_eq!(world.states(["ship", "refund"]), [Pending, Pending]);
    world.run_step("charge", complete());
    assert_eq!(world.states(["ship", "refund"]), [Discarded, Available]);
    assert_eq!(world.message("ship").cause(), Cause::Expired);
}

#[test]
fn each_way_to_cancel_an_order_waits_for_its_charge_and_then_refunds() {
    let ways: [fn(&mut World); 5] = [
        |world| assert_eq!(world.act_on_workflow("charge", Action::Cancel), Ok(2)),
        |world| _ = world.act("refund", Action::Cancel).unwrap(),
        |world| _ = world.act("ship", Action::Cancel).unwrap(),
        |world| _ = world.act("charge", Action::Cancel).unwrap(),
        |world| assert_eq!(world.act_on_queue("ship", Action::Cancel), (1, 0)),
    ];
    for cancel in ways {
        let mut world = declared(ORDER);
        let token = world.start_step("charge");
        cancel(&mut world);
        for _ in 0..3 {
            assert_eq!(
                world.extend("charge", token, 0),
                Err(Rejection::LeaseCancelled { id: id("charge") })
            );
            world.pass(20_000);
        }
        assert_eq!(
            world.states(["charge", "ship", "refund"]),
            [Running, Pending, Pending]
        );
        assert!(world.message("charge").cancelling);
        assert!(world.settle("charge", token, complete()).is_err());
        assert_eq!(
            world.states(["charge", "ship", "refund"]),
            [Cancelled, Cancelled, Available]
        );
        world.run_step("refund", complete());
        assert_eq!(world.status("refund"), WorkflowStatus::Cancelled);
    }
}

#[test]
fn a_cancelled_attempt_ends_with_its_lease_and_stays_void_after_a_retry() {
    let mut world = declared(ORDER);
    let token = world.start_step("charge");
    world.act("refund", Action::Cancel).unwrap();
    world.act("refund", Action::Run).unwrap();
    let fenced = world.write(Vec::new(), vec![settle_effect("charge", token, complete())]);
    assert!(fenced.is_err());
    assert_eq!(world.states(["charge"]), [Running]);
    world.pass(30_000);
    assert_eq!(world.states(["charge", "ship"]), [Available, Pending]);
    assert!(world.settle("charge", token, complete()).is_err());
    assert_eq!(world.message("charge").lease_expirations, 0);
}

#[test]
fn a_redrive_moves_a_report_back_until_that_has_started() {
    let mut world = declared("send report>send a>report b>report");
    world.run_step("a", complete());
    world.run_step("b", discard());
    world.act("b", Action::Run).unwrap();
    assert_eq!(world.states(["report"]), [Pending]);
    world.run_step("b", discard());
    world.run_step("report", fail());
    assert_eq!(
        world.act("b", Action::Run),
        Err(Rejection::StepFinal { id: id("b") })
    );
    assert_eq!(world.act_on_queue("b", Action::Run), (0, 1));
    assert!(world.message("b").step_final);
    assert_eq!(world.message("report").children_failed, 1);
}

#[test]
fn a_refunded_order_cannot_be_retried() {
    let mut world = declared("notify refund>notify ship>refund charge>ship");
    world.run_step("charge", complete());
    world.run_step("ship", discard());
    world.run_step("refund", complete());
    let notify = world.message("notify");
    assert_eq!(
        (notify.cause(), &*notify.failed_step),
        (Cause::FailedStep, "ship")
    );
    assert!(matches!(
        world.act_on_workflow("ship", Action::Run),
        Err(Rejection::StepFinal { .. })
    ));
    assert_eq!(world.status("ship"), WorkflowStatus::Failed);
}

#[test]
fn an_undone_cancel_keeps_delays_and_drops_expirations_that_have_passed() {
    let mut world = World::new();
    add(
        &mut world,
        "send publish>send draft>publish",
        |step, it| match step {
            "publish" => it.not_before_ms = START_MS + 3 * DAY_MS,
            "send" => it.expires_ms = START_MS + 1,
            _ => {}
        },
    );
    world.run_step("draft", complete());
    world.act_on_workflow("draft", Action::Cancel).unwrap();
    world.pass(1_000);
    assert_eq!(
        world.act("publish", Action::Run),
        Err(Rejection::CancelledLater { id: id("publish") })
    );
    assert_eq!(world.act_on_workflow("draft", Action::Run), Ok(2));
    assert_eq!(world.states(["publish"]), [Scheduled]);
    world.pass(3 * DAY_MS);
    world.run_step("publish", complete());
    assert_eq!(world.states(["send"]), [Available]);
}

#[test]
fn a_cancel_takes_parts_that_are_added_later() {
    let mut world = declared("sum split>sum");
    world.start_step("split");
    world.act("sum", Action::Cancel).unwrap();
    add(&mut world, "part>sum", |_, _| {});
    assert_eq!(world.states(["part", "sum"]), [Cancelled, Pending]);
}

#[test]
fn a_retry_of_one_branch_does_not_undo_the_cancel_of_another() {
    let mut world = declared("notify ship>notify bill>notify~ship charge>ship");
    world.act("ship", Action::Cancel).unwrap();
    assert_eq!(
        world.act("bill", Action::Run),
        Err(Rejection::CancelledLater { id: id("charge") })
    );
    world.act("ship", Action::Run).unwrap();
    assert_eq!(
        world.states(["charge", "bill", "notify"]),
        [Available, Pending, Pending]
    );
}

#[test]
fn a_parent_stops_at_a_dead_letter_and_names_a_step_that_is_still_failing() {
    let mut world = declared("ship pack>ship label>ship");
    let settings = v1::QueueSettings {
        max_lease_expirations: 1,
        ..Default::default()
    };
    world.one(Command::ConfigureQueue(configure_of("pack", settings)));
    let token = world.start_step("pack");
    world.run_step("label", discard());
    world.pass(30_000);
    assert_eq!(
        world.message("ship").error,
        "the workflow stopped: step pack did not complete"
    );
    world.settle("pack", token, complete()).unwrap();
    assert_eq!(world.message("ship").failed_step, "label");
    assert_eq!(world.status("ship"), WorkflowStatus::Stuck);
}

#[test]
fn a_replaced_step_stops_the_work_before_it_and_frees_its_key_at_once() {
    let mut world = World::new();
    add(&mut world, ORDER, |step, it| it.unique_key = step.into());
    let token = world.start_step("charge");
    let replace = |world: &mut World, text, queue: &str| {
        let fields = v1::NewTask {
            unique_key: queue.into(),
            replace: true,
            ..Default::default()
        };
        world
            .create_all(create_of(queue, vec![creation(text, fields)]))
            .remove(0)
            .unwrap()
            .existed
    };
    assert!(!replace(&mut world, "other", "ship") && replace(&mut world, "another", "refund"));
    assert_eq!(world.states(["ship", "refund"]), [Pending, Pending]);
    world
        .settle("charge", token, SettleAction::Release)
        .unwrap();
    assert_eq!(world.message("ship").cause(), Cause::Replaced);
    assert!(world.act_on_workflow("refund", Action::Run).is_ok());
    assert_eq!(
        world.states(["charge", "ship", "refund"]),
        [Cancelled, Cancelled, Available]
    );
}

#[test]
fn a_lost_payload_fails_its_step_in_its_turn() {
    let mut world = declared(ORDER);
    world.one(Command::LosePayloads(vec![world.seq_of("ship")]));
    assert_eq!(world.states(["ship", "refund"]), [Pending, Pending]);
    world.run_step("charge", complete());
    assert_eq!(world.states(["ship", "refund"]), [Discarded, Available]);
    assert_eq!(world.message("ship").cause(), Cause::PayloadLost);
}

#[test]
fn a_live_workflow_refuses_deletes_unless_they_are_forced() {
    let mut world = declared("ship charge>ship");
    for is_stuck in [false, true] {
        for step in ["ship", "charge"] {
            assert_eq!(
                world.act(step, Action::Delete),
                Err(Rejection::WorkflowLive { id: id(step) })
            );
            assert_eq!(world.act_on_queue(step, Action::Delete), (0, 1));
        }
        if !is_stuck {
            world.run_step("charge", discard());
        }
    }
    assert_eq!(world.act_on_queue("charge", Action::ForceDelete), (1, 0));
    assert_eq!(world.state.task_rows(), 0);
    world.check();
}

#[test]
fn a_delete_closes_a_workflow_at_rest_and_its_id_takes_all_steps() {
    let mut world = declared("ship pack>ship charge>ship");
    world.act("ship", Action::Cancel).unwrap();
    world.act("pack", Action::Delete).unwrap();
    assert_eq!(
        world.act("ship", Action::Run),
        Err(Rejection::StepFinal { id: id("ship") })
    );
    assert_eq!(world.status("charge"), WorkflowStatus::Cancelled);
    world.act("ship", Action::Delete).unwrap();
    assert_eq!(world.state.task_rows(), 0);
}

#[test]
fn a_stuck_workflow_is_kept_whole_for_two_weeks() {
    let mut world = declared("notify ship>notify pack>ship charge>pack");
    world.run_step("charge", complete());
    world.run_step("pack", complete());
    world.pass(20 * DAY_MS);
    world.run_step("ship", discard());
    world.pass(14 * DAY_MS - 1);
    assert_eq!(
        (world.state.task_rows(), world.status("charge")),
        (4, WorkflowStatus::Stuck)
    );
    assert_eq!(
        world.state.next_deadlines().wall_time_ms,
        Some(WallTime(world.wall_time_ms + 1))
    );
    world.pass(1);
    assert_eq!(world.state.task_rows(), 0);
}

#[test]
fn a_dead_cleanup_step_is_never_hidden() {
    let mut world = declared("report unlock>report copy>unlock");
    world.run_step("copy", complete());
    world.run_step("unlock", discard());
    world.act("report", Action::Cancel).unwrap();
    assert_eq!(world.status("report"), WorkflowStatus::Stuck);
    world.act("unlock", Action::Run).unwrap();
    world.act("report", Action::Run).unwrap();
    world.run_step("unlock", discard());
    world.run_step("report", complete());
    assert_eq!(world.status("report"), WorkflowStatus::Failed);
}

#[test]
fn a_full_namespace_drains() {
    let mut world = declared(ORDER);
    world.one(quota("ns", 1));
    let token = world.start_step("charge");
    assert_eq!(
        shortage(world.settle("charge", token, result_of(100)).unwrap_err()).parent,
        Some(id("ship"))
    );
    world.settle("charge", token, result_of(0)).unwrap();
    world.run_step("ship", discard());
    world.run_step("refund", result_of(60_000));
    assert_eq!(world.status("refund"), WorkflowStatus::Failed);
    assert!(world.state.capacity_status().unwrap().history_bytes > 60_000);
}

fn child(parent: &str) -> v1::NewTask {
    v1::NewTask {
        parent: parent.into(),
        ..Default::default()
    }
}

#[test]
fn a_batch_with_a_parent_is_atomic_and_can_be_resent() {
    let mut world = World::new();
    let keyed = |task| v1::NewTask {
        unique_key: "k".into(),
        ..task
    };
    world.create_all(create_of("q", vec![creation("taken", keyed(child("")))]));
    let batch = |last| {
        Command::CreateTasks(create_of(
            "q",
            vec![
                creation("ship", child("")),
                creation("pack", child("ship")),
                last,
            ],
        ))
    };
    for last in [
        creation("taken", child("ship")),
        creation("label", keyed(child("ship"))),
    ] {
        let rejection = Rejection::Duplicate { id: id("taken") };
        assert_eq!(
            world.one(batch(last)),
            Outcome::BatchRejected { at: 2, rejection }
        );
        assert_eq!(world.state.task_rows(), 1);
    }
    for existed in [false, true] {
        let Outcome::Created(results) = world.one(batch(creation("label", child("ship")))) else {
            panic!("it is rejected");
        };
        assert_eq!(
            Vec::from_iter(results.into_iter().map(|it| it.unwrap().existed)),
            [existed; 3]
        );
    }
}

#[test]
fn a_held_child_that_nobody_releases_stops_its_parent() {
    for is_released in [true, false] {
        let mut world = World::new();
        add(&mut world, "sum part>sum", |step, it| {
            (it.held, it.not_before_ms) = (
                step == "part",
                u64::from(step == "part") * (START_MS + DAY_MS),
            )
        });
        if is_released {
            world.act("part", Action::Run).unwrap();
        }
        world.pass(DAY_MS);
        let expected = if is_released {
            [Available, Pending]
        } else {
            [Discarded, Cancelled]
        };
        assert_eq!(world.states(["part", "sum"]), expected);
        assert_eq!(
            world.message("part").cause() == Cause::NotReleased,
            !is_released
        );
        assert_eq!(world.act_on_queue("part", Action::RunUnexpired).0, 0);
    }
}

#[test]
#[ignore = "slow"]
fn a_workflow_has_at_most_100000_steps() {
    let mut world = declared("sum split>sum");
    let mut add_parts = |numbers: std::ops::Range<u32>| {
        let parts = numbers.map(|it| creation(&it.to_string(), child("sum")));
        world
            .create_all(create_of("parts", parts.collect()))
            .remove(0)
    };
    for first in (2..100_000).step_by(1_000) {
        add_parts(first..100_000.min(first + 1_000)).unwrap();
    }
    let (limit, max) = (LimitKind::WorkflowSteps, 100_000);
    assert_eq!(add_parts(0..1), Err(Rejection::AtLimit { limit, max }));
    assert_eq!(world.act_on_workflow("sum", Action::Cancel), Ok(max));
}

#[test]
fn workflows_that_exhaust_an_entry_close_in_the_next_ones() {
    let mut world = World::with(Limits {
        tick_items_max: 1,
        finished_rows_max: 0,
        ..Limits::default()
    });
    add(&mut world, "a first>a", |_, _| {});
    add(&mut world, "b second>b", |_, _| {});
    world.run_step("first", complete());
    world.run_step("second", complete());
    let settles = ["a", "b"].map(|it| Settle {
        lease: lease_of(it, world.start_step(it)),
        action: complete(),
    });
    world.one(Command::Settle(settles.into()));
    assert_eq!(
        world.state.next_closing().map(|(at, _)| at),
        Some(WallTime(0))
    );
    (0..4).for_each(|_| world.tick());
    assert_eq!(world.state.task_rows(), 0);
}

#[test]
fn a_workflow_from_before_the_upgrade_keeps_its_rules() {
    let mut world = World::with_legacy_workflows(Limits::default());
    add(&mut world, "old first>old", |_, _| {});
    world.one(Command::SetLevel(Level::LATEST));
    add(&mut world, "added>old", |_, _| {});
    add(&mut world, "new other>new", |_, _| {});
    assert_eq!(world.state.unfinished_legacy_steps(), 3);
    for step in ["first", "added", "other"] {
        world.run_step(step, discard());
    }
    assert_eq!(world.states(["old", "new"]), [Available, Cancelled]);
}

#[test]
fn a_list_finds_workflows_by_the_group_and_labels_of_any_step() {
    let mut world = World::new();
    add(&mut world, "a first>a", |step, it| it.group = step.into());
    add(&mut world, "b second>b", |step, it| {
        it.labels = vec![step.into(), "x".into()]
    });
    let listed = |group: Option<&str>, labels: &[&str]| {
        let mut list = ListWorkflows {
            namespace: name("ns"),
            states: Vec::new(),
            statuses: Vec::new(),
            step: StepFilter {
                group: group.map(String::from),
                labels: labels.iter().map(|it| it.to_string()).collect(),
            },
            page_size: 9,
            before_seq: Some(u64::MAX),
        };
        let mut page = Vec::new();
        list.step(&world.state, None, &mut page);
        Vec::from_iter(page.into_iter().map(|it| it.id)).join(" ")
    };
    assert_eq!(
        [listed(None, &[]), listed(Some("first"), &[])],
        ["b a", "a"]
    );
    assert_eq!(
        [listed(None, &["x", "second"]), listed(Some("a"), &["x"])],
        ["b", ""]
    );
}

#[test]
fn a_cancel_by_filter_takes_all_matches_of_a_workflow_in_one_entry() {
    let mut world = World::at_level(
        Level::LATEST,
        Limits {
            tick_items_max: 1,
            ..Limits::default()
        },
    );
    world.one(budgets(1 << 30, 1 << 30));
    let step = |text: &str, parent: &str, waits_with: &str| {
        let fields = v1::NewTask {
            parent: parent.into(),
            waits_with: waits_with.into(),
            ..Default::default()
        };
        Effect::CreateTask(CreateEffect {
            queue: name(&text[..4]),
            new: creation(text, fields),
        })
    };
    let steps = vec![
        step("last", "", ""),
        step("copy1", "last", ""),
        step("copy2", "last", "copy1"),
        step("lock", "copy1", ""),
    ];
    world.send(&write("r", Vec::new(), steps)).unwrap();
    let pending = TaskFilter::new(name("copy"), Selection::of_states([Pending]));
    world.one(Command::Act(action_of(
        Target::Filter(pending),
        Action::Cancel,
    )));
    assert_eq!(
        world.act("lock", Action::Run),
        Err(Rejection::CancelledLater { id: id("lock") })
    );
    let _ = world.act("copy1", Action::Run);
    assert_eq!(world.states(["lock", "copy2"]), [Cancelled; 2]);
}
