//! Tests the log and the start of a member on real files: what a restart finds, reads of old entries, an
//! interrupted install.

#[path = "support/started.rs"]
mod start;

use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use bytes::Bytes;
use openraft::EntryPayload;
use openraft::storage::{IOFlushed, RaftLogReader, RaftLogStorage};
use openraft::type_config::TypeConfigExt;
use start::start;
use taskstore_storage::codec::log_id;
use taskstore_storage::identity::{Identity, StoreDir, Volume};
use taskstore_storage::log::disk::SystemDisk;
use taskstore_storage::log::recovery::recover;
use taskstore_storage::log::{FatalHook, Geometry, LogHooks, segment};
use taskstore_storage::log_store::{LogOptions, LogStore};
use taskstore_storage::start::{
    Base, FoundOnDisk, SnapshotFacts, StartError, StartOptions, Started,
};
use taskstore_storage::types::{Entry, EntryBytes, MemberId, TypeConfig, Vote};
use tempfile::TempDir;

const GEOMETRY: Geometry = Geometry {
    segment_bytes: 64 << 10,
    segments: 16,
};

fn identity() -> Identity {
    Identity {
        cluster_id: "c".into(),
        incarnation: 1,
        member_id: MemberId(3),
        volume_uid: "v".into(),
    }
}

fn panics() -> FatalHook {
    Arc::new(|what, error| panic!("{what}: {error}"))
}

fn options(ring_bytes_max: usize) -> StartOptions<SystemDisk> {
    let log = LogOptions {
        ring_bytes_max,
        ..LogOptions::default()
    };
    StartOptions {
        log,
        disk: SystemDisk,
        hooks: LogHooks::only_fatal(panics()),
    }
}

fn formatted() -> (TempDir, StoreDir) {
    let root = TempDir::new().unwrap();
    let volume = Volume::open(root.path()).unwrap();
    let home = volume.format(identity(), GEOMETRY).unwrap();
    (root, home)
}

async fn started(home: &StoreDir, found: FoundOnDisk) -> Started<SystemDisk> {
    start(home, &identity(), found, options(64 << 20))
        .await
        .unwrap()
}

fn entry(term: u64, index: u64) -> Entry {
    let payload = Bytes::from(vec![index as u8; (index % 700) as usize]);
    Entry {
        log_id: log_id(term, index),
        payload: EntryPayload::Normal(EntryBytes(payload)),
    }
}

async fn append(log: &mut LogStore, term: u64, indexes: std::ops::Range<u64>) {
    let (done, on_disk) = TypeConfig::oneshot();
    log.append(
        indexes.map(|index| entry(term, index)),
        IOFlushed::signal(done),
    )
    .await
    .unwrap();
    on_disk.await.unwrap().unwrap();
}

fn good(term: u64, index: u64) -> Vec<SnapshotFacts> {
    vec![SnapshotFacts {
        log_id: log_id(term, index),
        good: true,
    }]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_stamp_is_durable_before_the_first_acknowledgement() {
    let (_root, home) = formatted();
    let mut member = started(&home, FoundOnDisk::default()).await;
    assert_eq!(
        (member.base, home.stamp().is_initialized),
        (Base::Empty, false)
    );
    let vote = Vote::new(1, MemberId(3));
    member.log.save_vote(&vote).await.unwrap();
    assert!(
        home.stamp().is_initialized,
        "a frame that holds only a vote is a frame"
    );
    drop(member);
    let member = started(&home, FoundOnDisk::default()).await;
    assert_eq!(member.base, Base::LogFromStart);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stamped_volume_with_an_empty_log_or_of_another_member_does_not_start() {
    let (_root, home) = formatted();
    home.mark_initialized().unwrap();
    let refused = start(&home, &identity(), FoundOnDisk::default(), options(1 << 20)).await;
    assert!(matches!(refused.err(), Some(StartError::Damaged(_))));
    let other = Identity {
        volume_uid: "w".into(),
        ..identity()
    };
    let refused = start(&home, &other, FoundOnDisk::default(), options(1 << 20)).await;
    assert!(
        matches!(refused.err(), Some(StartError::Damaged(reason)) if reason.contains("volume UID"))
    );
    home.mark_removed().unwrap();
    let refused = start(&home, &identity(), FoundOnDisk::default(), options(1 << 20)).await;
    assert!(matches!(refused.err(), Some(StartError::Removed)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restart_finds_the_saved_committed_id_but_never_beyond_the_entries() {
    let (_root, home) = formatted();
    let mut member = started(&home, FoundOnDisk::default()).await;
    append(&mut member.log, 1, 0..10).await;
    member.log.save_committed(Some(log_id(1, 7))).await.unwrap();
    drop(member);
    let mut member = started(&home, FoundOnDisk::default()).await;
    assert_eq!(
        member.log.read_committed().await.unwrap(),
        Some(log_id(1, 7))
    );
    member
        .log
        .save_committed(Some(log_id(1, 99)))
        .await
        .unwrap();
    assert_eq!(
        member.log.read_committed().await.unwrap(),
        Some(log_id(1, 9))
    );
}

/// Log shipping asks in this way whether an entry still exists. A wrong no costs a whole backup and leaves a
/// gap.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_with_a_zero_limit_returns_one_entry_also_after_a_restart() {
    let (_root, home) = formatted();
    let mut member = started(&home, FoundOnDisk::default()).await;
    append(&mut member.log, 1, 0..10).await;
    for _ in 0..2 {
        let found = member.log.entries(3..10, 0).await.unwrap();
        assert_eq!(found, [entry(1, 3)]);
        drop(member);
        member = started(&home, FoundOnDisk::default()).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_interrupted_install_is_finished_and_drops_the_older_log() {
    let (_root, home) = formatted();
    let mut member = started(&home, FoundOnDisk::default()).await;
    // The entries of term 2 were never committed. The snapshot has term 3 and ends before the last of them.
    append(&mut member.log, 1, 0..20).await;
    append(&mut member.log, 2, 20..60).await;
    drop(member);
    let found = FoundOnDisk {
        snapshots: good(3, 40),
        installing: Some(log_id(3, 40)),
    };
    let mut member = started(&home, found.clone()).await;
    assert!(member.clear_installing);
    assert_eq!(member.base, Base::Snapshot(0));
    let state = member.log.get_log_state().await.unwrap();
    assert_eq!(
        (state.last_purged_log_id, state.last_log_id),
        (Some(log_id(3, 40)), Some(log_id(3, 40)))
    );
    append(&mut member.log, 3, 41..45).await;
    drop(member);
    let found = FoundOnDisk {
        installing: None,
        ..found
    };
    let mut member = started(&home, found.clone()).await;
    let entries = member.log.try_get_log_entries(..).await.unwrap();
    assert_eq!(
        entries,
        (41..45).map(|index| entry(3, index)).collect::<Vec<_>>()
    );
    drop(member);
    let lost = FoundOnDisk {
        snapshots: good(3, 45),
        ..found
    };
    assert!(matches!(
        start(&home, &identity(), lost, options(1 << 20))
            .await
            .err(),
        Some(StartError::Damaged(_))
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hooks_report_the_purge_point_and_the_duration_of_each_flush() {
    let (_root, home) = formatted();
    let reported = Arc::new(Mutex::new(Vec::new()));
    let reporter = reported.clone();
    let purged = Arc::new(move |to| {
        reporter.lock().unwrap().push(to);
        Ok(())
    });
    let flushes = Arc::new(AtomicU64::new(0));
    let counted = flushes.clone();
    let mut options = options(1 << 20);
    options.hooks.purged = Some(purged);
    options.hooks.wrote = Some(Arc::new(move |_| {
        counted.fetch_add(1, Ordering::Relaxed);
    }));
    let mut member = start(&home, &identity(), FoundOnDisk::default(), options)
        .await
        .unwrap();
    append(&mut member.log, 1, 0..9).await;
    member.log.purge(log_id(1, 4)).await.unwrap();
    assert_eq!(*reported.lock().unwrap(), [log_id(1, 4)]);
    // An empty frame may follow each of the two frames.
    assert!((2..=4).contains(&flushes.load(Ordering::Relaxed)));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_mark_of_the_last_frame_keeps_its_golden_bytes() {
    let (_root, home) = formatted();
    let mut member = started(&home, FoundOnDisk::default()).await;
    let vote = Vote::new(1, MemberId(3));
    member.log.save_vote(&vote).await.unwrap();
    member.log.close();
    let file = std::fs::read(home.log_directory().join("synced")).unwrap();
    // The mark of frame 2, which is the empty one after the vote, in generation 1.
    let golden = concat!("01000000", "0200000000000000", "00000000", "e798586d");
    let hex = |bytes: &[u8]| bytes.iter().map(|b| format!("{b:02x}")).collect::<String>();
    assert_eq!((file.len(), file[0]), (8192, 1));
    assert!(file[1..492].iter().all(|byte| *byte == 0));
    assert_eq!(hex(&file[492..512]), golden);
    assert!(file[512..].iter().all(|byte| *byte == 0));
}

/// The cache for recent entries has only 8 KiB, so nearly everything is read from the files. Meanwhile the log
/// is appended to, truncated and purged, and reuses its segments.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn readers_see_every_entry_once_and_intact_while_segments_are_recycled() {
    let (_root, home) = formatted();
    let mut member = start(&home, &identity(), FoundOnDisk::default(), options(8 << 10))
        .await
        .unwrap();
    let last = Arc::new(AtomicU64::new(0));
    let readers: Vec<_> = (0..3u64)
        .map(|reader| {
            let (mut log, last) = (member.log.clone(), last.clone());
            tokio::spawn(async move {
                let mut read = 0;
                loop {
                    let end = last.load(Ordering::Acquire);
                    if end == u64::MAX {
                        return read;
                    }
                    let start = end.saturating_sub(fastrand::u64(0..400 + reader));
                    let entries = match reader {
                        0 => log.try_get_log_entries(start..end).await.unwrap(),
                        1 => log.limited_get_log_entries(start, end).await.unwrap(),
                        _ => {
                            let stream = log.entries_stream(start..end).await;
                            futures::TryStreamExt::try_collect(stream).await.unwrap()
                        }
                    };
                    let Some(first) = entries.first().map(|entry| entry.log_id.index) else {
                        let state = log.get_log_state().await.unwrap();
                        let purged = state.last_purged_log_id.map_or(0, |id| id.index + 1);
                        assert!(start == end || purged >= end, "{start}..{end} is there");
                        tokio::task::yield_now().await;
                        continue;
                    };
                    for (found, index) in entries.iter().zip(first..) {
                        assert_eq!(*found, entry(found.log_id.leader_id.term, index));
                    }
                    // Only the limited reader may stop early.
                    let stopped = first + entries.len() as u64;
                    assert!(
                        first >= start && (stopped == end || reader == 1 && stopped < end),
                        "{start}..{end}: {first}..{stopped}"
                    );
                    read += entries.len();
                    tokio::task::yield_now().await;
                }
            })
        })
        .collect();
    let (mut next, mut term) = (0, 1);
    for round in 0..400u64 {
        append(&mut member.log, term, next..next + 1 + round % 23).await;
        next += 1 + round % 23;
        if round % 50 == 49 {
            // Readers never ask for the entries that are truncated here.
            append(&mut member.log, term, next..next + 5).await;
            member
                .log
                .truncate_after(Some(log_id(term, next - 1)))
                .await
                .unwrap();
            term += 1;
        }
        last.store(next, Ordering::Release);
        if round % 20 == 19 {
            member
                .log
                .purge(log_id(term - u64::from(round % 50 == 49), next - 100))
                .await
                .unwrap();
        }
    }
    last.store(u64::MAX, Ordering::Release);
    for reader in readers {
        assert!(reader.await.unwrap() > 0);
    }
    let state = member.log.get_log_state().await.unwrap();
    let found = member.log.try_get_log_entries(..).await.unwrap();
    assert_eq!(
        found.len() as u64,
        next - 1 - state.last_purged_log_id.unwrap().index
    );
    drop(member);
    let newest = state
        .last_log_id
        .map(|log_id| SnapshotFacts { log_id, good: true });
    let found_snapshots = FoundOnDisk {
        snapshots: newest.into_iter().collect(),
        ..FoundOnDisk::default()
    };
    let mut member = started(&home, found_snapshots).await;
    assert_eq!(member.log.try_get_log_entries(..).await.unwrap(), found);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limited_reads_stop_at_the_cap_but_give_at_least_one_entry() {
    let root = TempDir::new().unwrap();
    let volume = Volume::open(root.path()).unwrap();
    let home = volume
        .format(identity(), Geometry::for_budget(48 << 20))
        .unwrap();
    let mut member = started(&home, FoundOnDisk::default()).await;
    let large = |index: u64, bytes: usize| Entry {
        log_id: log_id(1, index),
        payload: EntryPayload::Normal(EntryBytes(Bytes::from(vec![1; bytes]))),
    };
    let (done, on_disk) = TypeConfig::oneshot();
    let entries = vec![
        large(0, 4_000_000),
        large(1, 600_000),
        large(2, 600_000),
        large(3, 10),
    ];
    member
        .log
        .append(entries, IOFlushed::signal(done))
        .await
        .unwrap();
    on_disk.await.unwrap().unwrap();
    let too_large = vec![large(4, 5 << 20)];
    assert!(
        member
            .log
            .append(too_large, IOFlushed::noop())
            .await
            .is_err()
    );
    for from_files in [false, true] {
        if from_files {
            drop(member);
            member = started(&home, FoundOnDisk::default()).await;
        }
        let mut counts = Vec::new();
        for start in 0..4 {
            counts.push(
                member
                    .log
                    .limited_get_log_entries(start, 4)
                    .await
                    .unwrap()
                    .len(),
            );
        }
        assert_eq!(counts, [1, 1, 2, 1], "from files: {from_files}");
        assert_eq!(member.log.try_get_log_entries(0..4).await.unwrap().len(), 4);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reserved_space_is_zeroed_ahead_of_small_frames_even_after_large_ones() {
    const SEGMENT_BYTES: usize = 4 << 20;
    const LARGE: usize = 100 << 10;
    let geometry = Geometry {
        segment_bytes: SEGMENT_BYTES as u32,
        segments: 8,
    };
    let directory = TempDir::new().unwrap();
    segment::format(directory.path(), geometry, segment::Space::All).unwrap();
    let recovered = recover(directory.path(), geometry, 1, SystemDisk).unwrap();
    let hooks = LogHooks::only_fatal(panics());
    let mut log = LogStore::start(recovered, LogOptions::default(), hooks).unwrap();
    // These ones stand for blocks that were never written.
    let second = directory.path().join("segment-0001");
    let file = std::fs::File::options().write(true).open(&second).unwrap();
    file.write_all_at(&vec![1; SEGMENT_BYTES], 0).unwrap();

    let mut index = 0;
    for (entry_bytes, entries, is_zeroed) in
        [(LARGE, SEGMENT_BYTES / LARGE + 3, false), (100, 200, true)]
    {
        for _ in 0..entries {
            let entry = Entry {
                log_id: log_id(1, index),
                payload: EntryPayload::Normal(EntryBytes(vec![7; entry_bytes].into())),
            };
            let (done, on_disk) = TypeConfig::oneshot();
            log.append([entry], IOFlushed::signal(done)).await.unwrap();
            on_disk.await.unwrap().unwrap();
            index += 1;
        }
        let bytes = std::fs::read(&second).unwrap();
        let has_zeros = bytes.chunks(4096).any(|page| page == [0; 4096]);
        assert_eq!(has_zeros, is_zeroed, "entries of {entry_bytes} bytes");
        assert_eq!(bytes[1 << 20], 1, "the zeros go too far");
    }
}

#[tokio::test]
async fn a_segment_may_be_longer_than_the_stamp_says_only_by_zeros() {
    let (_root, home) = formatted();
    let path = home.log_directory().join("segment-0003");
    let file = std::fs::File::options().write(true).open(path).unwrap();
    let bytes = u64::from(GEOMETRY.segment_bytes);
    file.write_all_at(&[1], 3 * bytes).unwrap();
    let opened = start(&home, &identity(), FoundOnDisk::default(), options(1)).await;
    assert!(matches!(opened, Err(StartError::Damaged(_))));

    file.write_all_at(&[0], 3 * bytes).unwrap();
    for was_interrupted in [true, false] {
        let log = started(&home, FoundOnDisk::default()).await.log;
        assert_eq!(log.abandon_growth().await.unwrap(), was_interrupted);
        assert_eq!(log.disk().unwrap().budget_bytes, GEOMETRY.budget_bytes());
        assert_eq!(file.metadata().unwrap().len(), bytes);
    }
}
