//! A process may crash at any of its requests to a bucket, just before or just after it takes effect. Every listed
//! backup is then complete, and the next process finishes the work, leaving the same content as a run without a crash.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use object_store::memory::InMemory;
use object_store::path::Path;

use super::entries::{Log, log};
use super::rig::{
    Fault, FaultyStore, backed_up, bucket_over, cut, newest, objects, order, ours, proven,
};
use crate::bucket::Bucket;
use crate::delete::prune;
use crate::error::Error;
use crate::layout::lineage;
use crate::log::chain::{ChainBackup, start};
use crate::log::ship::{End, end, round};
use crate::progress::ProgressReporter;
use crate::restore::reservations::reserve;
use crate::write::write;
use storage::snapshot::Position;

/// More requests than any of these tests needs.
const REQUESTS_MAX: usize = 1_000;

/// Returns a bucket for a process that crashes at request `at`, and a counter of its requests. Later requests fail.
fn mortal(memory: &Arc<InMemory>, at: usize, fault: Fault) -> (Bucket, Arc<AtomicUsize>) {
    let asked = Arc::new(AtomicUsize::new(0));
    let count = asked.clone();
    let store = FaultyStore::new(memory.clone(), move |_, _| {
        match count.fetch_add(1, Ordering::Relaxed) {
            before if before < at => Fault::Fine,
            this if this == at => fault,
            _ => Fault::Refused,
        }
    });
    (bucket_over(store), asked)
}

/// Runs the work with a crash at each of its requests. Returns the number of requests in a run without a crash.
async fn outlives_any_death<T>(
    before: &InMemory,
    work: impl AsyncFn(&Bucket) -> Result<T, Error>,
) -> usize {
    let undisturbed = Arc::new(before.fork());
    let done = work(&bucket_over(undisturbed.clone())).await;
    done.map(drop).expect("nothing is in its way");
    let expected = objects(&undisturbed).await;
    for at in 0..REQUESTS_MAX {
        for fault in [Fault::Refused, Fault::ResponseLost] {
            let memory = Arc::new(before.fork());
            let (bucket, asked) = mortal(&memory, at, fault);
            let first = work(&bucket).await;
            if asked.load(Ordering::Relaxed) <= at {
                first.map(drop).expect("nobody died");
                return at;
            }
            proven(&memory).await;
            let next = work(&bucket_over(memory.clone())).await;
            next.map(drop)
                .unwrap_or_else(|error| panic!("after request {at} was {fault:?}: {error}"));
            assert_eq!(objects(&memory).await, expected, "request {at}: {fault:?}");
        }
    }
    panic!("it never ends")
}

async fn ship(bucket: &Bucket, log: &Log) -> Result<(), Error> {
    let nothing = End::of_backup(Position { term: 0, index: 0 }, 0);
    let mut end = end(&ours(bucket), 0).await?.unwrap_or(nothing);
    let last_index = log.committed.load(Ordering::Relaxed);
    round(&ours(bucket), &mut end, last_index, log, |_| {})
        .await
        .map(drop)
}

#[tokio::test]
async fn shipping_the_log() {
    let log = log(40);
    let nothing = InMemory::new();
    let requests = outlives_any_death(&nothing, async |bucket| ship(bucket, &log).await);
    assert!(requests.await >= 6);
}

/// Tries an empty bucket, and one whose log ends before the entries that the member still has.
#[tokio::test]
async fn starting_a_chain() {
    let cut = cut("one", 1);
    let behind = cut.handle.position().index;
    let log = log(behind + 20);
    let empty = InMemory::new();
    let outdated = Arc::new(InMemory::new());
    log.committed.store(behind - 1, Ordering::Relaxed);
    ship(&bucket_over(outdated.clone()), &log)
        .await
        .expect("shipped");
    log.committed.store(behind + 20, Ordering::Relaxed);
    log.first.store(behind + 1, Ordering::Relaxed);
    for before in [&empty, &*outdated] {
        let undisturbed = bucket_over(Arc::new(before.fork()));
        let ended = end(&ours(&undisturbed), 0).await.expect("listed");
        let begin = async |bucket: &Bucket| {
            let chain_backup = ChainBackup {
                by: order("any").created_by,
                now_ms: 0,
                bytes_per_second_max: None,
            };
            let cut = async || Ok(cut.handle.clone());
            start(&ours(bucket), ended, &log, chain_backup, cut).await
        };
        let whole = begin(&undisturbed).await.expect("nothing is in its way");
        assert!(whole.is_new);
        for at in 0.. {
            assert!(at < REQUESTS_MAX, "it never ends");
            let mut is_over = false;
            for fault in [Fault::Refused, Fault::ResponseLost] {
                let memory = Arc::new(before.fork());
                let (bucket, asked) = mortal(&memory, at, fault);
                let first = begin(&bucket).await;
                is_over = asked.load(Ordering::Relaxed) <= at;
                assert!(!is_over || first.is_ok(), "{first:?}");
                let sound = bucket_over(memory.clone());
                let found = begin(&sound).await.expect("nothing is in its way");
                assert_eq!(found.end, whole.end, "after request {at} was {fault:?}");
                let mut found = found.end;
                assert_eq!(proven(&memory).await.len(), 1);
                round(&ours(&sound), &mut found, behind + 20, &log, |_| {})
                    .await
                    .expect("shipped");
                assert_eq!(found.last.index, behind + 20);
            }
            if is_over {
                assert!(at >= 10, "{at}");
                break;
            }
        }
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn retention() {
    let memory = Arc::new(InMemory::new());
    let bucket = bucket_over(memory.clone());
    let log = Log {
        segment_entries: 1,
        ..log(40)
    };
    ship(&bucket, &log).await.expect("shipped");
    for (name, large) in [("b-1", 1), ("b-2", 9), ("b-3", 16)] {
        let cut = cut(name, large);
        backed_up(&bucket, &cut, name).await;
    }
    let keep = newest(1);
    let requests = outlives_any_death(&memory, async |bucket| {
        // At this late time, nobody can still be writing what the first try left unfinished.
        prune(&ours(bucket), &keep, u64::MAX).await
    });
    assert!(requests.await >= 10);
}

#[tokio::test]
async fn reserving_an_incarnation() {
    let memory = Arc::new(InMemory::new());
    let bucket = bucket_over(memory.clone());
    let any = Path::from("a/1/any");
    bucket.put(&any, "any".into()).await.expect("put");
    let successor = lineage("b", 2).expect("a lineage");
    let requests = outlives_any_death(&memory, async |bucket| {
        let is_ours = reserve(bucket, "a", &successor).await?;
        assert!(is_ours);
        Ok(())
    });
    assert!(requests.await >= 3);
}

/// A retry writes its own parts, so only the listed backups can be compared.
#[tokio::test]
async fn writing_a_backup() {
    let (cut, reporter) = (cut("one", 3), ProgressReporter::default());
    for at in 0..REQUESTS_MAX {
        for fault in [Fault::Refused, Fault::ResponseLost] {
            let memory = Arc::new(InMemory::new());
            let (bucket, asked) = mortal(&memory, at, fault);
            let first = write(&ours(&bucket), &cut.handle, &order("b-1"), &reporter).await;
            if asked.load(Ordering::Relaxed) <= at {
                first.expect("nobody died");
                assert!(at >= 4);
                return;
            }
            let listed = proven(&memory).await;
            let sound = bucket_over(memory.clone());
            let next = write(&ours(&sound), &cut.handle, &order("b-1"), &reporter).await;
            let manifest = next.expect("nothing is in its way");
            assert!(listed.iter().all(|listed| *listed == manifest));
            assert_eq!(proven(&memory).await, [manifest], "request {at}: {fault:?}");
        }
    }
    panic!("it never ends")
}
