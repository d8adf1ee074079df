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
    assert_eq!(
        store
            .line("task retry --queue shipping --state cancelled")
            .ok(),
        "0 changed\n"
    );
    store
        .line("task retry ship")
        .assert_failed("retry those that failed, or the whole workflow");

    assert_eq!(store.line("workflow retry notify").ok(), "3 changed\n");
    let page = store
        .line("workflow get charge --state pending --limit 1 --json")
        .json();
    assert_eq!(
        (&page["id"], &page["state"], &page["steps"][0]["id"]),
        (&json!("notify"), &json!("RUNNING"), &json!("notify"))
    );
    assert_eq!(store.line("workflow delete charge").ok(), "3 changed\n");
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
        status(
            "POST",
            "tasks:act",
            r#"{"action": "CANCEL", "workflow": "ship"}"#
        ),
        403
    );
    assert_eq!(
        http_as(&store, "guest", "GET", "tasks/notify", "").1["state"],
        "PENDING"
    );
}
