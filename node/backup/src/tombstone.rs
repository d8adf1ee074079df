//! Tombstones for deleted backups. Without them a tool could request a deleted backup again, and its name would
//! silently refer to a later state.
//!
//! Generated names need no tombstone, because they identify their state: scheduled backups contain the minute, and
//! chain backups the log index.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::manifest::Manifest;

const BYTES_MAX: u64 = 4 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Tombstone {
    /// The time of the state in the backup.
    wall_time_ms: u64,
}

pub async fn write(archive: &Archive, manifest: &Manifest) -> Result<(), Error> {
    let name = &manifest.name;
    if name.begins_chain() || name.is_scheduled(&archive.lineage) {
        return Ok(());
    }
    let tombstone = Tombstone {
        wall_time_ms: manifest.wall_time_ms,
    };
    let text = serde_json::to_vec(&tombstone).map_err(std::io::Error::other)?;
    let path = archive.deleted(name);
    archive.bucket.put(&path, text.into()).await
}

/// Fails if a backup of this name was deleted.
pub async fn check_name_is_free(archive: &Archive, name: &BackupName) -> Result<(), Error> {
    let found = match archive.bucket.get(&archive.deleted(name), BYTES_MAX).await {
        Ok(found) => found,
        Err(Error::Missing { .. }) => return Ok(()),
        Err(error) => return Err(error),
    };
    let tombstone: Option<Tombstone> = serde_json::from_slice(&found).ok();
    let at = tombstone.and_then(|tombstone| i64::try_from(tombstone.wall_time_ms).ok());
    let at = at.and_then(|at| Timestamp::from_millisecond(at).ok());
    let at = at.map(|at| at.strftime("%Y-%m-%dT%H:%M:%SZ"));
    let state = at.map_or(String::new(), |at| format!(" (state as of {at})"));
    Err(Error::Taken {
        object: archive.name_of(&archive.backup(name)),
        reason: format!(
            "a backup with this name{state} was deleted, and its name cannot be reused; choose another name"
        ),
    })
}
