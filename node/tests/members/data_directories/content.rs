//! What each archive holds. The checks do not depend on the date, so they only count finished tasks, which expire.

use state::model::{Feature, Level};
use taskstore_api::{Records, v1};

use super::fan_out;
use crate::support::{Cluster, claim, complete, create_with, get, lease_of};

const TASKS: usize = 240;
/// Tasks go to these queues in turn. Completed ones leave gaps in the payload files.
const QUEUES: [&str; 4] = ["waiting", "running", "failed", "completed"];

/// Each task's id, queue and payload. The first payload is empty.
fn tasks() -> impl Iterator<Item = (String, &'static str, Vec<u8>)> {
    (0..TASKS).map(|number| {
        let id = format!("t{number}");
        let payload = id.repeat(number * 37 % 1_000).into();
        (id, QUEUES[number % QUEUES.len()], payload)
    })
}

pub async fn write(cluster: &Cluster, level: Level) {
    let client = cluster.client(&[0]);
    if level.has(Feature::Records) {
        Records::new(client.clone(), "shop")
            .put("key", "value")
            .await
            .unwrap();
    }
    if level.has(Feature::Budgets) {
        let quotas = vec![v1::Quota {
            namespaces: vec!["shop".into()],
            memory_bytes: 1 << 30,
            storage_bytes: 0,
        }];
        let mut admin = cluster.admin(0).await;
        admin
            .set_quotas(v1::SetQuotasRequest { quotas })
            .await
            .unwrap();
    }
    if level.has(Feature::Workflows) {
        write_workflow(cluster).await;
    }
    if level.has(Feature::FanOut) {
        fan_out::write(cluster, "in-snapshot").await;
    }
    let mut unfinished = None;
    for (number, (id, queue, payload)) in tasks().enumerate() {
        if number % 16 == 8 {
            cluster.snapshot(0).await.unwrap();
        }
        let create = v1::CreateRequest {
            queue: queue.into(),
            ..create_with(&id, payload)
        };
        client.create(create).await.unwrap();
        if queue == "waiting" {
            continue;
        }
        let claim = v1::ClaimRequest {
            queues: vec![queue.into()],
            lease_ms: 3_600_000,
            ..claim(0)
        };
        let lease = lease_of(client.claim(claim).await.unwrap().tasks.remove(0));
        if queue == "failed" {
            let fail = v1::FailRequest {
                lease: Some(lease),
                error: id,
                retry_after_ms: Some(3_600_000),
                discard: false,
            };
            client.fail(fail).await.unwrap();
        } else if queue == "completed" {
            // Completes the previous one, which may be in a snapshot by now.
            if let Some(lease) = unfinished.replace(lease) {
                client.complete(complete(lease)).await.unwrap();
            }
        }
    }
    client
        .complete(complete(unfinished.unwrap()))
        .await
        .unwrap();
    // An empty queue would be removed, with its counters.
    let create = v1::CreateRequest {
        queue: "completed".into(),
        ..create_with("last", Vec::new())
    };
    client.create(create).await.unwrap();
    if level.has(Feature::FanOut) {
        fan_out::write(cluster, "in-log").await;
    }
}

/// The last step waits for the first, which runs in a group with a rate limit.
async fn write_workflow(cluster: &Cluster) {
    let client = cluster.client(&[0]);
    let settings = v1::SetQueueRequest {
        namespace: "shop".into(),
        queue: "steps".into(),
        settings: Some(v1::QueueSettings {
            group_rate_limit: 5,
            group_rate_period_ms: 3_600_000,
            keep_payloads: true,
            ..Default::default()
        }),
    };
    client.call(settings).await.unwrap();
    let steps = [("ship", ""), ("charge", "ship")].map(|(id, parent)| v1::NewTask {
        id: id.into(),
        parent: parent.into(),
        group: "customer".into(),
        needs_success: parent.is_empty(),
        ..Default::default()
    });
    let create = v1::CreateBatchRequest {
        namespace: "shop".into(),
        queue: "steps".into(),
        tasks: steps.into(),
    };
    client.call(create).await.unwrap();
    let claim = v1::ClaimRequest {
        queues: vec!["steps".into()],
        lease_ms: 3_600_000,
        worker: "worker-1".into(),
        ..claim(0)
    };
    assert_eq!(client.claim(claim).await.unwrap().tasks.len(), 1);
}

pub async fn check(cluster: &Cluster, index: usize, level: Level) {
    let client = cluster.client(&[index]);
    for (id, queue, payload) in tasks().filter(|(_, queue, _)| *queue != "completed") {
        let task = client.get(get(&id)).await.unwrap();
        assert!(task.queue == queue && task.payload == payload, "{task:?}");
        match queue {
            "waiting" => assert_eq!(task.state(), v1::TaskState::Available),
            "running" => assert_eq!(task.state(), v1::TaskState::Running),
            _ => assert_eq!(task.error, id),
        }
    }
    let request = v1::QueueStatsRequest {
        namespace: "shop".into(),
        queue: "completed".into(),
        ..Default::default()
    };
    let stats = client.queue_stats(request).await.unwrap();
    assert_eq!(
        (stats.completed_total as usize, stats.available),
        (TASKS / QUEUES.len(), 1)
    );
    if level.has(Feature::Workflows) {
        let last = client.get(get("ship")).await.unwrap();
        assert!(
            last.needs_success && last.state() == v1::TaskState::Pending,
            "{last:?}"
        );
        let first = client.get(get("charge")).await.unwrap();
        assert!(
            first.started_ms > 0 && first.worker == "worker-1",
            "{first:?}"
        );
    }
    if level.has(Feature::WorkflowStatus) {
        let request = v1::GetWorkflowRequest {
            namespace: "shop".into(),
            id: "charge".into(),
            ..Default::default()
        };
        let workflow = client.call(request).await.unwrap();
        assert_eq!(workflow.status(), v1::WorkflowStatus::Running);
    }
    if level.has(Feature::FanOut) {
        fan_out::check(&client, "in-snapshot").await;
        fan_out::check(&client, "in-log").await;
    }
    if level.has(Feature::Records) {
        let record = Records::new(client, "shop")
            .get::<String>("key")
            .await
            .unwrap();
        assert_eq!(record.unwrap().value, "value");
    }
    if level.has(Feature::Budgets) {
        let has_quota = |it: &v1::CapacityStatus| it.quota_patterns == 1;
        cluster
            .until(index, |status| {
                status.capacity.as_ref().is_some_and(has_quota)
            })
            .await;
    }
}
