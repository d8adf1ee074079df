//! Tests the settings of single groups through the CLI, and with access rules.

use serde_json::{Value, json};

use crate::access_file::{http_as, start_with_rules};
use crate::support::Store;

fn claimed(store: &Store) -> Value {
    let claim = store.line("task claim q --max-tasks 9 --json").json();
    claim["tasks"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| it["task"]["group"].clone())
        .collect()
}

#[test]
fn one_group_is_paused_and_another_gets_a_higher_limit() {
    let store = Store::start();
    for group in ["large", "large", "large", "small", "small", "held"] {
        store.line(&format!("task create q --group {group}")).ok();
    }
    store.line("queue set q --group large --rate-limit 2").ok();
    store
        .line("queue set q --group large --max-concurrency 5")
        .ok();
    store.line("queue pause q --group held --for 1h").ok();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(
        &file,
        "queues: {q: {group_rate_limit: 1, group_rate_period: 1h}}",
    )
    .unwrap();
    store
        .line(&format!(
            "apply --replace --prune -f {}",
            file.path().display()
        ))
        .ok();
    assert_eq!(claimed(&store), json!(["large", "small", "large"]));

    let shown = store.line("queue show q").ok();
    let rows = Vec::from_iter(shown.lines().rev().take(3));
    for (row, (group, reason)) in rows.iter().zip([
        ("held", " pause "),
        ("small", " rate "),
        ("large", " rate "),
    ]) {
        assert!(row.starts_with(group) && row.contains(reason), "{shown}");
    }
    store.line("queue resume q --group held").ok();
    assert_eq!(claimed(&store), json!(["held"]));

    store
        .line("queue set q --group large --retention 1d")
        .assert_failed("--retention cannot be set for one group");
    store.line("queue delete q --with-tasks").ok();
    assert_eq!(store.line("queue list --json").json()["queues"], json!([]));
}

#[test]
fn a_group_keeps_and_shows_the_period_that_it_inherited() {
    let store = Store::start();
    let shown = |line| store.line(line).rows().pop().unwrap();
    assert_eq!(
        shown("queue set q --group acme --rate-limit 5"),
        "acme 0 0 0 5 1s"
    );
    store
        .line("queue set r --group-rate-limit 100 --group-rate-period 1m")
        .ok();
    assert_eq!(
        shown("queue set r --group acme --rate-limit 500"),
        "acme 0 0 0 500 1m"
    );
    for change in ["--group-rate-period 1h", "--group-rate-limit default"] {
        store.line(&format!("queue set r {change}")).ok();
        assert_eq!(shown("queue groups r --overridden"), "acme 0 0 0 500 1m");
    }
}

#[test]
fn a_throttled_group_does_not_look_like_a_missing_worker() {
    let store = Store::start();
    store
        .line("queue set q --group-rate-limit 1 --group-rate-period 1h")
        .ok();
    for _ in 0..2 {
        store.line("task create q --group a").ok();
    }
    claimed(&store);
    assert_eq!(
        store.line("queue show q --json").json()["stats"]["oldest_available_ms"],
        0
    );
}

#[test]
fn a_rate_limit_is_reset_with_its_period_and_errors_use_its_documented_name() {
    let store = Store::start();
    for prefix in ["", "group-"] {
        store
            .line(&format!(
                "queue set q --{prefix}rate-limit 1 --{prefix}rate-period 1h"
            ))
            .ok();
        store
            .line(&format!("queue set q --{prefix}rate-period 30d"))
            .assert_failed(&format!("--{prefix}rate-period must be at most 1d"));
        store
            .line(&format!("queue set q --{prefix}rate-limit default"))
            .ok();
    }
}

#[test]
fn a_worker_may_pause_only_the_group_of_its_own_task() {
    let rules = json!([
        {"to": [{"token": "owner"}], "may": ["Create", "Read"], "namespaces": ["n"]},
        {"to": [{"token": "guest"}], "may": ["Work"], "namespaces": ["n"], "queues": ["q"]},
    ]);
    let store = start_with_rules(tempfile::tempdir().unwrap(), &rules);
    let post = |who, path, body: Value| http_as(&store, who, "POST", path, &body.to_string());
    for id in ["a", "b"] {
        post("owner", "queues/q/tasks", json!({"id": id, "group": "g"}));
    }
    assert_eq!(
        post("guest", "queues/q/groups:pause", json!({"group": "g"})).0,
        403
    );
    let token = &post("guest", "queues/q/tasks:claim", json!({})).1["tasks"][0]["lease_token"];
    post(
        "guest",
        "tasks/a:release",
        json!({"lease_token": token, "delay_ms": 600_000, "pause_group": true}),
    );
    assert_eq!(
        http_as(&store, "owner", "GET", "tasks/b", "").1["waits_for"],
        "PAUSE"
    );
}
