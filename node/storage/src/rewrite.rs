//! Gives a volume a new identity, as the only voter of a new incarnation that starts from an existing state. After a
//! quorum loss that state comes from the volume itself; see `replay`.
//!
//! ```text
//! state, last log id, highest term ─▶ state of the new incarnation ─▶ snapshot at the last log id
//!                                     empty log, purged up to it, with a vote ─▶ one rename switches
//! ```
//!
//! Log ids continue after the last one. The vote's term, and so that of the first new entry, exceeds every earlier
//! term. The vote is for the new member and is not committed, so it makes nobody leader.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use openraft::storage::RaftLogStorage;

mod free_space;
pub mod payloads;
pub mod replay;

pub use free_space::free_space;

use super::background::blocking;
use super::files::corrupt;
use super::identity::{Identity, StoreDir, Volume};
use super::log::disk::SystemDisk;
use super::log::recovery::recover;
use super::log::{FatalHook, Geometry, LogError, LogHooks};
use super::log_store::{LogOptions, LogStore};
use super::snapshot::{Frozen, PayloadSource, Snapshots};
use super::types::{LogId, MemberName, Membership, StoredMembership, Vote};
use state::State;
use state::model::LogPosition;

/// The member to which the volume will belong.
#[derive(Debug, Clone)]
pub struct Successor {
    pub identity: Identity,
    pub name: MemberName,
    pub log: Geometry,
}

/// The state with which a new incarnation begins.
pub struct RecoveredState {
    /// The state after the last entry, still under the previous incarnation.
    pub state: State,
    pub last: LogId,
    /// The highest term of any entry or vote.
    pub term: u64,
}

/// Hands the volume over to the successor. An error leaves the old member's data unchanged and frees the space for a
/// retry.
pub async fn rewrite(
    volume: &Arc<Volume>,
    successor: Successor,
    rescued: RecoveredState,
    payloads: impl PayloadSource + Send + 'static,
    fatal: FatalHook,
) -> io::Result<()> {
    let identity = successor.identity.clone();
    let written = write(volume, successor, rescued, payloads, fatal).await;
    if written.is_err() {
        let volume = volume.clone();
        if let Err(error) = blocking(move || volume.abandon_store_dir(&identity)).await {
            tracing::warn!(%error, "cannot remove unfinished files; the next attempt will");
        }
    }
    written
}

async fn write(
    volume: &Arc<Volume>,
    successor: Successor,
    rescued: RecoveredState,
    mut payloads: impl PayloadSource + Send + 'static,
    fatal: FatalHook,
) -> io::Result<()> {
    let RecoveredState { state, last, term } = rescued;
    let frozen = frozen(state, last, &successor);
    let Successor { identity, log, .. } = successor;
    let vote = Vote::new(term + 1, identity.member_id);
    let lineage = identity.lineage();
    let begun = volume.clone();
    let store_dir = blocking(move || {
        let store_dir = begun.begin_store_dir(identity, log).map_err(of_log)?;
        store_dir.raise_feature_level(frozen.tables.meta.feature_level)?;
        let dir = store_dir.snapshots_directory();
        let snapshots = Snapshots::open(&dir, lineage, Vec::new())?;
        let written = snapshots.write(&frozen, &mut payloads)?;
        snapshots.publish(written)?;
        io::Result::Ok(store_dir)
    });
    let store_dir = store_dir.await?;
    begin_log(&store_dir, last, vote, fatal).await?;
    let volume = volume.clone();
    blocking(move || volume.switch_to(store_dir).map(drop).map_err(of_log)).await
}

fn frozen(mut state: State, last: LogId, successor: &Successor) -> Frozen {
    let identity = &successor.identity;
    let at = LogPosition::new(identity.incarnation, last.index);
    state.rewrite(at, identity.member_id.0);
    let names = BTreeMap::from([(identity.member_id, successor.name.clone())]);
    let voters = vec![BTreeSet::from([identity.member_id])];
    let alone = Membership::new(voters, names).expect("the only voter has a name");
    Frozen::of(&state, last, &StoredMembership::new(Some(last), alone))
}

/// Writes a log of two frames. The first one purges everything up to the last entry, which only the
/// snapshot holds. The second one records the vote.
async fn begin_log(
    store_dir: &StoreDir,
    last: LogId,
    vote: Vote,
    fatal: FatalHook,
) -> io::Result<()> {
    let stamp = store_dir.stamp();
    let (directory, salt) = (store_dir.log_directory(), stamp.identity.salt());
    let recovered =
        blocking(move || recover(&directory, stamp.log, salt, SystemDisk).map_err(of_log));
    let hooks = LogHooks::only_fatal(fatal);
    let mut log = LogStore::start(recovered.await?, LogOptions::default(), hooks)?;
    log.save_committed(Some(last)).await?;
    log.purge(last).await?;
    log.save_vote(&vote).await?;
    blocking(move || {
        log.close();
        io::Result::Ok(())
    })
    .await
}

fn of_log(error: LogError) -> io::Error {
    match error {
        LogError::Io(error) => error,
        damage => corrupt(damage),
    }
}
