//! Checks a client and a store of different releases. Some JSON fields have other names in the baseline, so each call
//! must either work, or fail with a clear error and change nothing. None may return a misread field.

use super::driver::{Client, Driver, Outcome, QUEUE};
use crate::build::baseline;
use crate::build::cargo::{NODE, compile, workspace};
use crate::process::program;
use crate::progress::step;
use anyhow::{Result, bail, ensure};
use serde_json::{Value, json};
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;
use taskstore_api::{Endpoints, TaskStoreClient, Trust, v1};

const CLIENT_IS_OLDER: &str = "upgrade this client library";
const STORE_IS_OLDER: &str = "the store is older than this client library";
/// The id of a task that is in the queue before the client starts.
const WAITING: &str = "waiting";

enum Expected {
    /// Part of the value, which `null` leaves open.
    Returns(Value),
    /// Part of the message of an `INVALID_FIELD`.
    Fails(&'static str),
}

/// The clients of a checkout against a store.
struct Pairing {
    calls: Vec<(Value, Expected)>,
    /// The ids in the queue afterwards.
    tasks: &'static [&'static str],
}

fn create(id: &str) -> Value {
    json!({"call": "create", "id": id, "payload": {"json": "1"}})
}

fn put() -> Value {
    json!({"call": "put", "key": "key", "value": "7"})
}

fn record() -> Value {
    json!({"call": "record", "key": "key"})
}

/// The calls whose responses have renamed fields. The worker is last, because it may keep running.
fn renamed_reads() -> [Value; 7] {
    [
        json!({"call": "get", "id": WAITING}),
        json!({"call": "tasks"}),
        json!({"call": "queue"}),
        json!({"call": "queues"}),
        json!({"call": "stats"}),
        json!({"call": "groups"}),
        json!({"call": "work", "concurrency": 1, "lease_ms": 60_000, "grace_ms": 1_000, "scripts": {"": {}}}),
    ]
}

fn older_clients() -> Pairing {
    use Expected::{Fails, Returns};
    let mut with_timeout = create("with-timeout");
    with_timeout["timeout_ms"] = 5_000.into();
    let mut calls = vec![
        (create("new"), Returns(json!({"id": "new"}))),
        (create("deleted"), Returns(json!({"id": "deleted"}))),
        (
            json!({"call": "cancel", "id": "deleted"}),
            Returns(Value::Null),
        ),
        (
            json!({"call": "delete_task", "id": "deleted"}),
            Returns(Value::Null),
        ),
        (put(), Returns(Value::Null)),
        (record(), Returns(json!({"value": "7"}))),
        // A setting under its former name must not be dropped.
        (with_timeout, Fails("unknown field")),
        (
            json!({"call": "lock", "key": "lock", "lease_ms": 60_000}),
            Fails("unknown field"),
        ),
        (
            json!({"call": "set_queue", "running_max": 2}),
            Fails(CLIENT_IS_OLDER),
        ),
        (
            json!({"call": "claim", "tasks_max": 1, "wait_ms": 0, "lease_ms": 60_000}),
            Fails(CLIENT_IS_OLDER),
        ),
    ];
    calls.extend(renamed_reads().map(|call| (call, Fails(CLIENT_IS_OLDER))));
    let tasks = &[WAITING, "new"];
    Pairing { calls, tasks }
}

fn older_store() -> Pairing {
    let calls = [create("new"), put(), record()].into_iter();
    let calls = calls.chain(renamed_reads());
    Pairing {
        calls: calls
            .map(|it| (it, Expected::Fails(STORE_IS_OLDER)))
            .collect(),
        tasks: &[WAITING],
    }
}

/// The reverse, which is today's clients against the baseline's store, needs a build of the baseline.
pub async fn check(also_reverse: bool) -> Result<()> {
    let (clients, store) = (baseline::source().await?, compile(&[NODE]).await?);
    let (pairing, store) = (older_clients(), store.join(NODE));
    step("The last release's clients", pairing.run(&clients, &store)).await?;
    if also_reverse {
        let (pairing, store) = (older_store(), baseline::binary().await?);
        step("The last release's store", pairing.run(workspace(), &store)).await?;
    }
    Ok(())
}

impl Pairing {
    async fn run(&self, checkout: &Path, binary: &Path) -> Result<()> {
        let (dir, [port, health]) = (tempfile::tempdir()?, ports::reserve()?);
        let _member = program(binary, ["dev"])
            .arg(format!("--client-port={port}"))
            .arg(format!("--health-port={health}"))
            .current_dir(&dir)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()?;
        let address = format!("127.0.0.1:{port}");
        // gRPC has no field names, so this client works with both stores.
        let store = TaskStoreClient::connect(&Endpoints {
            addresses: vec![address.clone()],
            trust: Trust::Plain,
        })?;
        let store = store.with_deadline(Duration::from_mins(1));
        for client in Client::ALL {
            let namespace = format!("{client:?}");
            add_waiting(&store, &namespace).await?;
            let command = client.driver(checkout, dir.path()).await?;
            let mut driver = Driver::start(command, &address, &namespace)?;
            for (call, expected) in &self.calls {
                // A worker may log the error and try again, but must not do so in silence.
                let logged = match expected {
                    Expected::Fails(text) if call["call"] == "work" => Some(*text),
                    _ => None,
                };
                match (driver.call(call, logged).await?, expected) {
                    (Outcome::Returned(value), Expected::Returns(part))
                        if contains(&value, part) => {}
                    (Outcome::Failed(error), Expected::Fails(text))
                        if error.reason == "INVALID_FIELD" && error.message.contains(text) => {}
                    (Outcome::Logged, _) => {}
                    (outcome, _) => bail!("{client:?}: {call} gave {outcome:?}"),
                }
            }
            let ids = unclaimed(&store, &namespace).await?;
            ensure!(ids == self.tasks, "{client:?}: the queue has {ids:?}");
        }
        Ok(())
    }
}

fn contains(value: &Value, part: &Value) -> bool {
    let mut fields = part.as_object().into_iter().flatten();
    fields.all(|(name, field)| value[name] == *field)
}

async fn add_waiting(store: &TaskStoreClient, namespace: &str) -> Result<()> {
    let task = v1::NewTask {
        id: WAITING.into(),
        ..Default::default()
    };
    let request = v1::CreateRequest {
        namespace: namespace.into(),
        queue: QUEUE.into(),
        task: Some(task),
    };
    Ok(store.create(request).await.map(drop)?)
}

/// Returns the ids in the queue, and fails if a task has been claimed.
async fn unclaimed(store: &TaskStoreClient, namespace: &str) -> Result<Vec<String>> {
    let request = v1::ListRequest {
        namespace: namespace.into(),
        queue: QUEUE.into(),
        ..Default::default()
    };
    let tasks = store.call(request).await?.tasks;
    let is_unclaimed =
        |task: &v1::Task| task.state() == v1::TaskState::Available && task.started_ms == 0;
    ensure!(tasks.iter().all(is_unclaimed), "{namespace}: {tasks:?}");
    Ok(tasks.into_iter().map(|task| task.id).collect())
}
