//! Many consumers wait for large tasks, and all get them at once. None sends a claim id, so a response that a member
//! drops is lost.

use std::cell::RefCell;
use std::collections::HashSet;

use futures::future::join_all;
use serde_json::{Value, json};
use taskstore_api::v1;

use crate::connections::post;
use crate::tenant::{HOUR_MS, Tenant, task};

pub const CONSUMERS: usize = 150;
const BATCH: usize = 10;
const PAYLOAD_BYTES: usize = 100_000;

pub async fn sqs_burst(tenant: &Tenant, are_waiting: impl AsyncFn()) {
    let path = format!("/{}", tenant.namespace);
    let sqs = async |action: &str, body: Value| {
        let header = format!("x-amz-target: AmazonSQS.{action}\r\n");
        loop {
            match post(tenant, &path, &header, &body.to_string()).await {
                (200, response) => return response,
                (_, error) => assert!(error.to_string().contains("Throttled"), "{error}"),
            }
        }
    };
    sqs("CreateQueue", json!({"QueueName": "sqs-burst-dead"})).await;
    let dead = format!("arn:aws:sqs:us-east-1:{}:sqs-burst-dead", tenant.namespace);
    let policy = json!({"deadLetterTargetArn": dead, "maxReceiveCount": 1}).to_string();
    let attributes = json!({"RedrivePolicy": policy, "VisibilityTimeout": "3600"});
    sqs(
        "CreateQueue",
        json!({"QueueName": "sqs-burst", "Attributes": attributes}),
    )
    .await;
    let receive =
        json!({"QueueUrl": "sqs-burst", "MaxNumberOfMessages": BATCH, "WaitTimeSeconds": 5});
    burst(tenant, "sqs-burst", are_waiting, async || {
        let mut response = sqs("ReceiveMessage", receive.clone()).await;
        ids(response["Messages"].take(), "/MessageId")
    })
    .await;
    assert_eq!(tenant.stats("sqs-burst-dead").await.available, 0);
}

pub async fn http_burst(tenant: &Tenant, are_waiting: impl AsyncFn()) {
    let path = format!(
        "/v1/namespaces/{}/queues/burst/tasks:claim",
        tenant.namespace
    );
    let claim = json!({"max_tasks": BATCH, "wait_ms": 5_000, "lease_ms": HOUR_MS}).to_string();
    burst(tenant, "burst", are_waiting, async || {
        let (status, mut response) = post(tenant, &path, "", &claim).await;
        assert_eq!(status, 200, "{response}");
        ids(response["tasks"].take(), "/task/id")
    })
    .await;
}

fn ids(list: Value, pointer: &str) -> Vec<String> {
    let items = list.as_array().into_iter().flatten();
    Vec::from_iter(items.map(|it| it.pointer(pointer).unwrap().to_string()))
}

/// `are_waiting` waits until all consumers are in a long poll. `receive` returns the ids of the tasks that it gets.
async fn burst(
    tenant: &Tenant,
    queue: &str,
    are_waiting: impl AsyncFn(),
    receive: impl AsyncFn() -> Vec<String>,
) {
    let (namespace, name) = (|| tenant.namespace.clone(), || queue.to_owned());
    let pause = v1::PauseQueueRequest {
        namespace: namespace(),
        queue: name(),
    };
    tenant.call(pause).await;
    for _ in 0..CONSUMERS {
        let tasks = (0..BATCH).map(|_| task(PAYLOAD_BYTES));
        assert!(tenant.create(queue, tasks.collect()).await);
    }
    let received = RefCell::new(HashSet::new());
    let consume = async |_| {
        while tenant.stats(queue).await.available > 0 {
            for id in receive().await {
                assert!(received.borrow_mut().insert(id), "a task arrived twice");
            }
        }
    };
    let resume = async {
        are_waiting().await;
        tenant
            .call(v1::ResumeQueueRequest {
                namespace: namespace(),
                queue: name(),
            })
            .await;
    };
    tokio::join!(join_all((0..CONSUMERS).map(consume)), resume);
    assert_eq!(received.borrow().len(), CONSUMERS * BATCH);
}
