//! Routes tasks to handlers by queue and kind.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::context::ReleaseReason;
use super::{Context, Failure, Outcome};
use crate::typed_queue::{TypedQueue, decode};

/// How long a task waits for a worker that knows its kind, before that counts as a failure.
const UNKNOWN_KIND_WAIT: Duration = Duration::from_secs(3_600);

type Work = Pin<Box<dyn Future<Output = Result<Outcome, Failure>> + Send>>;
type Handler = Box<dyn Fn(Context) -> Work + Send + Sync>;

/// The handlers of [`Worker::dispatch`](crate::Worker::dispatch). A handler without a kind is its queue's fallback. A
/// task without a handler is released for an hour, so that a newer worker can take it, and then fails its attempts.
#[derive(Default)]
pub struct Router {
    /// By queue, then by kind.
    handlers: BTreeMap<String, BTreeMap<String, Handler>>,
    /// In the order in which they were added.
    pub(super) queues: Vec<String>,
    /// Those of the typed queues.
    pub(super) namespaces: Vec<String>,
}

impl Router {
    pub fn new() -> Router {
        Router::default()
    }

    /// Adds the handler of a typed queue. Its result is stored as JSON. Panics if the kind already has a handler.
    pub fn route<P, R, H, F>(mut self, queue: &TypedQueue<P>, handler: H) -> Router
    where
        P: DeserializeOwned,
        R: Serialize,
        H: Fn(P, Context) -> F + Send + Sync + 'static,
        F: Future<Output = Result<R, Failure>> + Send + 'static,
    {
        self.namespaces.push(queue.namespace.clone());
        self.route_raw(&queue.name, &queue.defaults.kind, move |context| {
            let work = decode(&context.task.payload).map(|payload| handler(payload, context));
            async move {
                let work =
                    work.map_err(|error| Failure::new(format!("invalid payload: {error}")))?;
                let result = serde_json::to_vec(&work.await?).map_err(|error| Failure {
                    // A retry would repeat the finished work, and fail again.
                    discard: true,
                    ..Failure::new(format!("cannot serialize the result as JSON: {error}"))
                })?;
                Ok(Outcome::Complete(result.into()))
            }
        })
    }

    /// Like [`route`](Self::route), but the handler works with bytes and can release its task.
    pub fn route_raw<H, F>(mut self, queue: &str, kind: &str, handler: H) -> Router
    where
        H: Fn(Context) -> F + Send + Sync + 'static,
        F: Future<Output = Result<Outcome, Failure>> + Send + 'static,
    {
        let kinds = self.handlers.entry(queue.to_owned()).or_default();
        if kinds.is_empty() {
            self.queues.push(queue.to_owned());
        }
        let handler: Handler = Box::new(move |context| Box::pin(handler(context)));
        let is_new = kinds.insert(kind.to_owned(), handler).is_none();
        assert!(is_new, "queue {queue:?} has two handlers for kind {kind:?}");
        self
    }

    pub(crate) fn handle(&self, context: Context) -> Work {
        let (kinds, kind) = (self.handlers.get(&context.task.queue), &context.task.kind);
        match kinds.and_then(|kinds| kinds.get(kind).or_else(|| kinds.get(""))) {
            Some(handler) => handler(context),
            None => Box::pin(std::future::ready(unhandled(&context))),
        }
    }
}

fn unhandled(Context { task, state }: &Context) -> Result<Outcome, Failure> {
    let message = format!("no handler for kind {:?}", task.kind);
    // An earlier attempt has used up the wait.
    if task.attempts > 1 && task.error == message {
        return Err(Failure::new(message));
    }
    state.set_release(ReleaseReason::Unhandled);
    let waited = Duration::from_millis(task.unhandled_ms());
    if waited >= UNKNOWN_KIND_WAIT {
        return Err(Failure::new(message));
    }
    tracing::warn!(
        id = task.id,
        queue = task.queue,
        "{message}; the task waits for another worker"
    );
    Ok(Outcome::Release(
        (waited / 10).clamp(Duration::from_secs(1), Duration::from_secs(60)),
    ))
}
