//! The heartbeat shows that a store is alive, and how far its log was shipped. The end of the log could not otherwise
//! be told from the loss of its last segments.

use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::layout::Archive;
use limits::BACKUP_CLAIM_BYTES_MAX;

#[derive(Debug, Serialize, Deserialize)]
pub struct Heartbeat {
    /// Differs at each write.
    pub id: String,
    /// The last log index that the bucket had.
    pub shipped: u64,
}

pub async fn write(archive: &Archive, shipped: u64) -> Result<(), Error> {
    let id = host::random_uuid().to_string();
    let json = serde_json::to_vec(&Heartbeat { id, shipped }).expect("a heartbeat is valid JSON");
    archive.bucket.put(&archive.heartbeat(), json.into()).await
}

pub async fn read(archive: &Archive) -> Result<Option<Heartbeat>, Error> {
    let content = archive
        .bucket
        .find(&archive.heartbeat(), BACKUP_CLAIM_BYTES_MAX)
        .await?;
    // Earlier versions wrote only the id.
    Ok(content.map(|content| {
        serde_json::from_slice(&content).unwrap_or_else(|_| Heartbeat {
            id: String::from_utf8_lossy(&content).into(),
            shipped: 0,
        })
    }))
}

/// Returns the last log index that was reported as shipped, or 0.
pub async fn shipped(archive: &Archive) -> Result<u64, Error> {
    Ok(read(archive).await?.map_or(0, |it| it.shipped))
}

/// Fails if the bucket's log ends before the index that was reported as shipped.
pub fn require_shipped(archive: &Archive, last_index: u64, shipped: u64) -> Result<(), Error> {
    if last_index >= shipped {
        return Ok(());
    }
    let segment = archive.segment_name(last_index + 1);
    let object =
        format!("the log was shipped up to entry {shipped}, but ends at {last_index}: {segment}");
    Err(Error::Missing { object })
}
