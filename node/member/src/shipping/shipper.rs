//! The loop that ships the log: it continues the bucket's chain of segments, or starts a new one with a backup.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use taskstore_proto::v1::LogShipped;
use tokio::sync::watch;
use tokio::time::Instant;

use super::ShippingSpec;
use super::gaps::GapFinder;
use super::monitor::Monitor;
use crate::backups::Backups;
use crate::log_id;
use crate::running::Running;
use crate::shared_client::SharedClient;
use crate::usage;
use backup::error::Error;
use backup::layout::Archive;
use backup::log::chain::{self, ChainBackup, Start, Tail};
use backup::log::ship::{End, Step, round};
use limits::BACKUP_SEGMENT_BYTES;
use service::clock::now_ms;
use service::snapshots::LogHold;
use storage::shared_state::Progress;
use storage::snapshot::SnapshotHandle;

/// Maximum interval between rounds. With the upload time, this gives a recovery point objective of about five seconds.
const SHIP_EVERY: Duration = Duration::from_secs(4);
/// The pause after a failure. It is short, because a switchover or the recovery point waits for the bucket to return.
const RETRY_PAUSE_MIN: Duration = Duration::from_secs(2);
/// Failures that are costly or will recur back off exponentially, up to this.
const RETRY_PAUSE_MAX: Duration = Duration::from_secs(300);
const MINUTE_MS: u64 = 60_000;
/// By then a key added to the Secret has reached every member, so an unreadable chain is abandoned.
const ABANDON_CHAIN_AFTER: Duration = Duration::from_mins(2);

pub(super) struct Shipper {
    running: Arc<Running>,
    backups: Backups,
    spec: ShippingSpec,
    shipped: watch::Sender<LogShipped>,
    monitor: Monitor,
    gaps: GapFinder,
    /// Since the last failure.
    took_snapshot: AtomicBool,
}

impl Shipper {
    pub fn new(
        running: Arc<Running>,
        backups: Backups,
        spec: ShippingSpec,
        shipped: watch::Sender<LogShipped>,
    ) -> Shipper {
        Shipper {
            running,
            backups,
            spec,
            gaps: GapFinder::new(shipped.clone()),
            shipped,
            monitor: Monitor::default(),
            took_snapshot: AtomicBool::default(),
        }
    }

    pub async fn run(self, client: SharedClient) {
        let monitor = self
            .monitor
            .run(&client, &self.running, &self.spec.target, &self.shipped);
        let usage = usage::keep_recording(&self.running, &self.spec.target);
        tokio::join!(self.keep_shipping(), self.gaps.run(), monitor, usage);
    }

    async fn keep_shipping(&self) {
        let hold = self.running.snapshots.hold();
        // Retain the whole log until the bucket's position is known.
        hold.retain_after(0);
        // The operator moves a failing job to another member sooner, so the wait must not start again on each.
        let mut abandon_at =
            Instant::now() + ABANDON_CHAIN_AFTER.saturating_sub(self.spec.failing_for);
        let mut pause = RETRY_PAUSE_MIN;
        loop {
            let before = self.shipped.borrow().shipped_to;
            let skip_unreadable = Instant::now() >= abandon_at;
            let Err(error) = self.ship(skip_unreadable, &hold).await;
            let problem = error.to_string();
            if self.shipped.borrow().problem != problem {
                tracing::warn!(problem, "log shipping failed");
            }
            self.publish(|shipped| shipped.problem = problem);
            let has_progressed = self.shipped.borrow().shipped_to != before;
            if has_progressed {
                (pause, abandon_at) = (RETRY_PAUSE_MIN, Instant::now() + ABANDON_CHAIN_AFTER);
            }
            let took_snapshot = self.took_snapshot.swap(false, Ordering::Relaxed);
            let mut retry_at = Instant::now() + next_pause(&mut pause, &error, took_snapshot);
            if error.is_unreadable() && !skip_unreadable {
                retry_at = retry_at.min(abandon_at);
            }
            tokio::time::sleep_until(retry_at).await;
        }
    }

    /// Ships until an error occurs. With `skip_unreadable`, an unreadable chain in the bucket is left behind and
    /// a new one is started.
    async fn ship(&self, skip_unreadable: bool, hold: &LogHold) -> Result<Infallible, Error> {
        let identity = self.running.store_dir.stamp().identity;
        let archive = self.spec.target.archive(&identity).await?;
        let rate_limit = Some(self.spec.bytes_per_second_max);
        let mut at = match self.running.shipped_tail(&archive, skip_unreadable).await? {
            Tail::Open(end) => {
                self.skip_to(&archive, self.running.check_history(&archive, end).await?)
            }
            Tail::Nothing => self.start_chain(&archive, None, rate_limit, hold).await?,
            Tail::Unreadable(end) => {
                self.start_chain(&archive, Some(end), rate_limit, hold)
                    .await?
            }
        };
        let mut progress = self.running.state.progress();
        let mut waits_since = None;
        loop {
            hold.retain_after(at.last.index);
            self.monitor.set_end(Some(at));
            let is_idle = self.running.applied().0 <= at.last.index;
            match is_idle {
                // The pending entries may already be purged, in which case a full backup must come first. So do not
                // report shipping as healthy yet.
                false => self.publish(|shipped| set_position(shipped, &at)),
                true => self.note(&at, None),
            }
            let news = progress.wait_for(|progress| {
                let applied = progress.applied.as_ref();
                applied.is_some_and(|applied| applied.index > at.last.index)
            });
            let needs_repair = tokio::select! {
                biased;
                () = self.monitor.repair_wanted() => true,
                news = news => news.map(|_| false).map_err(io::Error::other)?,
            };
            if needs_repair {
                at = self.repair(&archive, at, rate_limit, hold).await?;
                continue;
            }
            if is_idle {
                waits_since = Some(Instant::now());
            }
            let next_round = Instant::now() + SHIP_EVERY;
            let source = self.running.as_ref();
            let note = |at: &End| {
                hold.retain_after(at.last.index);
                self.note(at, waits_since);
            };
            let (last_index, _) = source.applied();
            let step = round(&archive, &mut at, last_index, source, note).await?;
            if let Step::Skipped(end) = step {
                at = self.skip_to(&archive, end);
                continue;
            }
            if step == Step::Gap {
                hold.retain_after(u64::MAX);
                // If the entries after the last backup were purged before that backup was complete, the next
                // one runs without a limit.
                let rate_limit = rate_limit.filter(|_| !at.begins_chain());
                at = self
                    .start_chain(&archive, Some(at), rate_limit, hold)
                    .await?;
                continue;
            }
            let is_full = |progress: &Progress| {
                let applied = progress.applied.map_or(0, |applied| applied.index);
                let unapplied = source.log.bytes_from(applied + 1);
                let unshipped = source.log.bytes_from(at.last.index + 1);
                unshipped.saturating_sub(unapplied) >= BACKUP_SEGMENT_BYTES as u64
            };
            pause(next_round, &mut progress, is_full).await;
        }
    }

    /// Records that the bucket has everything up to `at`. Later entries have been waiting since `waits_since` at the
    /// earliest.
    fn note(&self, at: &End, waits_since: Option<Instant>) {
        self.running.service.record_backup(at.wall_time_ms);
        let (applied_index, wall_time_ms) = self.running.applied();
        let behind_ms = match applied_index > at.last.index {
            true => behind_ms(wall_time_ms, at.wall_time_ms, waits_since),
            false => 0,
        };
        self.publish(|shipped| {
            set_position(shipped, at);
            shipped.starting = false;
            shipped.behind_ms = behind_ms - behind_ms % MINUTE_MS;
            shipped.problem.clear();
        });
    }

    fn publish(&self, change: impl FnOnce(&mut LogShipped)) {
        self.shipped.send_if_modified(|shipped| {
            let before = shipped.clone();
            change(shipped);
            *shipped != before
        });
    }

    async fn start_chain(
        &self,
        archive: &Archive,
        ended: Option<End>,
        bytes_per_second_max: Option<u64>,
        hold: &LogHold,
    ) -> Result<End, Error> {
        self.set_starting();
        let source = self.running.as_ref();
        let start = match chain::resume(archive, ended, source).await? {
            Some(start) => {
                self.running.check_history(archive, start.end).await?;
                start
            }
            None => {
                // A backup that this member is still writing may be the one to continue from, so wait for it.
                let _permit = self.backups.permit().await;
                let backup = self.chain_backup(bytes_per_second_max);
                chain::start(archive, ended, source, backup, || self.snapshot(hold)).await?
            }
        };
        Ok(self.set_started(archive, start))
    }

    async fn repair(
        &self,
        archive: &Archive,
        ended: End,
        bytes_per_second_max: Option<u64>,
        hold: &LogHold,
    ) -> Result<End, Error> {
        self.set_starting();
        let _permit = self.backups.permit().await;
        let backup = self.chain_backup(bytes_per_second_max);
        let start = chain::repair(archive, ended, backup, || self.snapshot(hold)).await?;
        Ok(self.set_started(archive, start))
    }

    fn chain_backup(&self, bytes_per_second_max: Option<u64>) -> ChainBackup {
        ChainBackup {
            by: self.running.creator(),
            now_ms: now_ms(),
            bytes_per_second_max,
        }
    }

    async fn snapshot(&self, hold: &LogHold) -> io::Result<SnapshotHandle> {
        self.took_snapshot.store(true, Ordering::Relaxed);
        let snapshot = self.running.snapshots.take_now().await;
        let snapshot = snapshot.map_err(io::Error::other)?;
        hold.retain_after(snapshot.position().index);
        Ok(snapshot)
    }

    fn set_starting(&self) {
        self.monitor.set_end(None);
        self.publish(|shipped| {
            shipped.starting = true;
            shipped.problem.clear();
        });
    }

    /// Another member may have left a gap before `end`.
    fn skip_to(&self, archive: &Archive, end: End) -> End {
        let is_known = {
            let shipped = self.shipped.borrow();
            shipped.shipped_to == Some(log_id(end.last)) && !shipped.finding_gaps
        };
        if !is_known {
            self.gaps.request(archive, end);
        }
        end
    }

    fn set_started(&self, archive: &Archive, start: Start) -> End {
        self.gaps.request(archive, start.end);
        self.shipped.send_modify(|shipped| {
            shipped.chains_started += u64::from(start.is_new);
            shipped.chain_from_ms = start.end.wall_time_ms;
        });
        start.end
    }
}

fn set_position(shipped: &mut LogShipped, at: &End) {
    shipped.shipped_to = Some(log_id(at.last));
    shipped.wall_time_ms = at.wall_time_ms;
}

/// The shipping lag. The store's clock stops while nothing is written and then jumps, so the result is capped at the
/// time since `waits_since`.
fn behind_ms(store_ms: u64, bucket_ms: u64, waits_since: Option<Instant>) -> u64 {
    let waits_ms = waits_since.map_or(u64::MAX, |since| since.elapsed().as_millis() as u64);
    store_ms.saturating_sub(bucket_ms).min(waits_ms)
}

/// Waits until the next round is due, or a segment would be full.
async fn pause(
    until: Instant,
    progress: &mut watch::Receiver<Progress>,
    is_full: impl FnMut(&Progress) -> bool,
) {
    // An error means that the store has ended, which the next round reports.
    let _ = tokio::time::timeout_at(until, progress.wait_for(is_full)).await;
}

/// `backoff` grows only with failures that are costly or will recur.
fn next_pause(backoff: &mut Duration, error: &Error, took_snapshot: bool) -> Duration {
    // A directory that is not mounted is reported as an invalid URL.
    let will_recur = error.is_final() && !matches!(error, Error::Invalid { .. });
    match took_snapshot || will_recur {
        true => std::mem::replace(backoff, RETRY_PAUSE_MAX.min(2 * *backoff)),
        false => RETRY_PAUSE_MIN,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use storage::codec;

    #[tokio::test]
    async fn the_next_round_starts_when_a_segment_is_full_or_the_interval_ends() {
        let (applied, mut progress) = watch::channel(Progress::default());
        let is_full = |progress: &Progress| progress.applied.is_some_and(|at| at.index >= 7);
        pause(Instant::now(), &mut progress, is_full).await;

        let far = Instant::now() + Duration::from_hours(1);
        let mut paused = std::pin::pin!(pause(far, &mut progress, is_full));
        for index in 5..=7 {
            assert!(futures::poll!(&mut paused).is_pending(), "before {index}");
            applied.send_modify(|progress| progress.applied = Some(codec::log_id(1, index)));
        }
        assert!(futures::poll!(&mut paused).is_ready());
    }

    #[test]
    fn shipping_resumes_within_seconds_of_any_outage() {
        let pauses = |error: Error, took_snapshot| {
            let mut backoff = RETRY_PAUSE_MIN;
            [(); 9].map(|()| next_pause(&mut backoff, &error, took_snapshot).as_secs())
        };
        let outage = || Error::unavailable(backup::error::Access::Create, "segment", "timeout");
        let growing = [2, 4, 8, 16, 32, 64, 128, 256, 300];
        assert_eq!(pauses(outage(), false), [2; 9]);
        assert_eq!(pauses(outage(), true), growing);
        assert_eq!(
            pauses(Error::damaged("segment", "checksum"), false),
            growing
        );
    }

    #[test]
    fn idle_time_does_not_count_as_shipping_lag() {
        let hour_ms = 3_600_000;
        assert!(behind_ms(hour_ms, 0, Some(Instant::now())) < MINUTE_MS);
        assert_eq!(behind_ms(hour_ms, 0, None), hour_ms);
    }
}
