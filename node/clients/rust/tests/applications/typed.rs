//! Tests typed queues and their handlers.

use std::time::Duration;

use taskstore_api::testing::{self, Recorder};
use taskstore_api::{Context, Failure, Outcome, Router, TypedQueue, Worker, v1};

fn queue<P>(kind: &str) -> TypedQueue<P> {
    TypedQueue::new("shop", "mail").with_defaults(|task| task.kind = kind.into())
}

async fn double(number: u32, context: Context) -> Result<u32, Failure> {
    context.progress("x".repeat(number as usize))?;
    Ok(2 * number)
}

#[tokio::test]
async fn the_options_of_a_call_override_the_defaults() {
    let recorder = Recorder::default();
    let client = recorder.client();
    let welcome = queue::<u32>("welcome").with_defaults(|task| task.priority = 5);
    let created = welcome.create(&client, &1).await.unwrap();
    let urgent = welcome.create_with(&client, &2, |task| task.priority = 0);
    urgent.await.unwrap();
    let tasks = recorder.tasks(&welcome);
    assert_eq!((tasks[0].priority, tasks[1].priority), (5, 0));
    assert_eq!(tasks[0].id, created.id);
}

#[tokio::test]
async fn a_recorder_takes_batches_and_rejects_other_calls() {
    let recorder = Recorder::default();
    let client = recorder.client();
    let (welcome, bounce) = (queue::<u32>("welcome"), queue::<u32>("bounce"));
    for queue in ["mail", "other"] {
        let batch = v1::CreateBatchRequest {
            namespace: "shop".into(),
            queue: queue.into(),
            tasks: vec![welcome.task(&1).unwrap(), bounce.task(&2).unwrap()],
        };
        assert_eq!(client.create_batch(batch).await.unwrap().results.len(), 2);
    }
    assert_eq!(recorder.payloads(&bounce), [2]);
    assert_eq!(recorder.payloads(&queue::<u32>("")), [1, 2]);
    let error = client.cancel(Default::default()).await.unwrap_err();
    assert!(error.message.contains("Cancel needs a store"), "{error}");
}

#[test]
fn a_payload_that_no_worker_could_read_is_rejected() {
    let error = queue("").task(&f64::NAN).unwrap_err();
    assert_eq!(error.reason(), "INVALID_FIELD");
}

#[tokio::test]
async fn an_empty_payload_is_valid_only_for_a_type_that_allows_null() {
    let router = Router::new()
        .route(&queue("number"), double)
        .route(&queue(""), async |(): (), _| Ok(()));
    let mut task = testing::task(&queue("number"), &1);
    task.payload.clear();
    let outcome = testing::run(&router, task.clone()).await.outcome;
    assert!(outcome.unwrap_err().error.starts_with("invalid payload"));
    task.kind = "unit".into();
    testing::run(&router, task).await.outcome.unwrap();
}

#[tokio::test]
async fn a_handler_returns_json_and_reports_progress_up_to_its_limit() {
    let router = Router::new().route(&queue(""), double);
    let handled = testing::run(&router, testing::task(&queue(""), &4_096)).await;
    assert_eq!(handled.outcome, Ok(Outcome::Complete("8192".into())));
    assert_eq!(handled.progress.len(), 4_096);
    let handled = testing::run(&router, testing::task(&queue(""), &4_097)).await;
    let error = "TOO_LARGE: progress must be at most 4096 bytes, got 4097";
    assert_eq!(handled.outcome, Err(Failure::new(error)));
}

#[test]
fn a_failure_keeps_the_causes_of_its_error() {
    #[derive(Debug, thiserror::Error)]
    #[error("cannot send")]
    struct SendError(#[source] std::io::Error);

    let failure = Failure::from(SendError(std::io::Error::other("no route")));
    assert_eq!(failure.error, "cannot send: no route");
}

#[test]
#[should_panic(expected = r#"queue "mail" has two handlers for kind "a""#)]
fn a_kind_has_one_handler() {
    Router::new()
        .route(&queue("a"), double)
        .route(&queue("a"), double);
}

#[test]
#[should_panic(expected = "in its worker's namespace")]
fn a_worker_rejects_a_queue_of_another_namespace() {
    let router = Router::new().route(&queue(""), double);
    let worker = Worker::new(Recorder::default().client(), "other");
    drop(worker.dispatch(router, async {}, Duration::ZERO));
}
