//! Opens a member's volume as a member does, but on a disk of the test's choice and without Raft.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use taskstore_storage::codec::log_id;
use taskstore_storage::compaction::compact_if_full;
use taskstore_storage::identity::{Content, Identity, StoreDir, Volume};
use taskstore_storage::log::disk::Disk;
use taskstore_storage::log::{FatalHook, Geometry, LogHooks};
use taskstore_storage::log_store::{LogOptions, LogStore};
use taskstore_storage::machine::Machine;
use taskstore_storage::open::{load, purge_hook};
use taskstore_storage::shared_state::SharedState;
use taskstore_storage::start::{Base, StartError, StartOptions};
use taskstore_storage::types::{Entry, LogId, TypeConfig};

/// The limit for every wait, far longer than any step takes. Only a deadlock uses it up.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub fn format(root: &Path, identity: &Identity, geometry: Geometry) {
    let volume = Volume::open(root).unwrap();
    volume.format(identity.clone(), geometry).unwrap();
}

/// The parts of a member that Raft works with.
pub struct Opened<D: Disk> {
    pub home: StoreDir,
    pub log: LogStore<D>,
    pub store: Arc<SharedState>,
    pub base: Base,
    _volume: Volume,
}

/// Opens the volume. Returns `None` if it is blank.
pub async fn open<D: Disk>(
    root: &Path,
    identity: &Identity,
    disk: D,
    log: LogOptions,
    fatal: FatalHook,
) -> Result<Option<Opened<D>>, StartError> {
    let volume = Volume::open(root)?;
    let Content::Stamped(home) = volume.content()? else {
        return Ok(None);
    };
    let options = StartOptions {
        log,
        disk,
        hooks: LogHooks {
            purged: Some(purge_hook(home.snapshots_directory())),
            ..LogHooks::only_fatal(fatal)
        },
    };
    let loaded = load(&home, identity, options, Default::default()).await?;
    Ok(Some(Opened {
        home,
        log: loaded.log,
        store: loaded.store,
        base: loaded.base,
        _volume: volume,
    }))
}

impl<D: Disk> Opened<D> {
    pub async fn append(&mut self, entries: Vec<Entry>) -> io::Result<()> {
        let (done, on_disk) = TypeConfig::oneshot();
        self.log.append(entries, IOFlushed::signal(done)).await?;
        on_disk.await.map_err(io::Error::other)?
    }

    pub fn machine(&self) -> Machine {
        Machine::new(self.store.clone())
    }

    pub async fn apply(&self, entries: Vec<Entry>) {
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        let applied = self.machine().apply(futures::stream::iter(entries)).await;
        applied.unwrap();
    }

    pub fn applied(&self) -> Option<LogId> {
        self.store.applied_state().0
    }

    /// Takes a snapshot as the service does. Returns its last log id, or `None` if there is nothing new.
    pub async fn cut(&self) -> Option<LogId> {
        let cut = self.store.take_snapshot(|log_id| self.log.flushed(log_id));
        let cut = tokio::time::timeout(TIMEOUT, cut).await;
        let position = cut.expect("no wait").unwrap()?.position();
        Some(log_id(position.term, position.index))
    }

    /// Makes room in the log as a member does before Raft starts.
    pub async fn compact_if_full(&mut self) {
        compact_if_full(&mut self.log, &self.store).await.unwrap();
    }

    /// Applies the whole log after the state. Returns false if there is a gap between the two.
    pub async fn replay(&mut self) -> bool {
        let next = self.applied().map_or(0, |applied| applied.index + 1);
        let entries = self.log.try_get_log_entries(next..).await.unwrap();
        let joins = match entries.first() {
            Some(first) => first.log_id.index == next,
            None => self.log.get_log_state().await.unwrap().last_log_id <= self.applied(),
        };
        self.apply(entries).await;
        joins
    }
}

pub fn blanks(term: u64, indexes: std::ops::Range<u64>) -> Vec<Entry> {
    let blank = |index| Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Blank,
    };
    indexes.map(blank).collect()
}
