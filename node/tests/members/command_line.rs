//! Tests the CLI against `taskstore dev`, and provides the fixture for other CLI tests.

use std::fs::File;
use std::io::{Read, Write, pipe};
use std::net::{Ipv6Addr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use member::config::Ports;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use raft::loopback::own_address;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::harness::{Cluster, POLL_INTERVAL, TIMEOUT};

pub const TASKSTORE: &str = env!("CARGO_BIN_EXE_taskstore");

pub struct Store {
    pub child: Child,
    pub dir: TempDir,
    /// Client port.
    pub address: String,
}

impl Drop for Store {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// What a command printed, and its exit code.
#[derive(Debug)]
pub struct Output {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

pub fn run(endpoint: &str, arguments: &[&str]) -> Output {
    let mut command = Command::new(TASKSTORE);
    let exited = command
        .args(arguments)
        .env("TASKSTORE_ENDPOINTS", endpoint)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Output {
        code: exited.status.code(),
        out: text(exited.stdout),
        err: text(exited.stderr),
    }
}

pub fn dev(dir: &Path, more: &[&str]) -> Child {
    let log = File::create(dir.join("log")).unwrap();
    Command::new(TASKSTORE)
        .args(["dev", "--data-dir"])
        .arg(dir.join("data"))
        .args(more)
        .stdout(Stdio::null())
        .stderr(log)
        .spawn()
        .unwrap()
}

impl Store {
    pub fn start() -> Store {
        let (dir, ip) = (tempfile::tempdir().unwrap(), own_address().to_string());
        let store = Store {
            child: dev(dir.path(), &["--listen-ip", &ip]),
            dir,
            address: format!("{ip}:{}", Ports::default().client),
        };
        let deadline = Instant::now() + TIMEOUT;
        while run(&store.address, &["task", "stats", "any"]).code != Some(0) {
            assert!(Instant::now() < deadline, "{}", store.log());
            std::thread::sleep(POLL_INTERVAL);
        }
        store
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.dir.path().join("log")).unwrap()
    }

    pub fn run(&self, arguments: &[&str]) -> Output {
        run(&self.address, arguments)
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn done(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        assert_eq!(
            output.code,
            Some(0),
            "{arguments:?}: {output:?}\n{}",
            self.log()
        );
        output.out
    }

    /// Sends an HTTP request and returns the response body.
    pub fn http(&self, method: &str, path: &str, body: &str) -> Value {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        let bytes = body.len();
        write!(
            stream,
            "{method} {path} HTTP/1.1\r\nhost: s\r\nconnection: close\r\ncontent-length: {bytes}\r\n\r\n{body}"
        )
        .unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (_, body) = response.split_once("\r\n\r\n").unwrap();
        serde_json::from_str(body).unwrap_or_else(|_| panic!("{response}"))
    }
}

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
fn an_empty_list_is_reported_on_stderr() {
    let store = Store::start();
    let output = store.run(&["task", "list", "none"]);
    assert_eq!((output.code, output.out.as_str()), (Some(0), ""));
    assert_eq!(output.err, "no tasks in default/none\n");
    let json: Value =
        serde_json::from_str(&store.done(&["task", "list", "none", "--json"])).unwrap();
    assert_eq!(json["tasks"], json!([]));
}

#[test]
fn commands_exit_quietly_on_a_closed_pipe() {
    let store = Store::start();
    store.done(&["task", "create", "q", "--id", "a", "--payload", "b"]);
    let bucket = tempfile::tempdir().unwrap();
    let url = format!("file://{}", bucket.path().display());
    for arguments in [
        &["task", "list", "q"][..],
        &["task", "list", "q", "--json"],
        &["task", "get", "a", "--full"],
        &["task", "stats", "q"],
        &["backup", "list", "--json", "--url", &url],
        &["task", "--help"],
    ] {
        let (reader, writer) = pipe().unwrap();
        drop(reader);
        let mut command = Command::new(TASKSTORE);
        let command = command.env("TASKSTORE_ENDPOINTS", &store.address);
        let exited = command.args(arguments).stdout(writer).output().unwrap();
        let output = String::from_utf8(exited.stderr).unwrap();
        assert_eq!(
            (exited.status.code(), output.as_str()),
            (Some(0), ""),
            "{arguments:?}"
        );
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
    for words in [&endpoint, "refused", "taskstore dev", "--endpoint"] {
        assert!(output.err.contains(words), "{output:?}");
    }
    // The client port of a member opens before its volume is formatted.
    let cluster = Cluster::blank(1);
    let member = cluster.members[0].client_address();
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
fn dev_listens_on_both_localhost_addresses() {
    let Ok(listener) = TcpListener::bind((Ipv6Addr::LOCALHOST, 0)) else {
        // The machine has no IPv6.
        return;
    };
    let free = |listener: TcpListener| listener.local_addr().unwrap().port().to_string();
    let health = free(TcpListener::bind((Ipv6Addr::LOCALHOST, 0)).unwrap());
    let client = free(listener);
    let dir = tempfile::tempdir().unwrap();
    let store = Store {
        child: dev(
            dir.path(),
            &["--client-port", &client, "--health-port", &health],
        ),
        dir,
        address: format!("127.0.0.1:{client}"),
    };
    for endpoint in [store.address.clone(), format!("[::1]:{client}")] {
        let deadline = Instant::now() + TIMEOUT;
        while run(&endpoint, &["task", "stats", "any"]).code != Some(0) {
            assert!(Instant::now() < deadline, "{endpoint}: {}", store.log());
            std::thread::sleep(POLL_INTERVAL);
        }
    }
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
