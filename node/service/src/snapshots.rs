//! Decides when to cut a snapshot, and what to purge from the log after that. openraft's own policy is off,
//! because an error in it ends the node, and a full disk must only delay a snapshot.
//!
//! A snapshot is due when the log after the newest one exceeds max(256 MiB, half the state), or a quarter of
//! the log's budget if that is less.
//!
//! The newest half of the log's budget always stays. Its disk space is reserved anyway, and a follower that
//! lags or a bucket that was away finds the entries that it needs, on any member and after any restart.
//! Entries after the older of the two kept snapshots also stay. So do entries that this member has not
//! shipped yet, as long as there is room. Once the log is nearly full, only its newest half and the entries
//! after the newest snapshot stay.
//!
//! A leader also keeps what a lagging follower needs, but only until 70 % of the log's room is used. From then on a
//! follower that lacks older entries than the log may keep gets a snapshot, so that clients can go on to write.
//!
//! Creates can come faster than snapshots free the log. From the moment that a snapshot is due, they share what is left
//! until it is there.

mod rules;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use self::rules::{due, has_room, is_outgrown, left_for_creates, pace, purge_upto};
use crate::metrics::Metrics;
use raft::consensus::Consensus;
use raft::transport::peers::Peers;
use state::State;
use storage::log_store::LogStore;
use storage::snapshot::SnapshotHandle;
use storage::store::Store;

/// How often the job checks whether a snapshot or a purge is due, while the log does not grow.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Pauses after a failure. Each is twice as long as the last one.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

/// The newest snapshot. It is an older one if nothing was applied since.
type Cut = Result<SnapshotHandle, String>;

/// Orders snapshots from the snapshot job.
#[derive(Clone)]
pub struct Snapshots {
    orders: mpsc::Sender<oneshot::Sender<Cut>>,
    held_behind: Arc<AtomicU64>,
}

/// Keeps the log entries that still have to be shipped, as far as there is room, until it is dropped.
pub struct Hold(Arc<AtomicU64>);

impl Hold {
    /// Keeps the entries after `index`. `u64::MAX` keeps none.
    pub fn behind(&self, index: u64) {
        self.0.store(index, Ordering::Relaxed);
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.behind(u64::MAX);
    }
}

impl Snapshots {
    /// Starts the job, which ends with its last handle.
    pub fn start(
        consensus: Consensus,
        store: Arc<Store>,
        log: LogStore,
        peers: Arc<Peers>,
        metrics: Arc<Metrics>,
    ) -> Snapshots {
        let (orders, incoming) = mpsc::channel(1);
        let held_behind = Arc::new(AtomicU64::new(u64::MAX));
        tokio::spawn(
            Job {
                consensus,
                store,
                log,
                peers,
                metrics,
                held_behind: held_behind.clone(),
                retry_after: RETRY_AFTER_MIN,
                not_before: Instant::now(),
                due_since: None,
                took: Duration::ZERO,
            }
            .run(incoming),
        );
        Snapshots {
            orders,
            held_behind,
        }
    }

    /// Returns a hold for the shipping of the log. Only one may be in use at a time.
    pub fn hold(&self) -> Hold {
        Hold(self.held_behind.clone())
    }

    /// Cuts a snapshot now. Returns it once it is durable.
    pub async fn cut_now(&self) -> Cut {
        let (reply, cut) = oneshot::channel();
        self.orders
            .send(reply)
            .await
            .map_err(|_| "the member is stopping".to_string())?;
        cut.await
            .map_err(|_| "the member is stopping".to_string())?
    }
}

struct Job {
    consensus: Consensus,
    store: Arc<Store>,
    log: LogStore,
    peers: Arc<Peers>,
    metrics: Arc<Metrics>,
    held_behind: Arc<AtomicU64>,
    retry_after: Duration,
    not_before: Instant,
    /// Since when a snapshot is due.
    due_since: Option<Instant>,
    /// How long it took to cut the last snapshot that was due, without the attempts that failed.
    took: Duration,
}

/// Says when to look at the log: once a second, and whenever another percent of it is in use.
struct Look {
    tick: Interval,
    used_percent: watch::Receiver<u64>,
}

impl Look {
    fn at(log: &LogStore) -> Look {
        let mut tick = interval(LOOK_EVERY);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Look {
            tick,
            used_percent: log.watch_used_percent(),
        }
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.tick.tick() => {}
            Ok(()) = self.used_percent.changed() => {}
        }
    }
}

impl Job {
    async fn run(mut self, mut incoming: mpsc::Receiver<oneshot::Sender<Cut>>) {
        tokio::spawn(verify(self.store.clone()));
        let mut look = Look::at(&self.log);
        loop {
            tokio::select! {
                order = incoming.recv() => {
                    let Some(reply) = order else { return };
                    // Creates share the log during this cut, too.
                    self.due_since.get_or_insert_with(Instant::now);
                    let cut = self.cut_purging(&mut look).await;
                    if cut.is_ok() {
                        self.due_since = None;
                        self.log.budget().set_stuck(false);
                    }
                    let _ = reply.send(cut);
                    self.free_log().await;
                }
                () = look.next() => {
                    let since = self.due_since.unwrap_or_else(Instant::now);
                    self.due_since = self.is_due().then_some(since);
                    if self.due_since.is_none() {
                        self.log.budget().set_stuck(false);
                    }
                    if self.due_since.is_some() && Instant::now() >= self.not_before {
                        self.try_cut(&mut look).await;
                    }
                    self.free_log().await;
                }
            }
        }
    }

    fn is_due(&self) -> bool {
        if self.store.snapshots().newest().is_none() && self.log.is_purged() {
            return true;
        }
        let Ok(disk) = self.log.disk() else {
            return false;
        };
        let newest = self.store.snapshots().newest();
        let state_bytes = newest.map_or(0, |newest| newest.bytes);
        let now = |state: &State| (state.payload_bytes(), state.estimated_snapshot_bytes());
        let (payload_bytes, now_bytes) = self.store.read(now);
        let is_short = !disk.has_space_for(payload_bytes);
        due(self.behind_bytes(), state_bytes, disk.usable_bytes)
            || is_short && is_outgrown(state_bytes, now_bytes)
    }

    /// Returns how much log follows the newest snapshot.
    fn behind_bytes(&self) -> u64 {
        let newest = self.store.snapshots().newest();
        let next = newest.map_or(0, |newest| newest.position().index + 1);
        self.log.bytes_from(next)
    }

    async fn try_cut(&mut self, look: &mut Look) {
        let begun = Instant::now();
        let cut = self.cut_purging(look).await;
        self.log.budget().set_stuck(cut.is_err());
        match cut {
            Ok(_) => {
                self.retry_after = RETRY_AFTER_MIN;
                self.due_since = None;
                self.took = begun.elapsed();
            }
            Err(reason) => {
                tracing::warn!(reason, retry_after = ?self.retry_after, "snapshot failed; will retry");
                self.not_before = Instant::now() + self.retry_after;
                self.retry_after = longer(self.retry_after);
            }
        }
    }

    /// Cuts a snapshot and purges the log meanwhile. The log grows while a large state is written, and must
    /// not be full before that is done.
    async fn cut_purging(&self, look: &mut Look) -> Cut {
        let mut cut = std::pin::pin!(self.cut());
        loop {
            tokio::select! {
                cut = &mut cut => return cut,
                () = look.next() => self.free_log().await,
            }
        }
    }

    async fn cut(&self) -> Cut {
        let cut = self
            .store
            .cut_snapshot(|log_id| self.log.flushed(log_id))
            .await
            .map_err(|error| error.to_string())?;
        if let Some(cut) = cut {
            self.metrics.snapshots.inc();
            // The engine does not cut snapshots itself. It only learns of the finished file.
            let index = cut.position().index;
            self.consensus.learn_of_snapshot(index).await;
        }
        self.purge().await;
        self.store
            .snapshots()
            .newest()
            .ok_or_else(|| "nothing is applied yet".to_string())
    }

    /// Purges the log, and lets creates share what is left of it while a snapshot is due.
    async fn free_log(&self) {
        self.purge().await;
        let Ok(disk) = self.log.disk() else {
            return;
        };
        let budget = self.log.budget();
        let since = match (self.due_since, disk.is_high()) {
            (None, false) => return budget.set_pace(None),
            (since, _) => since.map_or(Duration::ZERO, |at| at.elapsed()),
        };
        let left = left_for_creates(disk, self.behind_bytes(), budget.creates_bytes_max());
        budget.set_pace(Some(pace(left, since, self.took)));
    }

    /// Purges the log entries that nobody needs.
    async fn purge(&self) {
        let Ok(disk) = self.log.disk() else {
            return;
        };
        let kept: Vec<u64> = self
            .store
            .snapshots()
            .positions()
            .iter()
            .map(|position| position.index)
            .collect();
        let newest_half = || self.log.index_within(disk.usable_bytes / 2);
        let shipped = self.held_behind.load(Ordering::Relaxed);
        let held_behind = self.peers.lagging().needed_behind().min(shipped);
        if let Some(upto) = purge_upto(&kept, disk, newest_half, held_behind) {
            self.consensus.purge(upto).await;
            if !has_room(disk) {
                self.peers.lagging().leave_behind(upto);
            }
        }
    }
}

/// Verifies the kept snapshots, because a start has checked only the one that it loaded.
async fn verify(store: Arc<Store>) {
    let verified = tokio::task::spawn_blocking(move || store.snapshots().verify());
    if let Ok(Err(error)) = verified.await {
        tracing::warn!(%error, "cannot verify the snapshots; the log will not be purged");
    }
}

fn longer(retry_after: Duration) -> Duration {
    (retry_after * 2).min(RETRY_AFTER_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failing_cut_waits_twice_as_long_each_time_up_to_a_minute() {
        let waits: Vec<u64> =
            std::iter::successors(Some(RETRY_AFTER_MIN), |wait| Some(longer(*wait)))
                .take(8)
                .map(|wait| wait.as_secs())
                .collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
    }
}
