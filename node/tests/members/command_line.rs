//! Tests the CLI against `taskstore dev`.

use std::io::pipe;
use std::time::{Duration, Instant};

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raft::loopback::own_address;
use serde_json::json;
use taskstore_wire::ports::Ports;

use crate::support::{Cluster, Output, Store, TIMEOUT, new_bucket, run};

#[test]
fn any_task_id_works_through_the_cli_and_http() {
    let store = Store::start();
    let in_shop =
        |arguments: &[&str]| store.done(&[arguments, &["--namespace", "Shop_1"]].concat());
    let ids = [
        "user:42@example.com/7",
        "two words",
        "größe",
        "gro\u{308}\u{df}e",
        "\u{4ef6}",
        "a:complete",
        "https://example.com/?a=b&c=%20#d",
    ];
    for id in ids {
        let created = in_shop(&["task", "create", "Mail.eu", "--id", id]);
        assert_eq!(created, format!("{id} created\n"));
    }
    let listed = in_shop(&["task", "list", "Mail.eu"]);
    assert_eq!(listed.lines().count(), 1 + ids.len(), "{listed}");
    for id in ids {
        assert!(listed.contains(id), "{listed}");
        let claimed = store.http(
            "POST",
            "/v1/namespaces/Shop_1/queues/Mail.eu/tasks:claim",
            "{}",
        );
        let claimed = &claimed["tasks"][0];
        assert_eq!(claimed["task"]["id"], id);
        let path = format!(
            "/v1/namespaces/Shop_1/tasks/{}",
            utf8_percent_encode(id, NON_ALPHANUMERIC)
        );
        let token = json!({"lease_token": claimed["lease_token"]}).to_string();
        let completed = store.http("POST", &format!("{path}:complete"), &token);
        assert_eq!(completed["state"], "COMPLETED", "{id}: {completed}");
        assert_eq!(store.http("GET", &path, "")["id"], id);
        let got = in_shop(&["task", "get", id]);
        assert!(got.contains("state         completed"), "{got}");
    }
    let other = store.run(&["task", "get", "two words", "--namespace", "shop_1"]);
    assert!(other.err.contains("TASK_NOT_FOUND"), "{other:?}");
}

#[test]
fn payloads_round_trip_unchanged() {
    let store = Store::start();
    for (id, payload) in [("a", "-5"), ("b", "--- yaml\nkey: 1"), ("c", "--full")] {
        store.done(&["task", "create", "q", "--payload", payload, "--id", id]);
        let shown = store.done(&["task", "get", id, "--full"]);
        assert!(shown.ends_with(&format!("\n{payload}\n")), "{shown}");
    }
    let file = store.dir.path().join("payload");
    std::fs::write(&file, b"\x89PNG\r\n\0\xff").unwrap();
    let file = file.to_str().unwrap();
    store.done(&["task", "create", "q", "--payload-file", file, "--id", "d"]);
    for arguments in [
        ["task", "get", "d", "--full"],
        ["task", "list", "q", "--full"],
    ] {
        let shown = store.done(&arguments);
        assert!(shown.contains("89 50 4e 47 0d 0a 00 ff"), "{shown}");
        assert!(shown.contains("|.PNG....|"), "{shown}");
    }
}

#[test]
#[ignore = "needs script"]
fn control_characters_never_reach_the_terminal() {
    const TEXT: &str = "a\u{1b}[2J\u{9b}\u{7f}\rz";
    let store = Store::start();
    store.done(&["record", "put", "key", TEXT]);
    store.done(&["task", "create", "q", "--id", "a", "--payload", TEXT]);
    let claimed = store.line("task claim q --json").json();
    let token = claimed["tasks"][0]["lease_token"].as_str().unwrap();
    store.done(&[
        "task",
        "fail",
        "a",
        "--token",
        token,
        "--error",
        TEXT,
        "--discard",
    ]);
    for line in [
        "record get key",
        "task get a --full",
        "task get a --json",
        "task list q | cat",
        "task failures q",
    ] {
        let screen = store.on_terminal(line, "").ok().replace("\r\n", "");
        let is_escaped = screen.contains(r"a\u001b") && !screen.contains(char::is_control);
        assert!(is_escaped, "{line}: {screen:?}");
    }
    assert_eq!(store.line("record get key").ok(), TEXT);
    assert!(store.line("task get a --full").ok().contains(TEXT));
    assert_eq!(store.line("task get a --json").json()["error"], TEXT);
}

#[test]
fn a_namespace_may_precede_the_command_and_lists_can_span_all() {
    let store = Store::start();
    let mut create = store.command(&["-n", "queue", "task", "create", "q", "--id", "a"]);
    Output::of(create.env("TASKSTORE_NAMESPACE", "other")).ok();
    store
        .line("--json --namespace=shop task create q --id b")
        .json();
    store.line("-nshop task claim q --worker w").ok();
    let queues = store.line("queue list -A").rows();
    assert!(
        queues[1].starts_with("queue q 1 0") && queues[2].starts_with("shop q 0 1"),
        "{queues:?}"
    );
    assert_eq!(
        store.line("workers -A").rows(),
        ["namespace worker queue id", "shop w q b"]
    );
}

#[test]
fn idle_workers_are_listed() {
    let store = Store::start();
    store.line("task create mail --id a").ok();
    for claim in [
        "mail --worker busy",
        "mail --worker waiting",
        "sms --worker other",
    ] {
        store.line(&format!("task claim {claim}")).ok();
    }
    assert_eq!(
        store.line("workers ma").rows(),
        ["worker queue id", "busy mail a", "waiting mail (idle)"]
    );
    assert_eq!(store.line("workers --columns id").rows(), ["id", "a"]);
    let all = store.line("workers ma --json").json();
    assert_eq!(all["tasks"].as_array().unwrap().len(), 1);
    assert_eq!(all["idle_workers"][0]["worker"], "waiting");
}

#[test]
fn a_namespace_with_too_many_workers_hides_no_others() {
    let store = Store::start();
    let queues = Vec::from_iter((0..128).map(|number| format!("q{number}")));
    for number in 0..80 {
        let claim = serde_json::json!({"queues": queues, "worker": format!("w{number}")});
        store.http(
            "POST",
            "/v1/namespaces/large/tasks:claim",
            &claim.to_string(),
        );
    }
    store.line("task claim mail --worker small").ok();
    let listed = store.http("GET", "/v1/namespaces/default/workers", "");
    assert_eq!(listed["workers"][0]["worker"], "small");
    let all = store.http("GET", "/v1/workers", "");
    assert_eq!(
        all["workers"].as_array().unwrap().len(),
        limits::WORKERS_LISTED_MAX
    );
    store.line("task create alone").ok();
    store.until(|| store.line("queue list alone --json").json()["queues"][0]["no_worker"] == true);
}

#[test]
fn members_are_listed_with_their_role_and_status() {
    let store = Store::start();
    store.until(|| store.line("members").rows()[1].contains(" leader ready "));
    assert_eq!(
        store.line("members --json").json()["members"][0]["leads"],
        true
    );
}

#[test]
fn an_empty_list_is_reported_on_stderr() {
    let store = Store::start();
    let output = store.run(&["task", "list", "none"]);
    assert_eq!((output.code, output.out.as_str()), (Some(0), ""));
    assert_eq!(output.err, "no tasks in default/none\n");
    let json = store.run(&["task", "list", "none", "--json"]).json();
    assert_eq!(json["tasks"], json!([]));
}

#[test]
fn commands_exit_quietly_on_a_closed_pipe() {
    let store = Store::start();
    store.done(&["task", "create", "q", "--id", "a", "--payload", "b"]);
    let bucket = new_bucket();
    for arguments in [
        &["task", "list", "q"][..],
        &["task", "list", "q", "--json"],
        &["task", "get", "a", "--full"],
        &["task", "stats", "q"],
        &["backup", "list", "--json", "--url", &bucket.url()],
        &["task", "--help"],
    ] {
        let (reader, writer) = pipe().unwrap();
        drop(reader);
        let output = Output::of(store.command(arguments).stdout(writer));
        assert_eq!((output.code, &*output.err), (Some(0), ""), "{arguments:?}");
    }
}

#[test]
fn an_unreachable_store_fails_fast_with_its_endpoint_and_a_hint() {
    let endpoint = format!("{}:{}", own_address(), Ports::default().client);
    let began = Instant::now();
    let output = run(&endpoint, &["task", "create", "q"]);
    // The target is 2 s, with slack for a busy machine.
    assert!(began.elapsed() < Duration::from_secs(6), "{output:?}");
    assert_eq!(output.code, Some(1));
    for expected in [&endpoint, "refused", "taskstore dev", "--endpoint"] {
        assert!(output.err.contains(expected), "{output:?}");
    }
    // The client port of a member opens before its volume is formatted.
    let cluster = Cluster::blank(1);
    let member = cluster.members[0].address(|ports| ports.client);
    let deadline = Instant::now() + TIMEOUT;
    let output = loop {
        let output = run(&member, &["task", "stats", "q"]);
        if !output.err.contains("refused") || Instant::now() > deadline {
            break output;
        }
    };
    assert!(output.err.contains("it expects TLS"), "{output:?}");
}

#[test]
fn bench_fails_if_the_store_is_unreachable() {
    let endpoint = format!("{}:{}", own_address(), Ports::default().client);
    let output = run(
        &endpoint,
        &["bench", "--existing", "--scenarios=create", "--seconds=1"],
    );
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(output.err.contains(&endpoint), "{output:?}");
}

#[test]
#[ignore = "slow"]
fn bench_fails_if_the_store_rejects_every_task() {
    let store = Store::start();
    let dir = format!("--dir={}", store.dir.path().display());
    let bench = [
        "bench",
        "--existing",
        "--scenarios=create",
        "--seconds=1",
        &dir,
    ];
    let output = store.run(&[&bench[..], &["--payload-bytes=1048577"]].concat());
    assert_eq!(output.code, Some(1), "{output:?}");
    assert!(output.err.contains("processed no tasks"), "{output:?}");
}
