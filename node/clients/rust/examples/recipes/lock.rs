//! Distributed lock: mutual exclusion for a resource outside the store.

use std::cell::Cell;
use std::time::Duration;

use taskstore_api::{CallError, Records};

/// How long a crashed process keeps the lock.
const LEASE: Duration = Duration::from_secs(30);

/// Runs `work` under a lock, and cancels it if the lock is lost. `work` gets the fencing token, which increases with
/// each holder, so the resource can reject a stale holder's requests.
async fn locked<T>(
    records: &Records,
    name: &str,
    work: impl AsyncFnOnce(u64) -> T,
) -> Result<Option<T>, CallError> {
    let lock = records.lock(name, "billing", LEASE).await?;
    let done = tokio::select! {
        done = work(lock.token()) => Some(done),
        () = lock.lost() => None,
    };
    lock.release().await?;
    Ok(done)
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    let sum = Cell::new(0);
    let add_one = async |_token: u64| {
        let before = sum.get();
        tokio::task::yield_now().await; // Without the lock others would read the same sum here.
        sum.set(before + 1);
    };
    let adds = (0..10).map(|_| locked(&records, "sum", add_one));
    futures::future::try_join_all(adds).await?;
    assert_eq!(sum.get(), 10);
    Ok(())
}
