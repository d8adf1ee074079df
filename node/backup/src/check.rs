//! Checks a destination before the first backup. A canary object is written, read, created again (which must fail),
//! listed and deleted, and the result names the missing permission. The encryption key must also be present.

use object_store::path::Path;

use crate::bucket::Created;
use crate::error::{Access, Error};
use crate::layout::Archive;

const CONTENT: &str = "A backup will be written here.\n";
const OTHER: &str = "This must never be seen.\n";

#[derive(Debug, thiserror::Error)]
pub enum CheckError {
    /// A permission is missing, or the object store lacks a feature. Retries fail until that is fixed.
    #[error("backups need permission to {missing}: {reason}")]
    MissingPermission { missing: Access, reason: String },
    /// Permissions could not be checked: a field of the destination is invalid, or the object store is unreachable.
    #[error(transparent)]
    Failed(Error),
}

/// Leaves no object behind unless the delete fails. `unique` distinguishes the canary from those of concurrent checks.
pub async fn check(archive: &Archive, unique: &str) -> Result<(), CheckError> {
    archive.bucket.newest_key().await?;
    let canary = archive.dir().join(format!("check-{unique}"));
    let checked = try_all(archive, &canary).await;
    checked.map_err(|error| match error {
        // Name the directory instead of the canary, so that the same problem always gives the same message.
        CheckError::Failed(Error::Unavailable { access, reason, .. }) => {
            let dir = archive.name_of(&archive.dir());
            CheckError::Failed(Error::unavailable(access, dir, reason))
        }
        error => error,
    })
}

async fn try_all(archive: &Archive, canary: &Path) -> Result<(), CheckError> {
    let checked = write_and_read(archive, canary).await;
    let deleted = archive.bucket.delete(canary).await;
    checked?;
    deleted?;
    // Without permission to list, S3 responds with "forbidden" for a missing object.
    match archive.bucket.get(canary, CONTENT.len() as u64).await {
        Err(Error::Missing { .. }) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(lacks(Access::Delete, "a deleted object still exists")),
    }
}

async fn write_and_read(archive: &Archive, canary: &Path) -> Result<(), CheckError> {
    let bucket = &archive.bucket;
    bucket.put(canary, CONTENT.into()).await?;
    if bucket.get(canary, CONTENT.len() as u64).await? != CONTENT {
        return Err(lacks(
            Access::Read,
            "an object reads back with different content",
        ));
    }
    if bucket.create(canary, OTHER.into()).await? == Created::Now {
        let reason =
            "the object store overwrites existing objects: it does not support conditional writes";
        return Err(lacks(Access::Create, reason));
    }
    bucket.dirs(&archive.dir()).await?;
    Ok(())
}

fn lacks(missing: Access, reason: impl Into<String>) -> CheckError {
    let reason = reason.into();
    CheckError::MissingPermission { missing, reason }
}

impl From<Error> for CheckError {
    fn from(error: Error) -> CheckError {
        match error {
            Error::Forbidden { access, reason, .. } | Error::Unsupported { access, reason, .. } => {
                lacks(access, reason)
            }
            Error::Invalid { .. }
            | Error::Unavailable { .. }
            | Error::Behind(_)
            | Error::Local(_) => CheckError::Failed(error),
            // The object that was just written is missing or different.
            error => lacks(Access::Read, error.to_string()),
        }
    }
}
