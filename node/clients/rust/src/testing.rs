//! Helpers for testing handlers and producers without a store.

mod recorder;

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use self::recorder::Recorder;
use crate::{Context, Failure, Outcome, Router, TypedQueue, v1};

/// How a handler ended.
#[derive(Debug)]
#[non_exhaustive]
pub struct Handled {
    pub outcome: Result<Outcome, Failure>,
    /// The last progress that it reported.
    pub progress: String,
}

/// Returns a task in its first attempt, for [`run`]. Panics if the payload is invalid.
pub fn task<P: Serialize + DeserializeOwned>(queue: &TypedQueue<P>, payload: &P) -> v1::Task {
    let mut new = queue.task(payload).expect("invalid payload");
    new.id = host::time_ordered_uuid().to_string();
    running(&queue.namespace, &queue.name, new)
}

fn running(namespace: &str, queue: &str, new: v1::NewTask) -> v1::Task {
    v1::Task {
        namespace: namespace.into(),
        queue: queue.into(),
        id: new.id,
        kind: new.kind,
        payload: new.payload,
        content_type: new.content_type,
        priority: new.priority,
        max_attempts: new.max_attempts,
        group: new.group,
        parent: new.parent,
        needs_success: new.needs_success,
        cleanup: new.cleanup,
        always: new.always,
        waits_with: new.waits_with,
        labels: new.labels,
        timeout_ms: new.timeout_ms,
        state: v1::TaskState::Running.into(),
        attempts: 1,
        ..Default::default()
    }
}

/// Routes a task to its handler, and runs that to its end.
pub async fn run(router: &Router, task: v1::Task) -> Handled {
    let context = Context::new(task, Duration::ZERO);
    let state = context.state.clone();
    Handled {
        outcome: state.outcome(router.handle(context).await),
        progress: state.progress(),
    }
}

/// Runs all recorded tasks, and those that they create, in the order of their workflows. Each gets one attempt, without
/// its delay, and is dead-lettered unless it completes. Read the outcomes through [`Recorder::client`].
pub async fn run_all(router: &Router, recorder: &Recorder) {
    while let Some((slot, task)) = recorder.next() {
        recorder.settle(slot, run(router, task).await.outcome);
    }
}
