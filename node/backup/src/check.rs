//! Checks a destination before the first backup. A small object is written, read, created a second time (which
//! must fail), listed and deleted. The result names the right that is missing. The encryption key must be there
//! too.

use object_store::path::Path;

use super::bucket::Created;
use super::error::{Access, Error};
use super::layout::Archive;

const CONTENT: &str = "A backup will be written here.\n";
const OTHER: &str = "This must never be seen.\n";

/// Why a destination is unfit for backups.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// A right is missing, or the store is unsuitable. A retry fails until somebody changes that.
    #[error("backups need the right to {missing}: {reason}")]
    Lacks { missing: Access, reason: String },
    /// The check itself failed: a field of the destination is wrong, or the store does not answer. Rights were not
    /// looked at.
    #[error(transparent)]
    Failed(Error),
}

/// Checks the destination. Leaves no object behind unless the deletion fails. `unique` distinguishes this check's
/// object from those of others.
pub async fn check(archive: &Archive, unique: &str) -> Result<(), Unfit> {
    archive.bucket.newest_key().await?;
    let canary = archive.folder().join(format!("check-{unique}"));
    let checked = try_all(archive, &canary).await;
    checked.map_err(|unfit| match unfit {
        // The error names the folder and not this check's object, so that the same trouble gives the same words each
        // time.
        Unfit::Failed(Error::Unavailable { access, reason, .. }) => {
            let folder = archive.name_of(&archive.folder());
            Unfit::Failed(Error::unavailable(access, folder, reason))
        }
        unfit => unfit,
    })
}

async fn try_all(archive: &Archive, canary: &Path) -> Result<(), Unfit> {
    let checked = write_and_read(archive, canary).await;
    let deleted = archive.bucket.delete(canary).await;
    checked?;
    deleted?;
    // Without the right to list, S3 answers "forbidden" for a missing object.
    match archive.bucket.get(canary, CONTENT.len() as u64).await {
        Err(Error::Missing { .. }) => Ok(()),
        Err(error) => Err(error.into()),
        Ok(_) => Err(lacks(Access::Delete, "a deleted object is still there")),
    }
}

async fn write_and_read(archive: &Archive, canary: &Path) -> Result<(), Unfit> {
    let bucket = &archive.bucket;
    bucket.put(canary, CONTENT.into()).await?;
    if bucket.get(canary, CONTENT.len() as u64).await? != CONTENT {
        return Err(lacks(Access::Read, "an object reads as something else"));
    }
    if bucket.create(canary, OTHER.into()).await? == Created::Now {
        let reason =
            "the store overwrites existing objects: it does not support conditional writes";
        return Err(lacks(Access::Create, reason));
    }
    bucket.folders(&archive.folder()).await?;
    Ok(())
}

fn lacks(missing: Access, reason: impl Into<String>) -> Unfit {
    Unfit::Lacks {
        missing,
        reason: reason.into(),
    }
}

impl From<Error> for Unfit {
    fn from(error: Error) -> Unfit {
        match error {
            Error::Forbidden { access, reason, .. } | Error::Unsupported { access, reason, .. } => {
                lacks(access, reason)
            }
            Error::Invalid { .. }
            | Error::Unavailable { .. }
            | Error::Behind(_)
            | Error::Local(_) => Unfit::Failed(error),
            // The object that was just written is not there, or is another one.
            error => lacks(Access::Read, error.to_string()),
        }
    }
}
