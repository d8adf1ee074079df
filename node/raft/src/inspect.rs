//! Reads a volume's Raft status from its log and snapshot, without starting Raft.

use std::io;
use std::pin::pin;

use futures::TryStreamExt;
use openraft::storage::RaftLogReader;
use openraft::{EntryPayload, StoredMembership as Stored};
use taskstore_proto::v1;

use super::view;
use super::view::log_term;
use storage::log::disk::Disk;
use storage::log::recovery::Recovered;
use storage::log::{LogHooks, end_process};
use storage::log_store::{LogOptions, LogStore};
use storage::machine::with_meta;
use storage::snapshot::SnapshotHandle;
use storage::types::StoredMembership;

/// Reads the log's extent and the last configuration, which comes from the snapshot if the log has none. The
/// configuration is reported as committed only if this volume proves it.
pub async fn read<D: Disk>(
    recovered: Recovered<D>,
    snapshot: Option<&SnapshotHandle>,
) -> io::Result<v1::RaftStatus> {
    let (range, vote, committed) = (recovered.range, recovered.vote, recovered.committed);
    let mut known: Option<StoredMembership> = None;
    if let Some(handle) = snapshot {
        known = Some(with_meta(handle.clone())?.meta.last_membership);
    }
    let hooks = LogHooks::only_fatal(end_process());
    let log = LogStore::start(recovered, LogOptions::default(), hooks)?;
    let mut reader = log.clone();
    let mut entries = pin!(reader.entries_stream(range.first..range.next()).await);
    while let Some(entry) = entries.try_next().await? {
        if let EntryPayload::Membership(membership) = entry.payload {
            known = Some(Stored::new(Some(entry.log_id), membership));
        }
    }
    host::thread::spawn_blocking(move || log.close())
        .await
        .map_err(io::Error::other)?;
    let is_committed = |stored: &StoredMembership| *stored.log_id() <= committed;
    let membership = known
        .map(|stored| view::of(&stored, is_committed(&stored)))
        .unwrap_or_default();
    let last_log_term = range.last.as_ref().map_or(0, log_term);
    Ok(v1::RaftStatus {
        membership: Some(membership),
        term: vote
            .map_or(0, |vote| vote.leader_id.term)
            .max(last_log_term),
        last_log_index: range.last.map_or(0, |last| last.index()),
        last_log_term,
        committed_index: committed.map_or(0, |committed| committed.index()),
        ..v1::RaftStatus::default()
    })
}
