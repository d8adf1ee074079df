//! Reserves disk space for the next snapshot.

use std::io;

use super::{Cleanup, Snapshots};
use crate::files::{WritableFile, free_bytes, is_full, remove_if_exists};
use crate::step::Step;
use limits::FREE_BYTES_MIN;

pub(super) const BALLAST: &str = "ballast";
const BALLAST_PERCENT: u64 = 125;

impl Snapshots {
    /// Calls `write`, and if the disk is full, drops the ballast and retries. Spilled payloads may use that space too,
    /// because otherwise no entry could be applied and no snapshot taken.
    pub(crate) fn or_without_ballast<T>(
        &self,
        mut write: impl FnMut() -> io::Result<T>,
    ) -> io::Result<T> {
        let ballast = self.dir.join(BALLAST);
        match write() {
            Err(error) if is_full(&error) && ballast.exists() => {
                self.drop_ballast()?;
                tracing::warn!(
                    "the disk is full; released the space reserved for the next snapshot"
                );
                write()
            }
            written => written,
        }
    }

    /// Reserves the space that the next snapshot will probably need, if enough is left for everything
    /// else. Without a reservation, a full disk only delays that snapshot.
    pub(super) fn reserve_ballast(&self, snapshot_bytes: u64) -> io::Result<()> {
        let bytes = snapshot_bytes * BALLAST_PERCENT / 100;
        let path = self.dir.join(BALLAST);
        let reserve = || {
            let file = WritableFile::open_or_create(Step::BallastCreate, &path)?;
            file.resize(Step::BallastResize, bytes)?;
            file.reserve(Step::BallastReserve, bytes)?;
            free_bytes(&self.dir)
        };
        match reserve() {
            Ok(left_bytes) if left_bytes >= FREE_BYTES_MIN => Ok(()),
            // A failed reservation may still have taken all free space.
            reserved => {
                self.drop_ballast()?;
                reserved.map(drop)
            }
        }
    }

    /// Removes what earlier transfers have left, and fails unless a delta of this size fits. The caller must hold the
    /// snapshot lock.
    pub(crate) fn make_room(&self, bytes: u64) -> io::Result<()> {
        self.remove_partial_transfers(None)?;
        self.remove_unnamed_files()?;
        let needed = bytes.saturating_add(FREE_BYTES_MIN);
        // A disk that only just fits the delta would pass its high-water mark, which stops all creates.
        if free_bytes(&self.dir)? / 2 < needed {
            self.release_older(Cleanup {
                now_ms: 0,
                is_short_of_space: true,
            })?;
        }
        if free_bytes(&self.dir)? < needed {
            let reason = format!(
                "its volume needs {} MiB of free space",
                needed.div_ceil(1 << 20)
            );
            return Err(io::Error::new(io::ErrorKind::StorageFull, reason));
        }
        Ok(())
    }

    fn drop_ballast(&self) -> io::Result<()> {
        remove_if_exists(Step::BallastRemove, &self.dir.join(BALLAST))
    }
}
