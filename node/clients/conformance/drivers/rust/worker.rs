//! The worker, whose handler follows a script.

use std::sync::Arc;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Value, json};
use taskstore_api::{Failure, Outcome, Worker, v1};
use tokio::runtime::Handle;
use tokio::signal::unix::{SignalKind, signal};
use tokio::task::block_in_place;

use crate::protocol::{Command, Result, Script, describe, emit};
use crate::{Driver, Signal};

#[derive(Deserialize)]
struct Typed {
    #[serde(rename = "n")]
    _n: i64,
}

/// Reports a cancellation, which in Rust is the drop of the handler's future.
struct ReportOnDrop<'a>(&'a str);

impl Drop for ReportOnDrop<'_> {
    fn drop(&mut self) {
        emit(json!({"event": "cancelled", "id": self.0}));
    }
}

impl Driver {
    pub async fn work(self: &Arc<Self>, command: Command) -> Result<Value> {
        let worker = Worker {
            client: self.client.clone(),
            namespace: self.namespace.clone(),
            queues: vec![command.queue.clone()],
            parallel: command.concurrency,
            lease_ms: command.lease_ms,
            wait_ms: 10_000,
            name: "driver".to_owned(),
        };
        let grace = Duration::from_millis(command.grace_ms);
        let (driver, command) = (self.clone(), Arc::new(command));
        let handler = move |task| driver.clone().handle(command.clone(), task);
        let mut terminate = signal(SignalKind::terminate())?;
        let stop = async move {
            terminate.recv().await;
        };
        worker.serve(handler, stop, grace).await;
        Ok(Value::Null)
    }

    async fn handle(
        self: Arc<Self>,
        command: Arc<Command>,
        task: v1::Task,
    ) -> std::result::Result<Outcome, Failure> {
        if command.typed {
            serde_json::from_slice::<Typed>(&task.payload)?;
        }
        let script = &command.scripts[&task.kind];
        let finish = self.signal(Signal::Finish(task.id.clone())).await;
        let mut started = describe(&task);
        started["event"] = "started".into();
        emit(started);
        let cancellable = ReportOnDrop(&task.id);
        if script.sleep_ms > 0 {
            tokio::time::sleep(Duration::from_millis(script.sleep_ms)).await;
        }
        if script.block_ms > 0 {
            block_in_place(|| std::thread::sleep(Duration::from_millis(script.block_ms)));
        }
        match script.hold.as_str() {
            "cancellable" => finish.notified().await,
            "stubborn" => block_in_place(|| Handle::current().block_on(finish.notified())),
            _ => {}
        }
        std::mem::forget(cancellable);
        end(script, task)
    }
}

fn end(script: &Script, task: v1::Task) -> std::result::Result<Outcome, Failure> {
    match script.then.as_str() {
        "" | "echo" => Ok(Outcome::Complete(task.payload)),
        "token" => Ok(Outcome::Complete(
            format!("\"{}\"", task.lease_token).into(),
        )),
        "release" => Ok(Outcome::Release(Duration::from_millis(script.delay_ms))),
        "panic" => panic!("{}", script.message),
        then => Err(Failure {
            error: script.message.clone(),
            retry_after_ms: (then == "retry").then_some(script.delay_ms),
            discard: then == "discard",
        }),
    }
}
