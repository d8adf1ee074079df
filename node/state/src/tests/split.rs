//! Tests what a split does to the old store and to the new one. `model/split.rs` has the random histories.

use super::schedules::{hourly, set, tick};
use super::takeover::allow;
use super::*;
use crate::commands::{Drain, ScheduleChange};
use crate::model::{Namespaces, Split};
use crate::query::{QueueCursor, QueueFilter, QueueScan};
use crate::testing::golden::Golden;
use crate::testing::records::{put, write};

fn namespaces(patterns: &[&str]) -> Namespaces {
    Namespaces::parse(patterns).unwrap()
}

/// The drain for this record, whose successor is `s1`, `s2` and so on.
fn split(record: u32, patterns: &[&str], drain_ms: u64) -> Command {
    Command::Drain(Drain {
        successor: format!("s{record}"),
        drain_ms,
        record,
        namespaces: namespaces(patterns),
    })
}

fn create_in(namespace: &str, text: &str) -> Command {
    Command::CreateTasks(CreateTasks {
        namespace: name(namespace),
        queue: name("q"),
        tasks: vec![creation(text, Default::default())],
    })
}

fn claim_in(world: &mut World, namespace: &str) -> Option<Settle> {
    let claim = Claim {
        namespace: name(namespace),
        ..claim_of(&["q"], &format!("c{}", world.index), 1)
    };
    let Outcome::Claimed(mut claimed) = world.one(Command::Claim(claim)) else {
        panic!("{namespace} is not served");
    };
    claimed.pop().map(|one| Settle {
        lease: Lease {
            namespace: one.task.namespace,
            id: one.task.id,
            token: one.token,
        },
        action: complete(),
    })
}

/// A store that allows takeover, with the tasks `a` and `b` in each of `ns` and `other`.
fn primary(limits: Limits) -> World {
    let mut world = World::with(limits);
    world.one(allow("u"));
    for namespace in ["ns", "other"] {
        world.apply(vec![create_in(namespace, "a"), create_in(namespace, "b")]);
    }
    world
}

fn owns(state: &State, namespace: &str) -> bool {
    state.check_owner(&name(namespace)).is_ok()
}

fn undeleted(world: &World) -> Vec<String> {
    let mut splits = world.state.ownership_status().unwrap().splits;
    splits.remove(0).undeleted
}

#[test]
fn a_drain_pauses_and_waits_for_only_its_namespaces() {
    let mut world = primary(Limits::default());
    let running = claim_in(&mut world, "ns").unwrap();
    world.one(split(1, &["n*"], 10_000));
    assert_eq!(claim_in(&mut world, "ns"), None);
    assert!(claim_in(&mut world, "other").is_some());
    assert!(world.state.ownership_status().unwrap().splits[0].draining);

    world.one(Command::Settle(vec![running]));
    let status = world.state.ownership_status().unwrap().splits.remove(0);
    assert_eq!((status.draining, status.seal_index), (false, world.index));
    assert_eq!(world.one(create_in("ns", "c")), Outcome::Sealed);
    assert_eq!(world.one(create_in("new", "c")), Outcome::Sealed);
    assert!(claim_in(&mut world, "other").is_some());
}

#[test]
fn records_apply_only_in_order_and_a_later_drain_ignores_moved_tasks() {
    let mut world = primary(Limits::default());
    claim_in(&mut world, "ns");
    world.one(split(2, &["other"], 0));
    world.one(split(1, &["ns"], 0));
    world.one(split(1, &["other"], 0));
    assert!(!owns(&world.state, "ns") && owns(&world.state, "other"));
    world.one(split(2, &[], 10_000));
    assert!(world.state.takeover_summary().is_sealed());
}

#[test]
fn a_batch_of_settles_is_rejected_per_item_unless_none_is_served() {
    let mut world = primary(Limits::default());
    let [moved, kept] = ["ns", "other"].map(|namespace| claim_in(&mut world, namespace).unwrap());
    world.one(split(1, &["ns"], 0));
    let alone = Command::Settle(vec![moved.clone()]);
    assert_eq!(world.one(alone), Outcome::Sealed);
    let Outcome::Settled(results) = world.one(Command::Settle(vec![moved, kept])) else {
        panic!("one item is served");
    };
    let error = results[0].as_ref().unwrap_err().to_string();
    assert_eq!(error, "namespace ns has moved to the store s1");
    assert!(results[1].is_ok());
}

#[test]
fn a_moved_schedule_ticks_only_in_the_new_store() {
    let mut world = primary(Limits::default());
    world.one(set("s", hourly(""), START_MS));
    let (_, row) = world.state.due_schedules(START_MS, 9, 1 << 20).remove(0);
    world.one(split(1, &["ns"], 0));
    let in_flight = ScheduleChange::TickAll(vec![tick(&row, START_MS + 1)]);
    world.one(Command::Schedule(in_flight));
    world.check();
    assert_eq!(world.state.next_deadlines().schedule_ms, None);

    let mut new = reload(&world.state);
    new.keep_only("s1", &namespaces(&["ns"]));
    assert_eq!(new.due_schedules(START_MS, 9, 1 << 20), [(name("ns"), row)]);
}

#[test]
fn the_new_store_keeps_only_the_transaction_outcomes_of_its_namespaces() {
    let mut world = World::new();
    for namespace in ["ns", "other"] {
        let mut write = write(namespace, Vec::new(), vec![put("k", "v")]);
        write.namespace = name(namespace);
        world.one(Command::Write(write));
    }
    let own = world.state.tables().records.writes[0].clone();
    let mut new = reload(&world.state);
    new.keep_only("s1", &namespaces(&["ns"]));
    assert_eq!(Vec::from_iter(&new.tables().records.writes), [&own]);
    assert_eq!(new.recent_write(&own.id), Some(&own));
    assert_eq!(reload(&new).hash(), new.hash());
}

#[test]
fn lists_and_metrics_omit_moved_queues() {
    let mut world = primary(Limits::default());
    world.one(split(1, &["ns"], 0));
    let all = QueueFilter {
        namespace: None,
        prefix: String::new(),
    };
    let state = &world.state;
    let page = state.list_queues(None, &all, &QueueCursor::default(), 9, 0);
    let listed = page.queues.into_iter().map(|queue| queue.namespace);
    assert_eq!(Vec::from_iter(listed), ["other"]);
    let mut scan = QueueScan::default();
    state.scan_queues(&mut scan, 0);
    assert_eq!((scan.queues(), scan.tasks.iter().sum()), (1, 4));
}

#[test]
fn only_a_moved_namespace_is_deleted_in_steps_and_it_stays_rejected() {
    let mut world = primary(Limits {
        tick_items_max: 2,
        ..Limits::default()
    });
    world.done(vec![put("k", "v")]);
    world.one(set("s", hourly(""), START_MS));
    let delete = || Command::DeleteNamespace(name("ns"));
    let namespace = name("ns");
    let not_moved = Outcome::NamespaceDeleted(Err(Rejection::NamespaceNotMoved { namespace }));
    assert_eq!(world.one(delete()), not_moved);

    world.one(split(1, &["n*"], 0));
    assert_eq!(undeleted(&world), ["ns"]);
    for is_done in [false, false, true, true] {
        assert_eq!(world.one(delete()), Outcome::NamespaceDeleted(Ok(is_done)));
        assert!(world.state.ownership().unwrap().splits[0].has_deletions);
        world.check();
    }
    assert_eq!((world.state.task_rows(), world.state.record_rows()), (2, 0));
    assert!(undeleted(&world).is_empty());
    assert_eq!(world.one(create_in("ns", "a")), Outcome::Sealed);
}

#[test]
fn a_namespace_belongs_to_the_first_split_that_names_it() {
    let mut world = primary(Limits::default());
    let splits: [&[&str]; 3] = [&["eu-1", "us"], &["eu-*"], &["e*"]];
    for (record, patterns) in (1..).zip(splits) {
        world.one(split(record, patterns, 0));
    }
    let successors = (1..).zip(splits).map(|(record, patterns)| {
        let mut state = reload(&world.state);
        state.keep_only(&format!("s{record}"), &namespaces(patterns));
        state
    });
    let stores = Vec::from_iter([reload(&world.state)].into_iter().chain(successors));
    for (namespace, owner) in [("ns", 0), ("us", 1), ("eu-1", 1), ("eu-2", 2), ("east", 3)] {
        let owners = (0..stores.len()).filter(|store| owns(&stores[*store], namespace));
        assert_eq!(Vec::from_iter(owners), [owner], "{namespace}");
    }
}

#[test]
fn invalid_patterns_are_rejected() {
    for pattern in ["", "*", "a*b", "a**", "a/b", "-a*"] {
        assert!(Namespaces::parse(&[pattern]).is_err(), "{pattern}");
    }
    let error = Namespaces::parse(&["a"; 65]).unwrap_err();
    assert_eq!(error.0, "must have at most 64 patterns, got 65");
}

#[test]
fn the_encodings_are_pinned() {
    let mut state = State::default();
    let split = Split {
        seal_index: 7,
        ..Split::new("s".into(), namespaces(&["a", "b*"]))
    };
    state.add_split(3, split);
    let mut golden = Golden::default();
    golden.line("delete", Command::DeleteNamespace(name("a")));
    golden.line("row", state.ownership_or_all());
    golden.check("delete 130161\nrow 01000001017302016101016200070003\n");
}
