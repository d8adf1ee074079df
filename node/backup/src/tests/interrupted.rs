//! Crashes after each request of a write and of a delete. Every listed backup is complete, and a retry ends with one
//! backup.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use object_store::memory::InMemory;

use super::rig::{
    Cut, Fault, FaultyStore, back_up, bucket_over, cut, name, objects, order, ours, proven,
};
use crate::bucket::Bucket;
use crate::delete::delete;

/// Returns a bucket that fails every request after the first `requests`, as if the process had died. With `is_lost`,
/// the last accepted request succeeds but its response is lost.
fn dying(memory: &Arc<InMemory>, requests: usize, is_lost: bool) -> (Bucket, Arc<AtomicUsize>) {
    let count = Arc::new(AtomicUsize::new(0));
    let seen = count.clone();
    let store = FaultyStore::new(memory.clone(), move |_, _| {
        match seen.fetch_add(1, Ordering::Relaxed) + 1 {
            n if n == requests && is_lost => Fault::ResponseLost,
            n if n <= requests => Fault::Fine,
            _ => Fault::Refused,
        }
    });
    (bucket_over(store), count)
}

async fn written(bucket: &Bucket, cut: &Cut) -> bool {
    back_up(bucket, cut, &order("b-1")).await.is_ok()
}

#[tokio::test]
async fn a_write_that_crashes_at_any_request_leaves_a_complete_backup_or_none() {
    let (first, second) = (cut("first", 5), cut("second", 5));
    let (bucket, requests) = dying(&Arc::new(InMemory::new()), usize::MAX, false);
    assert!(written(&bucket, &first).await);
    let requests = requests.load(Ordering::Relaxed);
    assert!(requests > 5, "{requests}");
    let mut died = 0;
    for at in 0..requests {
        for is_lost in [false, true] {
            let memory = Arc::new(InMemory::new());
            let (bucket, _) = dying(&memory, at, is_lost);
            died += usize::from(!written(&bucket, &first).await);
            let before = proven(&memory).await;
            assert!(before.len() <= 1);
            // Another member continues with its own snapshot.
            assert!(written(&bucket_over(memory.clone()), &second).await);
            let after = proven(&memory).await;
            assert_eq!(after.len(), 1, "after a death at {at}");
            assert!(
                before.is_empty() || before == after,
                "a backup never changes"
            );
        }
    }
    assert_eq!(died, 2 * requests, "each one died");
}

#[tokio::test]
async fn a_delete_that_crashes_at_any_request_lists_no_partial_backup_and_can_be_retried() {
    let cut = cut("deleted", 5);
    let mut was_whole = true;
    for at in 0.. {
        let memory = Arc::new(InMemory::new());
        assert!(written(&bucket_over(memory.clone()), &cut).await);
        let (bucket, _) = dying(&memory, at, at % 2 == 1);
        let done = delete(&ours(&bucket), &name("b-1")).await.is_ok();
        // The backup is whole until its manifest goes, which is among the first requests.
        let is_whole = proven(&memory).await.len() == 1;
        assert!(was_whole || !is_whole, "{at}");
        was_whole = is_whole;
        delete(&ours(&bucket_over(memory.clone())), &name("b-1"))
            .await
            .expect("deleted");
        let left = objects(&memory).await;
        let left: Vec<_> = left.keys().filter_map(|path| path.filename()).collect();
        assert_eq!(left, ["b-1.json"], "nothing but the name");
        if done {
            assert!(at > 4 && !is_whole, "{at}");
            return;
        }
    }
}
