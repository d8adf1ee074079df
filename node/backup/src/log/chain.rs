//! Decides where a chain of the shipped log starts: after the newest backup if this member's log still continues
//! it, else after a new backup.

use std::io;

use super::ship::{self, End, Source, end};
use crate::check::{CheckError, check};
use crate::error::{Access, Error};
use crate::layout::{Archive, BackupName};
use crate::list::complete;
use crate::manifest::{Creator, Manifest};
use crate::progress::ProgressReporter;
use crate::write::{BackupSpec, write};
use storage::snapshot::{Position, SnapshotHandle};
use storage::types::MemberId;

/// The end of the log in the bucket.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Tail {
    Nothing,
    /// Shipping continues from here.
    Open(End),
    /// The newest segment cannot be read with the available keys. The log reaches at least its first entry, and
    /// continues in a new chain.
    Unreadable(End),
}

/// Finds the end of the log in the bucket. With `skip_unreadable`, the caller no longer waits for a key, and an
/// unreadable segment is not an error. The newest segment probably starts at `near` or later.
pub async fn tail(archive: &Archive, near: u64, skip_unreadable: bool) -> Result<Tail, Error> {
    match end(archive, near).await {
        Err(error) if skip_unreadable && error.is_unreadable() => {
            tracing::warn!(%error, "cannot continue the shipped log");
            let index = ship::newest(archive, near).await?.unwrap_or_default();
            let at_least = Position { term: 0, index };
            Ok(Tail::Unreadable(End::of_backup(at_least, 0)))
        }
        end => Ok(end?.map_or(Tail::Nothing, Tail::Open)),
    }
}

/// The log position at which shipping starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Start {
    pub end: End,
    /// Whether a backup was made for this start.
    pub is_new: bool,
}

impl Start {
    fn after(end: End) -> Start {
        Start { end, is_new: false }
    }
}

#[derive(Debug, Clone)]
pub struct ChainBackup {
    pub by: Creator,
    pub now_ms: u64,
    /// Upload rate limit. If the entries after the backup are purged before the upload ends, another backup is needed.
    pub bytes_per_second_max: Option<u64>,
}

/// Returns a start after the newest complete backup, if the source still has the next entry. `ended` is the end of
/// the previous chain, if there was one.
pub async fn resume(
    archive: &Archive,
    ended: Option<End>,
    source: &impl Source,
) -> Result<Option<Start>, Error> {
    let complete = complete(archive).await?;
    resume_after(&complete, ended, source).await
}

async fn resume_after(
    complete: &[Manifest],
    ended: Option<End>,
    source: &impl Source,
) -> Result<Option<Start>, Error> {
    let ended_index = ended.map_or(0, |ended| ended.last.index);
    let newest = complete.last().map(end_of);
    let Some(newest) = newest.filter(|newest| newest.last.index >= ended_index) else {
        return Ok(None);
    };
    let next = source.committed(newest.last.index + 1, 0).await?;
    Ok(next.map(|_| Start::after(newest)))
}

/// Like `resume`, but if needed first writes a new backup from `take_snapshot`. Any member may call it again after any
/// failure.
pub async fn start(
    archive: &Archive,
    ended: Option<End>,
    source: &impl Source,
    chain_backup: ChainBackup,
    take_snapshot: impl AsyncFnOnce() -> io::Result<SnapshotHandle>,
) -> Result<Start, Error> {
    let complete = complete(archive).await?;
    if let Some(start) = resume_after(&complete, ended, source).await? {
        return Ok(start);
    }
    // A chain may consist of a backup without any segment.
    let ended = ended.or(complete.last().map(end_of));
    let name = BackupName::of_chain;
    back_up(archive, ended, &complete, chain_backup, name, take_snapshot).await
}

/// Starts a chain after a new backup, because a restore could not get from the newest one to `ended`.
pub async fn repair(
    archive: &Archive,
    ended: End,
    chain_backup: ChainBackup,
    take_snapshot: impl AsyncFnOnce() -> io::Result<SnapshotHandle>,
) -> Result<Start, Error> {
    let (complete, now_ms) = (complete(archive).await?, chain_backup.now_ms);
    let name = |index| BackupName::of_repair(index, now_ms);
    back_up(
        archive,
        Some(ended),
        &complete,
        chain_backup,
        name,
        take_snapshot,
    )
    .await
}

async fn back_up(
    archive: &Archive,
    ended: Option<End>,
    complete: &[Manifest],
    chain_backup: ChainBackup,
    name: impl FnOnce(u64) -> BackupName,
    take_snapshot: impl AsyncFnOnce() -> io::Result<SnapshotHandle>,
) -> Result<Start, Error> {
    check_permissions(archive, chain_backup.by.member_id).await?;
    let snapshot = take_snapshot().await?;
    if let Some(ended) = ended.filter(|ended| ended.last.index > snapshot.position().index) {
        let reason = format!("the bucket has entry {}", ended.last.index);
        return Err(Error::Behind(reason));
    }
    let spec = BackupSpec {
        name: name(snapshot.position().index),
        asked_by: None,
        previous: complete.last().map(Manifest::reference),
        created_at_ms: chain_backup.now_ms,
        created_by: chain_backup.by,
        bytes_per_second_max: chain_backup.bytes_per_second_max,
    };
    let manifest = write(archive, &snapshot, &spec, &ProgressReporter::default()).await?;
    // Another member may have started a chain while the backup was written. A second one beside it would be
    // useless.
    match end(archive, snapshot.position().index).await {
        Ok(Some(found)) if ended.is_none_or(|ended| found.last > ended.last) => {
            return Ok(Start::after(found));
        }
        Err(error) if !error.is_unreadable() => return Err(error),
        _ => {}
    }
    tracing::warn!(name = %manifest.name, "starting a new chain of the shipped log");
    Ok(Start {
        is_new: true,
        end: end_of(&manifest),
    })
}

/// Checks permissions before a whole snapshot is taken and uploaded in vain. Shipping deletes nothing, so the delete
/// permission is optional; without it, one small object per member stays in the bucket.
async fn check_permissions(archive: &Archive, member_id: MemberId) -> Result<(), Error> {
    match check(archive, &format!("member-{member_id}")).await {
        Ok(()) => Ok(()),
        Err(CheckError::Failed(error)) => Err(error),
        Err(CheckError::MissingPermission { missing, reason }) => match missing {
            Access::Delete => Ok(()),
            access => Err(Error::Forbidden {
                access,
                object: archive.name_of(&archive.dir()),
                reason,
            }),
        },
    }
}

fn end_of(backup: &Manifest) -> End {
    End::of_backup(backup.log_id, backup.wall_time_ms)
}
