//! Erases deleted data from the log and the checkpoints, which a quiet store would otherwise keep for ever.
//!
//! Each round ends the log's segment, notes where the log ends, and takes a checkpoint. It then drops what is older than
//! the previous round. So followers and log shipping always have the time between two rounds to catch up.

#[cfg(test)]
mod tests;

use std::io;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{CLEANUP_INTERVAL, CheckTrigger, Job, SnapshotError};
use limits::ERASURE_INTERVAL_MS;
use state::State;
use state::model::Level;

const INTERVAL: Duration = Duration::from_millis(ERASURE_INTERVAL_MS);

pub struct Erasure {
    due_at: Instant,
    previous: Option<LogEnd>,
    /// The log's generations below this one are to be overwritten, once a purge has freed them.
    expired_before: u32,
    erased_before: u32,
    /// At most one task. It is slow, and snapshots must go on meanwhile.
    overwriting: JoinSet<io::Result<u32>>,
}

#[derive(Clone, Copy)]
struct LogEnd {
    index: u64,
    generation: u32,
}

impl Erasure {
    /// A restart forgets the previous round, so the first one comes early.
    pub fn new(now: Instant) -> Erasure {
        Erasure {
            due_at: now + CLEANUP_INTERVAL,
            previous: None,
            expired_before: 1,
            erased_before: 1,
            overwriting: JoinSet::new(),
        }
    }
}

impl Job {
    pub(super) async fn erase_if_due(&mut self, trigger: &mut CheckTrigger, now: Instant) {
        if now >= self.erasure.due_at
            && self.store.read(State::feature_level) >= Level::FIRST_SERVED
        {
            self.erasure.due_at = now + INTERVAL;
            if let Err(error) = self.run_round(trigger).await {
                tracing::warn!(%error, "cannot erase deleted data; will retry");
                self.erasure.due_at = now + CLEANUP_INTERVAL;
            }
        }
        self.overwrite_freed_segments();
    }

    async fn run_round(&mut self, trigger: &mut CheckTrigger) -> Result<(), SnapshotError> {
        self.log.end_segment().await?;
        let end = LogEnd {
            generation: self.log.generations().end - 1,
            index: self.log.last().ok_or(SnapshotError::NothingApplied)?.index,
        };
        // A quiet store ends up with one checkpoint and no log, so only memory has another copy of its rows.
        self.store.verify_checkpoint().await?;
        self.due_since.get_or_insert_with(Instant::now);
        self.snapshot_while_purging(trigger, None).await?;
        let verified = self.store.snapshots().positions();
        if let Some((previous, newest)) = self.erasure.previous.zip(verified.first()) {
            let index = previous.index.min(newest.index);
            self.store.erase_before(index).await?;
            let retained_after = self.retained_after();
            if retained_after < index {
                tracing::warn!(
                    "cannot erase deleted data while log shipping or a follower needs old entries"
                );
            }
            self.consensus.purge(index.min(retained_after)).await;
            self.erasure.expired_before = previous.generation;
        }
        self.erasure.previous = Some(end);
        Ok(())
    }

    fn overwrite_freed_segments(&mut self) {
        let erasure = &mut self.erasure;
        match erasure.overwriting.try_join_next().map(|ended| ended?) {
            Some(Ok(before)) => erasure.erased_before = before,
            Some(Err(error)) => {
                tracing::warn!(%error, "cannot erase deleted data in the log; will retry");
                erasure.expired_before = erasure.erased_before;
            }
            None => {}
        }
        let freed = erasure.erased_before..erasure.expired_before.min(self.log.generations().start);
        if !freed.is_empty() && erasure.overwriting.is_empty() {
            let log = self.log.clone();
            erasure
                .overwriting
                .spawn(async move { log.erase(freed).await });
        }
    }
}
