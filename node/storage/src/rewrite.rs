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

pub mod payloads;
pub mod replay;
mod spare;

pub use spare::spare;

use super::background::blocking;
use super::files::bad;
use super::identity::{Home, Identity, Volume};
use super::log::disk::SystemDisk;
use super::log::recovery::recover;
use super::log::{FatalHook, Geometry, LogError, LogHooks};
use super::log_store::{LogOptions, LogStore};
use super::snapshot::{Frozen, PayloadSource, Snapshots};
use super::types::{LogId, MemberName, Membership, StoredMembership, Vote};
use state::{At, State};

/// The member to which the volume will belong.
#[derive(Debug, Clone)]
pub struct Successor {
    pub identity: Identity,
    pub name: MemberName,
    pub log: Geometry,
}

/// The state with which a new incarnation begins.
pub struct Rescued {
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
    rescued: Rescued,
    payloads: impl PayloadSource + Send + 'static,
    fatal: FatalHook,
) -> io::Result<()> {
    let identity = successor.identity.clone();
    let written = write(volume, successor, rescued, payloads, fatal).await;
    if written.is_err() {
        let volume = volume.clone();
        if let Err(error) = blocking(move || volume.abandon_home(&identity)).await {
            tracing::warn!(%error, "cannot remove unfinished files; the next attempt will");
        }
    }
    written
}

async fn write(
    volume: &Arc<Volume>,
    successor: Successor,
    rescued: Rescued,
    mut payloads: impl PayloadSource + Send + 'static,
    fatal: FatalHook,
) -> io::Result<()> {
    let Rescued { state, last, term } = rescued;
    let frozen = frozen(state, last, &successor);
    let Successor { identity, log, .. } = successor;
    let vote = Vote::new(term + 1, identity.member_id);
    let lineage = identity.lineage();
    let begun = volume.clone();
    let home = blocking(move || {
        let home = begun.begin_home(identity, log).map_err(of_log)?;
        home.raise_feature_level(frozen.tables.meta.feature_level)?;
        let dir = home.snapshots_directory();
        let snapshots = Snapshots::open(&dir, lineage, Vec::new())?;
        let cut = snapshots.write(&frozen, &mut payloads)?;
        snapshots.publish(cut)?;
        io::Result::Ok(home)
    });
    let home = home.await?;
    begin_log(&home, last, vote, fatal).await?;
    let volume = volume.clone();
    blocking(move || volume.switch_to(home).map(drop).map_err(of_log)).await
}

fn frozen(mut state: State, last: LogId, successor: &Successor) -> Frozen {
    let identity = &successor.identity;
    let at = At::new(identity.incarnation, last.index);
    state.rewrite(at, identity.member_id);
    let names = BTreeMap::from([(identity.member_id, successor.name.clone())]);
    let voters = vec![BTreeSet::from([identity.member_id])];
    let alone = Membership::new(voters, names).expect("the only voter has a name");
    Frozen::of(&state, last, &StoredMembership::new(Some(last), alone))
}

/// Writes a log of two frames. The first one purges everything up to the last entry, which only the
/// snapshot holds. The second one records the vote.
async fn begin_log(home: &Home, last: LogId, vote: Vote, fatal: FatalHook) -> io::Result<()> {
    let stamp = home.stamp();
    let (directory, salt) = (home.log_directory(), stamp.identity.salt());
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
        damage => bad(damage),
    }
}
