//! Tests the pure parts: the decision, the inventory and the status.

use crds::conditions::get;
use crds::destination::Lineage;
use crds::namespace::{ERRORS_MAX, ItemError, ItemKind, REMOVED_MAX, TaskStoreNamespaceSpec};
use crds::{ConditionType, Reason, TaskStoreNamespace, TaskStoreNamespaceStatus as Status};
use jiff::Timestamp;
use serde_json::{Map, Value, json};
use taskstore_wire::v1::declared_item::Desired;

use super::decide::{Cluster, Decision, decide, decide_deleted};
use super::inventory::{self, Goal, begin, items};
use super::status::{State, report};
use crate::fixtures;

fn spec(mut fields: Value) -> TaskStoreNamespaceSpec {
    fields["cluster"] = json!({"name": "demo", "namespace": "shop"});
    serde_json::from_value(fields).unwrap()
}

fn apply_to(incarnation: u16) -> Goal {
    let cluster_id = "id".into();
    Goal::Apply(Lineage {
        cluster_id,
        incarnation,
    })
}

fn finish(spec: &TaskStoreNamespaceSpec, status: &mut Status, goal: &Goal) {
    inventory::finish(spec, status, goal, &[]);
}

fn sent(spec: &TaskStoreNamespaceSpec, status: &Status, goal: &Goal) -> Vec<String> {
    let items = items(spec, status, goal).into_iter();
    let described = items.map(|it| match it.desired.unwrap() {
        Desired::Queue(yaml) | Desired::Schedule(yaml) => format!("{} {}", it.name, yaml.trim()),
        Desired::PauseSchedule(_) => format!("pause {}", it.name),
        Desired::DeleteSchedule(_) => format!("delete {}", it.name),
    });
    described.collect()
}

#[test]
fn what_a_crashed_operator_has_applied_is_removed_later() {
    let (first, mut status) = (
        spec(json!({"queues": {"q": {"paused": true}}, "schedules": {"s": {}}})),
        Status::default(),
    );
    begin(&first, &mut status, &apply_to(1), &["q", "s"]);
    let second = spec(json!({"queues": {"q": {}}}));
    let expected = ["q paused: false", "delete s"];
    assert_eq!(sent(&second, &status, &apply_to(1)), expected);
    begin(&second, &mut status, &apply_to(1), &["q", "s"]);
    assert_eq!(
        sent(&second, &status, &apply_to(1)),
        expected,
        "it crashed again"
    );
    finish(&second, &mut status, &apply_to(1));
    assert_eq!(sent(&second, &status, &apply_to(1)), ["q {}"]);
}

#[test]
fn a_removal_is_repeated_once_after_a_restore() {
    let (none, mut status) = (spec(json!({})), Status::default());
    finish(
        &spec(json!({"queues": {"q": {}}, "schedules": {"s": {}}})),
        &mut status,
        &apply_to(1),
    );
    for incarnation in [1, 2] {
        let goal = apply_to(incarnation);
        assert_eq!(sent(&none, &status, &goal), ["q {}", "delete s"]);
        finish(&none, &mut status, &goal);
        assert_eq!(sent(&none, &status, &goal), [""; 0]);
    }
}

#[test]
fn a_removed_queue_that_has_to_drain_is_reset_later() {
    let (none, mut status, goal) = (spec(json!({})), Status::default(), apply_to(1));
    finish(
        &spec(json!({"queues": {"fifo": {"ordered": true}, "q": {}}})),
        &mut status,
        &goal,
    );
    let (kind, name, message) = (ItemKind::Queue, "fifo".into(), String::new());
    inventory::finish(
        &none,
        &mut status,
        &goal,
        &[ItemError {
            kind,
            name,
            message,
        }],
    );
    assert_eq!(sent(&none, &status, &goal), ["fifo {}"]);
}

#[test]
fn the_oldest_removals_are_forgotten() {
    let mut status = Status::default();
    let many = Map::from_iter((0..REMOVED_MAX).map(|it| (format!("old-{it}"), json!({}))));
    for schedules in [many.into(), json!({"recent": {}}), json!({})] {
        finish(
            &spec(json!({"schedules": schedules})),
            &mut status,
            &apply_to(1),
        );
    }
    assert_eq!(status.inventory.len(), REMOVED_MAX);
    assert_eq!(status.inventory[0].name, "recent");
}

#[test]
fn a_new_grant_resumes_only_what_the_revocation_has_paused() {
    let declared = spec(json!({"queues": {"a": {}}, "schedules": {"a": {}, "manual": {}}}));
    let mut status = Status::default();
    finish(&declared, &mut status, &apply_to(1));
    assert_eq!(
        sent(&declared, &status, &Goal::Pause),
        ["pause a", "pause manual"]
    );
    begin(&declared, &mut status, &Goal::Pause, &["a"]);
    finish(&declared, &mut status, &Goal::Pause);
    let expected = ["a {}", "a paused: false", "manual {}"];
    assert_eq!(sent(&declared, &status, &apply_to(1)), expected);
}

#[test]
fn only_the_owner_of_a_running_store_namespace_applies() {
    let running = json!({"identity": {"clusterId": "id", "incarnation": 1, "founders": [], "initialized": true}});
    let with = |field: &str, value: Value| {
        let mut status = running.clone();
        status[field] = value;
        status
    };
    let grant = json!({"grants": [{"namespace": "billing", "to": "team"}]});
    let follow = json!({"destination": {"url": "s3://b"}, "clusterId": "other"});
    let (active, revoked) = (
        json!({"inventory": [{"kind": "Schedule", "name": "s"}]}),
        json!({"inventory": [{"kind": "Schedule", "name": "s"}], "revoked": true}),
    );
    let none = json!({});
    #[rustfmt::skip]
    let rows = [
        ("shop", &none, &none, running.clone(), "apply"),
        ("team", &none, &grant, running.clone(), "apply"),
        ("team", &revoked, &grant, running.clone(), "apply"),
        ("team", &none, &none, running.clone(), "waits: NotGranted"),
        ("shop", &none, &grant, running.clone(), "waits: NotGranted"),
        ("other", &none, &grant, running.clone(), "waits: NotGranted"),
        ("team", &active, &none, running.clone(), "pause"),
        ("team", &revoked, &none, running.clone(), "waits: NotGranted"),
        ("team", &active, &json!({"hibernated": true}), running.clone(), "waits: NotGranted"),
        ("shop", &none, &none, json!({}), "waits: NotInitialized"),
        ("shop", &none, &json!({"hibernated": true}), running.clone(), "healthy: Hibernated"),
        ("shop", &none, &json!({"paused": true}), running.clone(), "healthy: PausedBySpec"),
        ("shop", &none, &none, with("successor", json!("other")), "healthy: Sealed"),
        ("shop", &none, &none, json!({"standby": {"follow": follow}}), "healthy: Standby"),
    ];
    for (row, (namespace, own_status, cluster_spec, status, expected)) in
        rows.into_iter().enumerate()
    {
        let mut cluster = fixtures::cluster(cluster_spec.clone());
        cluster.status = serde_json::from_value(status).unwrap();
        let mut resource = TaskStoreNamespace::new("billing", spec(json!({})));
        resource.metadata.namespace = Some(namespace.into());
        resource.status = serde_json::from_value(own_status.clone()).unwrap();
        let decided = match decide(&resource, Some(&Cluster::of(&cluster, None))) {
            Decision::Send(Goal::Apply(_), _) => "apply".to_owned(),
            Decision::Send(Goal::Pause, _) => "pause".to_owned(),
            Decision::Report(State::Waiting(reason, _)) => format!("waits: {reason}"),
            Decision::Report(State::Suspended(reason, _)) => format!("healthy: {reason}"),
            other => panic!("{other:?}"),
        };
        assert_eq!(decided, expected, "row {row}");
    }
}

#[test]
fn a_deleted_resource_stays_only_while_its_schedules_could_run() {
    let identity =
        json!({"clusterId": "id", "incarnation": 1, "founders": [], "initialized": true});
    let decided = |own_status: &Value, cluster_spec: Value, status: Value| {
        let mut cluster = fixtures::cluster(cluster_spec);
        cluster.status = serde_json::from_value(status).unwrap();
        let mut resource = TaskStoreNamespace::new("billing", spec(json!({})));
        resource.status = serde_json::from_value(own_status.clone()).unwrap();
        assert_eq!(decide_deleted(&resource, None), None);
        decide_deleted(&resource, Some(&Cluster::of(&cluster, None)))
    };
    let active = json!({"inventory": [{"kind": "Schedule", "name": "s"}]});
    let running = json!({"identity": identity});
    assert_eq!(
        decided(&active, json!({}), running.clone()),
        Some(Decision::Send(Goal::Pause, None))
    );
    assert_eq!(
        decided(&json!({}), json!({"hibernated": true}), running.clone()),
        None
    );
    assert_eq!(
        decided(
            &active,
            json!({}),
            json!({"identity": identity, "successor": "other"})
        ),
        None
    );
    assert!(matches!(
        decided(&active, json!({"hibernated": true}), running),
        Some(Decision::Report(State::Waiting(Reason::Hibernated, _)))
    ));
}

fn ready(status: &Status) -> (&str, &str) {
    let ready = get(&status.conditions, ConditionType::Ready).unwrap();
    (&ready.reason, &ready.message)
}

#[test]
fn a_failover_changes_no_status_unless_the_spec_is_new() {
    let (mut status, now) = (Status::default(), Timestamp::UNIX_EPOCH);
    report(&mut status, State::Applied, None, Some(1), now);
    for (generation, reason) in [(1, Reason::Applied), (2, Reason::WaitingForLeader)] {
        report(
            &mut status,
            State::Unavailable(String::new()),
            None,
            Some(generation),
            now,
        );
        assert_eq!(ready(&status).0, reason.as_str());
    }
}

#[test]
fn the_message_counts_all_errors() {
    let (kind, name, message) = (ItemKind::Queue, "q".into(), "no".into());
    let errors = vec![
        ItemError {
            kind,
            name,
            message
        };
        ERRORS_MAX + 2
    ];
    let mut status = Status::default();
    report(
        &mut status,
        State::Rejected(errors),
        None,
        None,
        Timestamp::UNIX_EPOCH,
    );
    assert_eq!(status.errors.len(), ERRORS_MAX);
    assert_eq!(
        ready(&status).1,
        "queue q: no (and 51 more: see status.errors)"
    );
}

#[test]
fn a_missing_grant_stalls_after_five_minutes() {
    let mut status = Status::default();
    for (second, is_stalled) in [(0, false), (299, false), (300, true), (400, true)] {
        let state = State::Waiting(Reason::NotGranted, String::new());
        report(
            &mut status,
            state,
            None,
            None,
            Timestamp::from_second(second).unwrap(),
        );
        assert_eq!(
            status.conditions.iter().any(|it| it.type_ == "Stalled"),
            is_stalled
        );
    }
}
