//! A member without Raft. It is opened as the process opens it, and driven as openraft drives it.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use futures::TryStreamExt;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt;

use super::expected::{Expected, VolumeState};
use super::history::{self, History, MEMBER};
use app::apply_monitor::ApplyMonitor;
use app::disk::{self, Disk, Opened};
use member::config::Config;
use member::{Member, Phase};
use raft::certs::Authority;
use raft::transport::tls::TlsStore;
use service::metrics::Metrics;
use state::model::TaskView;
use state::testing::name;
use storage::identity::{Content, Identity, Lineage, Volume};
use storage::log::Geometry;
use storage::machine::{Machine, with_meta};
use storage::shared_state::DeltaReceiver;
use storage::snapshot::{Cleanup, Export, Position, SnapshotHandle, SnapshotReceiver};
use storage::types::{Entry, LogId, MemberId, TypeConfig, Vote};

/// The log is small, because it is copied at every step.
pub const GEOMETRY: Geometry = Geometry {
    segment_bytes: 16 << 10,
    segments: 4,
};

/// What the members of all scenarios share.
pub struct Rig {
    pub history: History,
    tls: Arc<TlsStore>,
    metrics: Arc<Metrics>,
}

impl Rig {
    pub fn new() -> Rig {
        let directory = tempfile::tempdir().unwrap();
        let issued = Authority::new("c").unwrap().member(MEMBER).unwrap();
        issued.write_to(directory.path()).unwrap();
        Rig {
            history: History::new(),
            tls: Arc::new(TlsStore::load(directory.path()).unwrap()),
            metrics: Arc::default(),
        }
    }

    fn config(&self, root: &Path) -> Config {
        self.config_of(root, MEMBER)
    }

    /// Returns the configuration of this member on the same volume.
    pub fn config_of(&self, root: &Path, member_id: MemberId) -> Config {
        let incarnation = member_id.incarnation() as u16;
        let member = Identity {
            cluster_id: "c".into(),
            incarnation,
            member_id,
            volume_uid: "v".into(),
        };
        let name = format!("m-{incarnation}");
        Config::new(root.into(), member, name, root.join("tls"))
    }

    /// Creates the member's status as the process would report it. Raft does not run.
    pub fn member(&self, config: Config) -> Arc<Member> {
        Arc::new(Member::new(config, self.tls.clone()))
    }

    /// Formats a blank volume with a small log, as on the operator's request. Returns the volume's previous state.
    pub fn format_if_blank(&self, root: &Path) -> Result<VolumeState, String> {
        let said = |error| format!("{error}");
        let volume = Volume::open(root).map_err(|error| error.to_string())?;
        let Content::Blank = volume.content().map_err(said)? else {
            return Ok(VolumeState::Member);
        };
        let identity = self.config(root).member;
        volume.format(identity, GEOMETRY).map_err(said)?;
        Ok(VolumeState::Blank)
    }

    /// Opens the disk. An error means that the member rejects its disk, `None` that the member was removed.
    async fn open(&self, config: Config) -> Result<Option<Box<Disk>>, String> {
        let member = self.member(config);
        let apply_monitor = ApplyMonitor::new(&member.config, &self.metrics);
        match disk::open(&member, &self.metrics, &apply_monitor).await {
            Ok(Opened::Ready(disk)) => Ok(Some(disk)),
            Ok(Opened::Idle(Phase::Removed)) => Ok(None),
            Ok(Opened::Idle(phase)) => Err(format!("{phase:?}")),
            Err(error) => Err(format!("{error:#}")),
        }
    }

    /// Starts a member and applies everything that its log knows to be committed.
    pub async fn try_start(
        &self,
        root: &Path,
        expected: Arc<Mutex<Expected>>,
    ) -> Result<Option<Driver>, String> {
        self.try_start_as(self.config(root), expected).await
    }

    /// Like `try_start`, for the member of this configuration.
    pub async fn try_start_as(
        &self,
        config: Config,
        expected: Arc<Mutex<Expected>>,
    ) -> Result<Option<Driver>, String> {
        let Some(disk) = self.open(config).await? else {
            return Ok(None);
        };
        // The service verifies its snapshots first, too.
        let verified = disk.store.snapshots().verify();
        verified.map_err(|error| error.to_string())?;
        let machine = Machine::new(disk.store.clone());
        let mut driver = Driver {
            disk,
            machine,
            expected,
        };
        let applied = driver.apply_committed().await;
        applied.map_err(|error| error.to_string())?;
        Ok(Some(driver))
    }

    pub fn snapshot_identity(&self) -> Lineage {
        self.config(Path::new("")).member.lineage()
    }
}

pub struct Driver {
    pub disk: Box<Disk>,
    pub machine: Machine,
    expected: Arc<Mutex<Expected>>,
}

/// Notes what a restart may find. While the operation runs, that is any of the requested values; afterwards only
/// the last.
macro_rules! request {
    ($driver:ident, $what:ident, $requested:expr, $done:expr) => {{
        let requested = Vec::from($requested);
        let last = requested.last().expect("something is asked for").clone();
        $driver.expected.lock().unwrap().$what.extend(requested);
        let done = $done;
        $driver.expected.lock().unwrap().$what = vec![last];
        done
    }};
}

impl Driver {
    pub async fn append(&mut self, entries: Vec<Entry>) {
        let ids: Vec<_> = entries.iter().map(|entry| Some(entry.log_id)).collect();
        request!(self, lasts, ids, {
            let (done, on_disk) = TypeConfig::oneshot();
            let appended = self.disk.log.append(entries, IOFlushed::signal(done));
            appended.await.unwrap();
            on_disk.await.unwrap().unwrap();
        })
    }

    pub async fn vote(&mut self, vote: Vote) {
        request!(self, votes, [Some(vote)], {
            self.disk.log.save_vote(&vote).await.unwrap()
        })
    }

    pub async fn truncate_after(&mut self, last: LogId) {
        request!(self, lasts, [Some(last)], {
            self.disk.log.truncate_after(Some(last)).await.unwrap()
        })
    }

    /// Appends, commits and applies entries.
    pub async fn agree(&mut self, entries: Vec<Entry>) {
        self.append(entries.clone()).await;
        let last = entries.last().map(|entry| entry.log_id);
        self.disk.log.save_committed(last).await.unwrap();
        history::apply(&mut self.machine, entries).await;
    }

    pub async fn apply_committed(&mut self) -> io::Result<()> {
        let Some(committed) = self.disk.log.read_committed().await? else {
            return Ok(());
        };
        self.apply_upto(committed.index).await
    }

    /// Applies everything in the log. A member that is elected alone commits all of it.
    pub async fn apply_all(&mut self) -> io::Result<()> {
        match self.last().await {
            Some(last) => self.apply_upto(last.index).await,
            None => Ok(()),
        }
    }

    async fn apply_upto(&mut self, last: u64) -> io::Result<()> {
        let next = self.applied().map_or(0, |applied| applied.index + 1);
        let entries = self.disk.log.entries_stream(next..last + 1).await;
        let entries: Vec<Entry> = entries.try_collect().await?;
        let entries = entries.into_iter().map(|entry| Ok((entry, None)));
        self.machine.apply(futures::stream::iter(entries)).await
    }

    pub fn applied(&self) -> Option<LogId> {
        self.disk.store.applied_state().0
    }

    pub async fn last(&mut self) -> Option<LogId> {
        let state = self.disk.log.get_log_state().await.unwrap();
        state.last_log_id
    }

    pub fn hash(&self) -> u128 {
        self.disk.store.read(|state| state.hash())
    }

    /// Returns a task whose payload should be there and cannot be read, if there is one.
    pub async fn task_without_payload(&self) -> Option<u64> {
        let tasks: Vec<TaskView> = self.disk.store.read(|state| {
            let rows = state.tables().tasks.values();
            let whole = rows.filter(|row| row.payload().is_some());
            whole
                .filter_map(|row| state.get(&name("ns"), &row.id))
                .collect()
        });
        let store = &self.disk.store;
        store
            .payloads(tasks.iter())
            .await
            .expect("the disk is not full");
        let damaged = store.damaged_payloads().await.unwrap();
        store
            .repair_locally(&self.disk.log, &damaged)
            .await
            .unwrap();
        let read = store.payloads(tasks.iter()).await;
        let payloads = read.expect("the disk is not full");
        let mut lost = tasks.iter().zip(payloads);
        let lost = lost.find(|(task, payload)| {
            let held = payload.as_ref().map(|payload| payload.len() as u64);
            held != Some(task.task.payload_bytes)
        });
        lost.map(|(task, _)| task.seq)
    }

    /// Takes a snapshot as the service does. An error leaves everything as it was.
    pub async fn cut(&mut self) -> io::Result<()> {
        let cut = Position::of(self.applied().expect("something to cut"));
        let before = self.disk.store.snapshots().positions();
        let two = [cut].into_iter().chain(before.first().copied()).collect();
        let (log, store) = (self.disk.log.clone(), self.disk.store.clone());
        request!(self, snapshots, [before, two], {
            let cut = store.take_snapshot(|log_id| log.flushed(log_id));
            match cut.await {
                Ok(_) => Ok(()),
                Err(error) => {
                    let before = self.disk.store.snapshots().positions();
                    self.expected.lock().unwrap().snapshots = vec![before];
                    return Err(error);
                }
            }
        })
    }

    /// Rewrites every payload file that has deleted payloads, and gives up the older checkpoint.
    pub async fn erase(&mut self) {
        let (log, store) = (self.disk.log.clone(), self.disk.store.clone());
        let before = store.snapshots().positions();
        let cleanup = Cleanup {
            now_ms: u64::MAX,
            is_short_of_space: true,
        };
        let mut two = vec![Position::of(self.applied().unwrap())];
        two.extend(before.iter().find(|kept| **kept != two[0]));
        // The removal of the older one is not synced, so it may return.
        self.expected.lock().unwrap().snapshots = vec![before, vec![two[0]], two];
        assert!(
            store
                .clean_up(|log_id| log.flushed(log_id), cleanup)
                .await
                .unwrap()
                .is_some()
        );
    }

    pub async fn purge(&mut self, upto: LogId) {
        let last = self.last().await.max(Some(upto));
        request!(self, lasts, [last], {
            self.disk.log.purge(upto).await.unwrap()
        })
    }

    /// Purges the log up to the older of the two snapshots.
    pub async fn purge_behind_the_older(&mut self, history: &History) {
        let positions = self.disk.store.snapshots().positions();
        if let [_, older] = positions[..] {
            self.purge(history.id(older.index)).await;
        }
    }

    /// Installs a snapshot as openraft does: truncates conflicting entries, replaces the state, and purges the log
    /// up to the snapshot.
    pub async fn install(&mut self, history: &History, handle: SnapshotHandle) {
        let upto = history.id(handle.position().index);
        let last = self.last().await;
        let conflicts = last.is_some_and(|last| !history.is_agreed(last));
        if conflicts && last.map(|last| last.index) >= Some(upto.index) {
            let committed = self.applied().expect("something is committed");
            self.truncate_after(committed).await;
        }
        let last = self.last().await.max(Some(upto));
        let before = self.disk.store.snapshots().positions();
        let position = handle.position();
        let two: Vec<Position> = [position]
            .into_iter()
            .chain(before.first().copied())
            .collect();
        let snapshot = with_meta(handle).unwrap();
        request!(self, lasts, [last], {
            request!(self, snapshots, [before, two], {
                let installed = self
                    .machine
                    .install_snapshot(&snapshot.meta, snapshot.snapshot);
                installed.await.unwrap()
            })
        });
        self.purge(upto).await;
    }

    /// Receives the missing part of the leader's snapshot in chunks. Returns `None` if it stopped after
    /// `chunks_max`.
    pub fn receive(&self, from: &SnapshotHandle, chunks_max: usize) -> Option<SnapshotHandle> {
        let from = &from.export().unwrap();
        let snapshots = self.disk.store.snapshots();
        let mut receiver = SnapshotReceiver::begin(snapshots, &from.id, from.bytes).unwrap();
        for _ in 0..chunks_max {
            let offset = receiver.received();
            let chunk = from.read_at(offset, 2_000).unwrap();
            if chunk.is_empty() {
                return match receiver.finish(snapshots) {
                    Ok(handle) => Some(handle),
                    // The part that was there did not survive, so the next attempt starts from nothing.
                    Err(_) => self.receive_anew(from),
                };
            }
            receiver.write(offset, &chunk).unwrap();
        }
        None
    }

    /// Like `receive`, but leaves out the payloads that this member has.
    pub fn receive_delta(
        &self,
        from: &SnapshotHandle,
        chunks_max: usize,
    ) -> io::Result<Option<SnapshotHandle>> {
        let mut receiver = DeltaReceiver::begin(&self.disk.store);
        let mut delta = from.delta(receiver.last_seq())?;
        for _ in 0..chunks_max {
            let chunk = delta.read(2_000)?;
            if chunk.is_empty() {
                return receiver.finish().map(Some);
            }
            receiver.write(&chunk)?;
        }
        Ok(None)
    }

    fn receive_anew(&self, from: &Export) -> Option<SnapshotHandle> {
        let snapshots = self.disk.store.snapshots();
        let mut receiver = SnapshotReceiver::begin(snapshots, &from.id, from.bytes).unwrap();
        assert_eq!(
            receiver.received(),
            0,
            "nothing of the bad transfer is used"
        );
        let whole = from.read_at(0, usize::MAX).unwrap();
        receiver.write(0, &whole).unwrap();
        Some(receiver.finish(snapshots).unwrap())
    }

    pub fn stop(self) {
        self.disk.log.close();
    }
}
