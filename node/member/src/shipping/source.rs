//! A member's log as the source of the shipped one.

use std::io;
use std::time::Duration;

use tokio::time::timeout;

use crate::running::Running;
use backup::error::Error;
use backup::layout::Archive;
use backup::log::chain::{self, Tail};
use backup::log::ship::{End, Source, diverged};
use storage::shared_state::Progress;
use storage::snapshot::Position;
use storage::types::{Entry, wall_time_ms_of};

/// How long a member that takes over shipping may need to apply what the bucket already has. A store that was rolled
/// back never gets there.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);
/// An idle store's log reaches back for weeks, so the search for the newest segment starts this near to its end.
const NEAR_ENTRIES: u64 = 256;

/// Ships the entries that this member has applied, as far as its log still has them.
impl Source for Running {
    async fn committed(&self, from: u64, bytes_max: usize) -> io::Result<Option<Vec<Entry>>> {
        let (applied, _) = self.applied();
        if from > applied {
            return Ok(Some(Vec::new()));
        }
        // The log ends before the applied index if an installed snapshot has just replaced it.
        if self.log.last().is_none_or(|last| last.index() < applied) {
            return Ok(None);
        }
        let entries = self.log.entries(from..applied + 1, bytes_max).await?;
        let is_there = entries
            .first()
            .is_some_and(|first| first.log_id.index == from);
        Ok(is_there.then_some(entries))
    }
}

impl Running {
    pub(super) async fn shipped_tail(
        &self,
        archive: &Archive,
        skip_unreadable: bool,
    ) -> Result<Tail, Error> {
        let near = self.applied().0.saturating_sub(NEAR_ENTRIES);
        chain::tail(archive, near, skip_unreadable).await
    }

    /// Returns `end` if this store wrote the log up to there, and an error if another history did.
    pub(super) async fn check_history(&self, archive: &Archive, end: End) -> Result<End, Error> {
        let index = end.last.index;
        let mut progress = self.state.progress();
        let has_it = |progress: &Progress| progress.applied.is_some_and(|at| at.index >= index);
        let reached = timeout(APPLY_TIMEOUT, progress.wait_for(has_it));
        if reached.await.is_err() {
            let (applied, _) = self.applied();
            let reason =
                format!("the bucket has entry {index}, but the member's log ends at {applied}");
            return Err(Error::Behind(reason));
        }
        let own = self.committed(index, 0).await?;
        // `None` means that the entry was purged and cannot be compared.
        let Some(own) = own.as_ref().and_then(|own| own.first()) else {
            return Ok(end);
        };
        // An entry that was written in place of another one has a later term, or the same term and a later
        // time.
        let is_later = wall_time_ms_of(own)?.is_some_and(|own_ms| own_ms > end.wall_time_ms);
        if Position::of(own.log_id) == end.last && !is_later {
            return Ok(end);
        }
        Err(diverged(archive, end.last))
    }
}
