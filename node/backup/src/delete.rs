//! Deletes backups, by name or by retention policy.
//!
//! The manifest is deleted first, so an interrupted delete leaves only parts, which are not listed as a backup. The
//! reverse order would leave a manifest without parts, which only a restore would notice. Deleting again finishes the
//! job.

use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::list::{Listed, State, backups};
use crate::log::ship;
use crate::restore::reservations::reading_since_ms;
use crate::retention::{Candidate, RetentionPolicy, expendable, expendable_segments};
use crate::tombstone;
use crate::verify::read_manifest;
use limits::{BACKUP_SEGMENTS_DELETED_MAX, BACKUP_SEGMENTS_KNOWN_MAX, RESTORE_MS_MAX};

/// Deletes everything under this name, even if the backup is damaged or unfinished. A complete backup leaves a
/// tombstone.
pub async fn delete(archive: &Archive, name: &BackupName) -> Result<(), Error> {
    match read_manifest(archive, name).await {
        Ok(manifest) => tombstone::write(archive, &manifest).await?,
        // Without a readable manifest there is no tombstone.
        Err(error) if error.is_final_or_forbidden() => {}
        Err(error) => return Err(error),
    }
    archive.bucket.delete(&archive.manifest(name)).await?;
    let dir = archive.backup(name);
    let found = archive.bucket.objects(&dir).await?;
    let paths = found.into_iter().map(|found| found.path).collect();
    archive.bucket.delete_all(paths).await?;
    archive.bucket.delete_directories(&dir).await;
    Ok(())
}

/// The result of applying retention to a lineage.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Pruned {
    pub deleted: Vec<BackupName>,
    pub kept: Vec<BackupName>,
    /// Some deletes were deferred because a restore may be reading.
    pub is_put_off: bool,
}

/// Deletes the backups that retention does not keep, oldest first, then the log segments that no backup needs. Deletes
/// nothing while a restore may be reading. Only the bucket can show that, because the restore may run in another
/// Kubernetes cluster.
pub async fn prune(
    archive: &Archive,
    policy: &RetentionPolicy,
    now_ms: u64,
) -> Result<Pruned, Error> {
    let listed = backups(archive).await?;
    delete_leftover_directories(archive, &listed).await?;
    let candidates: Vec<Candidate> = listed.iter().filter_map(candidate).collect();
    let mut deleted = Vec::new();
    let mut is_put_off = may_be_read(archive, now_ms).await?;
    for name in deletable(archive, &listed, &candidates, policy, now_ms).await? {
        if is_put_off {
            break;
        }
        delete(archive, name).await?;
        deleted.push(name.clone());
        is_put_off = may_be_read(archive, now_ms).await?;
    }
    let kept = listed
        .iter()
        .filter(|listed| !deleted.contains(&listed.name));
    if !is_put_off {
        prune_log(archive, kept.clone()).await?;
    }
    let kept = kept.map(|listed| listed.name.clone()).collect();
    Ok(Pruned {
        deleted,
        kept,
        is_put_off,
    })
}

/// Deletes the empty directories that earlier versions left when they deleted a backup.
async fn delete_leftover_directories(archive: &Archive, listed: &[Listed]) -> Result<(), Error> {
    if !archive.bucket.has_empty_directories {
        return Ok(());
    }
    let dirs = archive.bucket.dirs(&archive.backups()).await?;
    let is_left = |name: &&String| listed.iter().all(|listed| listed.name.as_str() != *name);
    for name in dirs.iter().filter(is_left) {
        let dir = archive.backups().join(name.as_str());
        archive.bucket.delete_directories(&dir).await;
    }
    Ok(())
}

async fn may_be_read(archive: &Archive, now_ms: u64) -> Result<bool, Error> {
    let reading = reading_since_ms(&archive.bucket, &archive.lineage.cluster_id).await?;
    Ok(reading.is_some_and(|began_ms| now_ms < began_ms.saturating_add(RESTORE_MS_MAX)))
}

/// Returns the backups that may be deleted. After a gap in the log, only the backup at the start of the new chain
/// reaches the points in time up to the next backup, so it is kept as long as any older backup is. An unreadable backup
/// is treated as the oldest.
async fn deletable<'a>(
    archive: &Archive,
    listed: &[Listed],
    candidates: &'a [Candidate],
    policy: &RetentionPolicy,
    now_ms: u64,
) -> Result<Vec<&'a BackupName>, Error> {
    let expendable = expendable(candidates, policy, now_ms);
    let kept = candidates
        .iter()
        .filter(|backup| backup.is_complete && !expendable.contains(backup));
    let unreadable = listed
        .iter()
        .filter(|listed| matches!(listed.state, State::Unreadable(_)));
    let oldest = kept
        .map(|backup| backup.index)
        .chain(unreadable.map(|_| 0))
        .min();
    let oldest = oldest.unwrap_or(u64::MAX);
    let mut deletable = Vec::new();
    for backup in expendable {
        let is_link =
            backup.index > oldest && ship::starts_chain(archive, backup.index + 1).await?;
        if !is_link {
            deletable.push(&backup.name);
        }
    }
    Ok(deletable)
}

/// Deletes the log segments that no backup needs. Keeps them all if there is no backup, or if one is unreadable and its
/// needs are unknown.
async fn prune_log(archive: &Archive, kept: impl Iterator<Item = &Listed>) -> Result<(), Error> {
    let mut oldest = u64::MAX;
    for listed in kept {
        match &listed.state {
            State::Complete(manifest) => oldest = oldest.min(manifest.log_id.index),
            State::Unreadable(_) => return Ok(()),
            State::Unfinished { .. } => {}
        }
    }
    if oldest == u64::MAX {
        return Ok(());
    }
    // Segments beyond this limit are deleted on the next run.
    let first_indexes = ship::first_indexes(archive, 0, BACKUP_SEGMENTS_KNOWN_MAX).await?;
    for some in expendable_segments(&first_indexes, oldest).chunks(BACKUP_SEGMENTS_DELETED_MAX) {
        let paths = some.iter().map(|index| archive.segment(*index));
        archive.bucket.delete_all(paths.collect()).await?;
    }
    Ok(())
}

fn candidate(listed: &Listed) -> Option<Candidate> {
    let (index, at_ms, is_complete) = match &listed.state {
        State::Complete(manifest) => {
            let at_ms = manifest.created_at_ms.max(manifest.wall_time_ms);
            (manifest.log_id.index, at_ms, true)
        }
        State::Unfinished { modified_ms } => (0, *modified_ms, false),
        State::Unreadable(_) => return None,
    };
    Some(Candidate {
        name: listed.name.clone(),
        index,
        at_ms,
        is_complete,
    })
}
