//! Takes snapshots and purges the log. openraft's own policy is disabled: it treats a snapshot error as fatal, while a
//! full disk should only delay a snapshot.
//!
//! A snapshot is due when the log since the last one exceeds max(256 MiB, twice the state), or a quarter of the log's
//! budget if that is less.
//!
//! The newest half of the log's budget is retained. Its disk space is preallocated anyway, and it lets a lagging
//! follower or log shipping catch up from any member, even after a restart. Entries after the older of the two retained
//! snapshots are also kept, as are unshipped entries while there is space. A nearly full log keeps only its newest half
//! and the entries after the newest snapshot.
//!
//! A leader also retains entries for a lagging follower, until the log is 70% full. After that the follower gets a
//! snapshot, so that clients can keep writing.
//!
//! Creates can fill the log faster than snapshots free it. While a snapshot is due, they are throttled so that the
//! remaining space lasts until it is written.
//!
//! A cleanup reclaims payload files even if the log does not grow: every hour, and sooner on a nearly full disk.
//! `erasure` limits the age of the retained log and snapshots, and `transfers` asks for a snapshot before a catch-up.

mod erasure;
mod holds;
mod policy;
mod transfers;

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::select;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use self::erasure::Erasure;
pub use self::holds::LogHold;
use self::holds::LogHolds;
use self::policy::{can_retain, create_rate, due, has_state_shrunk, left_for_creates, purge_index};
use self::transfers::Transfers;
use crate::clock::now_ms;
use crate::metrics::Metrics;
use limits::CLEANUP_INTERVAL_MS;
use raft::consensus::Consensus;
use raft::transport::peers::Peers;
use state::State;
use storage::log_store::{LogDisk, LogStore};
use storage::shared_state::SharedState;
use storage::snapshot::{Cleanup, SnapshotHandle};

/// How often to check for a due snapshot or purge while the log is not growing.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Exponential backoff after a failed snapshot.
const RETRY_AFTER_MIN: Duration = Duration::from_secs(1);
const RETRY_AFTER_MAX: Duration = Duration::from_secs(60);

const CLEANUP_INTERVAL: Duration = Duration::from_millis(CLEANUP_INTERVAL_MS);
/// The interval on a nearly full disk, and while old files are being rewritten.
const URGENT_CLEANUP_INTERVAL: Duration = Duration::from_secs(5);

/// The newest snapshot, which is an existing one if nothing has been applied since.
type SnapshotResult = Result<SnapshotHandle, SnapshotError>;
type SnapshotRequest = oneshot::Sender<SnapshotResult>;

#[derive(Debug, thiserror::Error)]
pub enum SnapshotError {
    #[error("the member is stopping")]
    Stopping,
    #[error("no entry has been applied yet")]
    NothingApplied,
    #[error(transparent)]
    Io(#[from] std::io::Error),
}

#[derive(Clone)]
pub struct Snapshots {
    requests: mpsc::Sender<SnapshotRequest>,
    holds: LogHolds,
}

impl Snapshots {
    /// Starts the job, which ends with its last handle.
    pub fn start(
        consensus: Consensus,
        store: Arc<SharedState>,
        log: LogStore,
        peers: Arc<Peers>,
        metrics: Arc<Metrics>,
    ) -> Snapshots {
        let (requests, incoming) = mpsc::channel(1);
        let transfers = Transfers {
            consensus: consensus.clone(),
            store: store.clone(),
            log: log.clone(),
            peers: peers.clone(),
            job: requests.downgrade(),
        };
        let transfers = Box::pin(transfers.serve(peers.checkpoints().requests()));
        let job = Job::new(consensus, store, log, peers, metrics);
        let holds = job.holds.clone();
        tokio::spawn(async move {
            select(Box::pin(job.run(incoming)), transfers).await;
        });
        Snapshots { requests, holds }
    }

    pub fn hold(&self) -> LogHold {
        self.holds.add()
    }

    /// Takes a snapshot now, and returns once it is durable.
    pub async fn take_now(&self) -> SnapshotResult {
        take(&self.requests).await
    }
}

async fn take(job: &mpsc::Sender<SnapshotRequest>) -> SnapshotResult {
    let (reply, snapshot) = oneshot::channel();
    job.send(reply).await.map_err(|_| SnapshotError::Stopping)?;
    snapshot.await.map_err(|_| SnapshotError::Stopping)?
}

struct Job {
    consensus: Consensus,
    store: Arc<SharedState>,
    log: LogStore,
    peers: Arc<Peers>,
    metrics: Arc<Metrics>,
    holds: LogHolds,
    retry_after: Duration,
    not_before: Instant,
    due_since: Option<Instant>,
    /// The duration of the last automatic snapshot, excluding failed attempts.
    took: Duration,
    cleaned_at: Instant,
    is_erasing: bool,
    erasure: Erasure,
}

/// Fires once a second, and whenever the log's usage changes by a percent.
struct CheckTrigger {
    tick: Interval,
    used_percent: watch::Receiver<u64>,
}

impl CheckTrigger {
    fn at(log: &LogStore) -> CheckTrigger {
        let mut tick = interval(CHECK_INTERVAL);
        tick.set_missed_tick_behavior(MissedTickBehavior::Delay);
        CheckTrigger {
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
    fn new(
        consensus: Consensus,
        store: Arc<SharedState>,
        log: LogStore,
        peers: Arc<Peers>,
        metrics: Arc<Metrics>,
    ) -> Job {
        let now = Instant::now();
        Job {
            consensus,
            store,
            log,
            peers,
            metrics,
            holds: LogHolds::default(),
            retry_after: RETRY_AFTER_MIN,
            not_before: now,
            due_since: None,
            took: Duration::ZERO,
            cleaned_at: now,
            is_erasing: false,
            erasure: Erasure::new(now),
        }
    }

    async fn run(mut self, mut incoming: mpsc::Receiver<SnapshotRequest>) {
        tokio::spawn(verify(self.store.clone()));
        tokio::spawn(scrub(Arc::downgrade(&self.store)));
        let mut trigger = CheckTrigger::at(&self.log);
        loop {
            tokio::select! {
                request = incoming.recv() => {
                    let Some(reply) = request else { return };
                    // Throttle creates during a requested snapshot too.
                    self.due_since.get_or_insert_with(Instant::now);
                    let snapshot = self.snapshot_while_purging(&mut trigger, None).await;
                    if snapshot.is_ok() {
                        self.due_since = None;
                        self.log.budget().set_stuck(false);
                    }
                    let _ = reply.send(snapshot);
                    self.free_log().await;
                }
                () = trigger.next() => {
                    self.clean_up_if_due(&mut trigger, Instant::now(), now_ms()).await;
                    let since = self.due_since.unwrap_or_else(Instant::now);
                    self.due_since = self.is_due().then_some(since);
                    if self.due_since.is_none() {
                        self.log.budget().set_stuck(false);
                    }
                    if self.due_since.is_some() && Instant::now() >= self.not_before {
                        self.try_snapshot(&mut trigger).await;
                    }
                    self.free_log().await;
                }
            }
        }
    }

    fn is_due(&self) -> bool {
        let newest = self.store.snapshots().newest();
        if newest.is_none() && self.log.is_purged() || self.store.needs_checkpoint() {
            return true;
        }
        let Ok(disk) = self.log.disk() else {
            return false;
        };
        let state_bytes = newest.map_or(0, |newest| newest.bytes);
        let now = |state: &State| (!disk.has_space_for(state), state.estimated_snapshot_bytes());
        let (is_short, now_bytes) = self.store.read(now);
        due(self.bytes_since_snapshot(), state_bytes, disk.usable_bytes)
            || is_short && has_state_shrunk(state_bytes, now_bytes)
    }

    fn bytes_since_snapshot(&self) -> u64 {
        let newest = self.store.snapshots().newest();
        let next = newest.map_or(0, |newest| newest.position().index + 1);
        self.log.bytes_from(next)
    }

    async fn try_snapshot(&mut self, trigger: &mut CheckTrigger) {
        let begun = Instant::now();
        let snapshot = self.snapshot_while_purging(trigger, None).await;
        self.log.budget().set_stuck(snapshot.is_err());
        match snapshot {
            Ok(_) => {
                self.retry_after = RETRY_AFTER_MIN;
                self.due_since = None;
                self.took = begun.elapsed();
            }
            Err(error) => {
                tracing::warn!(%error, retry_after = ?self.retry_after, "snapshot failed; will retry");
                self.not_before = Instant::now() + self.retry_after;
                self.retry_after = next_backoff(self.retry_after);
            }
        }
    }

    async fn clean_up_if_due(&mut self, trigger: &mut CheckTrigger, now: Instant, now_ms: u64) {
        self.erase_if_due(trigger, now).await;
        let has_space = |disk: LogDisk| self.store.read(|state| disk.has_space_for(state));
        let is_short_of_space = self.log.disk().is_ok_and(|disk| !has_space(disk));
        let interval = if is_short_of_space || self.is_erasing {
            URGENT_CLEANUP_INTERVAL
        } else {
            CLEANUP_INTERVAL
        };
        if now - self.cleaned_at < interval {
            return;
        }
        let cleanup = Cleanup {
            now_ms,
            is_short_of_space,
        };
        let before = self.store.snapshots().newest();
        let after = self.snapshot_while_purging(trigger, Some(cleanup)).await;
        self.is_erasing = matches!((&before, &after), (Some(before), Ok(after)) if cleanup.has_erased(before, after));
        // Closing a removed file frees its blocks, which is slow.
        host::thread::spawn_blocking(move || drop(before))
            .await
            .ok();
        if let Err(SnapshotError::Io(error)) = after {
            tracing::warn!(%error, "cannot reclaim payload files; will retry");
        }
        self.cleaned_at = now.max(Instant::now());
    }

    /// Keeps purging while the snapshot is written, because the log could fill up before a large one completes.
    async fn snapshot_while_purging(
        &self,
        trigger: &mut CheckTrigger,
        cleanup: Option<Cleanup>,
    ) -> SnapshotResult {
        let mut snapshot = std::pin::pin!(self.snapshot(cleanup));
        loop {
            tokio::select! {
                snapshot = &mut snapshot => return snapshot,
                () = trigger.next() => self.free_log().await,
            }
        }
    }

    async fn snapshot(&self, cleanup: Option<Cleanup>) -> SnapshotResult {
        let flushed = |log_id| self.log.flushed(log_id);
        let snapshot = match cleanup {
            Some(cleanup) => self.store.clean_up(flushed, cleanup).await?,
            None => self.store.take_snapshot(flushed).await?,
        };
        if let Some(snapshot) = snapshot {
            self.metrics.snapshots.inc();
            // openraft does not take snapshots itself, so register the finished file.
            let index = snapshot.position().index;
            self.consensus.register_snapshot(index).await;
        }
        self.purge().await;
        self.store
            .snapshots()
            .newest()
            .ok_or(SnapshotError::NothingApplied)
    }

    /// Purges the log, and throttles creates while a snapshot is due.
    async fn free_log(&self) {
        self.purge().await;
        let Ok(disk) = self.log.disk() else {
            return;
        };
        let budget = self.log.budget();
        let since = match (self.due_since, disk.is_high()) {
            (None, false) => return budget.set_rate_limit(None),
            (since, _) => since.map_or(Duration::ZERO, |at| at.elapsed()),
        };
        let left = left_for_creates(
            disk,
            self.bytes_since_snapshot(),
            budget.creates_bytes_max(),
        );
        budget.set_rate_limit(Some(create_rate(left, since, self.took)));
    }

    /// Log shipping or a follower still needs the entries after this one.
    fn retained_after(&self) -> u64 {
        self.peers
            .lagging()
            .needed_behind()
            .min(self.holds.retained_after())
    }

    async fn purge(&self) {
        let Ok(disk) = self.log.disk() else {
            return;
        };
        let positions = self.store.snapshots().positions();
        let kept: Vec<u64> = positions.iter().map(|position| position.index).collect();
        let newest_half = || self.log.index_within(disk.usable_bytes / 2);
        if let Some(up_to) = purge_index(&kept, disk, newest_half, self.retained_after()) {
            self.consensus.purge(up_to).await;
            if !can_retain(disk) {
                self.peers.lagging().leave_behind(up_to);
            }
        }
    }
}

/// Verifies all retained snapshots. Startup only verifies the one that it loads.
async fn verify(store: Arc<SharedState>) {
    let verified = host::thread::spawn_blocking(move || store.snapshots().verify());
    if let Ok(Err(error)) = verified.await {
        tracing::warn!(%error, "cannot verify the snapshots; the log will not be purged");
    }
}

/// The first round follows from the time, so that restarts do not keep repeating the same ones.
async fn scrub(store: Weak<SharedState>) {
    for round in now_ms() / CLEANUP_INTERVAL_MS.. {
        tokio::time::sleep(CLEANUP_INTERVAL).await;
        let Some(work) = store.upgrade().map(|store| store.scrub(round)) else {
            return;
        };
        if let Err(error) = storage::background::run(work).await.flatten() {
            tracing::warn!(%error, "cannot verify the payload files");
        }
    }
}

fn next_backoff(retry_after: Duration) -> Duration {
    (retry_after * 2).min(RETRY_AFTER_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failed_snapshots_back_off_exponentially_up_to_a_minute() {
        let waits: Vec<u64> =
            std::iter::successors(Some(RETRY_AFTER_MIN), |wait| Some(next_backoff(*wait)))
                .take(8)
                .map(|wait| wait.as_secs())
                .collect();
        assert_eq!(waits, [1, 2, 4, 8, 16, 32, 60, 60]);
    }
}
