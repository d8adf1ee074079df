//! The restore test: restores a backup to a scratch volume and compares the result. Unlike verification, it proves that
//! backup and log together reproduce the store's state.
//!
//! ```text
//! previous backup ─▶ + log up to the newest backup ─▶ must match its state hash and task count
//! newest backup   ─▶ + log to its end              ─▶ a volume with what a restore would give now
//! ```

use std::fs;
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;

use crate::error::Error;
use crate::layout::{Archive, BackupName};
use crate::list::{State, backups};
use crate::log::replay::RecoveryTarget;
use crate::manifest::Manifest;
use crate::progress::ProgressReporter;
use crate::restore::{RestoreSource, RestoreSummary, restore};
use limits::LOG_BUDGET_BYTES_MIN;
use storage::identity::{Identity, Lineage, Volume};
use storage::log::Geometry;
use storage::rewrite::Successor;
use storage::types::{MemberId, MemberName};

const VOLUME: &str = "volume";

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct RestoreTestReport {
    /// The state that a restore would give now.
    pub restorable: RestoreSummary,
    /// The previous backup, if replaying the log from it reproduced the newest one.
    pub compared: Option<BackupName>,
    /// The missing log segment that prevented the comparison. This is normal if the log is not shipped or a new chain
    /// had to start.
    pub gap: Option<String>,
}

/// Needs as much memory as a member with this state, and space for a member's volume in `directory`, which is left
/// empty. An error names the object concerned.
pub async fn test_restore(
    archive: &Archive,
    directory: &Path,
    reporter: &ProgressReporter,
) -> Result<RestoreTestReport, Error> {
    let wanted = |backup, upto| RestoreSource {
        lineage: archive.lineage.clone(),
        backup,
        upto,
    };
    let latest = wanted(None, RecoveryTarget::Latest);
    let restored = restore(&archive.bucket, &latest, directory, reporter).await?;
    let (restorable, newest) = (restored.facts.clone(), restored.backup.clone());
    let root = directory.join(VOLUME);
    let volume = Arc::new(Volume::open(&root)?);
    let settled = restored
        .settle(&volume, scratch_member(&archive.lineage))
        .await;
    fs::remove_dir_all(root)?;
    settled?;
    let mut report = RestoreTestReport {
        restorable,
        compared: None,
        gap: None,
    };
    let Some(before) = newest_before(archive, &newest).await? else {
        return Ok(report);
    };
    let from_before = wanted(
        Some(before.name.clone()),
        RecoveryTarget::Index(newest.log_id.index),
    );
    match restore(&archive.bucket, &from_before, directory, reporter).await {
        Ok(replayed) => {
            let object = archive.name_of(&archive.manifest(&newest.name));
            check_same_state(&replayed.facts, &newest, &object)?;
            report.compared = Some(before.name);
        }
        Err(Error::Missing { object }) if object.ends_with(".segment") => report.gap = Some(object),
        Err(error) => return Err(error),
    }
    Ok(report)
}

/// The owner of the scratch volume: a member that belongs to no cluster.
fn scratch_member(lineage: &Lineage) -> Successor {
    let incarnation = lineage.incarnation.saturating_add(1);
    Successor {
        identity: Identity {
            cluster_id: lineage.cluster_id.clone(),
            incarnation,
            member_id: MemberId::new(incarnation, 0),
            volume_uid: "restore-test".into(),
        },
        name: MemberName("restore-test".into()),
        log: Geometry::for_budget(LOG_BUDGET_BYTES_MIN),
    }
}

/// Fails if the replayed state differs from that of the backup, whose manifest is `object`.
pub fn check_same_state(
    replayed: &RestoreSummary,
    backup: &Manifest,
    object: &str,
) -> Result<(), Error> {
    let found = (&replayed.state_hash, replayed.log_id, replayed.tasks);
    let expected = (
        &backup.snapshot.state_hash,
        backup.log_id,
        backup.counts.tasks,
    );
    match found == expected {
        true => Ok(()),
        false => Err(Error::DifferentState {
            object: object.into(),
            after: replayed.backup.to_string(),
            replayed: format!("{found:?}"),
            expected: format!("{expected:?}"),
        }),
    }
}

/// Returns the newest complete backup that ends before this one.
async fn newest_before(archive: &Archive, backup: &Manifest) -> Result<Option<Manifest>, Error> {
    let mut before = None;
    for listed in backups(archive).await? {
        match listed.state {
            State::Complete(earlier) if earlier.log_id.index < backup.log_id.index => {
                before = Some(*earlier);
            }
            // An archived backup cannot be read now, but may be intact.
            State::Unreadable(error @ Error::Forbidden { .. }) => {
                tracing::warn!(%error, "skipping an unreadable backup");
            }
            State::Unreadable(error) => return Err(error),
            State::Complete(_) | State::Unfinished { .. } => {}
        }
    }
    Ok(before)
}
