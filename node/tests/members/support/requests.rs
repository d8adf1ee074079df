//! Requests for the queue `mail` in the namespace `shop`.

use taskstore_api::{TaskStoreClient, v1};

pub fn create(id: &str) -> v1::CreateRequest {
    create_with(id, "work".into())
}

pub fn create_with(id: &str, payload: Vec<u8>) -> v1::CreateRequest {
    let task = v1::NewTask {
        id: id.into(),
        payload: payload.into(),
        ..Default::default()
    };
    v1::CreateRequest {
        namespace: "shop".into(),
        queue: "mail".into(),
        task: Some(task),
    }
}

pub fn create_in(namespace: &str, id: &str) -> v1::CreateRequest {
    v1::CreateRequest {
        namespace: namespace.into(),
        ..create(id)
    }
}

/// Triggers a bug of the faulty binary. The task's id is `planted`.
pub fn plant(fault: &str) -> v1::CreateRequest {
    let mut request = create("planted");
    request.task.as_mut().unwrap().kind = format!("plant-{fault}");
    request
}

pub fn get(id: &str) -> v1::GetRequest {
    v1::GetRequest {
        namespace: "shop".into(),
        id: id.into(),
        view: v1::View::Full.into(),
        ..Default::default()
    }
}

pub fn claim(wait_ms: u64) -> v1::ClaimRequest {
    v1::ClaimRequest {
        namespace: "shop".into(),
        queues: vec!["mail".into()],
        max_tasks: 1,
        wait_ms,
        ..Default::default()
    }
}

pub fn complete(lease: v1::Lease) -> v1::CompleteRequest {
    v1::CompleteRequest {
        lease: Some(lease),
        result: "sent".into(),
    }
}

pub fn lease_of(claimed: v1::ClaimedTask) -> v1::Lease {
    let task = claimed.task.unwrap();
    v1::Lease {
        namespace: task.namespace,
        id: task.id,
        lease_token: claimed.lease_token,
        ..Default::default()
    }
}

pub async fn claim_one(client: &TaskStoreClient) -> v1::Lease {
    claim_for(client, 0).await
}

pub async fn claim_for(client: &TaskStoreClient, lease_ms: u64) -> v1::Lease {
    let request = v1::ClaimRequest {
        lease_ms,
        ..claim(30_000)
    };
    lease_of(client.claim(request).await.unwrap().tasks.remove(0))
}

/// Claims a task and completes it.
pub async fn complete_one(client: &TaskStoreClient) {
    let lease = claim_one(client).await;
    client.complete(complete(lease)).await.unwrap();
}

pub async fn stats(client: &TaskStoreClient) -> v1::QueueStatsResponse {
    let request = v1::QueueStatsRequest {
        namespace: "shop".into(),
        queue: "mail".into(),
        ..Default::default()
    };
    client.queue_stats(request).await.unwrap()
}

/// Returns how many tasks were created and completed.
pub async fn totals(client: &TaskStoreClient) -> (u64, u64) {
    let stats = stats(client).await;
    (stats.created_total, stats.completed_total)
}
