//! Applies log entries to a state. `replay` applies a volume's whole log, including the uncommitted tail, which lost
//! members may have acknowledged. It does not change the volume, so a log over `ReadOnlyDisk` is enough and the old
//! member can still start.

use std::io;

use futures::TryStreamExt;
use openraft::storage::{RaftLogReader, RaftLogStorage};
use tokio::runtime::Handle;

use super::RecoveredState;
use super::payloads::{Payloads, ReadEntries};
use crate::background::blocking;
use crate::files::bail_corrupt;
use crate::log::disk::Disk;
use crate::log_store::LogStore;
use crate::shared_state::AppliedState;
use crate::shared_state::decode;
use crate::snapshot::SnapshotHandle;
use crate::types::{Entry, LogId};
use limits::{APPEND_BYTES_MAX, REPLAY_LOCATIONS_SLACK};
use state::State;
use state::model::{Limits, Seq};

/// Number of entries decoded at a time.
const ENTRIES_PER_CHUNK: usize = 64;

/// A state that is being replayed, and the log entry that holds each of its payloads.
pub struct Replay {
    base: AppliedState,
    incarnation: u16,
    /// (task, index of its entry). Pruned of deleted tasks whenever it has doubled.
    locations: Vec<(u64, u64)>,
    /// Length of `locations` after the last pruning.
    locations_kept: usize,
}

impl Replay {
    /// Starts from a snapshot of this incarnation, or from the state before the first entry.
    pub fn begin(
        snapshot: Option<&SnapshotHandle>,
        incarnation: u16,
        limits: Limits,
    ) -> io::Result<Replay> {
        let base = match snapshot {
            Some(snapshot) => AppliedState::load(snapshot, limits)?,
            None => AppliedState::new(limits),
        };
        Ok(Replay {
            base,
            incarnation,
            locations: Vec::new(),
            locations_kept: 0,
        })
    }

    fn next_index(&self) -> u64 {
        self.base.applied.map_or(0, |applied| applied.index + 1)
    }

    /// Applies an entry. Fails if it is not the next one, or if it cannot be applied.
    pub fn apply(&mut self, entry: Entry) -> io::Result<()> {
        let (index, next) = (entry.log_id.index, self.next_index());
        if index != next {
            bail_corrupt!("expected entry {next}, found entry {index}");
        }
        self.base.step(self.incarnation, decode(entry)?)?;
        // No request waits during a replay, so discard the notifications before millions pile up.
        self.base.state.take_changed_records();
        self.base.state.take_finished();
        let fresh = self.base.payloads.take_fresh();
        self.locations.extend(fresh.map(|seq| (seq, index)));
        if self.locations.len() >= 2 * self.locations_kept + REPLAY_LOCATIONS_SLACK {
            let tasks = &self.base.state.tables().tasks;
            self.locations
                .retain(|(seq, _)| tasks.get(Seq(*seq)).is_some());
            self.locations_kept = self.locations.len();
        }
        Ok(())
    }

    /// Returns the state, its last entry and its payloads. There is no last entry if nothing was loaded or applied.
    pub fn finish(mut self, log: ReadEntries) -> (State, Option<LogId>, Payloads) {
        self.locations.sort_unstable();
        let payloads = Payloads::new(self.base.payloads.cold, log, self.locations);
        (self.base.state, self.base.applied, payloads)
    }
}

/// Applies the log to the snapshot's state, and calls `applying` before each entry. The snapshot must precede the entry
/// `stop_before`, which is dropped with all later ones. Returns `None` if there is no entry to recover.
pub async fn replay<D: Disk>(
    snapshot: Option<SnapshotHandle>,
    mut log: LogStore<D>,
    incarnation: u16,
    limits: Limits,
    stop_before: Option<u64>,
    applying: impl Fn(u64),
) -> io::Result<Option<(RecoveredState, Payloads)>> {
    let begun = blocking(move || Replay::begin(snapshot.as_ref(), incarnation, limits));
    let mut replay = begun.await?;
    let mut reader = log.clone();
    let end = stop_before.unwrap_or(u64::MAX);
    let entries = reader.entries_stream(replay.next_index()..end).await;
    let mut pieces = std::pin::pin!(entries.try_chunks(ENTRIES_PER_CHUNK));
    while let Some(piece) = pieces.try_next().await.map_err(|broken| broken.1)? {
        for entry in piece {
            applying(entry.log_id.index);
            replay.apply(entry)?;
        }
    }
    let (own, runtime) = (log.clone(), Handle::current());
    let again = move |index| {
        let _runtime = runtime.enter();
        host::thread::block_on(own.entries(index..u64::MAX, APPEND_BYTES_MAX))
    };
    let (state, applied, payloads) = replay.finish(Box::new(again));
    let logged = log.get_log_state().await?.last_log_id;
    let Some(last) = applied.max(logged.filter(|logged| logged.index < end)) else {
        return Ok(None);
    };
    let voted = log.read_vote().await?.map_or(0, |vote| vote.leader_id.term);
    let term = voted.max(logged.map_or(last, |it| it.max(last)).leader_id.term);
    Ok(Some((RecoveredState { state, last, term }, payloads)))
}
