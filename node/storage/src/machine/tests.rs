//! Tests the state machine through openraft's traits.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bytes::Bytes;
use openraft::storage::{RaftLogReader, RaftLogStorageExt};

use super::*;
use crate::identity::{Identity, Lineage, Volume};
use crate::log::disk::SystemDisk;
use crate::log::recovery::recover;
use crate::log::{Geometry, LogHooks, end_process, segment};
use crate::log_store::LogOptions;
use crate::shared_state::StateHash;
use crate::snapshot::{installing, list};
use crate::types::{EntryBytes, MemberId, MemberName, Membership};
use crate::version::feature_level_known;
use state::commands::{Command, Outcome};
use state::legacy::LegacyCreate;
use state::model::{Level, Limits};
use state::testing::{START_MS, claim_of, id, name, task};
use state::{State, commands};

fn identity() -> Lineage {
    Lineage {
        cluster_id: "c-1".into(),
        incarnation: 1,
    }
}

fn open(dir: &Path, from: Option<&Path>) -> (Machine, Arc<SharedState>) {
    let store = SharedState::open(dir, identity(), from, Limits::default()).expect("opened");
    (Machine::new(store.clone()), store)
}

fn entry(index: u64, payload: EntryPayload<EntryBytes, Membership>) -> Entry {
    Entry {
        log_id: LogId::new_term_index(1, index),
        payload,
    }
}

fn commands(index: u64, commands: Vec<Command>) -> Entry {
    commands_at(index, 0, commands)
}

fn commands_at(index: u64, lease_time_ms: u64, commands: Vec<Command>) -> Entry {
    let content = commands::Entry {
        lease_time_ms,
        wall_time_ms: START_MS,
        commands,
    };
    entry(
        index,
        EntryPayload::Normal(EntryBytes(
            postcard::to_vec(&content).expect("plain values").into(),
        )),
    )
}

fn create(index: u64, text: &str) -> Entry {
    commands(
        index,
        vec![Command::Create(LegacyCreate {
            namespace: name("ns"),
            queue: name("q"),
            tasks: vec![task(text)],
        })],
    )
}

fn members() -> Membership {
    let names = BTreeMap::from([
        (MemberId(1), MemberName("m-1".into())),
        (MemberId(2), MemberName("m-2".into())),
    ]);
    Membership::new(vec![BTreeSet::from([MemberId(1)])], names).expect("a voter and a learner")
}

async fn apply(machine: &mut Machine, entries: Vec<Entry>) -> io::Result<()> {
    machine
        .apply(futures::stream::iter(
            entries.into_iter().map(|entry| Ok((entry, None))),
        ))
        .await
}

#[tokio::test]
async fn applied_entries_are_read_with_their_log_id_and_payload() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut machine, store) = open(dir.path(), None);
    let mut progress = store.progress();
    let mut entries = vec![
        entry(0, EntryPayload::Membership(members())),
        entry(1, EntryPayload::Blank),
    ];
    entries.extend((2..200).map(|n| create(n, &format!("t{n}"))));
    apply(&mut machine, entries).await.expect("applied");
    let (applied, membership) = machine.applied_state().await.expect("state");
    assert_eq!(applied, Some(LogId::new_term_index(1, 199)));
    assert_eq!(
        (membership.log_id(), membership.membership()),
        (&Some(LogId::new_term_index(1, 0)), &members())
    );
    assert_eq!(progress.borrow_and_update().applied, applied);
    let view = store.read(|state| state.get(&name("ns"), &id("t7")));
    let payloads = store.payloads(view.iter()).await.expect("read");
    assert_eq!(payloads, [Some(Bytes::from_static(b"t7"))]);
    assert_eq!(
        store.next_gained().await,
        BTreeSet::from([(name("ns"), name("q"))])
    );
}

#[tokio::test]
async fn openraft_never_holds_the_commands_that_it_applies() {
    let dir = tempfile::tempdir().expect("a directory");
    let geometry = Geometry {
        segment_bytes: 64 << 10,
        segments: 4,
    };
    let log_dir = dir.path().join("log");
    segment::format(&log_dir, geometry, segment::Space::All).expect("formatted");
    let open_log = || {
        let recovered = recover(&log_dir, geometry, 7, SystemDisk).expect("recovered");
        let hooks = LogHooks::only_fatal(end_process());
        LogStore::start(recovered, LogOptions::default(), hooks).expect("started")
    };
    let mut entries = vec![entry(0, EntryPayload::Membership(members()))];
    entries.extend((1..200).map(|n| create(n, &format!("t{n}"))));
    entries.push(entry(200, EntryPayload::Membership(members())));
    let mut log = open_log();
    log.blocking_append(entries[..198].to_vec())
        .await
        .expect("appended");
    drop(log);

    let (_, store) = open(dir.path(), None);
    let (mut log, mut machine) = Machine::with_log(store.clone(), open_log());
    log.blocking_append(entries[198..].to_vec())
        .await
        .expect("appended");
    let blank = |index| entry(index, EntryPayload::Blank);
    // Nobody waits for an entry from before the restart.
    for (range, expected) in [
        (0..100, vec![blank(99)]),
        (100..201, vec![blank(198), blank(199), entries[200].clone()]),
    ] {
        let streamed = log.entries_stream(range.clone()).await.try_collect().await;
        let streamed: Vec<Entry> = streamed.expect("read");
        assert_eq!(streamed, expected);
        apply(&mut machine, streamed).await.expect("applied");
        assert_eq!(store.applied_state().0.next_index(), range.end);
    }
    let other_dir = tempfile::tempdir().expect("a directory");
    let (mut other, other_store) = open(other_dir.path(), None);
    apply(&mut other, entries).await.expect("applied");
    assert_eq!(store.read(State::hash), other_store.read(State::hash));
    let missing = apply(&mut machine, vec![blank(201)]).await;
    assert!(missing.is_err_and(|error| error.to_string().contains("201 is not in the log")));
}

/// The numbers of the first members were never reserved, and a removed member is in no configuration any
/// more. So the state itself must remember its number.
#[tokio::test]
async fn the_id_of_a_removed_member_is_not_reused_even_after_a_snapshot() {
    let of = |ids: &[u64]| {
        let names = ids
            .iter()
            .map(|id| (MemberId(*id), MemberName(format!("m-{id}"))))
            .collect::<BTreeMap<_, _>>();
        let voters = names.keys().copied().collect();
        EntryPayload::Membership(Membership::new(vec![voters], names).expect("voters"))
    };
    let dir = tempfile::tempdir().expect("a directory");
    let (mut machine, store) = open(dir.path(), None);
    let entries = vec![entry(0, of(&[1, 2, 3, 4, 5])), entry(1, of(&[1, 2, 3]))];
    apply(&mut machine, entries).await.expect("applied");
    store
        .take_snapshot(|_| std::future::ready(Ok(())))
        .await
        .expect("cut");
    let files = list(store.snapshots().dir()).expect("listed");
    drop((machine, store));
    let (mut machine, store) = open(dir.path(), Some(&files[0].path));
    let reserve = Command::ReserveMembers(commands::ReserveMembers {
        operation_id: "grow".into(),
        count: 2,
        above: 3,
    });
    apply(&mut machine, vec![commands(2, vec![reserve])])
        .await
        .expect("applied");
    let given = store.read(|state| state.tables().meta.reservations[0].members.clone());
    assert_eq!(given, [6, 7]);
}

#[tokio::test]
async fn an_entry_that_cannot_be_read_or_needs_a_higher_level_is_never_skipped() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut machine, _store) = open(dir.path(), None);
    let garbage = entry(
        1,
        EntryPayload::Normal(EntryBytes(Bytes::from_static(&[0, 0, 1, 99]))),
    );
    let error = apply(&mut machine, vec![garbage])
        .await
        .expect_err("an unknown command");
    assert!(error.to_string().contains("cannot decode"), "{error}");
    let mut longer = postcard::to_vec(&(0u64, 0u64, 0u64)).expect("plain values");
    longer.push(0);
    let longer = entry(1, EntryPayload::Normal(EntryBytes(longer.into())));
    assert!(
        apply(&mut machine, vec![longer]).await.is_err(),
        "trailing bytes"
    );
    let unknown = feature_level_known().next();
    let raise = commands(1, vec![Command::SetLevel(unknown)]);
    let error = apply(&mut machine, vec![raise])
        .await
        .expect_err("an unknown level");
    let words = format!("feature level {unknown}");
    assert!(error.to_string().contains(&words), "{error}");
}

#[tokio::test]
async fn a_snapshot_waits_for_the_log_flush_and_then_reaches_openraft() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut machine, store) = open(dir.path(), None);
    assert!(
        store
            .take_snapshot(|_| std::future::ready(Ok(())))
            .await
            .expect("nothing to cut")
            .is_none()
    );
    assert!(
        machine.try_create_snapshot_builder(false).await.is_none(),
        "nothing is finished yet"
    );
    apply(
        &mut machine,
        vec![
            entry(0, EntryPayload::Membership(members())),
            create(1, "a"),
        ],
    )
    .await
    .expect("applied");
    let not_flushed = store
        .take_snapshot(|_| std::future::ready(Err(io::Error::other("the log is gone"))))
        .await;
    assert!(not_flushed.is_err());
    assert!(
        machine
            .get_current_snapshot()
            .await
            .expect("no error")
            .is_none()
    );
    let cut = store.take_snapshot(|log_id: LogId| {
        assert_eq!(log_id, LogId::new_term_index(1, 1));
        std::future::ready(Ok(()))
    });
    let cut = cut.await.expect("cut").expect("there is something new");
    assert!(
        store
            .take_snapshot(|_| std::future::ready(Ok(())))
            .await
            .expect("no error")
            .is_none(),
        "nothing new since"
    );
    let mut builder = machine
        .try_create_snapshot_builder(false)
        .await
        .expect("one is finished");
    let built = builder.build_snapshot().await.expect("built");
    assert_eq!(
        (built.snapshot.id, built.meta.last_log_id),
        (cut.id, Some(LogId::new_term_index(1, 1)))
    );
    assert_eq!(built.meta.last_membership.membership(), &members());
}

#[tokio::test]
async fn a_snapshot_moves_to_another_member_and_survives_its_restart() {
    let (leader_dir, follower_dir) = (
        tempfile::tempdir().expect("a directory"),
        tempfile::tempdir().expect("a directory"),
    );
    let (mut leader, leader_store) = open(leader_dir.path(), None);
    apply(
        &mut leader,
        vec![
            entry(0, EntryPayload::Membership(members())),
            create(1, "a"),
            create(2, "b"),
        ],
    )
    .await
    .expect("applied");
    let cut = leader_store
        .take_snapshot(|_| std::future::ready(Ok(())))
        .await
        .expect("cut")
        .expect("something");
    let snapshot = with_meta(cut).expect("a membership of ours");

    let (mut follower, follower_store) = open(follower_dir.path(), None);
    apply(&mut follower, vec![create(1, "stale")])
        .await
        .expect("applied");
    follower
        .install_snapshot(&snapshot.meta, snapshot.snapshot)
        .await
        .expect("installed");
    let hash = |store: &SharedState| store.read(|state| state.hash());
    assert_eq!(hash(&follower_store), hash(&leader_store));
    assert!(
        follower_store
            .read(|state| state.get(&name("ns"), &id("stale")))
            .is_none()
    );
    assert_eq!(
        follower.applied_state().await.expect("state"),
        leader.applied_state().await.expect("state")
    );
    let marker = installing(follower_store.snapshots().dir())
        .expect("read")
        .expect("the log is not purged yet");
    assert_eq!(marker.index, 2);

    let newest = list(follower_store.snapshots().dir())
        .expect("listed")
        .remove(0);
    drop((follower, follower_store));
    let (mut again, store) = open(follower_dir.path(), Some(&newest.path));
    assert_eq!(
        again.applied_state().await.expect("state"),
        leader.applied_state().await.expect("state")
    );
    let claim = commands(3, vec![Command::Claim(claim_of(&["q"], "c", 9))]);
    apply(&mut again, vec![claim.clone()])
        .await
        .expect("applied");
    apply(&mut leader, vec![claim]).await.expect("applied");
    assert_eq!(hash(&store), hash(&leader_store));
    assert_eq!(
        store.progress().borrow().deadlines.lease_time_ms,
        Some(state::model::LeaseTime(30_000))
    );
}

/// The stamp lets the next start report the unknown level, no matter whether an entry or a snapshot
/// brought it.
#[tokio::test]
async fn an_unsupported_level_is_stamped_before_it_stops_the_member() {
    let unknown = feature_level_known().next();
    let dir = tempfile::tempdir().expect("a directory");
    let newer = Limits {
        feature_level_max: unknown,
        ..Limits::default()
    };
    let leader = SharedState::open(dir.path(), identity(), None, newer).expect("opened");
    let raise = commands(1, vec![Command::SetLevel(unknown)]);
    let mut machine = Machine::new(leader.clone());
    let joined = entry(0, EntryPayload::Membership(members()));
    let raised = apply(&mut machine, vec![joined, raise.clone()]).await;
    raised.expect("it knows the level");
    let cut = leader.take_snapshot(|_| std::future::ready(Ok(()))).await;
    let snapshot = with_meta(cut.expect("cut").expect("something")).expect("a membership");

    for as_entry in [true, false] {
        let (dir, root) = (tempfile::tempdir(), tempfile::tempdir());
        let (dir, root) = (dir.expect("a directory"), root.expect("a directory"));
        let whose = Identity {
            cluster_id: "c-1".into(),
            incarnation: 1,
            member_id: MemberId(2),
            volume_uid: "v".into(),
        };
        let log = Geometry {
            segment_bytes: 4096,
            segments: 3,
        };
        let volume = Volume::open(root.path()).expect("opened");
        let home = volume.format(whose, log).expect("formatted");
        let (mut machine, store) = open(dir.path(), None);
        store.stamp_feature_level_in(home.clone());
        let met = match as_entry {
            true => apply(&mut machine, vec![raise.clone()]).await,
            false => {
                let sent = snapshot.snapshot.clone();
                machine.install_snapshot(&snapshot.meta, sent).await
            }
        };
        met.expect_err("an unknown level");
        assert_eq!(home.stamp().feature_level, unknown, "as entry: {as_entry}");
        assert_eq!(store.read(|state| state.feature_level()), Level::FIRST);
    }
}

#[tokio::test]
async fn each_command_has_one_outcome_in_order_if_a_caller_waits() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_machine, store) = open(dir.path(), None);
    let both = || vec![Command::Tick, Command::Claim(claim_of(&["q"], "c", 1))];
    let steps = [
        (commands(1, both()), true),
        (entry(2, EntryPayload::Blank), true),
        (commands(3, both()), false),
    ];
    let steps = steps.map(|(entry, is_awaited)| DecodedEntry {
        is_awaited,
        ..decode(entry).expect("decoded")
    });
    assert_eq!(
        store.apply(steps.into()).expect("applied"),
        [
            vec![Outcome::Done, Outcome::Claimed(vec![])],
            vec![],
            vec![]
        ]
    );
}

#[tokio::test]
async fn members_hash_the_same_entries_however_they_got_there() {
    // Every third entry begins a minute.
    let entries = |indexes: Range<u64>| {
        let tick = |index| commands_at(index, index * 20_000, vec![Command::Tick]);
        Vec::from_iter(indexes.map(tick))
    };
    let dirs = [(); 3].map(|()| tempfile::tempdir().expect("a directory"));
    let (mut leader, leader_store) = open(dirs[0].path(), None);
    let (mut expected, mut snapshot) = (Vec::new(), None);
    for index in 1..62 {
        apply(&mut leader, entries(index..index + 1))
            .await
            .expect("applied");
        if index % 3 == 0 {
            let hash = leader_store.read(State::hash);
            expected.push(StateHash { index, hash });
        }
        if index == 49 {
            let taken = leader_store.take_snapshot(|_| std::future::ready(Ok(())));
            snapshot = taken.await.expect("taken");
        }
    }
    assert_eq!(leader_store.recent_hashes(), expected[4..]);

    let (mut at_once, store) = open(dirs[1].path(), None);
    apply(&mut at_once, entries(1..62)).await.expect("applied");
    assert_eq!(store.recent_hashes(), expected[4..]);

    let (mut lagging, store) = open(dirs[2].path(), None);
    apply(&mut lagging, entries(1..5)).await.expect("applied");
    let snapshot = with_meta(snapshot.expect("a snapshot")).expect("its metadata");
    let installed = lagging.install_snapshot(&snapshot.meta, snapshot.snapshot);
    installed.await.expect("installed");
    apply(&mut lagging, entries(50..62)).await.expect("applied");
    assert_eq!(
        store.recent_hashes(),
        [&expected[..1], &expected[16..]].concat()
    );

    let newest = list(store.snapshots().dir()).expect("listed").remove(0);
    drop((lagging, store));
    let (mut restarted, store) = open(dirs[2].path(), Some(&newest.path));
    apply(&mut restarted, entries(50..62))
        .await
        .expect("applied");
    assert_eq!(store.recent_hashes(), expected[16..]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_snapshot_taken_during_apply_is_the_state_at_one_entry() {
    let dir = tempfile::tempdir().expect("a directory");
    let (mut machine, store) = open(dir.path(), None);
    let entries: Vec<Entry> = (1..400u64)
        .map(|n| match n % 3 {
            0 => commands(
                n,
                vec![Command::Claim(claim_of(&["q"], &format!("c{n}"), 2))],
            ),
            _ => create(n, &format!("t{n}")),
        })
        .collect();
    let all = entries.clone();
    let applying = tokio::spawn(async move {
        for entry in all {
            apply(&mut machine, vec![entry]).await.expect("applied");
            tokio::task::yield_now().await;
        }
    });
    let mut hashes = BTreeMap::new();
    while !applying.is_finished() {
        if let Some(cut) = store
            .take_snapshot(|_| std::future::ready(Ok(())))
            .await
            .expect("cut")
        {
            hashes.insert(cut.position().index, cut.header.state_hash);
        }
        tokio::task::yield_now().await;
    }
    applying.await.expect("applied");
    let replay_dir = tempfile::tempdir().expect("a directory");
    let (mut replayed, replayed_store) = open(replay_dir.path(), None);
    for entry in entries {
        let index = entry.log_id.index();
        apply(&mut replayed, vec![entry]).await.expect("applied");
        if let Some(hash) = hashes.remove(&index) {
            assert_eq!(
                replayed_store.read(|state| state.hash()),
                hash,
                "at {index}"
            );
        }
    }
    assert!(hashes.is_empty());
}
