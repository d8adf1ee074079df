//! Tests `taskstore queue` and `taskstore apply`.

use std::io::Write;
use std::process::Stdio;

use serde_json::Value;

use crate::support::{Output, Store};

const FILE: &str = "\
queues:
  mail:
    max_concurrency: 5
    retention: 2d
    paused: true
---
queues:
  sms:
    rate_limit: 100
    rate_period: 1m
";

fn queue(store: &Store, name: &str) -> Value {
    store.run(&["queue", "show", name, "--json"]).json()
}

/// Runs `taskstore apply` on a file with this text.
pub fn apply(store: &Store, text: &str, more: &[&str]) -> Output {
    let file = store.dir.path().join("queues.yaml");
    std::fs::write(&file, text).unwrap();
    store.run(&[&["apply", "-f", file.to_str().unwrap()], more].concat())
}

#[test]
fn a_setting_is_read_under_the_name_that_set_it() {
    let (store, path) = (Store::start(), "/v1/namespaces/default/queues/mail");
    store.done(&["queue", "set", "mail", "--max-attempts", "7"]);
    let mut settings = store.http("GET", path, "")["settings"].take();
    settings["rate_limit"] = 10.into();
    assert_eq!(
        store.http("PUT", path, &settings.to_string())["settings"],
        settings
    );
    assert_eq!(queue(&store, "mail")["settings"], settings);
    assert_eq!(settings["max_attempts"], 7);
    store.http(
        "POST",
        &format!("{path}/tasks"),
        r#"{"id": "a", "timeout_ms": 5000}"#,
    );
    let task = store.run(&["task", "get", "a", "--json"]).json();
    assert_eq!([&task["max_attempts"], &task["timeout_ms"]], [7, 5_000]);
}

#[test]
fn only_the_given_settings_change() {
    let store = Store::start();
    let set = |options: &[&str]| store.done(&[&["queue", "set", "mail"], options].concat());
    assert_eq!(
        set(&["--max-concurrency", "5", "--retention", "2d"]),
        "queue mail: max_concurrency default -> 5\nqueue mail: retention default -> 2d\n"
    );
    assert_eq!(
        set(&["--max-concurrency", "10"]),
        "queue mail: max_concurrency 5 -> 10\n"
    );
    assert_eq!(set(&["--max-concurrency", "10"]), "queue mail: unchanged\n");
    assert_eq!(
        queue(&store, "mail")["settings"]["retention_ms"],
        172_800_000
    );
    set(&["--retention", "default"]);
    assert_eq!(queue(&store, "mail")["settings"]["retention_ms"], 0);
    for (options, code, expected) in [
        (&["--retention", "30"][..], 2, "with a unit"),
        (&["--max-concurrency", "0"], 2, "greater than 0, or default"),
        (&[], 2, "--max-concurrency"),
        (
            &["--max-attempts", "1001"],
            1,
            "--max-attempts must be at most 1000",
        ),
    ] {
        let rejected = store.run(&[&["queue", "set", "mail"], options].concat());
        assert_eq!(rejected.code, Some(code), "{rejected:?}");
        assert!(rejected.err.contains(expected), "{rejected:?}");
    }
}

#[test]
fn a_pause_shows_in_the_queue_list_and_in_the_wait_reason() {
    let store = Store::start();
    store.done(&["task", "create", "mail", "--id", "a", "--group", "ada"]);
    assert_eq!(store.done(&["queue", "pause", "mail"]), "mail is paused\n");
    let listed = store.done(&["queue", "list"]);
    let row: Vec<&str> = listed.lines().nth(1).unwrap().split_whitespace().collect();
    assert!(
        row.starts_with(&["mail", "1", "0"]) && row.ends_with(&["true", "0", "0"]),
        "{listed}"
    );
    let task = store.done(&["task", "get", "a"]);
    for line in [
        "waiting       the queue or its group is paused",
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
fn an_unknown_queue_is_reported_and_can_still_be_paused() {
    let store = Store::start();
    for line in ["queue show mial", "queue resume mial"] {
        assert_eq!(
            store.line(line).err,
            "warning: queue default/mial does not exist\n"
        );
    }
    let paused = store.line("queue pause mial");
    assert!(paused.err.contains("mial did not exist"), "{paused:?}");
    assert_eq!(paused.ok(), "mial is paused\n");
    store.line("task create used").ok();
    store.line("queue set configured --retention 2d").ok();
    assert_eq!(store.line("queue pause mial used configured").err, "");
}

#[test]
fn a_queue_shows_its_effective_settings() {
    let store = Store::start();
    store
        .line("queue set mail --max-attempts 3 --backoff-initial 2h")
        .ok();
    let rows = store.line("queue get mail").rows();
    let expected = [
        "max_attempts 3",
        "max_lease_expirations 5 (default)",
        "backoff_initial 2h",
        "backoff_max 2h (default)",
        "max_concurrency unlimited (default)",
    ];
    assert_eq!(rows[1..6], expected);
}

#[test]
fn apply_validates_first_and_is_idempotent() {
    let store = Store::start();
    let apply = |text: &str, more: &[&str]| apply(&store, text, more);
    let changes = "queue mail: max_concurrency default -> 5\nqueue mail: retention default -> 2d\n\
                   queue mail: paused false -> true\n\
                   queue sms: rate_limit default -> 100\nqueue sms: rate_period default -> 1m\n";
    for mistake in [
        FILE.replace("rate_limit", "rate_limt"),
        FILE.replace("100", "1000001"),
        FILE.replace("sms", "mail"),
        FILE.replace("sms", "a/b"),
    ] {
        let rejected = apply(&mistake, &[]);
        assert_eq!(
            (rejected.code, rejected.out.as_str()),
            (Some(1), ""),
            "{rejected:?}"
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
    let rejected = apply(&schedule("soon"), &["--dry-run"]);
    assert!(
        rejected.err.contains("schedule nightly: cron"),
        "{rejected:?}"
    );

    let mut input = store
        .command(&["apply", "-f", "-"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let text = b"queues: {mail: {paused: false}}";
    input.stdin.take().unwrap().write_all(text).unwrap();
    let output = input.wait_with_output().unwrap();
    assert_eq!(output.stdout, b"queue mail: paused true -> false\n");
}

#[test]
fn a_queue_is_deleted_with_its_tasks_only_on_request() {
    let store = Store::start();
    store.done(&["queue", "set", "mail", "--max-concurrency", "1"]);
    store.done(&["task", "create", "mail", "--id", "a"]);
    let rejected = store.run(&["queue", "delete", "mail"]);
    assert_eq!(rejected.code, Some(1));
    assert!(rejected.err.contains("1 unfinished tasks"), "{rejected:?}");
    assert!(store.done(&["task", "get", "a"]).contains("available"));
    let deleted = store.done(&["queue", "delete", "mail", "--with-tasks"]);
    assert_eq!(deleted, "mail deleted\n");
    let listed = store.run(&["queue", "list", "--json"]).json();
    assert_eq!(listed["queues"], serde_json::json!([]));
    assert_eq!(queue(&store, "mail")["settings"]["max_concurrency"], 0);
}

#[test]
fn apply_reports_unmanaged_entries_and_prunes_them_on_request() {
    let store = Store::start();
    store.done(&["queue", "set", "old", "--retention", "2d"]);
    store.done(&["queue", "pause", "old"]);
    store.done(&["schedule", "set", "old", "--every", "1h", "--queue", "q"]);
    // `apply` ignores queues created through SQS `CreateQueue`.
    store.done(&["queue", "set", "of-sqs", "--retention", "2d"]);
    store.done(&["record", "put", "sqs/queues/of-sqs", "{}"]);
    let apply = |text: &str, more: &[&str]| apply(&store, text, more);
    let queues = "queues: {mail: {max_concurrency: 5}}";
    let reported = apply(queues, &[]).err;
    assert!(
        reported.starts_with("queue old: not in any file"),
        "{reported}"
    );
    assert!(
        !reported.contains("schedule"),
        "schedules have another file: {reported}"
    );
    let both = format!("{queues}\nschedules: {{}}");
    apply(&both, &["--prune", "--dry-run"]);
    assert_eq!(queue(&store, "old")["paused"], true);
    let pruned = apply(&both, &["--prune"]).err;
    assert_eq!(
        pruned,
        "queue old: settings reset, and resumed\nschedule old: deleted\n"
    );
    assert_eq!(apply(&both, &[]).err, "");
    assert_eq!(queue(&store, "old")["paused"], false);
}

#[test]
fn apply_with_replace_resets_omitted_settings_and_keeps_manual_pauses() {
    let store = Store::start();
    for name in ["mail", "old"] {
        store.done(&["queue", "set", name, "--retention", "2d"]);
        store.done(&["queue", "pause", name]);
    }
    let file =
        "queues: {mail: {max_concurrency: 5}}\nschedules: {night: {cron: '@daily', queue: mail}}";
    let merged = apply(&store, file, &[]);
    assert!(
        merged
            .err
            .starts_with("queue mail: kept retention 2d (use --replace"),
        "{}",
        merged.err
    );

    let replaced = apply(&store, file, &["--replace", "--prune"]);
    assert_eq!(
        replaced.out,
        "queue mail: retention 2d -> default\nschedule night: unchanged\n"
    );
    assert_eq!(replaced.err, "queue old: settings reset\n");
    assert_eq!(apply(&store, file, &["--replace", "--prune"]).err, "");
    for name in ["mail", "old"] {
        assert_eq!(queue(&store, name)["paused"], true);
    }
}

#[test]
fn apply_changes_nothing_if_a_queue_with_tasks_would_lose_its_order() {
    let store = Store::start();
    let initial = "queues: {a: {max_length: 5}, m: {ordered: true}, z: {max_length: 5}}";
    assert_eq!(apply(&store, initial, &[]).err, "");
    store.done(&["task", "create", "m"]);
    let before = ["a", "m", "z"].map(|name| queue(&store, name)["settings"].take());

    for file in ["queues: {a: {}, m: {}, z: {}}", "queues: {a: {}}"] {
        for more in [&[][..], &["--dry-run"]] {
            let failed = apply(&store, file, &[&["--replace", "--prune"], more].concat());
            assert!(
                failed.err.contains("queue m has 1 unfinished tasks"),
                "{}",
                failed.err
            );
            let after = ["a", "m", "z"].map(|name| queue(&store, name)["settings"].take());
            assert_eq!(after, before);
        }
    }
}

#[test]
fn apply_with_replace_keeps_the_settings_of_an_sqs_queue() {
    let store = Store::start();
    let create = br#"{"QueueName": "f.fifo", "Attributes": {"FifoQueue": "true"}}"#;
    let target = ["x-amz-target: AmazonSQS.CreateQueue"];
    assert_eq!(store.send("POST", "/", &target, create).status, 200);
    store.done(&["queue", "set", "f.fifo", "--max-concurrency", "5"]);

    let replaced = apply(
        &store,
        "queues: {f.fifo: {max_length: 1000}}",
        &["--replace"],
    );
    assert_eq!(
        replaced.out,
        "queue f.fifo: max_concurrency 5 -> default\nqueue f.fifo: max_length default -> 1000\n"
    );
    assert_eq!(replaced.err, "");
}

#[test]
fn workers_are_listed_with_their_tasks() {
    let store = Store::start();
    assert_eq!(store.run(&["workers"]).err, "no running tasks\n");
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

#[test]
fn a_schedule_in_a_file_takes_a_list_of_labels() {
    let store = Store::start();
    let yaml = "schedules: {report: {queue: q, every: 1h, task: {labels: [yearly, two words]}}}";
    let apply = || apply(&store, yaml, &[]).ok();
    assert_eq!(apply(), "schedule report: created\n");
    assert_eq!(apply(), "schedule report: unchanged\n");
    store.done(&["schedule", "run", "report"]);
    let listed = store.run(&["task", "list", "q", "--json"]).json();
    assert_eq!(
        listed["tasks"][0]["labels"],
        serde_json::json!(["yearly", "two words"])
    );
}

#[test]
fn length_and_size_limits_are_set_by_flag_and_by_file() {
    let store = Store::start();
    store.done(&[
        "queue",
        "set",
        "mail",
        "--max-length",
        "100",
        "--max-bytes",
        "200MiB",
    ]);
    let settings = &queue(&store, "mail")["settings"];
    assert_eq!(settings["max_length"], 100);
    assert_eq!(settings["max_bytes"], 200 << 20);
    let yaml = "queues: {mail: {max_length: default, max_bytes: 1GiB}}";
    assert_eq!(
        apply(&store, yaml, &[]).ok(),
        "queue mail: max_length 100 -> default\nqueue mail: max_bytes 200MiB -> 1GiB\n"
    );
}
