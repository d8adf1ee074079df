//! Tests that workflows survive everyday actions on single tasks and queues, and what those actions report.

use serde_json::{Value, json};

use crate::access_file::{http_as, start_with_rules};
use crate::support::{Cluster, Store, run};
use crate::workflows::{create, settle, state};

/// `charge`, and then `ship`.
fn order(store: &Store) {
    let step = |mut task: Value| {
        (task["group"], task["kind"], task["labels"]) =
            (json!("acme"), json!("card"), json!(["ada"]));
        task
    };
    let ship = step(json!({"id": "ship", "needs_success": true}));
    create(
        store,
        json!([ship, step(json!({"id": "charge", "parent": "ship"}))]),
    );
}

fn status(store: &Store, id: &str) -> Value {
    store.line(&format!("workflow get {id} --json")).json()["status"].take()
}

/// The numbers of deleted, spared and needed tasks.
fn delete(store: &Store, filter: &str) -> [u64; 3] {
    let done = store
        .line(&format!("task delete --json --queue {filter}"))
        .json();
    ["tasks", "spared", "needed"].map(|it| done[it].as_u64().unwrap())
}

#[test]
fn a_cancel_by_filter_survives_a_redrive() {
    let store = Store::start();
    order(&store);
    settle(&store, "charge", "fail --discard");
    for queue in ["charge", "ship"] {
        let cancel = format!("task cancel --queue {queue} --group acme");
        assert_eq!(store.line(&cancel).ok(), "1 changed\n");
    }
    assert_eq!(store.line("task retry --queue charge").ok(), "0 changed\n");
    assert_eq!(status(&store, "ship"), "CANCELLED");
}

#[test]
fn a_workflow_cancel_takes_a_dead_letter_before_a_step_that_always_runs() {
    let store = Store::start();
    create(
        &store,
        json!([
            {"id": "publish", "needs_success": true},
            {"id": "report", "parent": "publish"},
            {"id": "charge", "parent": "report"},
        ]),
    );
    settle(&store, "charge", "fail --discard");
    store.line("workflow cancel publish").ok();
    assert_eq!(store.line("task retry --queue charge").ok(), "0 changed\n");
}

#[test]
fn a_workflow_has_failed_once_its_cleanup_has_run() {
    let store = Store::start();
    create(
        &store,
        json!([
            {"id": "order", "cleanup": true},
            {"id": "pack", "parent": "order", "needs_success": true},
            {"id": "bill", "parent": "order", "needs_success": true, "waits_with": "pack"},
            {"id": "pay", "parent": "pack"},
        ]),
    );
    settle(&store, "pay", "complete");
    settle(&store, "pack", "fail --discard --error torn");
    settle(&store, "bill", "fail --discard --error torn");
    settle(&store, "order", "complete");
    let shown = store.line("workflow get order").ok();
    assert!(
        shown.starts_with("failed: ") && shown.contains(" failed: torn\n"),
        "{shown}"
    );
    assert_eq!(store.line("task retry --queue bill").ok(), "0 changed\n");
}

#[test]
fn a_routine_delete_spares_a_stopped_step() {
    let store = Store::start();
    order(&store);
    settle(&store, "charge", "fail --discard");
    assert_eq!(
        delete(&store, "ship --state completed,cancelled"),
        [0, 1, 0]
    );
    store.line("task retry --queue charge").ok();
    settle(&store, "charge", "complete");
    assert_eq!(state(&store, "ship"), "AVAILABLE");
}

#[test]
fn a_purge_spares_a_running_workflow_and_an_erasure_fails() {
    let store = Store::start();
    order(&store);
    settle(&store, "charge", "complete");
    for filter in ["--kind card", "--label ada", "--group acme"] {
        let filter = format!("charge --state completed {filter}");
        assert_eq!(delete(&store, &filter), [0, 1, 0], "{filter}");
    }
    assert_eq!(state(&store, "ship"), "AVAILABLE");

    let dry_run = store.line("task delete --queue charge --kind card --dry-run");
    assert!(dry_run.err.contains("only --force deletes"), "{dry_run:?}");
    store
        .line("task delete --queue charge --kind card")
        .assert_failed("but not 1 steps");
    assert_eq!(status(&store, "ship"), "RUNNING");
}

#[test]
fn a_purge_by_label_erases_a_cancelled_workflow() {
    let store = Store::start();
    order(&store);
    settle(&store, "charge", "complete");
    store.line("workflow cancel ship").ok();
    for queue in ["charge", "ship"] {
        let filter = format!("{queue} --state completed,cancelled --label ada");
        assert_eq!(delete(&store, &filter)[..2], [1, 0]);
    }
}

#[test]
fn a_queue_is_deleted_with_its_stopped_steps() {
    let store = Store::start();
    order(&store);
    settle(&store, "charge", "fail --discard");
    store
        .line("queue delete ship")
        .assert_failed("stuck workflows");
    store.line("task cancel ship").ok();
    assert_eq!(store.line("queue delete ship").ok(), "ship deleted\n");
    store.line("task get ship").assert_failed("not found");
}

#[test]
fn a_retry_does_not_force_a_pending_cleanup_step() {
    let store = Store::start();
    create(
        &store,
        json!([{"id": "refund", "cleanup": true}, {"id": "book", "parent": "refund"}]),
    );
    assert_eq!(store.line("task retry refund").ok(), "refund pending\n");
}

#[test]
fn workflows_are_listed_by_status() {
    let store = Store::start();
    order(&store);
    let listed = |status: &str| {
        store
            .line(&format!("workflow list --status {status}"))
            .rows()
    };
    assert!(listed("running")[1].starts_with("ship ship running running "));
    assert!(listed("failing,stuck").is_empty());
    assert_eq!(listed("running --group acme --label ada").len(), 2);
    assert!(
        listed("running --group globex").is_empty() && listed("running --label bob").is_empty()
    );
    settle(&store, "charge", "fail --error declined");
    let row = &listed("failing,stuck")[1];
    assert!(
        row.starts_with("ship ship failing running ") && row.ends_with(" charge declined"),
        "{row}"
    );

    let help = store.line("workflow list --help").ok();
    assert!(
        help.contains("running, completed, discarded, cancelled]"),
        "{help}"
    );
    for statuses in ["0", "7"] {
        let path = format!("/v1/namespaces/default/workflows?statuses={statuses}");
        assert_eq!(store.send("GET", &path, &[], &[]).status, 400);
    }
}

#[test]
fn the_failing_error_needs_read_on_its_queue() {
    let rules = json!([
        {"to": [{"token": "owner"}], "may": ["Create", "Work", "Read"], "namespaces": ["n"]},
        {"to": [{"token": "guest"}], "may": ["Monitor"], "namespaces": ["n"]},
        {"to": [{"token": "guest"}], "may": ["Read"], "namespaces": ["n"], "queues": ["ship"]},
    ]);
    let store = start_with_rules(tempfile::tempdir().unwrap(), &rules);
    let post = |path, body: Value| http_as(&store, "owner", "POST", path, &body.to_string()).1;
    post(
        "records:write",
        json!({"effects": [
            {"create": {"queue": "ship", "task": {"id": "ship", "needs_success": true}}},
            {"create": {"queue": "charge", "task": {"id": "charge", "parent": "ship"}}},
        ]}),
    );
    let token = &post("queues/charge/tasks:claim", json!({}))["tasks"][0]["lease_token"];
    post(
        "tasks/charge:fail",
        json!({"lease_token": token, "error": "secret"}),
    );
    for (caller, error) in [("owner", "secret"), ("guest", "[redacted]")] {
        let get = |path| http_as(&store, caller, "GET", path, "").1;
        for workflow in [
            get("workflows")["workflows"][0].take(),
            get("workflows/ship"),
            get("workflows/ship?page_size=1"),
        ] {
            let shown = ["status", "failing_step", "failing_error"].map(|it| &workflow[it]);
            assert_eq!(shown, ["FAILING", "charge", error], "{caller}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_reports_what_a_delete_leaves() {
    let cluster = Cluster::serving(3).await;
    let follower = (cluster.leader().await + 1) % 3;
    let client = cluster.client(&[follower]);
    let write = json!({"namespace": "default", "request_id": "a", "effects": [
        {"create": {"queue": "mail", "task": {"id": "mail", "needs_success": true}}},
        {"create": {"queue": "ship", "task": {"id": "ship", "parent": "mail", "needs_success": true}}},
        {"create": {"queue": "charge", "task": {"id": "charge", "parent": "ship", "labels": ["ada"]}}},
    ]});
    let write = server::json::message(write.as_object().unwrap()).unwrap();
    client.write(write).await.unwrap();
    let address = cluster.members[follower].address(|ports| ports.client);
    let ca = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&ca, cluster.authority.ca_pem()).unwrap();
    let tls = [
        "--server-name",
        "localhost",
        "--ca-file",
        ca.path().to_str().unwrap(),
    ];
    let line = |line: &str| run(&address, &Vec::from_iter(line.split(' ').chain(tls)));
    let claimed = line("task claim charge --json").json();
    let token = claimed["tasks"][0]["lease_token"].as_str().unwrap();
    line(&format!("task complete charge --token {token}")).ok();

    let purged = line("task delete --queue charge --state completed --label ada --json").json();
    assert_eq!([&purged["tasks"], &purged["spared"]], [0, 1]);
    line("task delete --queue charge --label ada").assert_failed("or pass force");
    line("queue delete charge --with-tasks --force").ok();
    line("workflow get mail").assert_failed("not found");
}
