//! Leader election: when the leader stops or crashes, another process resumes from its progress.

use std::time::Duration;

use taskstore_api::{CallError, Records};

/// Failover time after the leader crashes.
const LEASE: Duration = Duration::from_secs(10);

/// Works through the phases of a long job as the leader. Returns the progress that it resumed from.
async fn lead(records: &Records, name: &str, stop_at: u32) -> Result<u32, CallError> {
    let lock = records.lock("leader", name, LEASE).await?;
    let saved = records.get::<Option<u32>>("leader").await?;
    let first = saved.and_then(|record| record.value).unwrap_or(0);
    for phase in first + 1..=stop_at {
        // Do the phase's work here. A deposed leader gets LEASE_LOST.
        let save = records.write().if_locked(&lock).put("leader", &phase);
        save.send().await?;
    }
    lock.release().await?;
    Ok(first)
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    let both = tokio::try_join!(lead(&records, "pod-1", 3), lead(&records, "pod-2", 3))?;
    assert!(both == (0, 3) || both == (3, 0), "{both:?}");
    Ok(())
}
