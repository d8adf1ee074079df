//! Semaphore: limits concurrency across processes to N. Each permit is a lock on one of N records.

use std::time::Duration;

use taskstore_api::{CallError, Lock, Records};

/// How long a crashed process keeps its permit.
const LEASE: Duration = Duration::from_secs(30);

/// Waits until one of `permits` permits is free.
async fn permit(records: &Records, permits: u32, name: &str) -> Result<Lock, CallError> {
    let mut watch = records.watch::<Option<()>>("permits/");
    loop {
        for number in 1..=permits {
            let key = format!("permits/{number}");
            let lock = records.try_lock(&key, name, LEASE, Duration::ZERO);
            if let Some(lock) = lock.await? {
                return Ok(lock);
            }
        }
        // The watch fires when a permit is released or its lease expires.
        watch.next().await?;
    }
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    let first = permit(&records, 2, "pod-1").await?;
    let _second = permit(&records, 2, "pod-2").await?;
    let third = permit(&records, 2, "pod-3");
    tokio::pin!(third);
    let early = tokio::time::timeout(Duration::from_millis(200), &mut third).await;
    assert!(early.is_err(), "there are two permits");
    first.release().await?;
    third.await.map(drop)
}
