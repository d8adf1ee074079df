//! openraft's state machine, as a layer over the pure state.
//!
//! openraft owns `Machine`, the only writer. Other components read the `SharedState`, watch its progress, and take and
//! receive snapshots.
//!
//! The applied log id changes under the same lock as the rows (I3), so readers always see a matching pair. An error
//! returned to openraft stops Raft, so errors are reserved for an entry that cannot be applied and a leader's snapshot
//! that cannot be installed. A failure to take a snapshot only delays it.

use std::collections::VecDeque;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use futures::future::BoxFuture;
use futures::{FutureExt, Stream, StreamExt, TryStreamExt};
use openraft::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::storage::{EntryResponder, RaftStateMachine, Snapshot};
use openraft::{EntryPayload, LogIdOptionExt, RaftSnapshotBuilder};

use super::files::corrupt;
use super::log::disk::Disk;
use super::log_store::LogStore;
use super::shared_state::{DecodedEntry, SharedState, decode};
use super::snapshot::SnapshotHandle;
use super::types::{Entry, LogId, Outcomes, StoredMembership, TypeConfig};
use limits::APPEND_BYTES_MAX;

/// Limits on the entries applied per lock acquisition, which keep the wait of readers short.
pub(super) const ENTRIES_PER_LOCK: usize = 64;
const BYTES_PER_LOCK: usize = 256 << 10;

/// Returns the first entries of a range. It hides the type of the log's disk.
type ReadLog = Box<dyn Fn(Range<u64>) -> BoxFuture<'static, io::Result<Vec<Entry>>> + Send + Sync>;

/// The openraft engine over our log and state machine.
pub type Raft = openraft::Raft<TypeConfig, Machine>;

pub struct Machine {
    store: Arc<SharedState>,
    /// If set, `apply` gets placeholders, and reads the entries from here.
    log: Option<ReadLog>,
}

impl Machine {
    /// Returns a machine that applies the entries that it is given.
    pub fn new(store: Arc<SharedState>) -> Machine {
        Machine { store, log: None }
    }

    /// Returns the log and the machine to start openraft with. They only work together: the machine reads committed
    /// entries from the log, a chunk at a time, so that memory stays bounded however far it lags.
    pub fn with_log<D: Disk>(store: Arc<SharedState>, log: LogStore<D>) -> (LogStore<D>, Machine) {
        let engine_log = log.clone().for_engine();
        let read = move |range| {
            let log = log.clone();
            async move { log.entries(range, APPEND_BYTES_MAX).await }.boxed()
        };
        let log = Some(Box::new(read) as ReadLog);
        (engine_log, Machine { store, log })
    }

    /// Applies the log up to the last placeholder.
    async fn apply_from_log(
        &self,
        read: &ReadLog,
        mut placeholders: impl Entries,
    ) -> io::Result<()> {
        let (mut end, mut responders) = (0, VecDeque::new());
        while let Some((entry, responder)) = placeholders.try_next().await? {
            end = entry.log_id.index + 1;
            responders.extend(responder.map(|responder| (entry.log_id, responder)));
        }
        let (applied, ()) = self.store.read_at(|_| ());
        let mut next = applied.next_index();
        while next < end {
            let entries = read(next..end).await?;
            if entries.first().map(|first| first.log_id.index) != Some(next) {
                return Err(corrupt(format!("committed entry {next} is not in the log")));
            }
            next += entries.len() as u64;
            let entries = entries.into_iter().map(|entry| {
                let waiting = responders.pop_front_if(|(log_id, _)| *log_id == entry.log_id);
                Ok((entry, waiting.map(|(_, responder)| responder)))
            });
            self.apply_entries(futures::stream::iter(entries)).await?;
        }
        Ok(())
    }

    async fn apply_entries(&self, mut entries: impl Entries) -> io::Result<()> {
        while let Some(first) = entries.next().await {
            let mut steps = Vec::new();
            let mut responders = Vec::new();
            let mut bytes = 0;
            let mut next = Some(first);
            while let Some(item) = next.take() {
                let (entry, responder) = item?;
                if let EntryPayload::Normal(data) = &entry.payload {
                    bytes += data.0.len();
                }
                steps.push(DecodedEntry {
                    is_awaited: responder.is_some(),
                    ..decode(entry)?
                });
                responders.push(responder);
                if steps.len() < ENTRIES_PER_LOCK && bytes < BYTES_PER_LOCK {
                    next = entries.next().now_or_never().flatten();
                }
            }
            let outcomes = self.store.apply(steps)?;
            for (responder, outcomes) in responders.into_iter().zip(outcomes) {
                if let Some(responder) = responder {
                    responder.send(Outcomes(outcomes));
                }
            }
            self.store.spill_in_background().await?;
        }
        Ok(())
    }
}

trait Entries: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin {}

impl<S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin> Entries for S {}

impl RaftStateMachine<TypeConfig> for Machine {
    type SnapshotData = SnapshotHandle;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok(self.store.applied_state())
    }

    async fn apply<S>(&mut self, entries: S) -> Result<(), io::Error>
    where
        S: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + Send,
    {
        match &self.log {
            Some(read) => self.apply_from_log(read, entries).await,
            None => self.apply_entries(entries).await,
        }
    }

    /// Returns the newest finished snapshot, if any, unless `force` is set. openraft sets `force` only in its
    /// conformance suite, or if a member has purged its log and has no snapshot.
    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        let newest = match force {
            true => None,
            false => Some(self.store.snapshots().newest()?),
        };
        Some(Builder {
            store: self.store.clone(),
            newest,
        })
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            store: self.store.clone(),
            newest: self.store.snapshots().newest(),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<TypeConfig>,
        snapshot: SnapshotHandle,
    ) -> io::Result<()> {
        self.store.install(meta.clone(), snapshot).await
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> io::Result<Option<SnapshotOf<TypeConfig, SnapshotHandle>>> {
        self.store.snapshots().newest().map(with_meta).transpose()
    }
}

pub struct Builder {
    store: Arc<SharedState>,
    newest: Option<SnapshotHandle>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotHandle;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<TypeConfig, SnapshotHandle>> {
        if let Some(newest) = &self.newest {
            return with_meta(newest.clone());
        }
        let taken = self
            .store
            .take_snapshot(|_| std::future::ready(Ok(())))
            .await;
        match (taken, self.store.snapshots().newest()) {
            (Ok(Some(taken)), _) => with_meta(taken),
            (_, Some(newest)) => with_meta(newest),
            (Err(error), None) => Err(error),
            // The log was purged and there is no snapshot. `start::decide` rejects such a member, so only the
            // conformance suite gets here. This snapshot is never published.
            (Ok(None), None) => {
                let snapshot = self.store.take_empty_snapshot().await?;
                Ok(Snapshot {
                    meta: Default::default(),
                    snapshot,
                })
            }
        }
    }
}

pub fn with_meta(handle: SnapshotHandle) -> io::Result<SnapshotOf<TypeConfig, SnapshotHandle>> {
    let meta = super::shared_state::meta_of(&handle.header)?;
    Ok(Snapshot {
        meta,
        snapshot: handle,
    })
}

#[cfg(test)]
mod tests;
