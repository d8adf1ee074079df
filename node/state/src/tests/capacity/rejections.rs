//! Tests what a full namespace rejects, and what it still accepts.

use super::*;
use crate::commands::{ReportProgress, TaskFilter};
use crate::model::{CreateEffect, LimitCause, LimitKind, Part, TaskState};
use crate::query::Selection;
use crate::testing::records::{add, delete};

#[test]
fn a_namespace_gets_seven_eighths_of_what_the_others_leave() {
    let mut world = world();
    let first = world.client("a").fill(plain());
    assert_eq!(
        (first.limit_bytes, first.cause),
        (BUDGET / 8 * 7, LimitCause::Store)
    );
    assert!(first.limit_bytes - first.used_bytes < 400 && !first.is_temporary);
    let message = "namespace a is at its 896 KiB share of the store's memory, with 893 KiB of unfinished tasks; \
                   add workers or delete tasks, or raise the members' memory limit";
    assert_eq!(first.to_string(), message);
    assert_eq!(
        world.client("a").listed().memory.unwrap().full_message,
        message
    );

    let second = world.client("b").fill(plain());
    assert!(second.limit_bytes.abs_diff(BUDGET / 64 * 7) < 400);
    assert!(
        second
            .to_string()
            .contains("because other namespaces use 895 KiB"),
        "{second}"
    );
    world.check();
}

#[test]
fn payloads_count_against_storage_and_dead_letters_keep_theirs() {
    let mut world = world();
    let mut client = world.client("a");
    let large = v1::NewTask {
        payload: vec![7; 100_000].into(),
        ..plain()
    };
    assert_eq!(client.fill(large.clone()).resource, Resource::Storage);
    while let Some(lease) = client.claim(1).pop() {
        client.settle(&lease, discard()).unwrap();
    }
    let full = client.fill(large);
    assert_eq!(full.largest.0, Part::DeadLetters);
    assert!(
        full.to_string()
            .ends_with("retry or delete them, or expand the members' volumes")
    );
    assert_eq!(world.state.task_rows(), 73);
    world.check();
}

#[test]
fn a_quota_below_the_current_use_stops_growth_and_deletes_nothing() {
    let mut world = world();
    world.one(quota("*", BUDGET / 2));
    let full = world.client("a").fill(plain());
    assert_eq!(
        (full.limit_bytes, full.cause),
        (BUDGET / 2, LimitCause::Quota)
    );
    let tasks = world.state.task_rows();
    world.one(quota("a", 5_000));
    world.client("b").create(plain()).unwrap();

    let mut client = world.client("a");
    assert_eq!(client.fill(plain()).limit_bytes, 5_000);
    let mut completed = 0;
    while let leases @ [_, ..] = &client.claim(1_000)[..] {
        assert!(
            leases.len() <= 32,
            "leases take a thirty-second of the namespace"
        );
        for lease in leases {
            client.settle(lease, complete()).unwrap();
            completed += 1;
        }
    }
    assert_eq!(completed, tasks);
    client.create(plain()).unwrap();
    world.check();
}

#[test]
fn a_full_namespace_accepts_what_adds_nothing() {
    let mut world = world();
    let mut client = world.client("ns");
    let keyed = |id: &str| v1::NewTask {
        id: id.into(),
        unique_key: "key".into(),
        ..plain()
    };
    client.create(keyed("first")).unwrap();
    client
        .write(vec![put("large", &"x".repeat(100_000)), add("count", 1)])
        .unwrap();
    client.world.one(quota("ns", 1_000));
    assert!(!shortage(client.write(vec![put("new", "1")]).unwrap_err()).is_temporary);

    client.create(keyed("first")).expect("a resent create");
    client
        .create(keyed("other"))
        .expect("a deduplicated create");
    client
        .create(v1::NewTask {
            replace: true,
            ..keyed("third")
        })
        .expect("a replacement");
    client.write(vec![add("count", 1)]).expect("a counter");
    let lease = client.claim(1).remove(0);
    let next = CreateEffect {
        queue: name("q"),
        new: Creation::new(keyed("next")),
    };
    client
        .write(vec![
            settle_effect("third", lease.token, complete()),
            Effect::CreateTask(next),
        ])
        .expect("a move");
    let pause = crate::commands::ConfigureQueue {
        change: SettingsChange::Paused(true),
        ..configure_of("q", Default::default())
    };
    assert!(matches!(
        client.world.one(Command::ConfigureQueue(pause)),
        Outcome::Queue(Ok(_))
    ));
    client
        .write(vec![put("large", "x"), delete("count")])
        .expect("a smaller value");
    world.check();
}

#[test]
fn a_result_that_does_not_fit_is_rejected_but_a_cancel_still_ends_the_workflow() {
    let mut world = world();
    let mut client = world.client("ns");
    let child = |number| v1::NewTask {
        id: format!("c{number}"),
        parent: "parent".into(),
        ..plain()
    };
    let parent = v1::NewTask {
        id: "parent".into(),
        ..plain()
    };
    client
        .create_all([parent].into_iter().chain((0..20).map(child)).collect())
        .unwrap();
    let leases = client.claim(20);
    let mut settled = leases
        .iter()
        .map(|lease| client.settle(lease, result_of(65_536)));
    let full = shortage(
        settled
            .find_map(Result::err)
            .expect("20 results do not fit"),
    );
    assert_eq!(
        (full.parent, full.largest.0),
        (Some(id("parent")), Part::Results)
    );
    assert!(full.used_bytes + 65_536 > full.limit_bytes / 16 * 17);

    client.world.act("parent", Action::Cancel).unwrap();
    leases
        .iter()
        .for_each(|lease| _ = client.settle(lease, result_of(65_536)));
    assert_eq!(client.world.state_of("parent"), Some(TaskState::Cancelled));
    client.world.act("parent", Action::Delete).unwrap();
    assert_eq!(world.state.task_rows(), 0);
    world.check();
}

#[test]
fn a_bulk_redrive_stops_at_the_first_task_that_does_not_fit() {
    let mut world = world();
    let mut client = world.client("ns");
    for group in 0..20 {
        client
            .create(v1::NewTask {
                group: group.to_string(),
                ..plain()
            })
            .unwrap();
        let lease = client.claim(1).remove(0);
        client.settle(&lease, discard()).unwrap();
    }
    world.one(quota("ns", 16_000));
    let mut redrive = |after_seq| {
        let filter = TaskFilter {
            queue: name("q"),
            selection: Selection::of_states([TaskState::Discarded]),
            kind: String::new(),
            finished_from_ms: 0,
            finished_before_ms: 0,
            after_seq,
        };
        world.one(Command::Act(action_of(Target::Filter(filter), Action::Run)))
    };
    assert_eq!(
        redrive(0),
        Outcome::ActedOnAll {
            tasks: 4,
            next_after_seq: 4
        }
    );
    assert!(matches!(
        redrive(4),
        Outcome::ActRejected(Rejection::NoSpace(_))
    ));
}

#[test]
fn an_extend_drops_progress_that_does_not_fit_and_a_transaction_fails() {
    let mut world = world();
    let mut client = world.client("ns");
    client.create(plain()).unwrap();
    let lease = client.claim(1).remove(0);
    client.report(&lease, "step 1".into());
    client.world.one(quota("ns", 1_000));
    client.report(&lease, "step 2".into());
    client.report(&lease, "step 10".into());
    assert_eq!(client.get(&lease.id).unwrap().progress, "step 2");
    let progress = ReportProgress {
        id: lease.id,
        token: lease.token,
        lease_ms: 0,
        progress: "step 10".into(),
    };
    shortage(client.write(vec![Effect::Progress(progress)]).unwrap_err());
    assert_eq!(world.evicted(Evicted::Progress), 1);
}

#[test]
fn a_few_outcomes_do_not_hide_that_a_namespace_is_full() {
    let mut world = world();
    let mut client = world.client("a");
    for _ in 0..20 {
        client.write(vec![add("count", 1)]).unwrap();
    }
    assert!(!client.fill(plain()).is_temporary);
    let mut puts = (0..).map(|key| client.write(vec![put(&key.to_string(), &"x".repeat(1_000))]));
    assert!(!puts.find_map(Result::err).unwrap().is_temporary());
}

#[test]
fn a_shortage_that_outcomes_cause_is_temporary_and_not_stored() {
    let mut world = world();
    let mut client = world.client("a");
    let rejection = (0..100_000).find_map(|_| client.write(vec![add("count", 1)]).err());
    assert!(rejection.unwrap().is_temporary());
    assert!(client.create(plain()).unwrap_err().is_temporary());
    assert!(
        client
            .send("again", vec![put("k", "v")])
            .unwrap_err()
            .is_temporary()
    );
    assert_eq!(client.listed().memory.unwrap().full_message, "");
    world.client("b").write(vec![put("k", "v")]).unwrap();
    world.check();

    world.pass(limits::WRITE_RETENTION_MS);
    assert!(
        world
            .client("a")
            .send("again", vec![put("k", "v")])
            .unwrap()
            .done
    );
}

#[test]
fn rejected_puts_leave_room_for_deletes() {
    let mut world = world();
    let mut client = world.client("a");
    client
        .write(vec![put("kept", "v"), put("large", &"x".repeat(200_000))])
        .unwrap();
    client.world.one(quota("a", 1_000));
    let mut puts = (0..1_000).map(|_| client.write(vec![put("new", "v")]).unwrap_err());
    assert!(puts.any(|rejection| rejection.is_temporary()));
    client.write(vec![delete("kept")]).unwrap();
}

#[test]
fn one_namespace_cannot_take_all_queues() {
    let mut world = World::with(Limits {
        queues_max: 16,
        ..Limits::default()
    });
    world.one(budgets(BUDGET, BUDGET));
    let mut creates = (0..16).map(|at| {
        world
            .client("a")
            .in_queue(&format!("q{at}"))
            .create(plain())
    });
    let share = Rejection::AtLimit {
        limit: LimitKind::NamespaceQueues,
        max: 14,
    };
    assert_eq!(creates.find_map(Result::err), Some(share));
    world.client("b").create(plain()).unwrap();
}
