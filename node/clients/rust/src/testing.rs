//! Helpers for testing handlers and producers without a store.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tonic::Status;

use crate::typed_queue::decode;
use crate::{
    CallError, Context, Failure, Method, Outcome, Router, TaskStoreClient, TypedQueue, locked, v1,
};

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
    let new = queue.task(payload).expect("invalid payload");
    v1::Task {
        namespace: queue.namespace.clone(),
        queue: queue.name.clone(),
        id: host::time_ordered_uuid().to_string(),
        kind: new.kind,
        payload: new.payload,
        content_type: new.content_type,
        priority: new.priority,
        attempts_max: new.attempts_max,
        group: new.group,
        labels: new.labels,
        run_ms_max: new.run_ms_max,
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
        outcome: router.handle(context).await,
        progress: state.progress(),
    }
}

/// Records the tasks that a producer creates. It neither checks the store's limits nor deduplicates.
#[derive(Debug, Clone, Default)]
pub struct Recorder(Arc<Mutex<Vec<v1::CreateRequest>>>);

impl Recorder {
    /// Returns a client that records `create` and `create_batch`. Its other calls fail.
    pub fn client(&self) -> TaskStoreClient {
        TaskStoreClient::new(Vec::new(), Some(self.clone()))
    }

    /// Returns the tasks of a queue in creation order. If the queue has a kind, returns only those of that kind.
    pub fn tasks<P>(&self, queue: &TypedQueue<P>) -> Vec<v1::NewTask> {
        let kind = &queue.defaults.kind;
        locked(&self.0)
            .iter()
            .filter(|it| it.namespace == queue.namespace && it.queue == queue.name)
            .filter_map(|it| it.task.clone())
            .filter(|task| kind.is_empty() || task.kind == *kind)
            .collect()
    }

    /// Returns the payloads of [`tasks`](Self::tasks). Panics if one is not a `P`.
    pub fn payloads<P: DeserializeOwned>(&self, queue: &TypedQueue<P>) -> Vec<P> {
        let payload = |task: &v1::NewTask| decode(&task.payload).expect("invalid payload");
        self.tasks(queue).iter().map(payload).collect()
    }

    pub(crate) fn call<Q: Method>(&self, request: &Q) -> Result<Q::Answer, CallError> {
        let response = self.respond(Q::PATH, &request.encode_to_vec())?;
        Ok(message(&response))
    }

    fn respond(&self, path: &str, request: &[u8]) -> Result<Vec<u8>, Status> {
        match path {
            v1::CreateRequest::PATH => Ok(self.record(message(request)).encode_to_vec()),
            v1::CreateBatchRequest::PATH => {
                let batch: v1::CreateBatchRequest = message(request);
                let record = |task| {
                    let created = self.record(v1::CreateRequest {
                        namespace: batch.namespace.clone(),
                        queue: batch.queue.clone(),
                        task: Some(task),
                    });
                    let result = Some(v1::create_result::Result::Created(created));
                    v1::CreateResult { result }
                };
                let results = batch.tasks.into_iter().map(record).collect();
                Ok(v1::CreateBatchResponse { results }.encode_to_vec())
            }
            _ => Err(Status::unimplemented(format!(
                "a Recorder only creates tasks; {path} needs a store"
            ))),
        }
    }

    fn record(&self, request: v1::CreateRequest) -> v1::CreateResponse {
        let id = request.task.as_ref().map(|task| task.id.clone());
        let mut requests = locked(&self.0);
        requests.push(request);
        v1::CreateResponse {
            id: id.unwrap_or_default(),
            revision: requests.len() as u64,
            existed: false,
        }
    }
}

fn message<M: Message + Default>(encoded: &[u8]) -> M {
    M::decode(encoded).expect("the method's path determines its types")
}
