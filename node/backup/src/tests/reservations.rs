//! A restored store's incarnation is higher than all known ones, and never reserved twice.

use std::sync::Arc;

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::path::Path;

use super::rig::{Fault, FaultyStore, bucket_over, objects};
use crate::bucket::Bucket;
use crate::error::{Access, Error};
use crate::layout;
use crate::restore::reservations::{highest, reserve};
use storage::identity::Lineage;

fn store(cluster_id: &str, incarnation: u16) -> Lineage {
    layout::lineage(cluster_id, incarnation).expect("a lineage")
}

/// Writes an object, so that this incarnation exists in the bucket.
async fn live(bucket: &Bucket, name: &Lineage) {
    let any = Path::from(format!("{}/{}/any", name.cluster_id, name.incarnation));
    let written = bucket.put(&any, Bytes::from_static(b"any")).await;
    written.expect("written");
}

fn is_outlived(claimed: Result<bool, Error>, by: u16) {
    assert!(
        matches!(claimed, Err(Error::Outlived { highest, .. }) if highest == by),
        "{claimed:?}"
    );
}

#[tokio::test]
async fn two_restores_of_one_store_never_take_the_same_incarnation() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    live(&bucket, &store("a", 1)).await;
    let (one, two) = (store("b", 2), store("c", 2));
    let claimed = tokio::join!(reserve(&bucket, "a", &one), reserve(&bucket, "a", &two));
    let (winner, other) = match claimed {
        (Ok(true), rejected) => (one, (two, rejected)),
        (rejected, Ok(true)) => (two, (one, rejected)),
        none => panic!("{none:?}"),
    };
    is_outlived(other.1, 2);
    assert!(reserve(&bucket, "a", &winner).await.expect("again"));
    let next = store(&other.0.cluster_id, 3);
    assert!(reserve(&bucket, "a", &next).await.expect("above"));
    // The reservation remains after others have reserved higher incarnations.
    assert!(reserve(&bucket, "a", &winner).await.expect("again"));
}

#[tokio::test]
async fn incarnations_of_restored_stores_are_included() {
    let bucket = bucket_over(Arc::new(InMemory::new()));
    for name in [store("a", 1), store("a", 2), store("other", 9)] {
        live(&bucket, &name).await;
    }
    is_outlived(reserve(&bucket, "a", &store("b", 2)).await, 2);
    assert!(reserve(&bucket, "a", &store("b", 3)).await.expect("above"));
    // Store b was recovered from a quorum loss, which raised its incarnation, and was then restored itself.
    live(&bucket, &store("b", 4)).await;
    is_outlived(reserve(&bucket, "a", &store("c", 4)).await, 4);
    assert!(reserve(&bucket, "b", &store("c", 5)).await.expect("above"));
    assert_eq!(highest(&bucket, "a").await.expect("read"), 5);
    assert_eq!(highest(&bucket, "other").await.expect("read"), 9);
}

#[tokio::test]
async fn a_read_only_bucket_is_checked_and_one_without_the_store_is_unchanged() {
    let memory = Arc::new(InMemory::new());
    live(&bucket_over(memory.clone()), &store("a", 1)).await;
    let read_only = FaultyStore::new(memory.clone(), |access, _| match access {
        Access::Read | Access::List => Fault::Fine,
        Access::Write | Access::Create | Access::Delete => Fault::Forbidden,
    });
    let before = objects(&memory).await.len();
    let bucket = bucket_over(read_only);
    is_outlived(reserve(&bucket, "a", &store("b", 1)).await, 1);
    assert!(
        !reserve(&bucket, "a", &store("b", 2))
            .await
            .expect("it may be read")
    );
    let bucket = bucket_over(memory.clone());
    assert!(
        !reserve(&bucket, "nowhere", &store("b", 2))
            .await
            .expect("read")
    );
    assert_eq!(objects(&memory).await.len(), before);
}

#[tokio::test]
async fn a_reservation_whose_response_was_lost_is_found_again() {
    let memory = Arc::new(InMemory::new());
    live(&bucket_over(memory.clone()), &store("a", 1)).await;
    let unanswered = FaultyStore::new(memory.clone(), |access, _| match access {
        Access::Create => Fault::ResponseLost,
        _ => Fault::Fine,
    });
    let successor = store("b", 2);
    let lost = reserve(&bucket_over(unanswered), "a", &successor).await;
    assert!(lost.is_err_and(|error| !error.is_final()));
    let bucket = bucket_over(memory);
    assert!(
        reserve(&bucket, "a", &successor)
            .await
            .expect("it is there")
    );
}

#[tokio::test]
async fn a_reservation_in_an_immutable_bucket_survives_a_retry() {
    let immutable = FaultyStore::new(Arc::new(InMemory::new()), |access, _| match access {
        Access::Write | Access::Delete => Fault::Immutable,
        _ => Fault::Fine,
    });
    live(&bucket_over(immutable.inner.clone()), &store("a", 1)).await;
    let bucket = bucket_over(immutable);
    for _ in 0..2 {
        assert!(
            reserve(&bucket, "a", &store("b", 2))
                .await
                .expect("claimed")
        );
    }
}
