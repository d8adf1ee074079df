//! `--inspect`: reports what the volume holds (stamp, last configuration, last log id) without changing anything
//! on it. The member neither votes nor serves. The operator needs these reports to adopt volumes that were kept.
//!
//! A volume that belongs to another member, claim or cluster is refused, and reported all the same.

use std::sync::Arc;

use taskstore_api::v1;

use super::disk;
use member::{Inspected, Member, Phase};
use raft::inspect;
use storage::identity::{Home, Stamp, Volume};
use storage::log::disk::ReadOnlyDisk;
use storage::snapshot::Look;
use storage::start::{Decision, StartError, decide, facts_of, read_log};

/// Reads the volume and notes the report, or that the disk would be refused. An error says nothing about what the
/// disk holds.
pub async fn run(member: &Arc<Member>) -> anyhow::Result<()> {
    let looked = async { look(member, &disk::open_volume(member).await?).await };
    enter(member, looked.await)
}

/// Notes the result of reading the volume.
pub fn enter(member: &Member, looked: Result<Phase, StartError>) -> anyhow::Result<()> {
    member.enter(looked.or_else(disk::phase_of)?);
    Ok(())
}

/// Reads the volume as that of the member that the arguments name, and notes the report.
pub async fn look(member: &Member, volume: &Arc<Volume>) -> Result<Phase, StartError> {
    let Some(home) = disk::stamped(volume).await? else {
        return Ok(Phase::Blank);
    };
    let mut stamp = home.stamp();
    let difference = stamp.identity.difference(&member.config.member);
    // Another member's volume is read even if that member was removed. The user may want to go on from it.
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
    member.note_inspected(Inspected {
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

/// Returns the Raft status that the member in the stamp has left, and whether that has no configuration yet.
async fn read(home: &Home, stamp: &Stamp) -> Result<(v1::RaftStatus, bool), StartError> {
    let lineage = stamp.identity.lineage();
    let (surveyed, found) = disk::survey(home, lineage, Look::Whole).await?;
    let read = read_log(home, ReadOnlyDisk).await?;
    let decision = decide(stamp, &stamp.identity, facts_of(&read), found);
    let (recovered, base) = match (decision, read) {
        (Decision::Removed, _) => return Err(StartError::Removed),
        (Decision::Damaged(reason), _) | (_, Err(reason)) => {
            return Err(StartError::Damaged(reason));
        }
        (Decision::Start { base, .. }, Ok(recovered)) => (recovered, base),
    };
    let from = disk::base_of(&surveyed, base);
    let raft = inspect::read(recovered, from.as_ref()).await?;
    let is_empty = raft
        .membership
        .as_ref()
        .is_none_or(|it| it.log_id.is_none());
    Ok((raft, is_empty))
}
