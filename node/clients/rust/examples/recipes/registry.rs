//! Service discovery: each process registers its address, which disappears soon after the process dies.

use std::time::Duration;

use taskstore_api::{CallError, Lock, Records};

/// How long a crashed process stays registered.
const LEASE: Duration = Duration::from_secs(10);

/// Registers an address until the returned lock is dropped. Returns `None` if it is already registered.
async fn register(records: &Records, address: &str) -> Result<Option<Lock>, CallError> {
    let key = format!("search/{address}");
    records.register(&key, address, LEASE, LEASE).await
}

async fn addresses(records: &Records) -> Result<Vec<String>, CallError> {
    let found = records.list::<Option<()>>("search/").await?;
    Ok(found.into_iter().map(|record| record.holder).collect())
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    let first = register(&records, "10.0.0.1:80").await?;
    let _second = register(&records, "10.0.0.2:80").await?;
    assert_eq!(addresses(&records).await?, ["10.0.0.1:80", "10.0.0.2:80"]);
    if let Some(lock) = first {
        lock.release().await?;
    }
    assert_eq!(addresses(&records).await?, ["10.0.0.2:80"]);
    Ok(())
}
