//! Labels, timeouts, expiration, progress, carried fields and FIFO groups.

use prost::Message;
use taskstore_proto::v1;

use super::*;
use crate::commands::TaskFilter;
use crate::model::{Creation, TaskState};
use crate::query::Selection;

/// Creates a task with details, in a group if one is named.
pub fn create(world: &mut World, text: &str, details: v1::NewTask, group: &str) {
    let fields = v1::NewTask {
        group: group.into(),
        ..details
    };
    let create = create_of("q", vec![creation(text, fields)]);
    let outcome = world.one(Command::CreateTasks(create));
    assert!(
        matches!(&outcome, Outcome::Created(created) if created[0].is_ok()),
        "{outcome:?}"
    );
    world.check();
}

pub fn claimed(world: &mut World, claim_id: &str) -> Vec<String> {
    let claimed = world.claim(claim_of(&["q"], claim_id, 9));
    world.check();
    claimed
        .iter()
        .map(|claimed| claimed.task.id.to_string())
        .collect()
}

/// A member that did not know the field accepted the task, and this version reads the log.
#[test]
fn a_carried_field_that_does_not_fit_its_type_is_read_from_log_and_rows() {
    let mut no_text = Vec::new();
    prost::encoding::uint64::encode(100, &7, &mut no_text);
    let task = v1::NewTask {
        id: "t".into(),
        ..Default::default()
    };
    let message = [task.encode_to_vec(), no_text.clone()].concat();
    let create = Command::CreateTasks(create_of(
        "q",
        vec![Creation::from_message(task, message.into())],
    ));
    let mut world = World::new();
    world.one(postcard::from_bytes(&create.encode()).unwrap());
    let shown = reload(&world.state).get(&name("ns"), &id("t")).unwrap();
    assert_eq!(shown.carried.bytes(), no_text);
}

#[test]
fn carried_fields_round_trip_and_may_differ_in_a_retry() {
    let mut world = World::new();
    let traced = |parent: &str| v1::NewTask {
        traceparent: parent.into(),
        labels: vec!["customer=7".into()],
        // Fields that are stored elsewhere are not details.
        kind: "other".into(),
        ..v1::NewTask::default()
    };
    create(&mut world, "a", traced("00-1"), "");
    create(&mut world, "a", traced("00-2"), "");
    let shown = world.state.get(&name("ns"), &id("a")).unwrap();
    let trace = v1::Task {
        traceparent: "00-1".into(),
        ..v1::Task::default()
    };
    assert_eq!(shown.carried.bytes(), trace.encode_to_vec());
    assert_eq!(shown.task.labels, ["customer=7"]);
}

#[test]
fn tasks_are_listed_and_cancelled_by_their_labels() {
    let mut world = World::new();
    let labelled = |labels: &[&str]| v1::NewTask {
        labels: labels.iter().map(|label| label.to_string()).collect(),
        ..v1::NewTask::default()
    };
    create(&mut world, "a", labelled(&["x", "y"]), "");
    create(&mut world, "b", labelled(&["x"]), "");
    world.create("q", vec![task("c")]);
    let with = |labels: &[&str]| Selection {
        labels: labels.iter().map(|label| label.to_string()).collect(),
        ..Selection::default()
    };
    let list = |world: &World, labels: &[&str]| {
        let page = world
            .state
            .list((&name("ns"), &name("q")), &with(labels), 0, 9, false);
        page.tasks
            .iter()
            .map(|shown| shown.task.id.clone())
            .collect::<Vec<_>>()
    };
    assert_eq!(list(&world, &[]), ["a", "b", "c"]);
    assert_eq!(list(&world, &["x"]), ["a", "b"]);
    assert_eq!(list(&world, &["x", "y"]), ["a"]);
    let filter = TaskFilter {
        queue: name("q"),
        selection: with(&["y"]),
        kind: String::new(),
        finished_from_ms: 0,
        finished_before_ms: 0,
        after_seq: 0,
    };
    let cancel = action_of(Target::Filter(filter), Action::Cancel);
    let outcome = world.one(Command::Act(cancel));
    assert!(
        matches!(outcome, Outcome::ActedOnAll { tasks: 1, .. }),
        "{outcome:?}"
    );
    assert_eq!(world.state_of("a"), Some(TaskState::Cancelled));
    assert_eq!(world.state_of("b"), Some(TaskState::Available));
}

#[test]
fn an_attempt_times_out_despite_extends() {
    let mut world = World::new();
    let limited = v1::NewTask {
        timeout_ms: 50_000,
        ..v1::NewTask::default()
    };
    create(&mut world, "a", limited, "");
    let token = world.claim(claim_of(&["q"], "1", 1))[0].token;
    world.pass(20_000);
    assert_eq!(world.extend("a", token, 0), Ok(30_000));
    world.pass(20_000);
    assert_eq!(world.extend("a", token, 0), Ok(10_000), "what is left");
    world.pass(10_000);
    let task = world.get("a").unwrap();
    assert_eq!(
        (task.state(), task.attempts, task.lease_expirations),
        (v1::TaskState::Retryable, 1, 0)
    );
    assert_eq!(task.error, "the attempt timed out");
    let id = id("a");
    assert_eq!(
        world.extend("a", token, 0),
        Err(Rejection::LeaseLost { id: id.clone() })
    );
    assert_eq!(
        world.settle("a", token, complete()),
        Err(Rejection::LeaseLost { id })
    );
    world.pass(60_000);
    assert_eq!(
        claimed(&mut world, "2"),
        ["a"],
        "the next attempt has all its time"
    );
    assert_eq!(world.state_of("a"), Some(TaskState::Running));
}

#[test]
fn a_task_expires_on_time_unless_it_has_started() {
    let mut world = World::new();
    let until = |ms| v1::NewTask {
        expires_ms: START_MS + ms,
        ..v1::NewTask::default()
    };
    create(&mut world, "late", until(1_000), "");
    create(&mut world, "early", until(9_000), "");
    world.pass(2_000);
    let late = world.get("late").unwrap();
    assert_eq!(
        (late.state(), &*late.error),
        (v1::TaskState::Discarded, "expired before it started")
    );
    assert_eq!(claimed(&mut world, "1"), ["early"]);
    // A task that was started in time may be tried again later.
    world.pass(40_000);
    world.pass(10_000);
    assert_eq!(claimed(&mut world, "2"), ["early"]);
}

#[test]
fn progress_outlives_a_crash_and_goes_to_the_next_attempt() {
    let mut world = World::new();
    world.create("q", vec![task("a")]);
    let token = world.claim(claim_of(&["q"], "1", 1))[0].token;
    let lease = lease_of("a", token);
    let extend = Extend { lease, lease_ms: 0 };
    let outcome = world.one(Command::Report(extend, "page 7".into()));
    assert_eq!(outcome, Outcome::Extended(Ok(30_000)));
    world.check();
    world.pass(30_000);
    world.pass(10_000);
    assert_eq!(claimed(&mut world, "2"), ["a"]);
    assert_eq!(world.message("a").progress, "page 7");
}

#[test]
fn a_fifo_group_runs_serially_and_a_failed_task_keeps_its_position() {
    let mut world = World::new();
    let ordered = |ordered| {
        let settings = v1::QueueSettings {
            ordered,
            ..v1::QueueSettings::default()
        };
        Command::ConfigureQueue(configure_of("q", settings))
    };
    world.one(ordered(true));
    for (id, group) in [("a1", "a"), ("a2", "a"), ("b1", "b"), ("b2", "b")] {
        create(&mut world, id, v1::NewTask::default(), group);
    }
    let rejected = world.one(ordered(false));
    let (queue, tasks) = (name("q"), 4);
    assert_eq!(
        rejected,
        Outcome::Queue(Err(Rejection::QueueInUse { queue, tasks }))
    );
    let first = world.claim(claim_of(&["q"], "1", 9));
    assert_eq!(
        first
            .iter()
            .map(|task| task.task.id.to_string())
            .collect::<Vec<_>>(),
        ["a1", "b1"]
    );
    assert_eq!(claimed(&mut world, "2"), [""; 0]);
    world.settle("a1", first[0].token, fail()).unwrap();
    world.settle("b1", first[1].token, complete()).unwrap();
    assert_eq!(claimed(&mut world, "3"), ["b2"], "a2 waits behind a1");
    world.pass(2_000);
    assert_eq!(claimed(&mut world, "4"), ["a1"]);
}
