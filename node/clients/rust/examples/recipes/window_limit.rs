//! Fixed-window rate limit: N calls per minute for each caller, shared by all processes.

use std::time::Duration;

use taskstore_api::{CallError, Records};

const WINDOW: Duration = Duration::from_secs(60);

/// Counts a call unless the limit is reached. The first call starts the window.
async fn is_allowed(records: &Records, caller: &str, limit: i64) -> Result<bool, CallError> {
    let key = format!("calls/{caller}");
    let counted = records.write().add_up_to(&key, 1, limit, Some(WINDOW));
    Ok(counted.try_send().await?.done)
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    for _ in 0..10 {
        assert!(is_allowed(&records, "192.0.2.7", 10).await?);
    }
    assert!(!is_allowed(&records, "192.0.2.7", 10).await?);
    assert!(is_allowed(&records, "192.0.2.8", 10).await?);
    Ok(())
}
