//! Tests workflows through the CLI, and with access rules.

use serde_json::{Value, json};

use crate::access_file::{http_as, start_with_rules};
use crate::support::Store;

fn order() -> String {
    let create = |queue, task: Value| json!({"create": {"queue": queue, "task": task}});
    let effects = [
        create("mail", json!({"id": "notify", "needs_success": true})),
        create(
            "shipping",
            json!({"id": "ship", "parent": "notify", "needs_success": true}),
        ),
        create("billing", json!({"id": "charge", "parent": "ship"})),
    ];
    json!({"effects": effects}).to_string()
}

#[test]
fn the_cli_shows_and_changes_a_whole_workflow() {
    let store = Store::start();
    store.http("POST", "/v1/namespaces/default/records:write", &order());
    store.line("task cancel charge").ok();
    let shown = store.line("workflow get ship").ok();
    assert!(shown.starts_with("cancelled: 3 cancelled\n"), "{shown}");
    assert_eq!(
        shown.matches("step charge did not complete").count(),
        2,
        "{shown}"
    );
    assert_eq!(store.line("workflow retry notify").ok(), "3 changed\n");
    let page = store
        .line("workflow get charge --state pending --limit 1 --json")
        .json();
    assert_eq!(
        (&page["id"], &page["state"], &page["steps"][0]["id"]),
        (&json!("notify"), &json!("RUNNING"), &json!("notify"))
    );
    store
        .line("workflow delete charge")
        .assert_failed("or pass force");
    assert_eq!(
        store.line("workflow delete charge --force").ok(),
        "3 changed\n"
    );
    store.line("workflow get ship").assert_failed("not found");
}

#[test]
fn a_workflow_needs_permissions_on_all_its_queues() {
    let rules = json!([
        {"to": [{"token": "owner"}], "may": ["Create"], "namespaces": ["n"]},
        {"to": [{"token": "guest"}], "may": ["Read", "Manage"], "namespaces": ["n"], "queues": ["mail", "shipping"]},
    ]);
    let store = start_with_rules(tempfile::tempdir().unwrap(), &rules);
    assert_eq!(
        http_as(&store, "owner", "POST", "records:write", &order()).0,
        200
    );
    let status = |method, path, body| http_as(&store, "guest", method, path, body).0;
    assert_eq!(status("GET", "workflows/notify?children=true", ""), 200);
    assert_eq!(status("GET", "workflows/notify", ""), 403);
    assert_eq!(status("GET", "workflows/charge", ""), 404);
    assert_eq!(
        http_as(&store, "guest", "GET", "workflows", "").1["workflows"],
        json!([])
    );
    assert_eq!(
        status(
            "POST",
            "tasks:act",
            r#"{"action": "CANCEL", "workflow": "ship"}"#
        ),
        403
    );
    // The leader serves the first filter, and a search the second.
    for filter in [
        json!({"queue": "shipping", "all": true}),
        json!({"queue": "shipping", "since_ms": 1, "all": true}),
    ] {
        for (action, force) in [("CANCEL", false), ("DELETE", true)] {
            let act = json!({"action": action, "filter": filter, "force": force}).to_string();
            assert_eq!(
                http_as(&store, "guest", "POST", "tasks:act", &act).0,
                403,
                "{act}"
            );
        }
    }
    assert_eq!(
        status("DELETE", "queues/shipping?with_tasks=true&force=true", ""),
        403
    );
    let ship = http_as(&store, "guest", "GET", "tasks/ship", "").1;
    assert_eq!(
        [&ship["state"], &ship["cancelling"]],
        [&json!("PENDING"), &json!(false)]
    );
}

/// Creates each step in the queue that is named like it. Returns the response.
pub fn create(store: &Store, steps: Value) -> String {
    let effect = |task: &Value| json!({"create": {"queue": task["id"], "task": task}});
    let effects = Vec::from_iter(steps.as_array().unwrap().iter().map(effect));
    let body = json!({"effects": effects}).to_string();
    format!(
        "{:?}",
        store.http("POST", "/v1/namespaces/default/records:write", &body)
    )
}

pub fn settle(store: &Store, queue: &str, how: &str) {
    let claimed = &store.line(&format!("task claim {queue} --json")).json()["tasks"][0];
    let [id, token] =
        [&claimed["task"]["id"], &claimed["lease_token"]].map(|it| it.as_str().unwrap());
    store.line(&format!("task {how} {id} --token {token}")).ok();
}

pub fn state(store: &Store, id: &str) -> Value {
    store.line(&format!("task get {id} --json")).json()["state"].take()
}

#[test]
fn a_cleanup_step_runs_and_the_fan_out_after_it_stops() {
    let store = Store::start();
    create(
        &store,
        json!([
            {"id": "notify", "needs_success": true},
            {"id": "ship", "parent": "notify", "needs_success": true},
            {"id": "invoice", "parent": "notify", "needs_success": true, "waits_with": "ship"},
            {"id": "unlock", "parent": "ship", "cleanup": true},
            {"id": "charge", "parent": "unlock"},
        ]),
    );
    settle(&store, "charge", "fail --discard --error declined");
    settle(&store, "unlock", "complete");
    let shown = store.line("workflow get ship").ok();
    assert_eq!(
        shown.matches("step charge did not complete").count(),
        3,
        "{shown}"
    );
    let failed = store.line("workflow list --state discarded").ok();
    assert!(
        failed.contains("notify") && failed.contains("declined"),
        "{failed}"
    );

    for (retry, step) in [
        ("task retry charge", "charge"),
        ("task retry invoice", "unlock"),
        ("workflow retry ship", "unlock"),
    ] {
        store
            .line(retry)
            .assert_failed(&format!("STEP_FINAL: step {step} is final"));
    }
}

#[test]
fn an_invalid_fan_out_is_rejected() {
    let store = Store::start();
    for (step, error) in [
        (
            json!({"id": "x", "parent": "last", "waits_with": "later"}),
            "an earlier effect",
        ),
        (
            json!({"id": "x", "parent": "a", "waits_with": "a"}),
            "no children yet",
        ),
        (
            json!({"id": "x", "parent": "last", "waits_with": "b"}),
            "no waits_with itself",
        ),
        (json!({"id": "x", "waits_with": "a"}), "the same workflow"),
        (
            json!({"id": "x", "parent": "b"}),
            "a step that has waits_with",
        ),
        (
            json!({"id": "x", "cleanup": true, "needs_success": true}),
            "cannot be combined",
        ),
        (
            json!({"id": "x", "cleanup": true, "always": true}),
            "cannot be combined with always",
        ),
        (
            json!({"id": "x", "cleanup": true, "expires_ms": 1_u64 << 41}),
            "because it must run",
        ),
        (
            json!({"id": "x", "parent": "last", "held": true}),
            "requires parent and a delay",
        ),
    ] {
        let waiting = json!({"id": "b", "parent": "last", "waits_with": "a"});
        let response = create(
            &store,
            json!([{"id": "last"}, {"id": "a", "parent": "last"}, waiting, step]),
        );
        assert!(
            response.contains("effects[3]") && response.contains(error),
            "{response}"
        );
    }
}

#[test]
fn a_redrive_does_not_undo_a_cancel() {
    let store = Store::start();
    for cancel in [
        "workflow cancel ship",
        "task cancel ship",
        "task cancel notify",
        "task cancel charge",
    ] {
        store.http("POST", "/v1/namespaces/default/records:write", &order());
        settle(&store, "billing", "fail --discard");
        store.line(cancel).ok();
        assert_eq!(
            store.line("task retry --queue billing").ok(),
            "0 changed\n",
            "{cancel}"
        );
        assert_eq!(
            store.line("workflow retry ship").ok(),
            "3 changed\n",
            "{cancel}"
        );
        store.line("workflow delete ship --force").ok();
    }
}

#[test]
fn a_running_workflow_loses_a_step_only_by_force() {
    let store = Store::start();
    create(
        &store,
        json!([{"id": "sum", "needs_success": true}, {"id": "a", "parent": "sum", "labels": ["ada"]}]),
    );
    settle(&store, "a", "complete");
    for filter in [
        json!({"queue": "a", "states": ["COMPLETED"]}),
        json!({"queue": "a", "since_ms": 1, "all": true}),
    ] {
        let delete = json!({"action": "DELETE", "filter": filter}).to_string();
        let done = store.http("POST", "/v1/namespaces/default/tasks:act", &delete);
        assert_eq!((&done["tasks"], &done["spared"]), (&json!(0), &json!(1)));
    }
    for delete in [
        "task delete a",
        "task delete --queue a --label ada",
        "queue delete a",
        "queue delete a --with-tasks",
    ] {
        store.line(delete).assert_failed("or pass force");
    }
    assert_eq!(state(&store, "sum"), "AVAILABLE");

    store.line("queue delete a --with-tasks --force").ok();
    store.line("task get sum").assert_failed("not found");
}

#[test]
fn a_batch_with_a_parent_is_created_whole_or_not_at_all() {
    let store = Store::start();
    store.line("queue set q --max-length 2").ok();
    let batch = json!({"tasks": [{"id": "sum"}, {"parent": "sum"}, {"parent": "sum"}]}).to_string();
    let response = store.http(
        "POST",
        "/v1/namespaces/default/queues/q/tasks:batch",
        &batch,
    );
    assert_eq!(response["reason"], "QUEUE_FULL", "{response}");
    store.line("task get sum").assert_failed("not found");
}
