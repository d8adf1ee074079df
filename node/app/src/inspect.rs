//! `--inspect`: reports a volume's stamp, last membership and last log id, without writing, voting or serving. The
//! operator uses the reports to adopt retained volumes.
//!
//! A volume of another member, PVC or cluster is rejected, but still reported.

use std::sync::Arc;

use taskstore_proto::v1;

use super::disk;
use member::{Inspected, Member, Phase};
use raft::inspect;
use storage::identity::{Stamp, StoreDir, Volume};
use storage::log::disk::ReadOnlyDisk;
use storage::open;
use storage::snapshot::Verification;
use storage::start::{Decision, StartError, decide, facts_of, read_log};

/// An error is not a verdict on the disk, so a restart may succeed.
pub async fn run(member: &Arc<Member>) -> anyhow::Result<()> {
    let inspected = async { inspect_volume(member, &disk::open_volume(member).await?).await };
    report(member, inspected.await)
}

/// Publishes the result as the member's phase.
pub fn report(member: &Member, inspected: Result<Phase, StartError>) -> anyhow::Result<()> {
    member.health.enter(inspected.or_else(disk::phase_of)?);
    Ok(())
}

/// Reads the volume, compares it with this member's identity and publishes the findings.
pub async fn inspect_volume(member: &Member, volume: &Arc<Volume>) -> Result<Phase, StartError> {
    let Some(home) = disk::stamped(volume).await? else {
        return Ok(Phase::Blank);
    };
    let mut stamp = home.stamp();
    let difference = stamp.identity.difference(&member.config.member);
    // Read another member's volume even if that member was removed: the user may want to recover from it.
    if difference.is_some() {
        stamp.is_removed = false;
    }
    let (raft, is_empty) = match (read(&home, &stamp).await, &difference) {
        (Ok(read), _) => read,
        (Err(error @ StartError::Io(_)), _) | (Err(error), None) => return Err(error),
        (Err(error), Some(difference)) => {
            let reason = format!("{difference}, and cannot be read: {error}");
            return Err(StartError::Damaged(reason));
        }
    };
    member.bootstrap.note_inspected(Inspected {
        raft,
        is_initialized: stamp.is_initialized,
        stamped: difference.is_some().then_some(stamp.identity),
    });
    match difference {
        Some(difference) => Err(StartError::Damaged(difference)),
        None if is_empty => Ok(Phase::Empty),
        None => Ok(Phase::Recovering),
    }
}

/// Returns the Raft status of the stamped member, and whether it has no membership yet.
async fn read(home: &StoreDir, stamp: &Stamp) -> Result<(v1::RaftStatus, bool), StartError> {
    let lineage = stamp.identity.lineage();
    let (scanned, found) = open::scan(home, lineage, Verification::Full).await?;
    let read = read_log(home, ReadOnlyDisk).await?;
    let decision = decide(stamp, &stamp.identity, facts_of(&read), found);
    let (recovered, base) = match (decision, read) {
        (Decision::Removed, _) => return Err(StartError::Removed),
        (Decision::Damaged(reason), _) | (_, Err(storage::start::Damage(reason))) => {
            return Err(StartError::Damaged(reason));
        }
        (Decision::Start { base, .. }, Ok(recovered)) => (recovered, base),
    };
    let from = open::base_of(&scanned, base);
    let raft = inspect::read(recovered, from.as_ref()).await?;
    let is_empty = raft
        .membership
        .as_ref()
        .is_none_or(|it| it.log_id.is_none());
    Ok((raft, is_empty))
}
