//! Tests the filters, failure groups and bulk actions of `taskstore task`.

use std::io::{BufRead, BufReader, Read, Write};
use std::process::Stdio;

use taskstore_api::v1::{self, settle::Action};

use crate::support::{Store, claim, complete, complete_one, lease_of, stats};

const BOUNCE: &str = "550 no mailbox ID@example.com\n    at send (mail.js:1:2)";
const BUG: &str =
    "Traceback (most recent call last):\n  File \"mail.py\", line 7\nKeyError: no locale for ID\n";

#[derive(Clone, Copy)]
enum Outcome<'a> {
    Completed,
    Retrying(&'a str),
    DeadLettered(&'a str),
}
use Outcome::*;

/// Runs tasks in shop/mail. `name` is their kind, group, label and id prefix. The id replaces `ID` in an error.
async fn run_tasks(store: &Store, name: &str, count: usize, outcome: Outcome<'_>) {
    let client = store.client();
    let task = |number| v1::NewTask {
        id: format!("{name}-{number}"),
        kind: name.into(),
        group: name.into(),
        labels: vec![name.into()],
        ..Default::default()
    };
    let settle = |lease: v1::Lease| v1::Settle {
        action: Some(match outcome {
            Completed => Action::Complete(complete(lease)),
            Retrying(error) | DeadLettered(error) => Action::Fail(v1::FailRequest {
                error: error.replace("ID", &lease.id),
                lease: Some(lease),
                retry_after_ms: matches!(outcome, Retrying(_)).then_some(3_600_000),
                discard: matches!(outcome, DeadLettered(_)),
            }),
        }),
    };
    for tasks in Vec::from_iter((0..count).map(task)).chunks(1_000) {
        let create = v1::CreateBatchRequest {
            namespace: "shop".into(),
            queue: "mail".into(),
            tasks: tasks.into(),
        };
        client.call(create).await.unwrap();
        let all = v1::ClaimRequest {
            max_tasks: 1_000,
            ..claim(0)
        };
        let claimed = client.claim(all).await.unwrap().tasks;
        assert_eq!(claimed.len(), tasks.len());
        let settles = claimed.into_iter().map(lease_of).map(settle).collect();
        client
            .call(v1::SettleBatchRequest { settles })
            .await
            .unwrap();
    }
}

async fn run_one_of_each(store: &Store) {
    run_tasks(store, "sent", 1, Completed).await;
    run_tasks(store, "bounce", 1, DeadLettered(BOUNCE)).await;
    run_tasks(store, "bug", 1, Retrying(BUG)).await;
}

fn ids(store: &Store, flags: &str) -> Vec<String> {
    let line = format!("-n shop task list mail --columns id {flags}");
    store.line(line.trim()).rows().into_iter().skip(1).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn three_commands_retry_exactly_the_failures_of_a_deploy() {
    let store = Store::start();
    run_tasks(&store, "sent", 30_000, Completed).await;
    run_tasks(&store, "bounce", 300, DeadLettered(BOUNCE)).await;
    run_tasks(&store, "dead", 1_985, DeadLettered(BUG)).await;
    run_tasks(&store, "waiting", 2_015, Retrying(BUG)).await;
    assert_eq!(ids(&store, "--state retrying")[0], "waiting-0");

    let queues = store.line("-n shop queue list").rows();
    assert_eq!(queues[1], "mail 0 0 0 false 2015 2285");
    let groups = store.line("-n shop task failures mail").rows();
    assert_eq!(groups.len(), 3, "{groups:?}");
    let (fingerprint, newest) = groups[1].split_once(' ').unwrap();
    assert!(
        newest.starts_with("2015 1985 ") && newest.ends_with(" KeyError: no locale for *"),
        "{newest}"
    );
    let retry = format!("-n shop task retry --queue mail --fingerprint {fingerprint}");
    assert_eq!(store.line(&retry).ok(), "4000 changed\n");

    let after = stats(&store.client()).await;
    assert_eq!(
        (after.available, after.retryable, after.completed),
        (4_000, 0, 30_000)
    );
    let bounces = Vec::from_iter((0..300).map(|number| format!("bounce-{number}")));
    assert_eq!(
        ids(&store, "--state Dead-lettered --page-size 1000"),
        bounces
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_completed_task_is_found_by_its_payload_and_run_again() {
    let store = Store::start();
    let run = |line: &str| store.line(&format!("-n shop {line}"));
    let complete = |id: &str| {
        run(&format!(
            "task create mail --id {id} --kind welcome --payload Ada@{id}"
        ))
        .ok();
        let token = &run("task claim mail --worker pod-1 --json").json()["tasks"][0]["lease_token"];
        run(&format!(
            "task complete {id} --token {}",
            token.as_str().unwrap()
        ))
        .ok();
    };
    complete("dropped");
    run("queue set mail --keep-payloads true").ok();
    complete("kept");
    assert_eq!(ids(&store, "--payload-contains ada@"), ["kept"]);
    let shown = run("task get kept").ok();
    assert!(
        shown.contains("pod-1") && shown.contains("run_time"),
        "{shown}"
    );
    run("task rerun dropped").assert_failed("no longer stored");
    run("task rerun kept").ok();
    run("task rerun dropped --payload Bob").ok();
    for text in ["ada@kept", "bob"] {
        let found = ids(
            &store,
            &format!("--state available --kind welcome --payload-contains {text}"),
        );
        assert_eq!(found.len(), 1, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_filter_selects_the_same_tasks_in_every_command() {
    let store = Store::start();
    run_one_of_each(&store).await;
    let json = |line: &str| store.line(&format!("-n shop --json task {line}")).json();
    let group = &json("failures mail --kind bug")["groups"][0];
    let by_fingerprint = format!("--fingerprint {}", group["fingerprint"].as_str().unwrap());
    for (filter, expected) in [
        ("--state retrying,dead-lettered", &["bounce-0", "bug-0"][..]),
        ("--kind bug", &["bug-0"]),
        ("--label bounce", &["bounce-0"]),
        ("--group bug", &["bug-0"]),
        ("--error MAILBOX", &["bounce-0"]),
        (&by_fingerprint, &["bug-0"]),
        ("--state retrying --since 1h", &["bug-0"]),
        ("--error locale --since 1h", &["bug-0"]),
        ("--since 2999-01-01T00:00Z", &[]),
        ("--before 1970-01-01T00:00Z", &[]),
    ] {
        assert_eq!(ids(&store, filter), expected, "{filter}");
        let groups = &json(&format!("failures mail {filter}"))["groups"];
        assert_eq!(groups.as_array().unwrap().len(), expected.len(), "{filter}");
        let count = json(&format!(
            "delete --queue mail --dry-run --include-unfinished {filter}"
        ));
        assert_eq!(count["tasks"], expected.len(), "{filter}");
    }
    let retry = store.line("-n shop task retry --queue mail --dry-run");
    assert!(
        retry.err.contains("1 retrying tasks are left out"),
        "{}",
        retry.err
    );
    assert_eq!(retry.ok(), "1 would change, 0 of them unfinished\n");
    for flags in [
        "bug-0 --dry-run",
        "bug-0 --error x",
        "--queue mail --fingerprint=",
        "--queue mail --error=",
        "--queue mail --group=",
    ] {
        let rejected = store.line(&format!("-n shop task delete {flags}"));
        assert_eq!(rejected.code, Some(2), "{rejected:?}");
    }
    assert_eq!(
        ids(&store, "--newest-first"),
        ["bug-0", "bounce-0", "sent-0"]
    );
    assert_eq!(
        json("retry --queue mail --state retrying --since 1h")["tasks"],
        1
    );
    assert_eq!(
        json("cancel --queue mail --since 1h --include-unfinished")["tasks"],
        2
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn since_spares_unfinished_tasks_from_a_cancel_or_delete_unless_asked() {
    let store = Store::start();
    run_one_of_each(&store).await;
    let task = |words: &str| store.line(&format!("-n shop task {words} --queue mail --since 1h"));
    for (words, changed) in [
        ("cancel", 1),
        ("delete --state retrying --state completed", 1),
        ("delete --error locale", 0),
    ] {
        let done = task(words);
        assert_eq!(done.out, format!("{changed} changed\n"), "{done:?}");
        assert!(
            done.err.starts_with("--since spares 1 unfinished tasks"),
            "{done:?}"
        );
        assert_eq!(ids(&store, "--state retrying"), ["bug-0"]);
    }
    assert_eq!(task("delete --include-unfinished").ok(), "2 changed\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_list_shows_each_error_in_one_line() {
    let store = Store::start();
    run_one_of_each(&store).await;
    run_tasks(&store, "long", 1, Retrying(&"é".repeat(201))).await;
    let expected = [
        "id state priority payload_bytes kind error",
        "sent-0 completed 0 0 sent -",
        "bounce-0 discarded 0 0 bounce 550 no mailbox bounce-0@example.com",
        "bug-0 retryable 0 0 bug KeyError: no locale for bug-0",
        &format!("long-0 retryable 0 0 long {}…", "é".repeat(200)),
    ];
    assert_eq!(store.line("-n shop task list mail").rows(), expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_delete_by_time_spares_unfinished_tasks() {
    let store = Store::start();
    let delete = |flags| store.line(&format!("-n shop task delete --queue mail {flags}"));
    run_tasks(&store, "bug", 1, Retrying(BUG)).await;
    for flags in [
        "--since 1h",
        "--since 1h --state completed",
        "--before 2999-01-01T00:00Z",
    ] {
        run_tasks(&store, "sent", 2, Completed).await;
        assert_eq!(delete(flags).ok(), "2 changed\n", "{flags}");
    }
    assert_eq!(ids(&store, "--error locale"), ["bug-0"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs script"]
async fn only_a_terminal_asks_before_unfinished_tasks_are_deleted() {
    let store = Store::start();
    run_one_of_each(&store).await;
    let delete = |flags, input| {
        store.on_terminal(
            &format!("-n shop task delete --queue mail --all {flags}"),
            input,
        )
    };
    for input in ["n\n", "\n", ""] {
        let declined = delete("", input);
        let question = "Delete 1 unfinished and 2 finished tasks in shop/mail? [y/N]";
        assert!(
            declined.code == Some(1) && declined.out.contains(question),
            "{declined:?}"
        );
    }
    assert_eq!(delete("--kind sent", "").rows(), ["1 changed"]);
    assert!(delete("", "y\n").ok().contains("2 changed"));
    for flags in ["--yes", "< /dev/null", "2> /dev/null"] {
        store.line("-n shop task create mail").ok();
        assert_eq!(delete(flags, "").rows(), ["1 changed"], "{flags}");
    }
}

#[test]
#[ignore = "needs script"]
fn a_confirmed_delete_leaves_out_a_task_that_arrived_during_the_question() {
    let store = Store::start();
    store.line("-n shop task create mail --id counted").ok();
    let mut delete = store.terminal("-n shop task delete --queue mail --all");
    let mut delete = delete
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut screen = BufReader::new(delete.stdout.take().unwrap());
    screen.read_until(b'N', &mut Vec::new()).unwrap();
    store.line("-n shop task create mail --id late").ok();
    delete.stdin.as_ref().unwrap().write_all(b"y\n").unwrap();
    let mut rest = String::new();
    screen.read_to_string(&mut rest).unwrap();
    assert!(delete.wait().unwrap().success(), "{rest}");
    assert_eq!(ids(&store, "--state available"), ["late"]);
}

#[test]
fn a_payload_is_found_however_json_has_escaped_it() {
    let store = Store::start();
    let mut payload = r#"{"to":"Jos\u00e9\u002B1@example.com"}"#.to_owned();
    for id in ["a", "b", "c"] {
        store
            .line(&format!(
                "-n shop task create mail --id {id} --payload {payload}"
            ))
            .ok();
        payload = serde_json::json!({"body": payload}).to_string();
    }
    assert_eq!(ids(&store, "--payload-contains josé+1@"), ["a", "b", "c"]);
}

#[test]
fn a_payload_that_is_not_the_json_it_claims_to_be_gets_a_warning() {
    let (store, file) = (Store::start(), tempfile::NamedTempFile::new().unwrap());
    for (payload, content_type, warns) in [
        ("[1,]", "application/json", true),
        ("[1]\n", "application/json", false),
        ("[1,]", "text/plain", false),
    ] {
        std::fs::write(&file, payload).unwrap();
        for command in ["task create q", "schedule set s --queue q --every 1h"] {
            let path = file.path().display();
            let done = store.line(&format!(
                "{command} --content-type {content_type} --payload-file {path}"
            ));
            assert_eq!(done.err.contains("not valid JSON"), warns, "{done:?}");
            done.ok();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rerun_and_a_cleanup_say_what_they_mean_for_a_workflow() {
    let store = Store::start();
    let task = |line: &str| store.line(&format!("-n shop task {line}"));
    run_tasks(&store, "plain", 1, Completed).await;
    let steps =
        r#"{"tasks": [{"id": "unlock", "cleanup": true}, {"id": "charge", "parent": "unlock"}]}"#;
    store.http("POST", "/v1/namespaces/shop/queues/mail/tasks:batch", steps);
    complete_one(&store.client()).await;
    for (id, warns) in [("plain-0", false), ("charge", true), ("unlock", true)] {
        let rerun = task(&format!("rerun {id}"));
        assert_eq!(
            rerun.err.contains(&format!("workflow retry {id}")),
            warns,
            "{rerun:?}"
        );
        assert!(rerun.ok().ends_with(" created\n"));
    }
    let deleted = task("delete --queue mail --state completed");
    assert!(deleted.err.starts_with("spared 1 steps"), "{deleted:?}");
    assert_eq!(deleted.ok(), "1 changed\n");
}

#[test]
#[ignore = "needs script"]
fn a_terminal_asks_before_a_step_is_run_again() {
    let store = Store::start();
    let steps =
        r#"{"tasks": [{"id": "ship", "needs_success": true}, {"id": "charge", "parent": "ship"}]}"#;
    store.http(
        "POST",
        "/v1/namespaces/default/queues/mail/tasks:batch",
        steps,
    );
    for (flags, input, code) in [("", "n\n", 1), ("", "y\n", 0), ("--yes", "", 0)] {
        let rerun = store.on_terminal(&format!("task rerun ship {flags}"), input);
        assert_eq!(rerun.code, Some(code), "{rerun:?}");
    }
    assert_eq!(
        store.line("task stats mail --json").json()["created_total"],
        4
    );
}

#[test]
fn tasks_without_a_handler_are_pointed_out() {
    let store = Store::start();
    for (kind, flag) in [("snoozed", ""), ("fax", " --unhandled")] {
        assert!(!store.line("queue list").err.contains("handler"));
        store
            .line(&format!("task create mail --id {kind} --kind {kind}"))
            .ok();
        let claimed = store.line("task claim mail --json").json();
        let token = claimed["tasks"][0]["lease_token"].as_str().unwrap();
        store
            .line(&format!(
                "task release {kind} --token {token} --delay 1m{flag}"
            ))
            .ok();
    }
    for line in ["queue list", "queue list -A -n other", "queue show mail"] {
        let shown = store.line(line);
        let warning =
            "tasks in default/mail wait for a worker with a handler for the kind \"fax\"\n";
        assert!(shown.err.ends_with(warning), "{line}: {shown:?}");
    }
}

#[test]
fn a_task_is_delayed_by_a_duration() {
    let store = Store::start();
    store.line("task create mail --id later --delay 1h").ok();
    let task = store.line("task get later --json").json();
    let ms = |name| task[name].as_u64().unwrap();
    assert!(
        (3_500_000..=3_600_000).contains(&(ms("not_before_ms") - ms("created_ms"))),
        "{task}"
    );
    store
        .line("task create mail --delay 1h --not-before 1h")
        .assert_failed("cannot be used with");
}
