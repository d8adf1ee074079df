//! Tests `taskstore queue` and `taskstore apply` as people and scripts use them.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::Value;

use crate::command_line::{Store, TASKSTORE};

const FILE: &str = "\
queues:
  mail:
    running_max: 5
    keep: 2d
    paused: true
---
queues:
  sms:
    starts_max: 100
    starts_per: 1m
";

fn queue(store: &Store, name: &str) -> Value {
    let shown = store.done(&["queue", "show", name, "--json"]);
    serde_json::from_str(&shown).unwrap()
}

#[test]
fn only_the_rules_that_are_named_change() {
    let store = Store::start();
    let set = |options: &[&str]| store.done(&[&["queue", "set", "mail"], options].concat());
    assert_eq!(
        set(&["--running-max", "5", "--keep", "2d"]),
        "queue mail: running_max default -> 5\nqueue mail: keep default -> 2d\n"
    );
    assert_eq!(
        set(&["--running-max", "10"]),
        "queue mail: running_max 5 -> 10\n"
    );
    assert_eq!(set(&["--running-max", "10"]), "queue mail: unchanged\n");
    assert_eq!(queue(&store, "mail")["rules"]["keep_ms"], 172_800_000);
    set(&["--keep", "default"]);
    assert_eq!(queue(&store, "mail")["rules"]["keep_ms"], 0);
    for (options, code, said) in [
        (&["--keep", "30"][..], 2, "with its unit"),
        (&["--running-max", "0"], 2, "more than 0, or default"),
        (&[], 2, "--running-max"),
        (
            &["--attempts-max", "1001"],
            1,
            "attempts_max must be 0 to 1000",
        ),
    ] {
        let refused = store.run(&[&["queue", "set", "mail"], options].concat());
        assert_eq!(refused.code, Some(code), "{refused:?}");
        assert!(refused.err.contains(said), "{refused:?}");
    }
}

#[test]
fn a_paused_queue_is_listed_as_such_and_its_tasks_say_why_they_wait() {
    let store = Store::start();
    store.done(&["task", "create", "mail", "--id", "a", "--group", "ada"]);
    assert_eq!(store.done(&["queue", "pause", "mail"]), "mail is paused\n");
    let listed = store.done(&["queue", "list"]);
    let row: Vec<&str> = listed.lines().nth(1).unwrap().split_whitespace().collect();
    assert!(
        row.starts_with(&["mail", "1", "0"]) && row.ends_with(&["true"]),
        "{listed}"
    );
    let task = store.done(&["task", "get", "a"]);
    for line in [
        "waits         because the queue is paused",
        "group         ada",
    ] {
        assert!(task.contains(line), "{task}");
    }
    assert_eq!(
        store.done(&["queue", "resume", "mail"]),
        "mail is not paused\n"
    );
    assert!(!store.done(&["queue", "list", "m"]).contains("true"));
    let none = store.run(&["queue", "list", "x"]);
    assert_eq!(
        (none.code, none.err.as_str()),
        (Some(0), "no queues in default/x\n")
    );
}

#[test]
fn a_file_is_applied_as_a_whole_and_once() {
    let store = Store::start();
    let file = store.dir.path().join("queues.yaml");
    let apply = |text: &str, more: &[&str]| {
        std::fs::write(&file, text).unwrap();
        store.run(&[&["apply", "-f", file.to_str().unwrap()], more].concat())
    };
    let changes = "queue mail: running_max default -> 5\nqueue mail: keep default -> 2d\n\
                   queue mail: paused false -> true\n\
                   queue sms: starts_max default -> 100\nqueue sms: starts_per default -> 1m\n";
    for mistake in [
        FILE.replace("starts_max", "start_max"),
        FILE.replace("100", "1000001"),
        FILE.replace("sms", "mail"),
        FILE.replace("sms", "a/b"),
    ] {
        let refused = apply(&mistake, &[]);
        assert_eq!(
            (refused.code, refused.out.as_str()),
            (Some(1), ""),
            "{refused:?}"
        );
    }
    assert_eq!(apply(FILE, &["--dry-run"]).out, changes);
    assert_eq!(apply(FILE, &[]).out, changes);
    assert_eq!(
        apply(FILE, &[]).out,
        "queue mail: unchanged\nqueue sms: unchanged\n"
    );
    assert_eq!(queue(&store, "mail")["paused"], true);

    let schedule = |cron: &str| {
        format!(
            "schedules:\n  nightly:\n    queue: reports\n    cron: {cron}\n    time_zone: Europe/Berlin\n    \
             task:\n      lease: 10m\n      json: {{report: sales}}\n"
        )
    };
    let (early, late) = (schedule("30 2 * * *"), schedule("0 3 * * *"));
    assert_eq!(
        apply(&early, &["--dry-run"]).out,
        "schedule nightly: created\n"
    );
    assert_eq!(apply(&early, &[]).out, "schedule nightly: created\n");
    assert_eq!(apply(&early, &[]).out, "schedule nightly: unchanged\n");
    assert_eq!(
        apply(&late, &[]).out,
        "schedule nightly: cron \"30 2 * * *\" -> \"0 3 * * *\"\n"
    );
    let refused = apply(&schedule("soon"), &["--dry-run"]);
    assert!(
        refused.err.contains("schedule nightly: cron"),
        "{refused:?}"
    );

    let mut input = Command::new(TASKSTORE)
        .args(["apply", "-f", "-"])
        .env("TASKSTORE_ENDPOINTS", &store.address)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let text = b"queues: {mail: {paused: false}}";
    input.stdin.take().unwrap().write_all(text).unwrap();
    let said = input.wait_with_output().unwrap();
    assert_eq!(said.stdout, b"queue mail: paused true -> false\n");
}

#[test]
fn a_queue_is_deleted_with_its_tasks_only_on_request() {
    let store = Store::start();
    store.done(&["queue", "set", "mail", "--running-max", "1"]);
    store.done(&["task", "create", "mail", "--id", "a"]);
    let refused = store.run(&["queue", "delete", "mail"]);
    assert_eq!(refused.code, Some(1));
    assert!(refused.err.contains("1 tasks"), "{refused:?}");
    assert!(store.done(&["task", "get", "a"]).contains("available"));
    let deleted = store.done(&["queue", "delete", "mail", "--with-tasks"]);
    assert_eq!(deleted, "mail deleted\n");
    let listed: Value = serde_json::from_str(&store.done(&["queue", "list", "--json"])).unwrap();
    assert_eq!(listed["queues"], serde_json::json!([]));
    assert_eq!(queue(&store, "mail")["rules"]["running_max"], 0);
}

#[test]
fn what_no_file_names_is_told_and_removed_on_request() {
    let store = Store::start();
    store.done(&["queue", "set", "old", "--keep", "2d"]);
    store.done(&["queue", "pause", "old"]);
    store.done(&["schedule", "set", "old", "--every", "1h", "--queue", "q"]);
    // `apply` never reports or removes the queues that `CreateQueue` of SQS has made.
    store.done(&["queue", "set", "of-sqs", "--keep", "2d"]);
    store.done(&["record", "put", "sqs/queues/of-sqs", "{}"]);
    let file = store.dir.path().join("queues.yaml");
    let apply = |text: &str, more: &[&str]| {
        std::fs::write(&file, text).unwrap();
        store.run(&[&["apply", "-f", file.to_str().unwrap()], more].concat())
    };
    let queues = "queues: {mail: {running_max: 5}}";
    let told = apply(queues, &[]).err;
    assert!(told.starts_with("queue old: in the store"), "{told}");
    assert!(
        !told.contains("schedule"),
        "schedules have another file: {told}"
    );
    let both = format!("{queues}\nschedules: {{}}");
    apply(&both, &["--prune", "--dry-run"]);
    assert_eq!(queue(&store, "old")["paused"], true);
    let pruned = apply(&both, &["--prune"]).err;
    assert_eq!(
        pruned,
        "queue old: rules taken back\nschedule old: deleted\n"
    );
    assert_eq!(apply(&both, &[]).err, "");
    assert_eq!(queue(&store, "old")["paused"], false);
}

#[test]
fn workers_are_listed_with_their_tasks() {
    let store = Store::start();
    assert_eq!(store.run(&["workers"]).err, "no worker has a task\n");
    for (queue, id) in [("mail", "m1"), ("mail", "m2"), ("reports", "r1")] {
        store.done(&["task", "create", queue, "--id", id]);
    }
    store.done(&["task", "claim", "mail", "--worker", "web-1"]);
    store.done(&["task", "claim", "reports", "--worker", "web-1"]);
    store.done(&["task", "claim", "mail"]);
    let shown = store.done(&["workers"]);
    let rows: Vec<Vec<&str>> = shown
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    let expected = [
        ["worker", "queue", "id"],
        ["taskstore-cli", "mail", "m2"],
        ["web-1", "mail", "m1"],
        ["web-1", "reports", "r1"],
    ];
    assert_eq!(rows, expected);
    assert!(
        store
            .done(&["task", "get", "r1"])
            .contains("worker        web-1")
    );
    assert!(store.done(&["task", "list", "reports"]).contains("web-1"));
}
