//! The shipped log: gapless, chained, and the same whoever ships it.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use object_store::memory::InMemory;

use super::entries::{Log, log, time_at};
use super::faults::unreliable;
use super::rig::{
    Cut, Fault, FaultyStore, SLOW, backed_up, bucket_over, cut, keys, name, newest, objects, order,
    ours,
};
use crate::bucket::Bucket;
use crate::delete::prune;
use crate::error::{Access, Error};
use crate::log::chain::{ChainBackup, Tail, start, tail};
use crate::log::replay::{RecoveryTarget, ReplaySummary, replay};
use crate::log::ship::{End, Step, end, first_indexes, round, step};
use crate::retention::RetentionPolicy;
use storage::snapshot::Position;
use storage::types::Entry;

/// The position before the first entry, where a log without a backup begins.
const NOTHING: Position = Position { term: 0, index: 0 };
const RUNS: u64 = 60;

/// Ships until nothing is left. Returns the end of the log in the bucket.
async fn ship(bucket: &Bucket, log: &Log, from: End) -> End {
    let mut end = from;
    while let Step::Shipped(next) = step(&ours(bucket), &end, log).await.expect("shipped") {
        end = next;
    }
    end
}

fn in_segments_of(segment_entries: usize, entries: u64) -> Log {
    Log {
        segment_entries,
        ..log(entries)
    }
}

async fn read(
    bucket: &Bucket,
    after: Position,
    upto: RecoveryTarget,
) -> Result<(Vec<Entry>, ReplaySummary), Error> {
    let mut entries = Vec::new();
    let each = |_, entry| {
        entries.push(entry);
        Ok(())
    };
    let reached = replay(&ours(bucket), after, upto, each).await?;
    Ok((entries, reached))
}

async fn replayed(bucket: &Bucket, after: Position, upto: RecoveryTarget) -> Vec<Entry> {
    read(bucket, after, upto).await.expect("good").0
}

fn at(log: &Log, index: u64) -> Position {
    Position::of(log.entries[index as usize - 1].log_id)
}

#[tokio::test]
async fn a_round_ships_everything_committed_before_it_started() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = in_segments_of(7, 30);
    let mut end = End::of_backup(NOTHING, 0);
    let seen = Mutex::new(Vec::new());
    let note = |end: &End| seen.lock().expect("nobody panicked").push(end.last.index);
    let shipped = round(&ours(&bucket), &mut end, 20, &log, note).await;
    assert_eq!(shipped.expect("shipped"), Step::Shipped(end));
    assert_eq!(seen.into_inner().expect("nobody panicked"), [7, 14, 21]);

    log.first.store(25, Ordering::Relaxed);
    let stopped = round(&ours(&bucket), &mut end, 30, &log, |_| {}).await;
    assert_eq!((stopped.expect("asked"), end.last.index), (Step::Gap, 21));
}

#[tokio::test]
async fn a_replay_to_any_index_or_time_gives_the_committed_entries() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(100);
    assert_eq!(end(&ours(&bucket), 7).await.expect("listed"), None);
    log.committed.store(60, Ordering::Relaxed);
    let first = ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    assert_eq!(first.last, at(&log, 60));
    // Another member continues from what it finds in the bucket.
    log.committed.store(100, Ordering::Relaxed);
    for near in [0, 30, 61, 1_000] {
        let found = end(&ours(&bucket), near).await.expect("listed");
        assert_eq!(found, Some(first), "looked for near {near}");
    }
    let last = ship(&bucket, &log, first).await;
    assert_eq!(
        (last.last, last.wall_time_ms),
        (at(&log, 100), time_at(100))
    );
    for after in [0, 1, 30, 59, 60, 61, 99, 100] {
        let from = match after {
            0 => NOTHING,
            after => at(&log, after),
        };
        let (entries, reached) = read(&bucket, from, RecoveryTarget::Latest)
            .await
            .expect("good");
        assert_eq!(entries, log.entries[after as usize..]);
        assert_eq!(reached.last, at(&log, 100));
        for upto in [after.max(1), 66, 100]
            .into_iter()
            .filter(|upto| *upto >= after)
        {
            let entries = replayed(&bucket, from, RecoveryTarget::Index(upto)).await;
            assert_eq!(entries, log.entries[after as usize..upto as usize]);
            // Raft's own entries have no time, so a replay takes them together with the entry before.
            let moment = RecoveryTarget::WallTimeMs(time_at(upto) + 999);
            let entries = replayed(&bucket, from, moment).await;
            let next = entries.last().map_or(after, |last| last.log_id.index);
            assert!(
                (upto..=upto + 1).contains(&next.max(upto)),
                "{upto}: {next}"
            );
            assert_eq!(
                entries,
                log.entries[after as usize..next.max(after) as usize]
            );
        }
    }
    let beyond = read(&bucket, NOTHING, RecoveryTarget::Index(101)).await;
    let Err(Error::Missing { object }) = beyond else {
        panic!("{beyond:?}");
    };
    assert!(
        object.ends_with("/log/00000000000000000101.segment"),
        "{object}"
    );
}

#[tokio::test]
async fn a_log_that_diverges_from_the_backup_is_rejected() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(40);
    ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    for index in [3, 7, 14, 20, 40] {
        let other = Position { term: 9, index };
        let rejected = read(&bucket, other, RecoveryTarget::Latest).await;
        assert!(
            matches!(rejected, Err(Error::Damaged { .. })),
            "{index}: {rejected:?}"
        );
    }
}

#[tokio::test]
async fn after_a_gap_a_new_chain_starts_from_a_backup() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(100);
    log.committed.store(50, Ordering::Relaxed);
    let old = ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    log.committed.store(100, Ordering::Relaxed);
    log.first.store(70, Ordering::Relaxed);
    let stopped = step(&ours(&bucket), &old, &log).await.expect("asked");
    assert_eq!(stopped, Step::Gap);
    let backup = End::of_backup(at(&log, 80), time_at(80));
    ship(&bucket, &log, backup).await;
    let entries = replayed(&bucket, at(&log, 80), RecoveryTarget::Latest).await;
    assert_eq!(entries, log.entries[80..]);
    let entries = replayed(&bucket, NOTHING, RecoveryTarget::Index(50)).await;
    assert_eq!(entries, log.entries[..50]);
    let rejected = read(&bucket, NOTHING, RecoveryTarget::Index(90)).await;
    let Err(Error::Missing { object }) = rejected else {
        panic!("{rejected:?}");
    };
    assert!(
        object.ends_with("/00000000000000000051.segment"),
        "{object}"
    );
    let (entries, reached) = read(&bucket, NOTHING, RecoveryTarget::Latest)
        .await
        .expect("good");
    assert_eq!(entries, log.entries[..50]);
    assert_eq!((reached.is_end, reached.starts_chain), (true, Some(81)));
    // If the segment after the gap is missing too, nothing shows that the log starts over there.
    let begins = ours(&bucket).segment(81);
    bucket.delete(&begins).await.expect("deleted");
    let rejected = read(&bucket, NOTHING, RecoveryTarget::Latest).await;
    assert!(
        matches!(rejected, Err(Error::Missing { .. })),
        "{rejected:?}"
    );
}

#[tokio::test]
async fn parallel_chains_are_read_as_one_whichever_ends_first() {
    let log = log(60);
    for survivor in [0, 1] {
        let bucket = bucket_over(Arc::new(InMemory::new()));
        let mut ends = [(20, 20), (24, 24)]
            .map(|(at_index, time)| End::of_backup(at(&log, at_index), time_at(time)));
        for round in 0..5 {
            for (which, end) in ends.iter_mut().enumerate() {
                // After two rounds only one member still ships.
                if round >= 2 && which != survivor {
                    continue;
                }
                match step(&ours(&bucket), end, &log).await.expect("shipped") {
                    Step::Shipped(next) => *end = next,
                    Step::Idle => {}
                    Step::Gap | Step::Skipped(_) => panic!("nothing is gone"),
                }
            }
        }
        let last = ends[survivor].last.index;
        assert!(last > 50);
        for backup in [20, 24] {
            let entries = replayed(&bucket, at(&log, backup), RecoveryTarget::Index(last)).await;
            assert_eq!(
                entries,
                log.entries[backup as usize..last as usize],
                "{backup}"
            );
        }
    }
}

/// A restore fails permanently if it mistakes an outage for damage.
#[tokio::test]
async fn an_outage_during_a_replay_is_neither_damage_nor_the_end_of_the_log() {
    let memory = Arc::new(InMemory::new());
    let sound = bucket_over(memory.clone());
    let log = log(60);
    log.committed.store(26, Ordering::Relaxed);
    for index in [20, 24] {
        let backup = End::of_backup(at(&log, index), time_at(index));
        ship(&sound, &log, backup).await;
    }
    log.committed.store(60, Ordering::Relaxed);
    let end = end(&ours(&sound), 0).await.expect("listed");
    ship(&sound, &log, end.expect("shipped")).await;
    for unreachable in objects(&memory).await.into_keys() {
        let name = unreachable.to_string();
        let outage = FaultyStore::new(memory.clone(), move |_, path| match *path == unreachable {
            true => Fault::Refused,
            false => Fault::Fine,
        });
        let rejected = read(&bucket_over(outage), at(&log, 20), RecoveryTarget::Latest).await;
        assert!(
            matches!(rejected, Err(Error::Unavailable { .. })),
            "{name}: {rejected:?}"
        );
    }
}

#[tokio::test]
async fn two_chains_that_meet_at_one_entry_merge() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(60);
    log.committed.store(26, Ordering::Relaxed);
    let backup = |index| End::of_backup(at(&log, index), time_at(index));
    let (one, two) = (
        ship(&bucket, &log, backup(20)).await,
        ship(&bucket, &log, backup(24)).await,
    );
    assert_eq!(one.last, two.last);
    log.committed.store(60, Ordering::Relaxed);
    let ended = ship(&bucket, &log, one).await;
    assert_eq!(
        ship(&bucket, &log, two).await,
        ended,
        "the second goes on behind the first's"
    );
    for from in [20, 24, 26, 40] {
        let entries = replayed(&bucket, at(&log, from), RecoveryTarget::Latest).await;
        assert_eq!(entries, log.entries[from as usize..]);
    }
}

#[tokio::test]
async fn an_ended_chain_continues_in_an_overlapping_one() {
    let backup = |log: &Log, index| End::of_backup(at(log, index), time_at(index));
    for committed in [50, 100] {
        let bucket = bucket_over(Arc::new(InMemory::new()));
        let (small, large) = (log(100), in_segments_of(30, 100));
        large.committed.store(committed, Ordering::Relaxed);
        ship(&bucket, &large, backup(&large, 20)).await;
        small.committed.store(38, Ordering::Relaxed);
        ship(&bucket, &small, backup(&small, 24)).await;
        for from in [20, 24, 31, 38, 40] {
            let entries = replayed(&bucket, at(&small, from), RecoveryTarget::Latest).await;
            assert_eq!(
                entries,
                small.entries[from as usize..committed as usize],
                "{from} to {committed}"
            );
        }
    }
}

#[tokio::test]
async fn damage_before_a_backup_does_not_block_its_replay() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(60);
    ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    let older = ours(&bucket).segment(15);
    bucket.put(&older, "bad".into()).await.expect("put");
    let entries = replayed(&bucket, at(&log, 30), RecoveryTarget::Latest).await;
    assert_eq!(entries, log.entries[30..]);
    let rejected = read(&bucket, at(&log, 10), RecoveryTarget::Latest).await;
    assert!(
        matches!(rejected, Err(Error::Damaged { .. })),
        "{rejected:?}"
    );
}

#[tokio::test]
async fn a_key_used_only_before_a_backup_can_be_removed() {
    let memory = Arc::new(InMemory::new());
    let with_keys = |ids: &[&str]| {
        let (dir, keys) = keys(ids);
        (dir, bucket_over(memory.clone()).with_keys(keys))
    };
    let log = log(60);
    let (_old, bucket) = with_keys(&["a"]);
    log.committed.store(30, Ordering::Relaxed);
    let end = ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    let (_both, bucket) = with_keys(&["a", "b"]);
    log.committed.store(60, Ordering::Relaxed);
    ship(&bucket, &log, end).await;
    let (_new, bucket) = with_keys(&["b"]);
    let entries = replayed(&bucket, at(&log, 30), RecoveryTarget::Latest).await;
    assert_eq!(entries, log.entries[30..]);
    let rejected = read(&bucket, at(&log, 20), RecoveryTarget::Latest).await;
    assert!(
        matches!(rejected, Err(Error::Locked { .. })),
        "{rejected:?}"
    );
}

/// The key of the last segment is lost. Later entries are still shipped and restored.
#[tokio::test]
async fn shipping_continues_after_an_unreadable_last_segment() {
    let memory = Arc::new(InMemory::new());
    let (early, late) = (cut("early", 1), cut("late", 22));
    let late_index = late.handle.position().index;
    let log = log(late_index + 5);
    let (_lost, keys) = keys(&["a"]);
    let before = bucket_over(memory.clone()).with_keys(keys);
    backed_up(&before, &early, "b-1").await;
    log.committed.store(late_index - 1, Ordering::Relaxed);
    ship(&before, &log, End::of_backup(NOTHING, 0)).await;

    let bucket = bucket_over(memory);
    let rejected = tail(&ours(&bucket), 0, false).await;
    assert!(
        matches!(rejected, Err(Error::Locked { .. })),
        "{rejected:?}"
    );
    let found = tail(&ours(&bucket), 0, true).await.expect("listed");
    let Tail::Unreadable(ended) = found else {
        panic!("{found:?}");
    };
    let begin = async |of: &Cut| {
        let chain_backup = ChainBackup {
            by: order("any").created_by,
            now_ms: 0,
            bytes_per_second_max: None,
        };
        let cut = async || Ok(of.handle.clone());
        start(&ours(&bucket), Some(ended), &log, chain_backup, cut).await
    };
    let behind = begin(&early).await;
    assert!(matches!(behind, Err(Error::Behind(_))), "{behind:?}");
    let begun = begin(&late).await.expect("started");
    assert!(begun.is_new, "{begun:?}");
    log.committed.store(u64::MAX, Ordering::Relaxed);
    ship(&bucket, &log, begun.end).await;
    let entries = replayed(&bucket, begun.end.last, RecoveryTarget::Latest).await;
    assert_eq!(entries, log.entries[late_index as usize..]);
    let rejected = read(&bucket, NOTHING, RecoveryTarget::Latest).await;
    assert!(
        matches!(rejected, Err(Error::Locked { .. })),
        "{rejected:?}"
    );
}

#[tokio::test]
async fn a_returning_member_continues_after_what_others_shipped() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(100);
    log.committed.store(50, Ordering::Relaxed);
    let away = ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    log.committed.store(80, Ordering::Relaxed);
    let others = ship(&bucket, &log, away).await;
    log.committed.store(100, Ordering::Relaxed);
    log.first.store(70, Ordering::Relaxed);
    let found = step(&ours(&bucket), &away, &log).await.expect("asked");
    assert_eq!(found, Step::Skipped(others));
    ship(&bucket, &log, others).await;
    let entries = replayed(&bucket, NOTHING, RecoveryTarget::Latest).await;
    assert_eq!(entries, log.entries);
}

#[tokio::test]
async fn a_long_listing_may_exceed_the_request_timeout() {
    let memory = Arc::new(InMemory::new());
    let log = in_segments_of(1, 30);
    let bucket = bucket_over(memory.clone());
    ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    let slow = FaultyStore::new(memory, |access, _| match access {
        Access::List => Fault::Slow,
        _ => Fault::Fine,
    });
    let timeout = 15 * SLOW;
    let bucket = bucket_over(slow).with_timeout(timeout);
    let began = Instant::now();
    let found = first_indexes(&ours(&bucket), 0, 99).await;
    assert_eq!(found.expect("listed"), (1..=30).collect::<Vec<u64>>());
    assert!(began.elapsed() > timeout, "it was not slow");
}

/// Two members ship to a store that fails now and then, and know nothing of each other.
#[tokio::test]
async fn two_shippers_on_a_failing_store_build_one_chain() {
    let first = trials::seed("--lib backup::tests::log");
    for seed in first..first + trials::count(RUNS / 6, RUNS) {
        let memory = Arc::new(InMemory::new());
        let bucket = bucket_over(unreliable(&memory, seed));
        let log = log(60);
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut ends = [End::of_backup(NOTHING, 0); 2];
        let mut committed = 0;
        while ends.iter().any(|end| end.last.index < 60) {
            committed = (committed + rng.u64(..9)).min(60);
            log.committed.store(committed, Ordering::Relaxed);
            let which = rng.usize(..2);
            // Now and then a member restarts and continues from what is in the bucket.
            if rng.u8(..8) == 0
                && let Ok(Some(found)) = end(&ours(&bucket), 0).await
            {
                ends[which] = found;
            }
            match step(&ours(&bucket), &ends[which], &log).await {
                Ok(Step::Shipped(next)) => ends[which] = next,
                Ok(Step::Idle) | Err(Error::Unavailable { .. }) => {}
                other => panic!("seed {seed}: {other:?}"),
            }
        }
        let sound = bucket_over(memory.clone());
        let (entries, reached) = read(&sound, NOTHING, RecoveryTarget::Latest)
            .await
            .expect("good");
        assert_eq!(entries, log.entries, "seed {seed}");
        assert_eq!(
            objects(&memory).await.len() as u64,
            reached.segments,
            "seed {seed}"
        );
    }
}

#[tokio::test]
async fn retention_keeps_the_log_that_the_oldest_backup_needs() {
    let memory = Arc::new(InMemory::new());
    let bucket = bucket_over(memory.clone());
    let log = in_segments_of(1, 100);
    ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    let segments = objects(&memory).await.len();
    let keep = newest(1);
    prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    assert_eq!(
        objects(&memory).await.len(),
        segments,
        "without a backup nothing goes"
    );
    // This backup ends at entry 3, so every segment is still needed.
    let small = cut("small", 2);
    assert_eq!(small.handle.position().index, 3);
    backed_up(&bucket, &small, "b-1").await;
    prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    let larger = cut("larger", 16);
    backed_up(&bucket, &larger, "b-2").await;
    let in_log = async || {
        let paths = objects(&memory).await.into_keys();
        paths.filter(|path| path.as_ref().contains("/log/")).count()
    };
    assert_eq!(in_log().await, segments);
    let pruned = prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    assert_eq!(pruned.deleted, [name("b-1")]);
    assert_eq!(
        in_log().await,
        segments - 9,
        "a backup of 17 needs none before 18, and eight more stay"
    );
}

#[tokio::test]
async fn a_copy_of_the_store_that_ships_to_the_same_bucket_is_detected() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(60);
    log.committed.store(30, Ordering::Relaxed);
    let both = ship(&bucket, &log, End::of_backup(NOTHING, 0)).await;
    log.committed.store(60, Ordering::Relaxed);
    let mut copy = in_segments_of(9, 60);
    let theirs = copy.entries[33].clone();
    copy.entries[33] = copy.entries[40].clone();
    copy.entries[33].log_id = theirs.log_id;
    ship(&bucket, &log, both).await;
    let rejected = step(&ours(&bucket), &both, &copy).await;
    let Err(Error::Foreign { found, .. }) = &rejected else {
        panic!("{rejected:?}");
    };
    assert!(found.contains("different entry 34"), "{found}");
    let entries = replayed(&bucket, NOTHING, RecoveryTarget::Latest).await;
    assert_eq!(entries, log.entries);
}

#[tokio::test]
async fn the_backup_that_starts_a_chain_is_kept_as_long_as_an_older_one() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let log = log(60);
    let mut began = Vec::new();
    for (text, large) in [("b-1", 2), ("b-2", 4), ("b-3", 16), ("b-4", 30)] {
        let cut = cut(text, large);
        began.push(backed_up(&bucket, &cut, text).await.log_id.index);
    }
    // The log is shipped from the first backup on, breaks off, and starts over after the third one.
    for (from, committed) in [(began[0], 12), (began[2], 60)] {
        log.committed.store(committed, Ordering::Relaxed);
        ship(&bucket, &log, End::of_backup(at(&log, from), 0)).await;
    }
    let mut keep = RetentionPolicy {
        in_use: [name("b-1")].into(),
        ..newest(1)
    };
    let pruned = prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    assert_eq!(pruned.deleted, [name("b-2")]);
    keep.in_use.clear();
    // The older backup cannot be read now, but may become readable again.
    let manifest = ours(&bucket).manifest(&name("b-1"));
    let good = bucket.get(&manifest, 1 << 20).await.expect("there");
    bucket.put(&manifest, "{}".into()).await.expect("written");
    let pruned = prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    assert_eq!(pruned.deleted, []);
    bucket.put(&manifest, good).await.expect("written");
    let pruned = prune(&ours(&bucket), &keep, 0).await.expect("pruned");
    assert_eq!(pruned.deleted, [name("b-1"), name("b-3")]);
}
