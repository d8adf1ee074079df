//! Spills payloads on a thread of its own, so that apply waits for the disk only when memory runs out.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;

use super::payloads::HANG_TIMEOUT;
use super::{Shared, SharedState};
use crate::files::is_full;
use crate::tiers::Cold;
use crate::watchdog::Call;

/// Retry interval while the disk is full.
const SPACE_RETRY: Duration = Duration::from_secs(1);
const SPILLING: &str = "spilling payloads";

impl SharedState {
    /// Starts to spill if memory holds too many payloads, and waits only if that has fallen behind.
    pub(crate) async fn spill_in_background(&self) -> io::Result<()> {
        let (has_excess, is_behind) = {
            let (payloads, buffers) = (&self.shared.data().payloads, &self.shared.scratch.buffers);
            (
                payloads.has_excess(buffers),
                payloads.is_spilling_behind(buffers),
            )
        };
        if is_behind {
            return self.spill().await;
        }
        if !has_excess || self.shared.is_spill_queued.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        let shared = self.shared.clone();
        self.spill_thread.submit(move || {
            shared.is_spill_queued.store(false, Ordering::Relaxed);
            // An error has exited the process.
            let _ = shared.spill_once();
        })
    }

    /// Spills the oldest payloads while memory holds too many. If the disk is full they stay in memory, and once that
    /// is full too, this waits for disk space.
    pub(crate) async fn spill(&self) -> io::Result<()> {
        let buffers = &self.shared.scratch.buffers;
        while self.shared.data().payloads.has_excess(buffers) {
            let shared = self.shared.clone();
            let spilled = self.spill_thread.run(move || shared.spill_once());
            let spilled = tokio::time::timeout(HANG_TIMEOUT, spilled).await;
            let spilled = spilled.map_err(io::Error::from);
            match spilled.inspect_err(|hung| (self.shared.fatal)(SPILLING, hung))?? {
                Space::Enough => {}
                Space::Full if self.shared.data().payloads.are_full(buffers) => {
                    tracing::warn!(
                        "the disk is full; not applying entries until space is available"
                    );
                    tokio::time::sleep(SPACE_RETRY).await;
                }
                Space::Full => break,
            }
        }
        Ok(())
    }

    pub(super) async fn close_spilled_files(&self, cold: Cold) -> io::Result<()> {
        let close = move || {
            cold.close_spilled_files();
            Ok(())
        };
        self.spill_thread.run(close).await
    }
}

enum Space {
    Enough,
    Full,
}

impl Shared {
    /// Spills one batch, if any is due. An error exits the process, and the next start reads the log again.
    fn spill_once(&self) -> io::Result<Space> {
        let excess = self.data_mut().payloads.excess(&self.scratch.buffers);
        let space = excess.map_or(Ok(Space::Enough), |excess| self.put(&excess));
        space.inspect_err(|error| (self.fatal)(SPILLING, error))
    }

    fn put(&self, payloads: &[(u64, Bytes)]) -> io::Result<Space> {
        let _timer = self.scratch.watchdog.time(Call::Spill);
        let checked = self
            .snapshots
            .or_without_ballast(|| self.scratch.check_space());
        match checked {
            Err(error) if is_full(&error) => return Ok(Space::Full),
            checked => checked?,
        }
        // Only the spill thread calls this, so creating the spill cannot race.
        let newest = self.data().payloads.cold.newest_spill();
        let spill = match newest {
            Some(spill) => spill,
            None => {
                let spill = Arc::new(self.scratch.spill()?);
                self.data_mut().payloads.cold.begin_spill(spill.clone());
                spill
            }
        };
        spill.put(payloads)?;
        self.data_mut().payloads.spilled(payloads);
        Ok(Space::Enough)
    }
}
