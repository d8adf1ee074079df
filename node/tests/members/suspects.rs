//! Tests how tasks that have crashed their workers are handed out.

use taskstore_api::v1;

use crate::support::{Store, claim, create, stats};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_idle_worker_gets_the_suspect_that_a_busy_one_cannot_take() {
    let store = Store::start();
    store.done(&[
        "queue",
        "set",
        "mail",
        "--namespace",
        "shop",
        "--backoff-max",
        "1ms",
    ]);
    let client = store.client();
    let claim_by = |worker: &str, lease_ms| {
        let request = v1::ClaimRequest {
            worker: worker.into(),
            lease_ms,
            ..claim(30_000)
        };
        let client = client.clone();
        tokio::spawn(async move { client.claim(request).await.unwrap().tasks.len() })
    };
    for id in ["a", "b"] {
        client.create(create(id)).await.unwrap();
    }
    for crashes in [2, 4] {
        let both = v1::ClaimRequest {
            max_tasks: 2,
            lease_ms: 100,
            ..claim(0)
        };
        assert_eq!(client.claim(both).await.unwrap().tasks.len(), 2);
        while !matches!(stats(&client).await, it if it.lease_expirations_total == crashes && it.available == 2)
        {
        }
    }
    assert_eq!(claim_by("busy", 600_000).await.unwrap(), 1);
    let _older = claim_by("busy", 0);
    // The older poll has deferred the other suspect.
    while stats(&client).await.retryable == 0 {}
    assert_eq!(claim_by("idle", 0).await.unwrap(), 1);
}
