//! Workloads that fill a namespace. Each has its own queues and keys, so that they can also run together.

use futures::future::join_all;
use futures::{StreamExt, stream};
use serde_json::json;
use taskstore_api::v1;
use taskstore_api::v1::effect::Effect;
use taskstore_api::v1::settle::Action;

use crate::connections::post;
use crate::tenant::{
    BALLAST_BYTES, HOUR_MS, MIB, Tenant, complete, create_in, fail, filler, new_id, put, task,
};

pub const PAYLOADS: &str = "payloads";
pub const FAN_IN: &str = "fan-in";
pub const FAILURES: &str = "failures";
pub const PROGRESS: &str = "progress";
pub const RESULT_BYTES: usize = 64 << 10;
const RESULTS_PER_BATCH: u32 = 40;
const UNTIL_FULL: usize = usize::MAX;

fn padded_id(bytes: usize) -> String {
    format!("{:x<bytes$}", new_id())
}

pub async fn producers(tenant: &Tenant, count: usize) {
    let produce = async |_| {
        let own = tenant.connect(&tenant.endpoints);
        while own.create(PAYLOADS, vec![task(MIB)]).await {}
    };
    join_all((0..count).map(produce)).await;
}

/// Each request has the largest body, and nearly the largest payloads.
pub async fn large_json(tenant: &Tenant) {
    let payload = format!("[{}0]", "0,".repeat(500_000));
    let path = format!("/v1/namespaces/{}/queues/{PAYLOADS}", tenant.namespace);
    let send = async |_| {
        let tasks = [(); 3].map(|()| format!(r#"{{"id":"{}","json":{payload}}}"#, new_id()));
        let mut body = format!(r#"{{"tasks":[{}]}}"#, tasks.join(","));
        body += &" ".repeat(8 * MIB - body.len());
        let (status, response) = post(tenant, &format!("{path}/tasks:batch"), "", &body).await;
        if status == 429 {
            let problem = |field| response[field].as_str().unwrap();
            return tenant.rejected(problem("reason"), problem("detail"));
        }
        assert_eq!(status, 200, "{response}");
        for item in response["results"].as_array().unwrap() {
            let error = |field| item["error"][field].as_str().unwrap();
            match item["created"]["id"].as_str() {
                Some(id) => tenant.ledger.borrow_mut().created(id.into(), payload.len()),
                None => tenant.rejected(error("reason"), error("message")),
            }
        }
    };
    join_all((0..24).map(send)).await;
}

pub async fn fan_in(tenant: &Tenant) {
    let parent = task(0);
    let child = || v1::NewTask {
        parent: parent.id.clone(),
        ..task(0)
    };
    let first = [("parents", parent.clone()), (FAN_IN, child())];
    assert!(tenant.write(first.map(|it| create_in(it.0, it.1))).await);
    tenant.fill(FAN_IN, 9_999, child).await;
    let handle = async |leases: &[v1::Lease]| {
        let rejected = tenant.try_settle(leases, |it| complete(it, RESULT_BYTES));
        let rejected = rejected.await;
        tenant.ledger.borrow_mut().awaited_results += (leases.len() - rejected.len()) as u64;
        tenant.settle(&rejected, |it| fail(it, 10, true)).await;
    };
    tenant.work(FAN_IN, RESULTS_PER_BATCH, handle).await;
}

pub async fn unawaited_results(tenant: &Tenant) {
    tenant.fill("results", 4_400, || task(0)).await;
    let action = |lease: &v1::Lease| complete(lease, RESULT_BYTES);
    let handle = async |leases: &[v1::Lease]| tenant.settle(leases, action).await;
    tenant.work("results", RESULTS_PER_BATCH, handle).await;
}

pub async fn failures(tenant: &Tenant) {
    tenant.fill(FAILURES, UNTIL_FULL, || task(0)).await;
    let action = |lease: &v1::Lease| fail(lease, 4_096, lease.id.ends_with('0'));
    let handle = async |leases: &[v1::Lease]| tenant.settle(leases, action).await;
    tenant.work(FAILURES, 500, handle).await;
}

pub async fn progress(tenant: &Tenant) {
    tenant.fill(PROGRESS, UNTIL_FULL, || task(0)).await;
    let report = |lease: &v1::Lease| {
        Action::Extend(v1::ExtendRequest {
            lease: Some(lease.clone()),
            lease_ms: HOUR_MS,
            progress: "p".repeat(4_096),
        })
    };
    let handle = async |leases: &[v1::Lease]| {
        tenant.settle(leases, report).await;
        // The progress remains for the next attempt.
        tenant.settle(leases, |it| fail(it, 10, false)).await;
    };
    tenant.work(PROGRESS, 500, handle).await;
}

pub async fn single_leases(tenant: &Tenant) {
    tenant.fill("leases", UNTIL_FULL, || task(0)).await;
    let hoard = async |_| {
        let mut leases = Vec::new();
        while let Some(lease) = tenant.claim("leases", 1).await.pop() {
            leases.push(lease);
        }
        leases
    };
    let leases = join_all((0..128).map(hoard)).await.concat();
    assert!(tenant.is_disturbed || !leases.is_empty());
    tenant.settle(&leases, |it| complete(it, 0)).await;
}

pub async fn small_tasks(tenant: &Tenant) {
    tenant.fill("small", UNTIL_FULL, || task(0)).await;
}

pub async fn longest_texts(tenant: &Tenant) {
    let longest = || v1::NewTask {
        id: padded_id(128),
        kind: padded_id(128),
        content_type: padded_id(128),
        unique_key: padded_id(128),
        group: padded_id(128),
        labels: (0..8).map(|_| padded_id(128)).collect(),
        ..Default::default()
    };
    tenant.fill("texts", UNTIL_FULL, longest).await;
}

pub async fn queues(tenant: &Tenant) {
    loop {
        let tasks = Vec::from_iter((0..500).map(|_| task(0)));
        let in_own_queue = |task| create_in(&padded_id(63), task);
        if !tenant.write(tasks.iter().cloned().map(in_own_queue)).await {
            return;
        }
        for task in tasks {
            tenant.ledger.borrow_mut().delete_later(&task.id);
        }
    }
}

/// The first schedules tick every second.
pub async fn schedules(tenant: &Tenant) {
    let schedule = |number: usize| v1::SetScheduleRequest {
        namespace: tenant.namespace.clone(),
        name: format!("schedule-{number}"),
        queue: "scheduled".into(),
        every_ms: if number < 10 { 1_000 } else { HOUR_MS },
        task: Some(v1::NewTask {
            payload: filler(64 << 10),
            ..Default::default()
        }),
        ..Default::default()
    };
    for number in 0.. {
        match tenant.grow(schedule(number)).await {
            Some(schedule) => tenant.ledger.borrow_mut().schedules.push(schedule.name),
            None => return,
        }
    }
}

/// Fills the namespace with records, deletes them and fills it again, so that tombstones must give way.
pub async fn records(tenant: &Tenant) {
    let record = |_| put(tenant.new_key("flood/", 500), 100);
    while tenant.write((0..500).map(record)).await {}
    tenant.delete_records(&tenant.keys("flood/")).await;
    while tenant.write((0..500).map(record)).await {}
}

/// Replaces all ballast. It does not grow, so even a full namespace must accept it.
pub async fn overwrites(tenant: &Tenant) {
    let overwrite = async |keys: &[String]| {
        let puts = keys.iter().map(|key| put(key.clone(), BALLAST_BYTES));
        assert!(tenant.write(puts).await, "an overwrite was rejected");
    };
    let keys = tenant.keys("ballast/");
    let batches = stream::iter(keys.chunks(4));
    batches.for_each_concurrent(4, overwrite).await;
}

/// A namespace without room for another record still accepts transactions that do not grow.
pub async fn counters(tenant: &Tenant) {
    const START: i64 = 1_000_000;
    let add = |by| {
        [Effect::Add(v1::Add {
            key: "counter".into(),
            by,
            ..Default::default()
        })]
    };
    assert!(tenant.write(add(START)).await);
    assert!(tenant.write([put("shrinks".into(), 100_000)]).await);
    for bytes in [BALLAST_BYTES, 16 << 10, 1 << 10] {
        while tenant.write([put(new_id(), bytes)]).await {}
    }
    let increment = async |_| assert!(tenant.write(add(1)).await, "an add was rejected");
    let increments = stream::iter(0..5_000);
    increments.for_each_concurrent(64, increment).await;
    assert!(tenant.write([put("shrinks".into(), 1)]).await);
    let read = tenant.call(v1::GetRecordsRequest {
        namespace: tenant.namespace.clone(),
        keys: vec!["counter".into()],
        ..Default::default()
    });
    assert_eq!(read.await.records[0].value, (START + 5_000).to_string());
}

/// As Celery's workers do, these store each result in a record. The first has the largest size.
pub async fn celery_results(tenant: &Tenant) {
    tenant.fill("celery", UNTIL_FULL, || task(0)).await;
    let mut sizes = [MIB].into_iter().chain(std::iter::repeat(200));
    let handle = async |leases: &[v1::Lease]| {
        let result = |bytes| put(tenant.new_key("celery-task-meta-", 36), bytes);
        let results = Vec::from_iter(sizes.by_ref().take(leases.len()).map(result));
        assert!(results.is_empty() || tenant.write(results).await || tenant.is_disturbed);
        tenant.settle(leases, |it| complete(it, 0)).await;
    };
    tenant.work("celery", 500, handle).await;
}

/// Moves messages to a dead-letter queue and back, in a full namespace.
pub async fn sqs_redrive(tenant: &Tenant) {
    const MESSAGES: u64 = 20;
    let path = format!("/{}", tenant.namespace);
    let sqs = async |action: &str, body: serde_json::Value| {
        let header = format!("x-amz-target: AmazonSQS.{action}\r\n");
        let (status, response) = post(tenant, &path, &header, &body.to_string()).await;
        assert_eq!(status, 200, "{action}: {response}");
    };
    let dead = format!("arn:aws:sqs:us-east-1:{}:sqs-dead", tenant.namespace);
    let policy = json!({"deadLetterTargetArn": dead, "maxReceiveCount": 1}).to_string();
    sqs("CreateQueue", json!({"QueueName": "sqs-dead"})).await;
    let source = json!({"QueueName": "sqs", "Attributes": {"RedrivePolicy": policy}});
    sqs("CreateQueue", source).await;
    for _ in 0..MESSAGES {
        let message = json!({"QueueUrl": "sqs", "MessageBody": "m".repeat(100_000)});
        sqs("SendMessage", message).await;
    }
    tenant.fill("beside-sqs", UNTIL_FULL, || task(0)).await;
    while tenant.stats("sqs-dead").await.available < MESSAGES {
        let receive = json!({"QueueUrl": "sqs", "VisibilityTimeout": 0, "WaitTimeSeconds": 1});
        sqs("ReceiveMessage", receive).await;
    }
    sqs("StartMessageMoveTask", json!({"SourceArn": dead})).await;
    while tenant.stats("sqs").await.available < MESSAGES {
        tokio::time::sleep(cluster::POLL_INTERVAL).await;
    }
    // Each move completes a task. Those in the source queue have an error from their expired lease, and a client
    // cannot count its eviction once the task is evicted too.
    let delete = v1::ActRequest {
        namespace: tenant.namespace.clone(),
        action: v1::Action::Delete.into(),
        filter: Some(v1::Filter {
            queue: "sqs".into(),
            states: vec![v1::TaskState::Completed.into()],
            ..Default::default()
        }),
        ..Default::default()
    };
    assert_eq!(tenant.call(delete).await.tasks, MESSAGES);
    tenant.ledger.borrow_mut().completed += MESSAGES;
}
