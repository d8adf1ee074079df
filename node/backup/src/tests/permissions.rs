//! The check of a destination names the missing permission and leaves nothing behind.

use std::sync::Arc;

use object_store::memory::InMemory;

use super::rig::{Fault, FaultyStore, PERMISSIONS, bucket_over, destination_at, objects, ours};
use crate::bucket::credentials::Credentials;
use crate::check::{CheckError, check};
use crate::error::{Access, Error};
use crate::list::{archives, backups};
use crate::log::ship::newest;

async fn checked(denied: Option<(Access, Fault)>) -> (Result<(), CheckError>, usize) {
    let memory = Arc::new(InMemory::new());
    let store = FaultyStore::new(memory.clone(), move |access, _| match denied {
        Some((which, fault)) if which == access => fault,
        _ => Fault::Fine,
    });
    let checked = check(&ours(&bucket_over(store)), "1").await;
    (checked, objects(&memory).await.len())
}

#[tokio::test]
async fn each_missing_permission_is_named_and_an_outage_is_not_one() {
    let (fine, left) = checked(None).await;
    assert!(fine.is_ok() && left == 0, "{fine:?}");
    for access in PERMISSIONS {
        let (rejected, left) = checked(Some((access, Fault::Forbidden))).await;
        let Err(CheckError::MissingPermission { missing, reason }) = &rejected else {
            panic!("{access}: {rejected:?}");
        };
        assert_eq!(*missing, access, "{reason}");
        assert!(reason.contains("AccessDenied"), "{reason}");
        assert_eq!(left, usize::from(access == Access::Delete), "{access}");
        for fault in [Fault::Refused, Fault::Silent] {
            let (rejected, _) = checked(Some((access, fault))).await;
            assert!(
                matches!(rejected, Err(CheckError::Failed(_))),
                "{access} {fault:?}: {rejected:?}"
            );
        }
    }
}

/// The operator updates a cluster's condition only when its message changes.
#[tokio::test]
async fn the_same_problem_always_gives_the_same_message() {
    for fault in [Fault::Refused, Fault::Forbidden, Fault::NoBucket] {
        let bucket = bucket_over(FaultyStore::new(Arc::new(InMemory::new()), move |_, _| {
            fault
        }));
        let mut found = Vec::new();
        for unique in ["1", "2"] {
            let unfit = check(&ours(&bucket), unique).await;
            found.push(unfit.expect_err("rejected").to_string());
        }
        assert_eq!(found[0], found[1]);
    }
}

#[tokio::test]
async fn an_object_store_without_conditional_writes_fails_the_check() {
    let (rejected, left) = checked(Some((Access::Create, Fault::Unconditional))).await;
    let Err(CheckError::MissingPermission { missing, reason }) = rejected else {
        panic!("it was accepted");
    };
    assert_eq!((missing, left), (Access::Create, 0), "{reason}");
}

#[tokio::test]
async fn a_missing_bucket_is_an_error_and_a_missing_prefix_is_empty() {
    let nowhere = FaultyStore::new(Arc::new(InMemory::new()), |_, _| Fault::NoBucket);
    let bucket = bucket_over(nowhere);
    let listed = [
        archives(&bucket).await.map(drop),
        backups(&ours(&bucket)).await.map(drop),
        newest(&ours(&bucket), 0).await.map(drop),
    ];
    for rejected in listed {
        let Err(Error::Invalid { field, reason }) = &rejected else {
            panic!("{rejected:?}");
        };
        assert_eq!(*field, "url");
        assert!(reason.contains("NoSuchBucket"), "{reason}");
    }
    let dir = tempfile::tempdir().expect("a directory");
    let destination = destination_at(&format!("file://{}", dir.path().display()));
    let connected = destination.connect(&Credentials::Environment).await;
    for empty in [
        bucket_over(Arc::new(InMemory::new())),
        connected.expect("it is there"),
    ] {
        check(&ours(&empty), "1").await.expect("it is fit");
        assert!(archives(&empty).await.expect("listed").is_empty());
        assert_eq!(backups(&ours(&empty)).await.expect("listed").len(), 0);
        assert_eq!(newest(&ours(&empty), 0).await.expect("listed"), None);
    }
}

#[cfg(unix)]
#[tokio::test]
async fn a_missing_directory_is_named() {
    let destination = destination_at("file:///nowhere/at/all");
    let rejected = destination.connect(&Credentials::Environment).await;
    assert!(
        rejected
            .expect_err("rejected")
            .to_string()
            .starts_with("url ")
    );
}
