//! Tests that damaged, incomplete and foreign snapshot files are rejected, and that the older snapshot remains.

use std::collections::BTreeMap;
use std::io::Write;

use bytes::Bytes;

use super::ballast::BALLAST;
use super::*;
use crate::step::FileOp;
use crate::step::watch::{Watcher, watch};
use state::commands::{Action, Command};
use state::legacy::LegacyCreate;
use state::model::{Limits, NewTask, PayloadFacts, TaskState, UniqueKey};
use state::testing::records::{acquire, add, delete, put, put_for, write};
use state::testing::{
    START_MS, World, claim_of, complete, create_of, creation, discard, fail, name, task,
};

fn identity() -> Lineage {
    Lineage {
        cluster_id: "c-1".into(),
        incarnation: 1,
    }
}

/// Returns a world with tasks in every state and more than one block of records. At its feature level, a snapshot is
/// one file that includes the payloads.
fn world() -> World {
    with_tasks(World::before_first_entry(Limits::default()))
}

/// Limits that compact tombstones early.
fn one_mark() -> Limits {
    Limits {
        tombstones_max: 1,
        ..Limits::default()
    }
}

/// Returns a world with each kind of row.
fn world_of_records() -> World {
    let mut world = World::at_level(2, one_mark());
    world.done(vec![put("a", &"1".repeat(200 << 10)), put("b", "2")]);
    world.done(vec![put_for("c", "3", 60_000), acquire("lock", "me", true)]);
    world.done(vec![delete("a")]);
    world.done(vec![delete("b")]);
    with_tasks(world)
}

fn with_tasks(mut world: World) -> World {
    world.create("q", (0..40).map(|n| task(&format!("t{n}"))).collect());
    // The golden id depends on this task's hash, which is not that of its payload.
    let mut large = creation("large", Default::default());
    large.task.payload = Bytes::from(vec![7; 300 << 10]);
    world.create_all(create_of("p", vec![large]));
    world.create(
        "p",
        vec![NewTask {
            not_before_ms: START_MS + 5_000,
            ..task("later")
        }],
    );
    let claimed = world.claim(claim_of(&["q"], "c1", 8));
    let settles = [complete(), complete(), fail(), discard()];
    for (claimed, action) in claimed.iter().zip(settles) {
        world
            .settle(&claimed.task.id, claimed.token, action)
            .expect("settled");
    }
    world
}

fn frozen(world: &World) -> Frozen {
    Frozen {
        position: Position {
            term: 3,
            index: world.index,
        },
        membership: b"members".to_vec(),
        tables: world.state.tables().clone(),
    }
}

/// Supplies the payloads of a test's world.
struct Held<'a>(&'a BTreeMap<u64, Bytes>);

impl PayloadSource for Held<'_> {
    fn payload(&mut self, wanted: &PayloadFacts) -> io::Result<Bytes> {
        let payload = self.0.get(&wanted.seq).cloned();
        payload.ok_or_else(|| corrupt("a payload that is not there"))
    }
}

fn directory() -> (tempfile::TempDir, Snapshots) {
    let dir = tempfile::tempdir().expect("a directory");
    let snapshots = open(dir.path());
    (dir, snapshots)
}

fn open(dir: &Path) -> Snapshots {
    let scanned = scan(dir, &identity(), Verification::Full).expect("scanned");
    Snapshots::open(dir, identity(), scanned).expect("opened")
}

fn cut(snapshots: &Snapshots, world: &World) -> SnapshotHandle {
    let written = snapshots
        .write(&frozen(world), &mut Held(&world.payloads))
        .expect("written");
    snapshots.publish(written).expect("published")
}

#[test]
fn a_loaded_snapshot_equals_the_original_state_and_behaves_like_it() {
    let (_dir, snapshots) = directory();
    let mut before = world_of_records();
    let handle = cut(&snapshots, &before);
    let loaded = load(&handle, one_mark()).expect("loaded");
    assert_eq!(loaded.state.hash(), before.state.hash());
    for wanted in before.state.tables().payloads() {
        let read = loaded.snapshot.payload(&wanted);
        assert_eq!(
            read.expect("read"),
            Some(before.payloads[&wanted.seq].clone())
        );
    }
    let mut after = World {
        state: loaded.state,
        payloads: before.payloads.clone(),
        ..world_of_records()
    };
    for round in 0..30u64 {
        let create = LegacyCreate {
            namespace: name("ns"),
            queue: name("q"),
            tasks: vec![task(&format!("n{round}"))],
        };
        let commands = vec![
            Command::Claim(claim_of(&["q", "p"], &format!("r{round}"), 3)),
            Command::Create(create),
            Command::Write(write(
                &round.to_string(),
                vec![],
                vec![add("n", 1), delete("c")],
            )),
        ];
        for world in [&mut before, &mut after] {
            world.lease_time_ms += round * 1_000;
            world.wall_time_ms += round * 400_000;
        }
        assert_eq!(before.apply(commands.clone()), after.apply(commands));
        assert_eq!(before.state.hash(), after.state.hash());
    }
    after.check();
}

#[test]
fn a_discarded_task_and_a_key_are_in_a_snapshot() {
    let (_dir, snapshots) = directory();
    let mut before = World::at_level(2, Limits::default());
    let unique = || UniqueKey {
        key: "k".into(),
        running: false,
        replace: false,
    };
    for text in ["dead", "waits"] {
        before.create_unique(text, unique()).expect("created");
        if text == "dead" {
            let token = before.claim(claim_of(&["q"], "c", 1)).remove(0).token;
            before.settle(text, token, discard()).expect("settled");
        }
    }
    let loaded = load(&cut(&snapshots, &before), Limits::default()).expect("loaded");
    let wanted = before.state.tables().payload(1).expect("it can run again");
    let payload = loaded.snapshot.payload(&wanted).expect("read");
    assert_eq!(payload, Some("dead".into()));
    let mut after = World {
        state: loaded.state,
        ..before
    };
    after
        .act("dead", Action::Run)
        .expect("its payload is there");
    let existing = after.create_unique("other", unique()).expect("one waits");
    assert!(existing.existed);
    after.check();
}

#[test]
fn the_same_state_gives_the_same_bytes_also_after_a_load() {
    let (first_dir, first) = directory();
    let (second_dir, second) = directory();
    let one = cut(&first, &world_of_records());
    let loaded = load(&one, Limits::default()).expect("loaded");
    let two = cut(
        &second,
        &World {
            state: loaded.state,
            ..world_of_records()
        },
    );
    assert_eq!(one.id, two.id);
    let bytes = |dir: &tempfile::TempDir| {
        fs::read(&list(dir.path()).expect("listed")[0].path).expect("read")
    };
    assert_eq!(bytes(&first_dir), bytes(&second_dir));
}

#[test]
fn the_format_keeps_its_golden_id() {
    let (_dir, snapshots) = directory();
    // Another id means that the format has changed. That needs a new format number or a higher feature
    // level, not just a new id here.
    assert_eq!(
        cut(&snapshots, &world()).id,
        "3854cacae9568531f940b3fabf97fdc5"
    );
}

#[test]
fn every_bit_flip_truncation_and_extra_byte_is_detected() {
    let (dir, snapshots) = directory();
    let mut small = World::before_first_entry(Limits::default());
    small.create("q", vec![task("a"), task("b")]);
    let handle = cut(&snapshots, &small);
    let good = handle.read_at(0, usize::MAX).expect("read");
    let path = dir.path().join("damaged");
    let rejected = |bytes: &[u8]| {
        fs::write(&path, bytes).expect("written");
        SnapshotHandle::open(&path, &identity()).is_err()
    };
    assert!(!rejected(&good));
    for at in 0..good.len() {
        let mut bytes = good.clone();
        bytes[at] ^= 1 << (at % 8);
        assert!(rejected(&bytes), "a bit flipped in byte {at}");
        assert!(rejected(&good[..at]), "cut after {at} bytes");
    }
    let mut longer = good.clone();
    longer.push(0);
    assert!(rejected(&longer));
}

#[test]
fn inconsistent_rows_are_rejected_even_with_valid_hashes() {
    let (_dir, snapshots) = directory();
    let whole = world();
    let mut lying = frozen(&whole);
    lying.tables.meta.feature_level = crate::version::feature_level_known().next();
    let handle = snapshots
        .write(&lying, &mut Held(&whole.payloads))
        .expect("its bytes are whole");
    assert!(
        load(&handle, Limits::default()).is_err(),
        "a level that is not known"
    );
    let mut lying = frozen(&whole);
    lying.tables.namespaces.clear();
    let handle = snapshots
        .write(&lying, &mut Held(&whole.payloads))
        .expect("its bytes are whole");
    assert!(
        load(&handle, Limits::default()).is_err(),
        "queues without their namespace"
    );
    let none = BTreeMap::new();
    assert!(
        snapshots.write(&frozen(&whole), &mut Held(&none)).is_err(),
        "payloads that are nowhere"
    );
    assert!(!snapshots.dir().join(TEMPORARY).exists());
}

#[test]
fn a_snapshot_of_another_cluster_or_incarnation_is_rejected() {
    let (dir, snapshots) = directory();
    cut(&snapshots, &world());
    let path = &list(dir.path()).expect("listed")[0].path;
    for other in [
        Lineage {
            cluster_id: "c-2".into(),
            ..identity()
        },
        Lineage {
            incarnation: 2,
            ..identity()
        },
    ] {
        let error = SnapshotHandle::open(path, &other).expect_err("rejected");
        assert!(
            error
                .to_string()
                .contains("belongs to cluster c-1 incarnation 1"),
            "{error}"
        );
    }
}

#[test]
fn the_newest_two_are_kept_and_a_bad_newest_leaves_the_older_one() {
    let (dir, snapshots) = directory();
    let mut world = world();
    for _ in 0..3 {
        cut(&snapshots, &world);
        world.tick();
    }
    let files = list(dir.path()).expect("listed");
    let indexes: Vec<u64> = files.iter().map(|file| file.position.index).collect();
    assert_eq!(indexes, [world.index - 1, world.index - 2]);
    let mut bytes = fs::read(&files[0].path).expect("read");
    bytes[100] ^= 1;
    fs::write(&files[0].path, bytes).expect("written");
    fs::write(dir.path().join(TEMPORARY), b"half").expect("written");
    let again = open(dir.path());
    assert_eq!(
        again.newest().map(|handle| handle.position().index),
        Some(world.index - 2)
    );
    assert!(!dir.path().join(TEMPORARY).exists());
}

/// A writer that accepts this many bytes, and then reports a full disk.
struct Full(usize);

impl Write for Full {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0 == 0 {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let taken = bytes.len().min(self.0);
        self.0 -= taken;
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn a_full_disk_at_any_offset_is_an_error_and_keeps_the_older_snapshot() {
    let (dir, snapshots) = directory();
    let mut world = world();
    let older = cut(&snapshots, &world);
    world.tick();
    let frozen = frozen(&world);
    for budget in (0..older.bytes as usize).step_by(8_000) {
        let error = write::encode(
            &frozen,
            &mut Held(&world.payloads),
            &identity(),
            Full(budget),
        )
        .expect_err("the disk is full");
        assert_eq!(error.kind(), io::ErrorKind::StorageFull);
    }
    fs::create_dir(dir.path().join(TEMPORARY)).expect("made");
    assert!(
        snapshots
            .write(&frozen, &mut Held(&world.payloads))
            .is_err(),
        "a directory has the file's name"
    );
    assert_eq!(snapshots.newest().map(|handle| handle.id), Some(older.id));
}

#[test]
fn the_ballast_fits_one_snapshot_and_is_released_on_a_full_disk() {
    let (dir, snapshots) = directory();
    let mut world = world();
    let path = dir.path().join(BALLAST);
    let reserved = || fs::metadata(&path).map(|ballast| ballast.len());
    let first = cut(&snapshots, &world);
    assert_eq!(reserved().expect("reserved"), first.bytes * 125 / 100);
    let full_until_it_is_gone = || match path.exists() {
        true => Err(io::Error::from(io::ErrorKind::StorageFull)),
        false => Ok(()),
    };
    snapshots
        .or_without_ballast(full_until_it_is_gone)
        .expect("there is room now");
    let still_full = || Err::<(), _>(io::Error::from(io::ErrorKind::StorageFull));
    assert!(snapshots.or_without_ballast(still_full).is_err());
    world.tick();
    let second = cut(&snapshots, &world);
    assert_eq!(reserved().expect("again"), second.bytes * 125 / 100);
    let broken = || Err::<(), _>(io::Error::other("not for want of space"));
    assert!(snapshots.or_without_ballast(broken).is_err());
    assert!(path.exists(), "it is kept for a full disk");
    let over_quota = || match path.exists() {
        true => Err(rustix::io::Errno::DQUOT.into()),
        false => Ok(()),
    };
    snapshots
        .or_without_ballast(over_quota)
        .expect("a project quota counts as a full disk");
}

#[test]
fn an_interrupted_transfer_resumes_even_after_a_restart() {
    let (_dir, leader) = directory();
    let handle = cut(&leader, &world());
    let (dir, follower) = directory();
    let mut receiver = SnapshotReceiver::begin(&follower, &handle.id, handle.bytes).expect("begun");
    receiver
        .write(0, &handle.read_at(0, 1_000).expect("read"))
        .expect("written");
    assert!(
        receiver.write(0, b"again").is_err(),
        "only the next chunk fits"
    );
    assert!(
        receiver
            .write(1_000, &vec![0; handle.bytes as usize])
            .is_err(),
        "more than announced"
    );
    drop(receiver);
    drop(follower);
    let follower = open(dir.path());
    let mut receiver = SnapshotReceiver::begin(&follower, &handle.id, handle.bytes).expect("begun");
    while receiver.received() < handle.bytes {
        let offset = receiver.received();
        receiver
            .write(offset, &handle.read_at(offset, 70_000).expect("read"))
            .expect("written");
    }
    let received = receiver.finish(&follower).expect("whole");
    let published = follower.publish(received).expect("published");
    assert_eq!(
        (published.id.as_str(), published.position()),
        (handle.id.as_str(), handle.position())
    );
    assert!(load(&published, Limits::default()).is_ok());
}

/// Linux reports a write-back error once, and may keep the unwritten pages in its cache.
#[test]
fn a_transfer_starts_over_after_a_failed_write_or_sync() {
    struct Fails(Step);
    impl Watcher for Fails {
        fn before(&self, step: Step, _: FileOp<'_>) -> io::Result<()> {
            (step != self.0)
                .then_some(())
                .ok_or(rustix::io::Errno::IO.into())
        }
        fn after(&self, _: Step, _: FileOp<'_>, _: bool) {}
    }
    let (_dir, leader) = directory();
    let handle = cut(&leader, &world());
    let bytes = handle.read_at(0, usize::MAX).expect("read");
    for step in [Step::ChunkWrite, Step::TransferSync] {
        let (dir, follower) = directory();
        let begin = || SnapshotReceiver::begin(&follower, &handle.id, handle.bytes).expect("begun");
        let mut receiver = begin();
        receiver.write(0, &bytes[..100]).expect("written");
        let _failing = watch(dir.path(), Arc::new(Fails(step)));
        let written = receiver.write(100, &bytes[100..]);
        assert!(written.and_then(|()| receiver.finish(&follower)).is_err());
        assert_eq!(begin().received(), 0, "{step:?}");
    }
}

#[test]
fn a_damaged_transfer_is_rejected_and_starts_over() {
    let (_dir, leader) = directory();
    let handle = cut(&leader, &world());
    let (_dir, follower) = directory();
    let mut bytes = handle.read_at(0, usize::MAX).expect("read");
    bytes[2_000] ^= 4;
    let mut receiver = SnapshotReceiver::begin(&follower, &handle.id, handle.bytes).expect("begun");
    receiver.write(0, &bytes).expect("written");
    assert!(receiver.finish(&follower).is_err());
    assert_eq!(
        SnapshotReceiver::begin(&follower, &handle.id, handle.bytes)
            .expect("begun")
            .received(),
        0
    );
    let other_id = "0123456789abcdef0123456789abcdef";
    let mut receiver = SnapshotReceiver::begin(&follower, other_id, handle.bytes).expect("begun");
    receiver
        .write(0, &handle.read_at(0, usize::MAX).expect("read"))
        .expect("written");
    assert!(
        receiver.finish(&follower).is_err(),
        "whole, but not the one that was announced"
    );
    assert!(SnapshotReceiver::begin(&follower, "../../etc/passwd", 1).is_err());
}

/// Receives a whole snapshot from another directory without installing it.
fn received(snapshots: &Snapshots, handle: &SnapshotHandle) -> SnapshotHandle {
    let mut receiver = SnapshotReceiver::begin(snapshots, &handle.id, handle.bytes).expect("begun");
    if receiver.received() == 0 {
        let whole = handle.read_at(0, usize::MAX).expect("read");
        receiver.write(0, &whole).expect("written");
    }
    receiver.finish(snapshots).expect("whole")
}

fn names(dir: &Path) -> Vec<String> {
    let mut names: Vec<_> = paths_in(dir)
        .expect("listed")
        .iter()
        .map(|path| name_of(path).to_owned())
        .filter(|name| name != BALLAST)
        .collect();
    names.sort();
    names
}

#[test]
fn the_installing_marker_survives_a_crash_and_is_cleared_after_the_purge() {
    let (dir, snapshots) = directory();
    let handle = cut(&snapshots, &world());
    let position = handle.position();
    assert_eq!(installing(dir.path()).expect("read"), None);
    snapshots.mark_installing(&handle).expect("marked");
    assert_eq!(
        fs::read_to_string(dir.path().join(INSTALLING)).expect("read"),
        format!("3-{}", position.index),
        "the text is agreed on: a later version reads it"
    );
    let again = open(dir.path());
    assert_eq!(installing(dir.path()).expect("read"), Some(position));
    again.clear_installing().expect("cleared");
    assert_eq!(installing(dir.path()).expect("read"), None);
}

#[test]
fn an_install_needs_no_new_file_and_an_unused_snapshot_leaves_none() {
    let (_dir, leader) = directory();
    let sent = cut(&leader, &world());
    let (dir, follower) = directory();
    drop(received(&follower, &sent));
    assert_eq!(names(dir.path()), [""; 0], "it was not needed");

    let arrived = received(&follower, &sent);
    let second = received(&follower, &sent);
    drop(arrived);
    let before = names(dir.path());
    assert_eq!(before.len(), 2, "content and marker: {before:?}");
    let adopted = follower.adopt(&second).expect("adopted");
    follower.mark_installing(&adopted).expect("marked");
    follower.publish(adopted).expect("published");
    drop(second);
    assert_eq!(
        names(dir.path()),
        [file_name(sent.position()), INSTALLING.to_owned()]
    );
    assert_eq!(installing(dir.path()).expect("read"), Some(sent.position()));
}

#[test]
fn a_damaged_file_is_quarantined_and_two_valid_ones_are_kept() {
    let (dir, snapshots) = directory();
    let mut world = world();
    let damage = |handle: &SnapshotHandle| {
        let path = dir.path().join(file_name(handle.position()));
        let mut bytes = fs::read(&path).expect("read");
        bytes[100] ^= 1;
        fs::write(&path, bytes).expect("written");
    };
    let mut cut_next = |snapshots: &Snapshots| {
        world.tick();
        cut(snapshots, &world)
    };
    let older = cut_next(&snapshots);
    let bad = cut_next(&snapshots);
    damage(&bad);
    let snapshots = open(dir.path());
    assert_eq!(snapshots.positions(), [older.position()]);
    let newer = cut_next(&snapshots);
    assert_eq!(
        snapshots.positions(),
        [newer.position(), older.position()],
        "the bad one is none of the two"
    );
    let aside = |handle: &SnapshotHandle| format!("{}.bad", file_name(handle.position()));
    assert_eq!(
        names(dir.path()),
        [
            file_name(older.position()),
            aside(&bad),
            file_name(newer.position())
        ]
    );
    damage(&newer);
    open(dir.path());
    assert_eq!(
        names(dir.path()),
        [file_name(older.position()), aside(&newer)],
        "one is enough to look at"
    );
}

#[test]
fn a_transient_open_error_is_not_treated_as_damage() {
    let (dir, snapshots) = directory();
    let path = dir
        .path()
        .join(file_name(cut(&snapshots, &world()).position()));
    fs::remove_file(&path).expect("removed");
    // The link causes an error that may be gone next time, such as too many open files.
    std::os::unix::fs::symlink(&path, &path).expect("a link to itself");
    assert!(scan(dir.path(), &identity(), Verification::Full).is_err());
}

#[test]
fn a_copy_for_a_snapshot_does_not_change_with_the_state() {
    let mut world = world();
    let copy = frozen(&world);
    let hash = copy.tables.rehash();
    let running = world.claim(claim_of(&["q"], "x", 20));
    for claimed in running {
        world
            .settle(&claimed.task.id, claimed.token, complete())
            .expect("settled");
    }
    assert_eq!(copy.tables.rehash(), hash);
    assert_ne!(world.state.hash(), hash);
    assert_eq!(world.state_of("t20"), Some(TaskState::Completed));
}
