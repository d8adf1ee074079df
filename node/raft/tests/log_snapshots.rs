//! Tests the log and the snapshots of one member together: a snapshot cut during an install, after a restart,
//! and in a log that has no room left.

extern crate storage as taskstore_storage;
extern crate taskstore_raft as raft;

#[path = "../../storage/tests/support/volume.rs"]
#[allow(dead_code, reason = "the damage trials use the rest")]
mod volume;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use openraft::EntryPayload;
use openraft::storage::{RaftLogReader, RaftLogStorage, RaftStateMachine};
use raft::certs::Authority;
use raft::config::Timings;
use raft::consensus::Role;
use raft::engine;
use raft::transport::peers::Peers;
use raft::transport::tls::TlsStore;
use raft::transport::{LocalMember, Options};
use storage::codec::log_id;
use storage::identity::Identity;
use storage::log::Geometry;
use storage::log::disk::SystemDisk;
use storage::log_store::LogOptions;
use storage::machine::with_meta;
use storage::snapshot::SnapshotHandle;
use storage::types::{Entry, MemberId, MemberName, Membership, TypeConfig, Vote};
use tempfile::TempDir;
use tokio::sync::watch;
use volume::{Opened, TIMEOUT, blanks};

const GEOMETRY: Geometry = Geometry {
    segment_bytes: 8 << 10,
    segments: 8,
};
const ALONE: MemberId = MemberId::new(1, 1);

type Snapshot = openraft::alias::SnapshotOf<TypeConfig, SnapshotHandle>;

/// A member that a test closes and opens again.
struct Member {
    directory: TempDir,
    opened: Opened<SystemDisk>,
    fatal: Arc<Mutex<Vec<String>>>,
}

impl Deref for Member {
    type Target = Opened<SystemDisk>;

    fn deref(&self) -> &Self::Target {
        &self.opened
    }
}

impl DerefMut for Member {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.opened
    }
}

impl Member {
    async fn new() -> Member {
        let directory = TempDir::new().unwrap();
        volume::format(directory.path(), &identity(), GEOMETRY);
        Member::open(directory).await
    }

    async fn restarted(self) -> Member {
        self.log.close();
        drop(self.opened);
        Member::open(self.directory).await
    }

    async fn install(&self, sent: Snapshot) {
        let mut machine = self.machine();
        let install = machine.install_snapshot(&sent.meta, sent.snapshot);
        soon(install).await.unwrap();
    }

    /// Appends and commits entries from `next` on, and returns the index of the first that is rejected.
    async fn fill(&mut self, mut next: u64) -> u64 {
        while self.append(blanks(1, next..next + 1)).await.is_ok() {
            let committed = Some(log_id(1, next));
            self.log.save_committed(committed).await.unwrap();
            next += 1;
        }
        next
    }

    async fn open(directory: TempDir) -> Member {
        let fatal = Arc::new(Mutex::new(Vec::new()));
        let reporter = fatal.clone();
        let hook = Arc::new(move |what: &'static str, error: &std::io::Error| {
            reporter.lock().unwrap().push(format!("{what}: {error}"));
        });
        // The log writes no frames except those that a test asks for.
        let options = LogOptions {
            quiet: Duration::from_secs(3600),
            ..LogOptions::default()
        };
        let opened = volume::open(directory.path(), &identity(), SystemDisk, options, hook).await;
        Member {
            opened: opened.unwrap().unwrap(),
            directory,
            fatal,
        }
    }
}

/// Returns a member with a snapshot of 40 entries, and that snapshot.
async fn leader() -> (Member, Snapshot) {
    let mut leader = Member::new().await;
    leader.append(blanks(2, 0..40)).await.unwrap();
    leader.apply(blanks(2, 0..40)).await;
    leader.cut().await.expect("something new");
    let sent = with_meta(leader.store.snapshots().newest().unwrap()).unwrap();
    (leader, sent)
}

async fn soon<T>(future: impl Future<Output = T>) -> T {
    let result = tokio::time::timeout(TIMEOUT, future).await;
    result.expect("no deadlock")
}

fn identity() -> Identity {
    Identity {
        cluster_id: "c".into(),
        incarnation: 1,
        member_id: ALONE,
        volume_uid: "v".into(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_a_restart_snapshots_and_installs_do_not_wait_for_an_append() {
    let (_leader, sent) = leader().await;
    let mut member = Member::new().await;
    member.append(blanks(1, 0..20)).await.unwrap();
    let mut member = member.restarted().await;
    let entries = member.log.try_get_log_entries(..).await.unwrap();
    member.apply(entries).await;
    assert_eq!(member.cut().await, Some(log_id(1, 19)));
    member.install(sent).await;
    assert_eq!(member.applied(), Some(log_id(2, 39)));
    member.log.purge(log_id(2, 39)).await.unwrap();
    let flushed = member.log.flushed(log_id(2, 39));
    soon(flushed)
        .await
        .expect("what an install covers is durable");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_waiting_for_its_flush_does_not_block_an_install() {
    let (_leader, sent) = leader().await;
    let mut member = Member::new().await;
    // The entries are applied before they are flushed, as openraft may do.
    member.apply(blanks(1, 0..20)).await;
    let (store, log) = (member.store.clone(), member.log.clone());
    let (begun, mut waits) = tokio::sync::mpsc::unbounded_channel();
    let cut = tokio::spawn(async move {
        store
            .take_snapshot(|log_id| {
                begun.send(()).unwrap();
                log.flushed(log_id)
            })
            .await
    });
    waits.recv().await.unwrap();
    member.install(sent).await;
    member.append(blanks(1, 0..20)).await.unwrap();
    let cut = soon(cut).await;
    assert!(
        cut.unwrap().unwrap().is_none(),
        "what was installed is newer"
    );
    let newest = member.store.snapshots().newest().unwrap();
    assert_eq!(newest.position().index, 39);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_for_a_flush_fails_if_the_log_closes_and_ignores_truncated_entries() {
    let mut member = Member::new().await;
    member.append(blanks(1, 0..20)).await.unwrap();
    member.log.truncate_after(Some(log_id(1, 9))).await.unwrap();
    let (log, waited_for) = (member.log.clone(), log_id(2, 10));
    let waits = tokio::spawn(async move { log.flushed(waited_for).await });
    member.append(blanks(2, 10..11)).await.unwrap();
    let flushed = soon(waits).await;
    flushed.unwrap().unwrap();
    let log = member.log.clone();
    let waits = tokio::spawn(async move { log.flushed(log_id(2, 11)).await });
    member.log.close();
    let ended = soon(waits).await;
    assert!(ended.unwrap().is_err(), "the log is closed");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_log_size_after_a_snapshot_is_the_same_after_a_restart() {
    let mut member = Member::new().await;
    for index in 0..60 {
        member.append(blanks(1, index..index + 1)).await.unwrap();
    }
    let whole = member.log.bytes_from(0);
    let used = member.log.disk().unwrap().used_bytes;
    assert_eq!(whole, used);
    assert_eq!(member.log.bytes_from(60), 0, "nothing is behind the last");
    let half = member.log.bytes_from(40);
    assert!((20 * 512..whole).contains(&half), "{half} of {whole}");
    let member = member.restarted().await;
    // A restart adds at most the frame that closing the log writes.
    for (first, before) in [(0, whole), (40, half), (60, 0)] {
        let after = member.log.bytes_from(first);
        assert!(
            (before..=before + 512).contains(&after),
            "from {first}: {before}, then {after}"
        );
    }
}

/// Fills the log until it rejects an entry. Every acknowledged entry is saved as committed. The first entry makes the
/// member a cluster of one.
async fn full() -> (Member, u64) {
    let mut member = Member::new().await;
    let names = BTreeMap::from([(ALONE, MemberName("127.0.0.1".into()))]);
    let alone = Membership::new(vec![BTreeSet::from([ALONE])], names).unwrap();
    let first = Entry {
        log_id: log_id(1, 0),
        payload: EntryPayload::Membership(alone),
    };
    member.log.save_vote(&Vote::new(1, ALONE)).await.unwrap();
    member.append(vec![first]).await.unwrap();
    let next = member.fill(1).await;
    let fatal = member.fatal.lock().unwrap().clone();
    assert!(fatal[0].starts_with("log budget"), "{fatal:?}");
    (member.restarted().await, next)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_full_log_is_compacted_at_startup() {
    let (mut member, next) = full().await;
    member.compact_if_full().await;
    assert!(!member.log.disk().unwrap().is_high());
    // The last one or two entries were not yet known to be committed.
    let applied = member.applied().unwrap().index;
    assert!(applied + 3 >= next, "applied {applied} of {next}");
    for index in next..next + 20 {
        member.append(blanks(1, index..index + 1)).await.unwrap();
    }
    let mut member = member.restarted().await;
    assert_eq!(member.applied().unwrap().index, applied);
    let entries = member.log.try_get_log_entries(..).await.unwrap();
    assert_eq!(entries, blanks(1, applied + 1..next + 20));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_of_one_member_whose_log_was_full_leads_again() {
    let (mut member, _) = full().await;
    member.compact_if_full().await;
    let tls = member.directory.path().join("tls");
    let authority = Authority::new("c").unwrap();
    authority.member(ALONE).unwrap().write_to(&tls).unwrap();
    let me = LocalMember {
        cluster_id: "c".into(),
        incarnation: 1,
        member_id: ALONE,
        name: MemberName("127.0.0.1".into()),
    };
    let tls = Arc::new(TlsStore::load(&tls).unwrap());
    let peers = Peers::new(me, tls, Options::default());
    let (log, store) = (member.log.clone(), member.store.clone());
    let fenced = watch::channel(false).1;
    let consensus = engine::start(&peers, Timings::default(), log, store, fenced)
        .await
        .unwrap();
    let mut role = consensus.watch_role();
    let leads = role.wait_for(|role| matches!(role, Role::Leads { .. }));
    assert!(soon(leads).await.is_ok());
    consensus.shutdown().await;
    assert_eq!(*member.fatal.lock().unwrap(), [""; 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn on_a_full_disk_a_full_log_is_still_purged_to_the_newest_snapshot() {
    let mut member = Member::new().await;
    member.append(blanks(1, 0..50)).await.unwrap();
    member.apply(blanks(1, 0..50)).await;
    member.cut().await.expect("something new");
    member.fill(50).await;
    let mut member = member.restarted().await;
    // This directory takes the name of the temporary file, so the next snapshot fails.
    std::fs::create_dir(member.store.snapshots().dir().join("cut.tmp")).unwrap();
    member.compact_if_full().await;
    let state = member.log.get_log_state().await.unwrap();
    assert_eq!(state.last_purged_log_id, Some(log_id(1, 49)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_log_with_free_space_is_not_compacted() {
    let mut member = Member::new().await;
    member.append(blanks(1, 0..50)).await.unwrap();
    member.compact_if_full().await;
    assert_eq!(member.applied(), None);
    assert!(member.store.snapshots().newest().is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_usage_is_published_by_the_frame_that_changes_it() {
    let mut member = Member::new().await;
    let mut used = member.log.watch_used_percent();
    let notified =
        tokio::spawn(async move { used.wait_for(|percent| *percent >= 80).await.is_ok() });
    let mut next = 0;
    while !member.log.disk().unwrap().is_high() {
        member.append(blanks(1, next..next + 1)).await.unwrap();
        next += 1;
    }
    let notified = tokio::time::timeout(TIMEOUT, notified)
        .await
        .expect("notified");
    assert!(notified.unwrap());
    let left = GEOMETRY.usable_bytes() - member.log.disk().unwrap().used_bytes;
    assert!(
        left * 100 >= GEOMETRY.usable_bytes() * 15,
        "{left} bytes are left"
    );
    member.log.purge(log_id(1, next - 1)).await.unwrap();
    let mut used = member.log.watch_used_percent();
    let freed = used.wait_for(|percent| *percent < 80);
    assert!(soon(freed).await.is_ok());
}
