//! The member's applied state, shared between openraft's apply loop and all readers.
//!
//! Rows are in memory; see `tiers` for payloads.

use std::collections::BTreeSet;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, RwLock, RwLockReadGuard, RwLockWriteGuard};

use openraft::alias::SnapshotMetaOf;
use openraft::storage::SnapshotMeta;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;

mod applied;
mod decode;
mod install;
mod observer;
mod payloads;
mod receive_delta;
mod recent_hashes;
mod repair;
mod snapshots;
mod spilling;
#[cfg(any(test, feature = "testing"))]
mod testing;
#[cfg(test)]
mod tests;
mod touched;

pub use self::applied::AppliedState;
pub(crate) use self::decode::{decode, payloads_of};
pub use self::observer::ApplyObserver;
pub use self::receive_delta::DeltaReceiver;
pub use self::recent_hashes::StateHash;
use self::recent_hashes::{RecentHashes, interval_of};
pub use self::touched::Touched;
use super::codec::{self, get_stored_membership};
use super::files::corrupt;
use super::identity::StoreDir;
use super::log::FatalHook;
use super::snapshot::{Header, Position, Snapshots, Staged};
use super::spill::Scratch;
use super::types::{LogId, Membership, StoredMembership, TypeConfig};
use crate::background::{OnPanic, Worker, lower_priority};
use crate::watchdog::Watchdog;
use state::commands::{Deadlines, Outcome};
use state::model::{AccessRow, Level, Limits, Name, TakeoverSummary};
use state::{State, commands};

pub struct SharedState {
    // The threads must end before the data that they write is dropped.
    snapshot_thread: Worker,
    spill_thread: Worker,
    /// Held while a snapshot is being taken or installed, or a delta is being received.
    snapshot_lock: Arc<tokio::sync::Mutex<Staged>>,
    shared: Arc<Shared>,
}

struct Shared {
    data: RwLock<AppliedState>,
    scratch: Scratch,
    snapshots: Snapshots,
    limits: Limits,
    fatal: FatalHook,
    /// Aborts a snapshot in progress.
    is_closing: AtomicBool,
    /// Also aborts it, while an install waits for `snapshot_lock`.
    is_superseded: AtomicBool,
    superseded: Notify,
    /// Until the next checkpoint, which is then taken even of an unchanged state.
    is_checkpoint_damaged: AtomicBool,
    /// Whether the spill thread has a job that it has not started.
    is_spill_queued: AtomicBool,
    progress: watch::Sender<Progress>,
    rules: watch::Sender<Option<Arc<AccessRow>>>,
    takeover: watch::Sender<TakeoverSummary>,
    gained: watch::Sender<BTreeSet<(Name, Name)>>,
    touched: watch::Sender<Touched>,
    /// The directory whose stamp gets a new feature level before any data of that level is written.
    store_dir: OnceLock<StoreDir>,
    recent_hashes: Mutex<RecentHashes>,
    observer: OnceLock<Arc<dyn ApplyObserver>>,
}

/// The last applied entry, and the times at which the leader should propose a tick.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Progress {
    pub applied: Option<LogId>,
    pub deadlines: Deadlines,
}

pub struct DecodedEntry {
    pub log_id: LogId,
    pub content: Decoded,
    /// Whether a caller waits for the outcomes. Otherwise each is dropped at once, because they can be far larger than
    /// the entry.
    pub is_awaited: bool,
}

pub enum Decoded {
    Blank,
    Commands(commands::Entry),
    Membership(Membership),
}

impl SharedState {
    pub fn with(
        snapshots: Snapshots,
        scratch: Scratch,
        data: AppliedState,
        limits: Limits,
        fatal: FatalHook,
    ) -> io::Result<Arc<SharedState>> {
        // sled panics when it finds its own file damaged.
        let start = |name, begin: fn()| {
            let fatal = fatal.clone();
            Worker::start(name, begin, move || {
                fatal(name, &io::Error::other("it panicked"))
            })
        };
        Ok(Arc::new(SharedState {
            snapshot_thread: start("snapshot-writer", lower_priority)?,
            spill_thread: start("spill-writer", || ())?,
            snapshot_lock: Arc::default(),
            shared: Arc::new(Shared {
                progress: watch::Sender::new(data.progress()),
                rules: watch::Sender::new(data.state.access().cloned()),
                takeover: watch::Sender::new(data.state.takeover_summary()),
                data: RwLock::new(data),
                scratch,
                snapshots,
                limits,
                fatal,
                is_closing: AtomicBool::default(),
                is_superseded: AtomicBool::default(),
                superseded: Notify::new(),
                is_checkpoint_damaged: AtomicBool::default(),
                is_spill_queued: AtomicBool::default(),
                gained: watch::Sender::default(),
                touched: watch::Sender::default(),
                store_dir: OnceLock::new(),
                recent_hashes: Mutex::default(),
                observer: OnceLock::new(),
            }),
        }))
    }

    /// From now on, every new feature level of the state is first stamped in `store_dir`. This includes levels
    /// that this build does not know, so that the next start can report them.
    pub fn stamp_feature_level_in(&self, store_dir: StoreDir) {
        let _ = self.shared.store_dir.set(store_dir);
    }

    /// Only the first observer is kept.
    pub fn observe_apply(&self, observer: Arc<dyn ApplyObserver>) {
        let _ = self.shared.observer.set(observer);
    }

    /// Reads a consistent view of the state. This blocks apply, so `read` must be short.
    pub fn read<T>(&self, read: impl FnOnce(&State) -> T) -> T {
        read(&self.shared.data().state)
    }

    /// Like `read`, and also returns the last entry that the state includes.
    pub fn read_at<T>(&self, read: impl FnOnce(&State) -> T) -> (Option<LogId>, T) {
        let data = self.shared.data();
        (data.applied, read(&data.state))
    }

    pub fn applied_state(&self) -> (Option<LogId>, StoredMembership) {
        let data = self.shared.data();
        (data.applied, data.membership.clone())
    }

    pub fn progress(&self) -> watch::Receiver<Progress> {
        self.shared.progress.subscribe()
    }

    /// Watches the access rules. `None` means that authorization is disabled.
    pub fn rules(&self) -> watch::Receiver<Option<Arc<AccessRow>>> {
        self.shared.rules.subscribe()
    }

    /// Watches whether the state lets clients be served. A change is published before the outcomes of its entry.
    pub fn takeover_summary(&self) -> watch::Receiver<TakeoverSummary> {
        self.shared.takeover.subscribe()
    }

    /// Waits for the (namespace, queue) pairs that gained an available task since the last call. Supports only one
    /// caller.
    pub async fn next_gained(&self) -> BTreeSet<(Name, Name)> {
        take(&self.shared.gained, |gained| !gained.is_empty()).await
    }

    pub fn snapshots(&self) -> &Snapshots {
        &self.shared.snapshots
    }

    pub fn watchdog(&self) -> &Arc<Watchdog> {
        &self.shared.scratch.watchdog
    }

    pub(super) fn apply(&self, steps: Vec<DecodedEntry>) -> io::Result<Vec<Vec<Outcome>>> {
        let shared = &self.shared;
        for step in &steps {
            if let Decoded::Commands(entry) = &step.content
                && let Some(level) = entry.feature_level()
            {
                shared.stamp_feature_level(level)?;
            }
        }
        let incarnation = shared.snapshots.identity().incarnation;
        let observer = shared.observer.get();
        let mut to_hash = Vec::new();
        let mut data = shared.data_mut();
        // The state may be half changed, and the process would otherwise stay up without ever applying again.
        let _exit = OnPanic(|| (shared.fatal)("apply", &io::Error::other("it panicked")));
        let outcomes = steps.into_iter().map(|step| {
            let (index, interval) = (step.log_id.index, interval_of(&data.state));
            let began = Instant::now();
            observer.inspect(|it| it.applying(index, began));
            let outcomes = data.step(incarnation, step)?;
            observer.inspect(|it| it.applied(began.elapsed()));
            if interval_of(&data.state) != interval {
                to_hash.push((index, data.state.tables().clone()));
            }
            Ok(outcomes)
        });
        let outcomes = outcomes.collect::<io::Result<Vec<_>>>();
        observer.inspect(|it| it.idle());
        let outcomes = outcomes?;
        let gained = data.state.take_ready_queues();
        let touched = Touched::take(&mut data.state);
        let progress = data.progress();
        let (rules, takeover) = (data.state.access().cloned(), data.state.takeover_summary());
        drop(data);
        shared.publish_rules(rules);
        shared.publish_takeover(takeover);
        shared.progress.send_replace(progress);
        shared.touch(touched);
        if !gained.is_empty() {
            shared.gained.send_modify(|all| all.extend(gained));
        }
        // The hash reads every queue, so it must not block readers.
        for (index, tables) in to_hash {
            let hash = tables.hash();
            shared.recent_hashes().push(StateHash { index, hash });
        }
        Ok(outcomes)
    }
}

impl Drop for SharedState {
    /// Aborts a snapshot in progress, because dropping its thread waits for it.
    fn drop(&mut self) {
        self.shared.is_closing.store(true, Ordering::Relaxed);
    }
}

impl Shared {
    fn stamp_feature_level(&self, level: Level) -> io::Result<()> {
        let store_dir = self.store_dir.get();
        store_dir.map_or(Ok(()), |dir| dir.raise_feature_level(level))
    }

    fn publish_rules(&self, rules: Option<Arc<AccessRow>>) {
        self.rules.send_if_modified(|before| {
            let is_same = before.as_ref().map(Arc::as_ptr) == rules.as_ref().map(Arc::as_ptr);
            if !is_same {
                *before = rules;
            }
            !is_same
        });
    }

    fn publish_takeover(&self, takeover: TakeoverSummary) {
        self.takeover
            .send_if_modified(|before| std::mem::replace(before, takeover) != takeover);
    }

    fn recent_hashes(&self) -> MutexGuard<'_, RecentHashes> {
        self.recent_hashes.lock().expect("no holder panics")
    }

    fn data(&self) -> RwLockReadGuard<'_, AppliedState> {
        self.data.read().expect("apply does not panic")
    }

    fn data_mut(&self) -> RwLockWriteGuard<'_, AppliedState> {
        self.data.write().expect("apply does not panic")
    }
}

/// Waits until the value is not empty, and takes it.
async fn take<T: Default>(from: &watch::Sender<T>, is_some: impl FnMut(&T) -> bool) -> T {
    // Cannot fail while the sender exists.
    drop(from.subscribe().wait_for(is_some).await);
    let mut taken = T::default();
    from.send_if_modified(|all| {
        taken = std::mem::take(all);
        false
    });
    taken
}

pub(super) fn meta_of(header: &Header) -> io::Result<SnapshotMetaOf<TypeConfig>> {
    let Position { term, index } = header.position;
    Ok(SnapshotMeta {
        last_log_id: Some(codec::log_id(term, index)),
        last_membership: get_stored_membership(&mut &header.membership[..]).map_err(corrupt)?,
    })
}
