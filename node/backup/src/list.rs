//! Lists what a bucket holds: lineages, and the backups of one lineage.

use futures::{StreamExt, TryStreamExt};
use object_store::path::Path;

use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::{Archive, BackupName, lineage};
use crate::manifest::Manifest;
use crate::verify::read_manifest;
use limits::BACKUP_MANIFESTS_IN_FLIGHT;

/// One name in a lineage's directory of backups.
#[derive(Debug)]
pub struct Listed {
    pub name: BackupName,
    pub state: State,
}

#[derive(Debug)]
pub enum State {
    /// The backup has a valid manifest. Its list of parts is omitted here to save memory.
    Complete(Box<Manifest>),
    /// There is no manifest, because it was never written or the deletion was interrupted. This is not a backup.
    Unfinished {
        /// When an object was last written there.
        modified_ms: u64,
    },
    /// The manifest is damaged or inaccessible, for example because it was archived. Retention never deletes such a
    /// backup.
    Unreadable(Error),
}

/// Returns the archive of each lineage in the bucket, sorted by lineage.
pub async fn archives(bucket: &Bucket) -> Result<Vec<Archive>, Error> {
    let mut found = Vec::new();
    for cluster_id in bucket.dirs(&Path::default()).await? {
        for archive in incarnations(bucket, &cluster_id).await? {
            // In a `file://` destination, earlier versions left the empty directory of a check.
            if !archive.bucket.dirs(&archive.dir()).await?.is_empty() {
                found.push(archive);
            }
        }
    }
    found.sort_by(|one, other| one.lineage.cmp(&other.lineage));
    Ok(found)
}

/// Returns the archive of each incarnation of a store, latest first.
pub async fn incarnations(bucket: &Bucket, cluster_id: &str) -> Result<Vec<Archive>, Error> {
    let archive = |name: String| {
        let lineage = lineage(cluster_id, name.parse().ok()?).ok()?;
        let bucket = bucket.clone();
        Some(Archive { bucket, lineage })
    };
    let names = bucket.dirs(&Path::from(cluster_id)).await?;
    let mut all = Vec::from_iter(names.into_iter().filter_map(archive));
    all.sort_by_key(|archive| std::cmp::Reverse(archive.lineage.incarnation));
    Ok(all)
}

/// Returns a lineage's backups by log index, oldest first, with unreadable and unfinished ones last. A transient
/// failure to read a manifest is an error, not a missing backup.
pub async fn backups(archive: &Archive) -> Result<Vec<Listed>, Error> {
    let names = archive.bucket.dirs(&archive.backups()).await?;
    let names: Vec<BackupName> = names
        .iter()
        .filter_map(|name| BackupName::parse(name).ok())
        .collect();
    let mut listed: Vec<Listed> = futures::stream::iter(names)
        .map(|name| look(archive, name))
        .buffered(BACKUP_MANIFESTS_IN_FLIGHT)
        .try_filter_map(|listed| async { Ok(listed) })
        .try_collect()
        .await?;
    listed.sort_by_key(|listed| match &listed.state {
        State::Complete(manifest) => (0, manifest.log_id.index, manifest.created_at_ms),
        State::Unreadable(_) => (1, 0, 0),
        State::Unfinished { .. } => (2, 0, 0),
    });
    Ok(listed)
}

/// Returns the complete backups of a lineage, oldest first.
pub async fn complete(archive: &Archive) -> Result<Vec<Manifest>, Error> {
    let listed = backups(archive).await?.into_iter();
    let complete = listed.filter_map(|listed| match listed.state {
        State::Complete(manifest) => Some(*manifest),
        _ => None,
    });
    Ok(complete.collect())
}

/// Returns `None` if the backup was deleted after it was listed.
async fn look(archive: &Archive, name: BackupName) -> Result<Option<Listed>, Error> {
    let state = match read_manifest(archive, &name).await {
        Ok(manifest) => State::Complete(Box::new(Manifest {
            parts: Vec::new(),
            ..manifest
        })),
        Err(Error::Missing { .. }) => match written_ms(archive, &name).await? {
            Some(modified_ms) => State::Unfinished { modified_ms },
            None => return Ok(None),
        },
        Err(error) if error.is_final_or_forbidden() => State::Unreadable(error),
        Err(error) => return Err(error),
    };
    Ok(Some(Listed { name, state }))
}

/// Returns when the last object of the backup was written, by the bucket's clock.
pub async fn written_ms(archive: &Archive, name: &BackupName) -> Result<Option<u64>, Error> {
    let objects = archive.bucket.objects(&archive.backup(name)).await?;
    Ok(objects.iter().map(|found| found.modified_ms).max())
}
