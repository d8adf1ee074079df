//! Election: one process leads. When it stops or dies, another one goes on where it was.

use std::time::Duration;

use taskstore_api::{CallError, Records};

/// How long nobody leads after a leader has died.
const LEASE: Duration = Duration::from_secs(10);

/// Goes through the phases of some long work while this process leads. Returns the phase at which it began.
async fn lead(records: &Records, name: &str, stop_at: u32) -> Result<u32, CallError> {
    let lock = records.lock("leader", name, LEASE).await?;
    let noted = records.get::<Option<u32>>("leader").await?;
    let first = noted.and_then(|record| record.value).unwrap_or(0);
    for phase in first + 1..=stop_at {
        // The work of the phase goes here. A leader that was replaced gets LEASE_LOST.
        let note = records.write().if_locked(&lock).put("leader", &phase);
        note.send().await?;
    }
    lock.release().await?;
    Ok(first)
}

pub async fn show(records: Records) -> Result<(), CallError> {
    let both = tokio::try_join!(lead(&records, "pod-1", 3), lead(&records, "pod-2", 3))?;
    assert!(both == (0, 3) || both == (3, 0), "{both:?}");
    Ok(())
}
