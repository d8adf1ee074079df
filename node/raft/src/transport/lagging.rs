//! Handles followers that lag behind the leader's log.
//!
//! The engine never purges an entry that it still has to send, so a follower that is slower than the clients would pin
//! the log until it is full. When the log needs the space, such followers' append streams are ended and the engine
//! sends them a snapshot instead.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::sync::watch;

use super::lock;
use storage::types::MemberId;

#[derive(Default)]
pub struct Lagging {
    /// The index up to which the engine was asked to purge, even if a follower still needs the entries.
    purged: watch::Sender<u64>,
    /// The last index of the snapshot being sent to each follower.
    snapshots: Mutex<BTreeMap<MemberId, u64>>,
}

pub(crate) struct Sending<'a> {
    lagging: &'a Lagging,
    to: MemberId,
}

impl Lagging {
    /// Ends the append streams of followers that lack entries up to `index`. Ask the engine to purge up to there
    /// first, or it will not send them a snapshot.
    pub fn leave_behind(&self, index: u64) {
        self.purged.send_replace(index);
    }

    pub(super) fn watch_purged(&self) -> watch::Receiver<u64> {
        self.purged.subscribe()
    }

    /// Registers a snapshot up to `index` for the duration of its transfer.
    pub(crate) fn sending(&self, to: MemberId, index: u64) -> Sending<'_> {
        lock(&self.snapshots).insert(to, index);
        Sending { lagging: self, to }
    }

    /// The index after which followers need the log once the snapshots in flight are installed, or `u64::MAX` if there
    /// are none.
    pub fn needed_behind(&self) -> u64 {
        let snapshots = lock(&self.snapshots);
        snapshots.values().copied().min().unwrap_or(u64::MAX)
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        lock(&self.lagging.snapshots).remove(&self.to);
    }
}
