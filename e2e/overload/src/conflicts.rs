//! Transactions that large records block. The requests are small, but each outcome has the records' values.

use futures::future::join_all;
use serde_json::{Value, json};
use taskstore_api::v1;
use taskstore_api::v1::effect::Effect;

use crate::connections::post;
use crate::tenant::{HOUR_MS, Tenant, new_id, put};

const KEYS: [&str; 3] = ["large/a", "large/b", "large/c"];
/// All three fit into one outcome.
const VALUE_BYTES: usize = 1_000_000;

pub async fn put_large_records(tenant: &Tenant) {
    for key in KEYS {
        assert!(tenant.write([put(key.into(), VALUE_BYTES)]).await);
    }
}

/// Sends eight full batches at once. Each transaction requires that the large records do not exist.
pub async fn blocked_batches(tenant: &Tenant) {
    let conditions = KEYS.map(|key| json!({"record": {"key": key}}));
    let write = json!({"conditions": conditions, "effects": [{"put": {"key": "never"}}]});
    let send = |_| blocked_batch(tenant, &write, v1::bounds::WRITE_BATCH_WRITES_MAX);
    let too_large: usize = join_all((0..8).map(send)).await.into_iter().sum();
    assert!(too_large > 0, "no transaction met its conflict");
}

/// Holds a large record, and sends small batches of attempts to acquire it, one after another.
pub async fn contention(tenant: &Tenant) {
    let acquire = Effect::Acquire(v1::Acquire {
        key: KEYS[0].into(),
        lease_ms: HOUR_MS,
        ..Default::default()
    });
    assert!(tenant.write([acquire]).await);
    let write = json!({"effects": [{"acquire": {"key": KEYS[0]}}]});
    for _ in 0..64 {
        assert_eq!(blocked_batch(tenant, &write, 16).await, 16);
    }
    let read = tenant.call(v1::GetRecordsRequest {
        namespace: tenant.namespace.clone(),
        keys: vec![KEYS[0].into()],
        ..Default::default()
    });
    let lease = v1::Lease {
        namespace: tenant.namespace.clone(),
        key: KEYS[0].into(),
        lease_token: read.await.records[0].lease_token,
        ..Default::default()
    };
    let release = v1::ReleaseRequest {
        lease: Some(lease),
        ..Default::default()
    };
    tenant.call(release).await;
}

/// Returns how many transactions had a conflict that is too large for a batch. The others must be retryable.
async fn blocked_batch(tenant: &Tenant, write: &Value, count: usize) -> usize {
    let mut writes = vec![write.clone(); count];
    for write in &mut writes {
        write["request_id"] = new_id().into();
    }
    let path = format!("/v1/namespaces/{}/records:batch", tenant.namespace);
    let body = json!({"writes": writes}).to_string();
    let (status, response) = post(tenant, &path, "", &body).await;
    assert_eq!(status, 200, "{response}");
    let results = response["results"].as_array().unwrap();
    let with = |reason: &str| {
        let results = results.iter();
        results.filter(|it| it["error"]["reason"] == reason).count()
    };
    assert_eq!(with("TOO_LARGE") + with("QUOTA"), count, "{response}");
    with("TOO_LARGE")
}
