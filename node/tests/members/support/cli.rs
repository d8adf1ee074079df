//! Runs CLI commands, and `taskstore dev` as their store.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::time::Instant;

use cluster::{Bucket, Dev, POLL_INTERVAL};
use serde_json::Value;
use taskstore_api::TaskStoreClient;
use tempfile::TempDir;

use super::{TASKSTORE, TIMEOUT};

/// What a command printed, and its exit code.
#[derive(Debug)]
pub struct Output {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

impl Output {
    pub fn of(command: &mut Command) -> Output {
        let exited = command.output().unwrap();
        Output {
            code: exited.status.code(),
            out: String::from_utf8(exited.stdout).unwrap(),
            err: String::from_utf8(exited.stderr).unwrap(),
        }
    }

    /// Returns the stdout of a command that must have succeeded.
    #[track_caller]
    pub fn ok(self) -> String {
        assert_eq!(self.code, Some(0), "{self:?}");
        self.out
    }

    /// Returns the lines of stdout, without the padding between columns.
    #[track_caller]
    pub fn rows(self) -> Vec<String> {
        let unpadded = |line: &str| Vec::from_iter(line.split_whitespace()).join(" ");
        self.ok().lines().map(unpadded).collect()
    }

    #[track_caller]
    pub fn json(self) -> Value {
        serde_json::from_str(&self.ok()).unwrap()
    }

    #[track_caller]
    pub fn assert_failed(&self, message: &str) {
        assert!(
            self.code != Some(0) && self.err.contains(message),
            "{self:?}"
        );
    }
}

fn command(endpoint: &str, arguments: &[&str]) -> Command {
    let mut command = Command::new(TASKSTORE);
    command.args(arguments).env("TASKSTORE_ENDPOINTS", endpoint);
    command
}

pub fn run(endpoint: &str, arguments: &[&str]) -> Output {
    Output::of(&mut command(endpoint, arguments))
}

/// Runs `taskstore backup`.
pub fn run_backup(bucket: &Bucket, arguments: &[&str]) -> Output {
    run(
        "",
        &[&["backup", "--url", &bucket.url()], arguments].concat(),
    )
}

/// Runs `taskstore restore`, for a `Store` that starts in `dir`.
pub fn run_restore(bucket: &Bucket, dir: &TempDir, arguments: &[&str]) -> Output {
    let mut restore = command("", &["restore", "--url", &bucket.url(), "--data-dir"]);
    Output::of(restore.arg(dir.path().join("data")).args(arguments))
}

pub struct Store(pub Dev);

pub struct HttpResponse {
    pub status: u16,
    pub etag: String,
    pub body: Vec<u8>,
}

impl HttpResponse {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body)
            .unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&self.body)))
    }
}

impl std::ops::Deref for Store {
    type Target = Dev;

    fn deref(&self) -> &Dev {
        &self.0
    }
}

impl Store {
    /// Waits until the store serves.
    pub fn start() -> Store {
        Store::start_binary(TASKSTORE, &[])
    }

    pub fn start_binary(binary: &str, arguments: &[&str]) -> Store {
        let store = Store(Dev::start(binary, tempfile::tempdir().unwrap(), arguments).unwrap());
        store.until(|| store.run(&["task", "stats", "any"]).code == Some(0));
        store
    }

    pub fn spawn(dir: TempDir, arguments: &[&str]) -> Store {
        Store(Dev::start(TASKSTORE, dir, arguments).unwrap())
    }

    /// Kills the store, and starts it again without arguments.
    pub fn restart(&mut self) {
        self.0.restart(TASKSTORE, &[]).unwrap();
    }

    pub fn until(&self, holds: impl Fn() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !holds() {
            assert!(Instant::now() < deadline, "{}", self.log());
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    pub fn client(&self) -> TaskStoreClient {
        let client = TaskStoreClient::connect(&self.endpoints());
        client.unwrap().with_deadline(TIMEOUT)
    }

    pub fn command(&self, arguments: &[&str]) -> Command {
        command(&self.address(), arguments)
    }

    pub fn run(&self, arguments: &[&str]) -> Output {
        run(&self.address(), arguments)
    }

    /// Runs a command whose arguments contain no spaces.
    pub fn line(&self, line: &str) -> Output {
        self.run(&Vec::from_iter(line.split(' ')))
    }

    /// Runs a shell command line on a pty, and types `input`. Everything on the screen is in `out`.
    pub fn on_terminal(&self, line: &str, input: &str) -> Output {
        let (reader, mut writer) = std::io::pipe().unwrap();
        writer.write_all(input.as_bytes()).unwrap();
        drop(writer);
        Output::of(self.terminal(line).stdin(reader))
    }

    pub fn terminal(&self, line: &str) -> Command {
        let mut script = Command::new("script");
        script.args(["-qec", &format!("'{TASKSTORE}' {line}"), "/dev/null"]);
        script.env("TASKSTORE_ENDPOINTS", self.address());
        script
    }

    /// Runs a command that must succeed, and returns its stdout.
    pub fn done(&self, arguments: &[&str]) -> String {
        let output = self.run(arguments);
        let is_ok = output.code == Some(0);
        assert!(is_ok, "{arguments:?}: {output:?}\n{}", self.log());
        output.out
    }

    /// Sends an HTTP request and returns the response body.
    pub fn http(&self, method: &str, path: &str, body: &str) -> Value {
        self.send(method, path, &[], body.as_bytes()).json()
    }

    /// Sends an HTTP request with the host `s`. Each header is a whole line.
    pub fn send(&self, method: &str, path: &str, headers: &[&str], body: &[u8]) -> HttpResponse {
        let mut stream = TcpStream::connect(self.address()).unwrap();
        let headers: String = headers.iter().map(|line| format!("{line}\r\n")).collect();
        let bytes = body.len();
        let head = format!(
            "{method} {path} HTTP/1.1\r\nhost: s\r\nconnection: close\r\ncontent-length: {bytes}\r\n{headers}\r\n"
        );
        stream.write_all(&[head.as_bytes(), body].concat()).unwrap();
        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        let end = response.windows(4).position(|end| end == b"\r\n\r\n");
        let (head, body) = response.split_at(end.unwrap() + 4);
        let head = str::from_utf8(head).unwrap();
        let etag = head.lines().find_map(|line| line.strip_prefix("etag: "));
        HttpResponse {
            status: head[9..12].parse().unwrap(),
            etag: etag.unwrap_or_default().to_owned(),
            body: body.to_vec(),
        }
    }
}
