//! Tests that payloads are found in every tier, and that snapshots are taken while the store changes.

use std::future::ready;
use std::io;
use std::ops::Range;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use bytes::Bytes;
use tempfile::TempDir;

use super::*;
use crate::identity::Lineage;
use crate::machine::with_meta;
use crate::snapshot::{SnapshotHandle, Verification, scan};
use crate::step::watch::{Watcher, Watching, watch as watch_steps};
use crate::step::{FileOp, Step as DiskStep};
use limits::BufferPlan;
use state::commands::{Claim, Command, Entry, Lease, Settle};
use state::legacy::LegacyCreate;
use state::model::{NewTask, TaskId, TaskState, TaskView, Token, payload_hash};
use state::testing::{START_MS, claim_of, complete, id, name, task};

mod checkpoints;
mod deltas;

const LARGE: usize = 1 << 20;

fn identity() -> Lineage {
    Lineage {
        cluster_id: "c-1".into(),
        incarnation: 1,
    }
}

struct Member {
    root: TempDir,
    store: Arc<SharedState>,
    index: u64,
    /// Errors that would have ended the process.
    fatal: Arc<Mutex<Vec<String>>>,
}

impl Member {
    fn new() -> Member {
        Member::on(tempfile::tempdir().expect("a directory"), 0)
    }

    /// Starts from the newest good snapshot. There is no log to continue with.
    fn on(root: TempDir, free_bytes_min: u64) -> Member {
        let fatal = Arc::new(Mutex::new(Vec::new()));
        let reporter = fatal.clone();
        let hook: FatalHook = Arc::new(move |doing, error| {
            let mut reporter = reporter.lock().expect("no panic");
            reporter.push(format!("{doing}: {error}"));
        });
        let dir = root.path().join("snapshots");
        let scanned = scan(&dir, &identity(), Verification::Full).expect("scanned");
        let snapshots = Snapshots::open(&dir, identity(), scanned).expect("opened");
        let data = match snapshots.newest() {
            Some(newest) => AppliedState::load(&newest, Limits::default()).expect("loaded"),
            None => AppliedState::new(Limits::default()),
        };
        let scratch = root.path().join("scratch");
        let scratch = Scratch::open(&scratch, free_bytes_min).expect("opened");
        let store = SharedState::with(snapshots, scratch, data, Limits::default(), hook);
        let store = store.expect("started");
        let index = store.applied_state().0.map_or(0, |applied| applied.index());
        Member {
            root,
            store,
            index,
            fatal,
        }
    }

    fn restart(self) -> Member {
        let Member { root, store, .. } = self;
        drop(store);
        Member::on(root, 0)
    }

    async fn apply(&mut self, commands: Vec<Command>) {
        self.index += 1;
        let step = DecodedEntry {
            log_id: codec::log_id(1, self.index),
            content: Decoded::Commands(Entry {
                lease_time_ms: 0,
                wall_time_ms: START_MS,
                commands,
            }),
            is_awaited: false,
        };
        self.store.apply(vec![step]).expect("applied");
        self.store.spill().await.expect("moved");
    }

    /// Creates tasks `t{n}`, each with a different payload of this many bytes.
    async fn create(&mut self, numbers: Range<usize>, bytes: usize) {
        for n in numbers {
            let create = LegacyCreate {
                namespace: name("ns"),
                queue: name("q"),
                tasks: vec![NewTask {
                    payload_hash: payload_hash(&payload(n, bytes)),
                    payload: payload(n, bytes),
                    ..task(&format!("t{n}"))
                }],
            };
            self.apply(vec![Command::Create(create)]).await;
        }
    }

    /// Completes this many available tasks, the oldest first.
    async fn finish(&mut self, count: u32) {
        let claim = Claim {
            max_bytes: u64::MAX,
            ..claim_of(&["q"], &format!("c{}", self.index), count)
        };
        self.apply(vec![Command::Claim(claim)]).await;
        let settles: Vec<Settle> = self.store.read(|state| {
            let rows = state.tables().tasks.values();
            let running = rows.filter(|row| row.state() == TaskState::Running);
            running
                .map(|row| settle(&row.id, row.history().token))
                .collect()
        });
        assert_eq!(settles.len(), count as usize);
        self.apply(vec![Command::Settle(settles)]).await;
    }

    async fn cut(&self) -> io::Result<SnapshotHandle> {
        let cut = self.store.take_snapshot(|_| ready(Ok(()))).await?;
        Ok(cut.expect("something new"))
    }

    fn view(&self, n: usize) -> TaskView {
        let task = self
            .store
            .read(|state| state.get(&name("ns"), &id(&format!("t{n}"))));
        task.expect("it is there")
    }

    async fn payload(&self, n: usize) -> io::Result<Option<Bytes>> {
        let read = self.store.payloads([self.view(n)].iter()).await;
        Ok(read?.remove(0))
    }

    async fn has_payloads(&self, numbers: Range<usize>, bytes: usize) {
        for n in numbers {
            let found = self.payload(n).await.expect("read");
            assert!(found == Some(payload(n, bytes)), "of task {n}");
        }
    }

    fn spills(&self) -> usize {
        let spills = std::fs::read_dir(self.root.path().join("scratch"));
        spills.map_or(0, Iterator::count)
    }

    fn fatal(&self) -> Vec<String> {
        self.fatal.lock().expect("no panic").clone()
    }
}

fn settle(id: &TaskId, token: u64) -> Settle {
    Settle {
        lease: Lease {
            namespace: name("ns"),
            id: id.clone(),
            token: Token(token),
        },
        action: complete(),
    }
}

fn payload(n: usize, bytes: usize) -> Bytes {
    Bytes::from(vec![n as u8; bytes])
}

#[tokio::test]
async fn payloads_spill_to_disk_and_leave_the_spill_once_a_snapshot_has_them() {
    let many = BufferPlan::default().fresh_payload_bytes / LARGE + 5;
    let mut member = Member::new();
    member.create(0..5, LARGE).await;
    assert_eq!(member.spills(), 0, "memory has room for them");
    member.create(5..many, LARGE).await;
    assert_eq!(member.spills(), 1);
    member.has_payloads(0..many, LARGE).await;
    member.finish(1).await;
    assert_eq!(member.payload(0).await.expect("read"), None);

    member.cut().await.expect("cut");
    member.has_payloads(1..many, LARGE).await;
    member.create(many..many + 1, LARGE).await;
    member.cut().await.expect("cut");
    // sled's own threads may hold the directory for a moment.
    while member.spills() > 0 {
        std::thread::yield_now();
    }
    member.has_payloads(1..many + 1, LARGE).await;
    let member = member.restart();
    member.has_payloads(1..many + 1, LARGE).await;
    assert_eq!(member.fatal(), [""; 0]);
}

#[tokio::test]
async fn on_a_full_disk_payloads_stay_in_memory_until_that_is_full_too() {
    let mut member = Member::on(tempfile::tempdir().expect("a directory"), u64::MAX);
    let room = BufferPlan::default().unspilled_payload_bytes / LARGE;
    member.create(0..room - 1, LARGE).await;
    assert_eq!(member.spills(), 0);
    member.has_payloads(0..1, LARGE).await;
    let waits = member.create(room - 1..room, LARGE);
    let waits = tokio::time::timeout(Duration::from_millis(200), waits);
    assert!(waits.await.is_err(), "there is no room for it");
    assert_eq!(member.fatal(), [""; 0]);
}

#[tokio::test]
async fn leftovers_of_an_earlier_process_are_removed() {
    let root = tempfile::tempdir().expect("a directory");
    let scratch = root.path().join("scratch");
    std::fs::create_dir(&scratch).expect("made");
    std::fs::write(scratch.join("db"), b"rows").expect("written");
    let member = Member::on(root, 0);
    assert!(!scratch.exists());
    drop(member);
}

/// Stops a cut before a step until the test lets it continue.
struct Stopped {
    step: DiskStep,
    stopped: Mutex<Sender<()>>,
    go_on: Mutex<Receiver<()>>,
}

impl Watcher for Stopped {
    fn before(&self, step: DiskStep, _: FileOp<'_>) -> io::Result<()> {
        if step == self.step {
            // Only the first write waits. After it, both channels are closed and these calls fail at once.
            let _ = self.stopped.lock().expect("no panic").send(());
            let _ = self.go_on.lock().expect("no panic").recv();
        }
        Ok(())
    }

    fn after(&self, _: DiskStep, _: FileOp<'_>, _: bool) {}
}

/// A cut that continues when `go_on` is dropped.
struct UnderWay {
    cut: tokio::task::JoinHandle<io::Result<Option<SnapshotHandle>>>,
    go_on: Sender<()>,
    _watching: Watching,
}

impl UnderWay {
    async fn of(member: &Member) -> UnderWay {
        UnderWay::at(member, DiskStep::SnapshotWrite).await
    }

    async fn at(member: &Member, step: DiskStep) -> UnderWay {
        let (stopped, is_stopped) = channel();
        let (go_on, reported) = channel();
        let watcher = Stopped {
            step,
            stopped: Mutex::new(stopped),
            go_on: Mutex::new(reported),
        };
        let _watching = watch_steps(&member.root.path().join("snapshots"), Arc::new(watcher));
        let store = member.store.clone();
        let cut = async move { store.take_snapshot(|_| ready(Ok(()))).await };
        let cut = tokio::spawn(cut);
        let waits = tokio::task::spawn_blocking(move || is_stopped.recv());
        waits.await.expect("no panic").expect("it writes");
        UnderWay {
            cut,
            go_on,
            _watching,
        }
    }

    async fn end(self) -> io::Result<Option<SnapshotHandle>> {
        drop(self.go_on);
        self.cut.await.expect("no panic")
    }
}

#[tokio::test]
async fn a_snapshot_is_unaffected_by_changes_while_it_is_written() {
    // There are enough tasks that the cut has not read all payloads before its first write.
    const TASKS: usize = 100;
    let (mut quiet, mut busy) = (Member::new(), Member::new());
    for member in [&mut quiet, &mut busy] {
        member.create(0..TASKS, 5_000).await;
        member.finish(5).await;
    }
    let alone = quiet.cut().await.expect("cut");

    let under_way = UnderWay::of(&busy).await;
    busy.finish(80).await;
    busy.create(TASKS..TASKS + 40, LARGE).await;
    assert_eq!(busy.spills(), 1);
    let cut = under_way.end().await.expect("cut").expect("something new");
    assert_eq!(cut.id, alone.id);
    busy.has_payloads(TASKS..TASKS + 40, LARGE).await;

    // The next snapshot takes payloads from the first one, from the disk and from memory.
    busy.cut().await.expect("cut");
    let busy = busy.restart();
    busy.has_payloads(85..TASKS, 5_000).await;
    busy.has_payloads(TASKS..TASKS + 40, LARGE).await;
    assert_eq!(busy.fatal(), [""; 0]);
}

#[tokio::test]
async fn an_install_first_aborts_a_local_snapshot() {
    let (mut leader, mut member) = (Member::new(), Member::new());
    for member in [&mut leader, &mut member] {
        member.create(0..100, 5_000).await;
    }
    leader.finish(10).await;
    let sent = leader.cut().await.expect("cut");
    let under_way = UnderWay::of(&member).await;
    let meta = with_meta(sent.clone()).expect("whole").meta;
    let mut installed = Box::pin(member.store.install(meta, sent));
    assert!(futures::poll!(&mut installed).is_pending());
    assert!(under_way.end().await.expect("no error").is_none());
    installed.await.expect("installed");
    member.has_payloads(10..100, 5_000).await;
    assert_eq!(member.fatal(), [""; 0]);
}

#[tokio::test]
async fn a_payload_requested_before_an_install_can_be_read_after_it() {
    let (mut leader, mut member) = (Member::new(), Member::new());
    for member in [&mut leader, &mut member] {
        member.create(0..1, LARGE).await;
        member.create(1..20, 50).await;
    }
    member.cut().await.expect("cut");
    let member = member.restart();
    leader.finish(10).await;
    let sent = leader.cut().await.expect("cut");
    let (cold, wanted) = {
        let data = member.store.shared.data();
        let wanted = data.state.tables().payloads().nth(9);
        (data.payloads.cold.clone(), wanted.expect("unfinished"))
    };
    let meta = with_meta(sent.clone()).expect("whole").meta;
    member.store.install(meta, sent).await.expect("installed");
    assert_eq!(cold.payload(&wanted).expect("read"), payload(9, 50));
    assert_eq!(member.payload(9).await.expect("read"), None);
    member.has_payloads(10..20, 50).await;
    assert_eq!(member.fatal(), [""; 0]);
}

#[tokio::test]
async fn a_payload_lost_from_the_newest_snapshot_is_fatal_and_the_restart_uses_the_older_one() {
    let mut member = Member::new();
    member.create(0..20, 50).await;
    let older = member.cut().await.expect("cut");
    member.create(20..21, 50).await;
    let newest = member.cut().await.expect("cut");
    let mut member = member.restart();
    let mut bytes = newest.read_at(0, usize::MAX).expect("read");
    let slot = bytes.windows(50).position(|some| *some == payload(9, 50));
    bytes[slot.expect("it is there")] ^= 1;
    std::fs::write(newest.path(), bytes).expect("written");

    assert!(member.payload(9).await.is_err());
    assert_eq!(member.fatal().len(), 1, "{:?}", member.fatal());
    member.create(21..22, 50).await;
    assert!(member.cut().await.is_err());
    assert_eq!(member.fatal().len(), 2, "{:?}", member.fatal());
    let member = member.restart();
    assert_eq!(member.index, older.position().index);
    member.has_payloads(0..20, 50).await;
}
