//! Handles followers that lag behind the leader's log.
//!
//! The engine never purges an entry that it still has to send, so a follower that is slower than the clients would pin
//! the log until it is full. When the log needs the space, such followers' append streams are ended and the engine
//! sends them a snapshot instead.

use std::collections::BTreeMap;
use std::sync::Mutex;

use tokio::sync::watch;
use tokio::time::Instant;

use super::lock;
use storage::types::MemberId;

#[derive(Default)]
pub struct Lagging {
    /// The index up to which the engine was asked to purge, even if a follower still needs the entries.
    purged: watch::Sender<u64>,
    transfers: Mutex<BTreeMap<MemberId, Transfers>>,
}

/// The snapshots that this process has sent to one follower.
#[derive(Debug, Clone, Default)]
pub struct Transfers {
    pub installs: u32,
    pub sent_bytes: u64,
    pub attempt: Option<Attempt>,
    /// When the follower last stored a chunk, or reported progress with the install.
    pub advanced_at: Option<Instant>,
    /// The last attempt since an install that failed for another reason than the network.
    pub failure: Option<Failure>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct Attempt {
    /// The last entry in the snapshot.
    pub index: u64,
    pub bytes_done: u64,
    /// 0 until it is known.
    pub bytes_total: u64,
}

#[derive(Debug, Clone)]
pub struct Failure {
    pub at: Instant,
    pub reason: String,
    pub is_repeated: bool,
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
        let attempt = Attempt {
            index,
            ..Attempt::default()
        };
        lock(&self.transfers).entry(to).or_default().attempt = Some(attempt);
        Sending { lagging: self, to }
    }

    pub fn transfers(&self, to: MemberId) -> Transfers {
        lock(&self.transfers).get(&to).cloned().unwrap_or_default()
    }

    pub(super) fn retain(&self, keep: impl Fn(MemberId) -> bool) {
        lock(&self.transfers).retain(|id, _| keep(*id));
    }

    /// The index after which followers need the log once the snapshots in flight are installed, or `u64::MAX` if there
    /// are none.
    pub fn needed_behind(&self) -> u64 {
        let transfers = lock(&self.transfers);
        let indexes = transfers.values().filter_map(|it| Some(it.attempt?.index));
        indexes.min().unwrap_or(u64::MAX)
    }
}

impl Sending<'_> {
    pub fn sent(&self, bytes: u64) {
        self.update(|it| it.sent_bytes += bytes);
    }

    pub fn advanced(&self, done: u64, total: u64) {
        self.update(|it| {
            it.advanced_at = Some(Instant::now());
            if let Some(attempt) = &mut it.attempt {
                (attempt.bytes_done, attempt.bytes_total) = (done.min(total), total);
            }
        });
    }

    pub fn installed(&self) {
        self.update(|it| (it.installs, it.attempt, it.failure) = (it.installs + 1, None, None));
    }

    pub fn failed(&self, reason: String) {
        self.update(|it| {
            let (at, is_repeated) = (Instant::now(), it.failure.is_some());
            it.failure = Some(Failure {
                at,
                reason,
                is_repeated,
            });
        });
    }

    fn update(&self, change: impl FnOnce(&mut Transfers)) {
        if let Some(transfers) = lock(&self.lagging.transfers).get_mut(&self.to) {
            change(transfers);
        }
    }
}

impl Drop for Sending<'_> {
    fn drop(&mut self) {
        self.update(|it| it.attempt = None);
    }
}
