//! The Rust client's driver for the conformance suite. See `node/clients/conformance/README.md` for the protocol.

mod calls;
mod groups;
mod protocol;
mod records;
mod worker;
mod workflows;

use std::collections::HashMap;
use std::env::var;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use serde_json::{Value, json};
use taskstore_api::testing::Recorder;
use taskstore_api::{
    CallError, Endpoints, Health, Identity, Lock, Pem, Records, TaskStoreClient, Trust, v1,
};
use tokio::sync::{Mutex, Notify, mpsc};

use self::protocol::{Command, Result, emit};

struct Driver {
    client: TaskStoreClient,
    recorder: Recorder,
    records: Records,
    follower_records: Records,
    namespace: String,
    leases: Mutex<HashMap<String, v1::Lease>>,
    locks: Mutex<HashMap<String, MonitoredLock>>,
    /// The `abort` of each command and the `finish` of each task.
    signals: Mutex<HashMap<Signal, Arc<Notify>>>,
    health: OnceLock<Health>,
}

/// A lock, and the task that reports its loss.
type MonitoredLock = (Arc<Lock>, tokio::task::JoinHandle<()>);

#[derive(PartialEq, Eq, Hash)]
enum Signal {
    Abort(u64),
    Finish(String),
}

#[tokio::main]
async fn main() -> Result<()> {
    let log = tracing_subscriber::fmt().with_writer(std::io::stderr);
    log.with_max_level(tracing::Level::WARN).init();
    let deadline = Duration::from_millis(var("DRIVER_DEADLINE_MS")?.parse()?);
    let recorder = Recorder::default();
    let client = match var("DRIVER_TEST_HELPER").as_deref() {
        Ok("1") => recorder.client(),
        _ => TaskStoreClient::connect(&endpoints()?)?.with_deadline(deadline),
    };
    let namespace = var("TASKSTORE_NAMESPACE")?;
    let driver = Arc::new(Driver {
        records: Records::new(client.clone(), &namespace),
        follower_records: Records::new(client.clone(), &namespace).from_any_member(),
        client,
        recorder,
        namespace,
        leases: Mutex::default(),
        locks: Mutex::default(),
        signals: Mutex::default(),
        health: OnceLock::new(),
    });
    let (sender, mut lines) = mpsc::channel(1);
    std::thread::spawn(move || {
        let mut lines = std::io::stdin().lines();
        lines.try_for_each(|line| sender.blocking_send(line))
    });
    while let Some(line) = lines.recv().await {
        tokio::spawn(driver.clone().respond(serde_json::from_str(&line?)?));
    }
    Ok(())
}

fn endpoints() -> Result<Endpoints> {
    let file = |name| var(name).ok().map(|path| Pem::File(path.into()));
    let identity = file("TASKSTORE_CERTIFICATE_FILE").zip(file("TASKSTORE_KEY_FILE"));
    let (mounted, mounted_ca) = match Endpoints::mounted() {
        Some(Endpoints {
            addresses,
            trust: Trust::Tls { ca, .. },
        }) => (addresses, Some(ca)),
        _ => Default::default(),
    };
    let ca = file("TASKSTORE_CA_FILE").or(mounted_ca);
    let trust = ca.map_or(Trust::Plain, |ca| Trust::Tls {
        ca,
        server_name: var("TASKSTORE_SERVER_NAME").ok(),
        identity: identity.map(|(certificate, key)| Identity { certificate, key }),
    });
    let given = var("TASKSTORE_ENDPOINTS");
    let addresses = given.map_or(mounted, |all| all.split(',').map(String::from).collect());
    Ok(Endpoints { addresses, trust })
}

impl Driver {
    async fn respond(self: Arc<Self>, command: Command) {
        let n = command.n;
        let abort = self.signal(Signal::Abort(n)).await;
        let (reason, message) = tokio::select! {
            result = self.call(command) => match result {
                Ok(value) => return emit(json!({"event": "response", "n": n, "value": value})),
                Err(error) => {
                    let reason = error.downcast_ref().map_or("", CallError::reason);
                    (reason.to_owned(), error.to_string())
                }
            },
            () = abort.notified() => ("ABORTED".to_owned(), "dropped".to_owned()),
        };
        let error = json!({"reason": reason, "message": message});
        emit(json!({"event": "response", "n": n, "error": error}));
    }

    async fn call(self: &Arc<Self>, command: Command) -> Result<Value> {
        match command.call.as_str() {
            "abort" => self.notify(Signal::Abort(command.target)).await,
            "finish" => self.notify(Signal::Finish(command.id)).await,
            "namespaces" => self.namespaces().await,
            "work" => self.work(command).await,
            "run_all" => self.run_all(command).await,
            "groups" | "set_group" | "pause_group" | "resume_group" => {
                self.group_call(command).await
            }
            call if call.contains("workflow") || call.starts_with("child") => {
                self.workflow_call(command).await
            }
            "health" => Ok(json!({"healthy": self.health.get().is_some_and(Health::is_healthy)})),
            "record" | "records" | "put" | "delete" | "add" | "write" | "commit" | "lock"
            | "unlock" | "watch" => self.record_call(command).await,
            call if call.contains("schedule") => self.schedule_call(command).await,
            "queue" | "set_queue" | "set_group_rate" | "stats" | "queues" | "pause" | "resume"
            | "delete_queue" | "copy_settings" => self.queue_call(command).await,
            _ => self.task_call(command).await,
        }
    }

    async fn signal(&self, signal: Signal) -> Arc<Notify> {
        self.signals.lock().await.entry(signal).or_default().clone()
    }

    async fn notify(&self, signal: Signal) -> Result<Value> {
        self.signal(signal).await.notify_one();
        Ok(Value::Null)
    }
}
