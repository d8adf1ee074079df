//! `--stop-before`: chooses the checkpoint from which a rewrite can stop before an entry that crashes members.

use settings::entry_name::EntryName;
use storage::identity::Identity;
use storage::start::{Decision, FoundOnDisk, Install, StartError};

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("the volume belongs to cluster {cluster_id}, incarnation {incarnation}")]
    OtherStore {
        cluster_id: String,
        incarnation: u16,
    },
    #[error("no checkpoint precedes it, and the log no longer has its first entries")]
    NoCheckpoint,
    #[error("no entry precedes it")]
    FirstEntry,
}

impl Rejection {
    pub fn of(self, entry: &EntryName) -> StartError {
        StartError::Damaged(format!("cannot stop before entry {entry}: {self}"))
    }
}

/// Decides like `decide`, but without the checkpoints that include the entry.
pub fn decide_before(
    entry: &EntryName,
    former: &Identity,
    mut found: FoundOnDisk,
    decide: impl Fn(FoundOnDisk) -> Decision,
) -> Result<Decision, Rejection> {
    if (&entry.cluster_id, entry.incarnation) != (&former.cluster_id, former.incarnation) {
        return Err(Rejection::OtherStore {
            cluster_id: former.cluster_id.clone(),
            incarnation: former.incarnation,
        });
    }
    if entry.index == 0 {
        return Err(Rejection::FirstEntry);
    }
    match decide(found.clone()) {
        // The log before an installed snapshot may not belong to its history.
        Decision::Start {
            install: Install::Finish(installed),
            ..
        } if installed.index >= entry.index => return Err(Rejection::NoCheckpoint),
        Decision::Start { .. } => {}
        unusable => return Ok(unusable),
    }
    for snapshot in &mut found.snapshots {
        snapshot.good &= snapshot.log_id.index < entry.index;
    }
    match decide(found) {
        start @ Decision::Start { .. } => Ok(start),
        _ => Err(Rejection::NoCheckpoint),
    }
}
