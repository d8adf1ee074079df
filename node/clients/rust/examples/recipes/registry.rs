//! Registry: each process shows where it is, and vanishes from the list soon after it dies.

use std::time::Duration;

use taskstore_api::{CallError, Lock, Records};

/// How long a process that has died stays on the list.
const LEASE: Duration = Duration::from_secs(10);

/// Puts an address on the list for as long as the returned lock is kept. Returns `None` if it is on the list.
async fn register(records: &Records, address: &str) -> Result<Option<Lock>, CallError> {
    let key = format!("search/{address}");
    records.register(&key, address, LEASE, LEASE).await
}

async fn addresses(records: &Records) -> Result<Vec<String>, CallError> {
    let found = records.list::<Option<()>>("search/").await?;
    Ok(found.into_iter().map(|record| record.holder).collect())
}

pub async fn show(records: Records) -> Result<(), CallError> {
    let first = register(&records, "10.0.0.1:80").await?;
    let _second = register(&records, "10.0.0.2:80").await?;
    assert_eq!(addresses(&records).await?, ["10.0.0.1:80", "10.0.0.2:80"]);
    if let Some(lock) = first {
        lock.release().await?;
    }
    assert_eq!(addresses(&records).await?, ["10.0.0.2:80"]);
    Ok(())
}
