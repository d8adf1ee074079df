//! The gaps that any member finds in the bucket.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use object_store::memory::InMemory;

use super::entries::{log, time_at};
use super::rig::{backed_up, bucket_over, cut_at, keys, ours};
use crate::bucket::Bucket;
use crate::log::gaps::find;
use crate::log::ship::{End, round};
use storage::snapshot::Position;

/// Writes a backup at `first`, and a new chain from there to `last`.
async fn chain(bucket: &Bucket, name: &str, first: u64, last: u64) -> End {
    backed_up(bucket, &cut_at(first), name).await;
    let log = log(100);
    let position = Position::of(log.entries[first as usize - 1].log_id);
    let mut end = End::of_backup(position, time_at(first));
    log.committed.store(last, Ordering::Relaxed);
    round(&ours(bucket), &mut end, last, &log, |_| {})
        .await
        .unwrap();
    end
}

async fn assert_gaps(bucket: &Bucket, end: End, indexes: &[(u64, u64)]) {
    let found = find(&ours(bucket), &end).await.unwrap();
    let expected = indexes
        .iter()
        .map(|(from, to)| time_at(*from)..time_at(*to));
    assert_eq!(found.spans_ms, Vec::from_iter(expected));
    assert_eq!(found.oldest_backup_ms, time_at(10));
}

#[tokio::test]
async fn a_gap_lies_between_chains_that_do_not_meet() {
    for (chains, gaps) in [
        (&[(10, 20)][..], &[][..]),
        (&[(10, 20), (20, 30), (25, 40)], &[]),
        (&[(10, 10), (30, 30)], &[(10, 30)]),
        (&[(10, 20), (30, 40), (50, 60)], &[(20, 30), (40, 50)]),
        (&[(10, 20), (30, 30), (50, 50)], &[(20, 50)]),
        // The older backup completes late.
        (&[(30, 40), (10, 10), (40, 50)], &[(10, 30)]),
    ] {
        let (bucket, mut end) = (bucket_over(Arc::new(InMemory::new())), None);
        for (first, last) in chains {
            end = Some(chain(&bucket, &format!("b-{first}"), *first, *last).await);
        }
        assert_gaps(&bucket, end.unwrap(), gaps).await;
    }
}

#[tokio::test]
async fn a_chain_beyond_the_end_leaves_no_gap_yet() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    let end = chain(&bucket, "b-10", 10, 20).await;
    chain(&bucket, "b-30", 30, 40).await;
    assert_gaps(&bucket, end, &[]).await;
}

#[tokio::test]
async fn an_unreadable_chain_is_a_gap() {
    let (memory, (_lost, keys)) = (Arc::new(InMemory::new()), keys(&["a"]));
    chain(&bucket_over(memory.clone()).with_keys(keys), "b-10", 10, 30).await;
    let bucket = bucket_over(memory);
    let end = chain(&bucket, "chain-30", 30, 40).await;
    assert_gaps(&bucket, end, &[(10, 30)]).await;
}

#[tokio::test]
async fn everything_before_a_repair_is_a_gap() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    chain(&bucket, "b-10", 10, 30).await;
    let end = chain(&bucket, "chain-30-1", 30, 40).await;
    assert_gaps(&bucket, end, &[(10, 30)]).await;
}
