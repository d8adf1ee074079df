//! Tests that a trace propagates from a producer through its tasks to those that their workers create.

use opentelemetry::Context;
use opentelemetry::trace::{
    FutureExt, SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState,
};
use taskstore_api::Worker;
use tokio::sync::mpsc;

use crate::support::{Store, create};

#[tokio::test(flavor = "multi_thread")]
async fn a_task_and_the_one_that_its_worker_creates_share_a_trace() {
    let store = Store::start();
    let client = store.client();
    let (trace, span) = (TraceId::from(7), SpanId::from(9));
    let state = TraceState::default();
    let here = SpanContext::new(trace, span, TraceFlags::SAMPLED, false, state);
    let producer = Context::new().with_remote_span_context(here);
    let order = client.create(create("order"));
    order.with_context(producer).await.unwrap();

    let (seen, mut tasks) = mpsc::unbounded_channel();
    let worker = Worker {
        client: client.clone(),
        namespace: "shop".into(),
        queues: vec!["mail".into()],
        parallel: 1,
        lease_ms: 0,
        wait_ms: 1_000,
        name: "clerk".into(),
    };
    let handler = move |task: taskstore_api::v1::Task| {
        let (client, seen) = (client.clone(), seen.clone());
        async move {
            if task.id == "order" {
                client.create(create("invoice")).await?;
            }
            seen.send((task.id, task.traceparent)).unwrap();
            Ok("done".into())
        }
    };
    let mut both = Vec::new();
    let stop = async {
        both.push(tasks.recv().await.unwrap());
        both.push(tasks.recv().await.unwrap());
    };
    worker.run(handler, stop).await;
    assert_eq!(both[0].0, "order");
    assert_eq!(both[0].1, format!("00-{trace}-{span}-01"));
    assert_eq!(both[1].0, "invoice");
    assert!(both[1].1.starts_with(&format!("00-{trace}-")), "{both:?}");
}
