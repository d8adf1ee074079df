//! Tests a member whose disk is slow or full. It votes and stops while it replays its log, and acknowledges only
//! what is flushed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::time::Duration;

use openraft::EntryPayload;
use openraft::raft::AppendEntriesRequest;
use openraft::storage::{IOFlushed, RaftLogStorage, RaftStateMachine};
use openraft::type_config::TypeConfigExt;
use tempfile::TempDir;
use tokio::sync::{Mutex, watch};
use tokio::time::timeout;

use crate::certs::Authority;
use crate::config::Timings;
use crate::consensus::Consensus;
use crate::engine;
use crate::handler::EngineHandler;
use crate::loopback::own_address;
use crate::testing::cluster::{SOON, entry, id};
use crate::transport::peers::Peers;
use crate::transport::server::RaftHandler;
use crate::transport::tls::TlsStore;
use crate::transport::wire::MemberReport;
use crate::transport::{LocalMember, Options};
use limits::BufferPlan;
use state::commands::Command;
use state::legacy::LegacyCreate;
use state::model::{Limits, NewTask};
use state::testing::{name, task};
use storage::codec::log_id;
use storage::identity::Lineage;
use storage::log::disk::{Disk, SegmentFile, SystemDisk};
use storage::log::recovery::recover;
use storage::log::segment::{self, Space};
use storage::log::{Geometry, LogHooks, end_process};
use storage::log_store::{LogOptions, LogStore};
use storage::machine::{Machine, with_meta};
use storage::shared_state::SharedState;
use storage::snapshot::Snapshots;
use storage::spill::Scratch;
use storage::types::{Entry, MemberId, MemberName, Membership, TypeConfig, Vote};

const PAYLOAD_BYTES: usize = 1 << 20;

/// A disk whose fsyncs wait while the test holds the lock.
#[derive(Clone, Default)]
struct Held(Arc<Mutex<()>>);

impl Disk for Held {
    fn write_at(&self, file: &SegmentFile, bytes: &[u8], offset_bytes: u64) -> io::Result<()> {
        SystemDisk.write_at(file, bytes, offset_bytes)
    }

    fn sync(&self, file: &SegmentFile) -> io::Result<()> {
        let _free = self.0.blocking_lock();
        SystemDisk.sync(file)
    }

    fn drop_cache(&self, file: &SegmentFile) -> io::Result<()> {
        SystemDisk.drop_cache(file)
    }
}

/// A member with a log and a state. Its disk has no space for payloads.
struct Member<D: Disk> {
    log: LogStore<D>,
    store: Arc<SharedState>,
    dir: TempDir,
}

fn store(dir: &TempDir) -> Arc<SharedState> {
    let identity = Lineage {
        cluster_id: "c".into(),
        incarnation: 1,
    };
    let snapshots = Snapshots::open(&dir.path().join("snapshots"), identity, Vec::new()).unwrap();
    let scratch = Scratch::open(&dir.path().join("scratch"), u64::MAX).unwrap();
    let (limits, fatal) = (Limits::default(), end_process());
    let nothing = storage::shared_state::AppliedState::new(limits);
    SharedState::with(snapshots, scratch, nothing, limits, fatal).unwrap()
}

impl<D: Disk> Member<D> {
    async fn new(log: Geometry, disk: D) -> Member<D> {
        let dir = tempfile::tempdir().unwrap();
        let files = dir.path().join("log");
        segment::format(&files, log, Space::All).unwrap();
        let opened = move || recover(&files, log, 7, disk).unwrap();
        let recovered = tokio::task::spawn_blocking(opened).await.unwrap();
        let panics = Arc::new(|what: &'static str, error: &io::Error| panic!("{what}: {error}"));
        let hooks = LogHooks::only_fatal(panics);
        Member {
            log: LogStore::start(recovered, LogOptions::default(), hooks).unwrap(),
            store: store(&dir),
            dir,
        }
    }

    async fn append(&mut self, entries: Vec<Entry>) {
        let (done, on_disk) = TypeConfig::oneshot();
        let appended = self.log.append(entries, IOFlushed::signal(done));
        appended.await.unwrap();
        on_disk.await.unwrap().unwrap();
    }

    async fn start(&self, is_fenced: bool) -> Consensus {
        let tls = self.dir.path().join("tls");
        let authority = Authority::new("c").unwrap();
        authority.member(id(1)).unwrap().write_to(&tls).unwrap();
        let me = LocalMember {
            cluster_id: "c".into(),
            incarnation: 1,
            member_id: id(1),
            name: MemberName(own_address().to_string()),
        };
        let tls = Arc::new(TlsStore::load(&tls).unwrap());
        let peers = Peers::new(me, tls, Options::default());
        let (log, store) = (self.log.clone(), self.store.clone());
        let fenced = watch::channel(is_fenced).1;
        let started = engine::start(&peers, Timings::default(), log, store, fenced);
        let started = timeout(SOON, started).await;
        started
            .expect("the replay does not keep it waiting")
            .unwrap()
    }
}

/// Returns the first entry of a cluster with this one voter.
fn founded(voter: MemberId) -> Entry {
    let names = BTreeMap::from([(voter, MemberName(own_address().to_string()))]);
    let voters = vec![BTreeSet::from([voter])];
    Entry {
        log_id: log_id(1, 0),
        payload: EntryPayload::Membership(Membership::new(voters, names).unwrap()),
    }
}

/// Returns an entry with three large tasks.
fn creates(index: u64) -> Entry {
    let payload = vec![index as u8; PAYLOAD_BYTES];
    let create = |number: u64| NewTask {
        payload_hash: state::model::payload_hash(&payload),
        payload: payload.clone().into(),
        ..task(&format!("t{index}-{number}"))
    };
    let command = Command::Create(LegacyCreate {
        namespace: name("ns"),
        queue: name("q"),
        tasks: (0..3).map(create).collect(),
    });
    Entry {
        log_id: log_id(1, index),
        payload: EntryPayload::Normal(entry(command)),
    }
}

/// The replay soon waits forever, because memory is full, too.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn a_member_on_a_full_disk_votes_and_stops_while_it_replays() {
    let entries = (BufferPlan::default().unspilled_payload_bytes / (3 * PAYLOAD_BYTES)) as u64 + 5;
    let log = Geometry::for_budget(448 << 20);
    let mut member = Member::new(log, SystemDisk).await;
    member.append(vec![founded(id(1))]).await;
    for index in 1..=entries {
        member.append(vec![creates(index)]).await;
    }
    let all = Some(log_id(1, entries));
    member.log.save_committed(all).await.unwrap();
    let vote = storage::types::Vote::new(1, id(1));
    member.log.save_vote(&vote).await.unwrap();

    let consensus = member.start(false).await;
    let elected = consensus.leads_without_serving(Duration::from_millis(200));
    let elected = timeout(SOON, elected).await;
    assert!(elected.expect("it votes for itself"));
    let (applied, _) = member.store.applied_state();
    assert!(applied < all, "the replay waits for space");
    let stopped = timeout(SOON, consensus.shutdown()).await;
    assert!(stopped.is_ok());
    let known = member.log.read_committed().await.unwrap();
    assert!(known >= all, "what was committed stays known: {known:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_that_is_not_needed_is_acknowledged_once_the_entries_are_flushed() {
    let log = Geometry {
        segment_bytes: 64 << 10,
        segments: 8,
    };
    let disk = Held::default();
    let member = Member::new(log, disk.clone()).await;
    // The fence keeps it from standing for election.
    let consensus = member.start(true).await;
    let handler = Arc::new(EngineHandler {
        consensus: consensus.clone(),
        sink: member.store.clone(),
        report: MemberReport::default,
    });
    let vote = Vote::new_committed(1, id(2));
    let blank = |index| Entry {
        log_id: log_id(1, index),
        payload: EntryPayload::Blank,
    };
    let append = |entries: Vec<Entry>, commit| AppendEntriesRequest {
        vote,
        prev_log_id: entries[0]
            .log_id
            .index
            .checked_sub(1)
            .map(|at| log_id(1, at)),
        entries,
        leader_commit: Some(log_id(1, commit)),
    };
    let first = vec![founded(id(2)), blank(1), blank(2)];
    handler
        .append(append(first.clone(), 2))
        .await
        .unwrap()
        .unwrap();

    let held = disk.0.lock().await;
    let (later, to) = (append((3..10).map(blank).collect(), 9), handler.clone());
    let appending = tokio::spawn(async move { to.append(later).await.is_ok() });
    let wait = consensus.raft().wait(Some(SOON));
    wait.applied_index_at_least(Some(9), "applied before it is flushed")
        .await
        .unwrap();

    let dir = tempfile::tempdir().unwrap();
    let leader = store(&dir);
    let entries = first.into_iter().chain((3..8).map(blank));
    let entries = futures::stream::iter(entries.map(|entry| Ok((entry, None))));
    Machine::new(leader.clone()).apply(entries).await.unwrap();
    let cut = leader.take_snapshot(async |_| Ok(())).await.unwrap();
    let sent = with_meta(cut.unwrap()).unwrap();
    let to = handler.clone();
    let installing = tokio::spawn(async move { to.install(vote, sent.meta, sent.snapshot).await });
    for _ in 0..100 {
        let seen = consensus.raft().with_raft_state(|_| ()).await;
        seen.unwrap();
    }
    assert!(!installing.is_finished() && !appending.is_finished());
    drop(held);
    let installed = timeout(SOON, installing).await.expect("a response");
    assert_eq!(installed.unwrap().unwrap().vote, vote);
    assert!(appending.await.unwrap());
    consensus.shutdown().await;
}
