//! Tests that commands without options neither lose nor expose anything, also during an upgrade.

use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use serde_json::{Value, json};
use state::model::Level;

use crate::support::{Store, TASKSTORE};

/// Whether only its owner has access.
pub fn is_private(path: &Path) -> bool {
    path.metadata().unwrap().permissions().mode() & 0o077 == 0
}

/// One store that is finalized, and one that is not.
fn stores() -> [Store; 2] {
    [Level::LATEST, Level::FIRST_SERVED]
        .map(|level| Store::start_binary(TASKSTORE, &[&format!("--feature-level={level}")]))
}

#[test]
fn a_development_store_keeps_its_data_from_other_users() {
    let store = Store::start();
    assert!(is_private(&store.dir.path().join("data")));
}

#[test]
fn only_the_flag_all_destroys_a_whole_queue() {
    let store = Store::start();
    store.line("task create mail --id a").ok();
    for action in ["cancel", "delete"] {
        let line = format!("task {action} --queue mail");
        store.line(&line).assert_failed("--all");
    }
    store.line("task cancel --queue mail --all").ok();
    assert_eq!(
        store.line("task show a --json").json()["state"],
        "CANCELLED"
    );
}

#[test]
fn a_create_with_a_delay_can_be_repeated() {
    let store = Store::start();
    for (id, flag) in [("a", "--delay"), ("b", "--not-before")] {
        let create = || {
            store
                .line(&format!("task create mail --id {id} {flag} 1h --json"))
                .json()
        };
        assert_eq!(
            [create(), create()].map(|it| it["existed"] == true),
            [false, true]
        );
    }
}

#[test]
fn zero_is_neither_forever_nor_the_default() {
    let store = Store::start();
    store.line("record put k v --ttl 0s").ok();
    store.until(|| store.line("record get k").code != Some(0));
    for flag in ["--timeout 0s", "--max-attempts 0"] {
        let create = store.line(&format!("task create mail {flag}"));
        create.assert_failed("must not be 0");
    }
}

#[test]
fn a_schedule_stays_paused_until_it_is_resumed() {
    for store in stores() {
        let is_paused_after = |line: &str| {
            store.line(line).ok();
            store.line("schedule show s --json").json()["paused"] == true
        };
        assert!(!is_paused_after("schedule set s --queue q --every 1h"));
        assert!(is_paused_after("schedule pause s"));
        assert!(is_paused_after("schedule set s --queue q --every 2h"));
        assert!(!is_paused_after("schedule resume s"));
        let schedule = store.line("schedule show s --json").json();
        assert!(
            schedule["every_ms"] == 7_200_000 && schedule["next_ms"] != 0,
            "{schedule}"
        );
    }
}

#[test]
fn an_update_changes_only_its_own_settings() {
    for store in stores() {
        store
            .line("queue set mail --max-attempts 7 --max-concurrency 2")
            .ok();
        let patch = json!({"rate_limit": 10, "max_concurrency": null}).to_string();
        let queue = store.http("PATCH", "/v1/namespaces/default/queues/mail", &patch);
        let names = ["max_attempts", "max_concurrency", "rate_limit"];
        let values: [&Value; 3] = names.map(|name| &queue["settings"][name]);
        assert_eq!(values, [7, 0, 10]);
    }
}

#[test]
fn a_forced_delete_works_before_and_after_the_upgrade_is_finalized() {
    for store in stores() {
        let steps =
            json!([{"id": "ship", "needs_success": true}, {"id": "charge", "parent": "ship"}]);
        for delete in [
            "task delete charge",
            "task delete --queue charge --all",
            "queue delete charge --with-tasks",
        ] {
            crate::workflows::create(&store, steps.clone());
            store.line("task get charge").ok();
            store.line(&format!("{delete} --force")).ok();
            store.line("task get charge").assert_failed("not found");
            store.line("task delete --queue ship --all").ok();
        }
    }
}
