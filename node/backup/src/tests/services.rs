//! Backups on mocks of S3, Google Cloud Storage and Azure, and each service's errors.

use bytes::Bytes;
use object_store::path::Path;

use super::cloud::{ACCOUNT, Cloud, ErrorResponse, REGION, SERVICES, Service, connect};
use super::rig::{PERMISSIONS, back_up, backed_up, cut, destination_at, newest, order, ours};
use crate::bucket::Created;
use crate::bucket::credentials::Credentials;
use crate::bucket::destination::Destination;
use crate::check::{CheckError, check};
use crate::delete::{delete, prune};
use crate::error::{Access, Error};
use crate::list::backups;
use crate::progress::ProgressReporter;
use crate::verify::verify;

/// One request in this many fails because the server is busy, alternately with status 503 and 429.
const BUSY_EVERY: usize = 5;

fn busy(_: Access, request: usize) -> Option<ErrorResponse> {
    match request % (2 * BUSY_EVERY) {
        0 => Some(ErrorResponse(
            503,
            "SlowDown",
            "Please reduce your request rate.",
        )),
        BUSY_EVERY => Some(ErrorResponse(429, "TooManyRequests", "Slow down.")),
        _ => None,
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn a_bucket_of_each_service_holds_backups() {
    for service in SERVICES {
        let (cloud, bucket) = Cloud::start(service, busy).await;
        check(&ours(&bucket), "1").await.expect("it is fit");
        let reporter = ProgressReporter::default();
        for name in ["b-1", "b-2"] {
            let cut = cut(name, 2);
            let written = backed_up(&bucket, &cut, name).await;
            let read = verify(&ours(&bucket), &written.name, &reporter).await;
            assert_eq!(read.expect("it is good"), written);
        }
        let keep = newest(1);
        let pruned = prune(&ours(&bucket), &keep, u64::MAX).await;
        assert_eq!(pruned.expect("pruned").deleted.len(), 1, "{service:?}");
        let listed = backups(&ours(&bucket)).await.expect("listed");
        assert_eq!(listed.len(), 1, "{service:?}");
        assert!(cloud.keys().iter().all(|key| key.starts_with("team/")));
        // No directory is left of a deleted backup either.
        let dirs = cloud.dirs();
        assert!(!dirs.iter().any(|it| it.contains("/b-1")), "{dirs:?}");
        assert_eq!(dirs.is_empty(), service != Service::Azure);
    }
}

/// S3 demands a checksum where a bucket has a default retention.
#[tokio::test]
async fn writes_to_s3_carry_a_checksum() {
    let (cloud, bucket) = Cloud::start(Service::S3, |_, _| None).await;
    let path = Path::from("one");
    bucket.put(&path, "content".into()).await.expect("written");
    let sum = "7XACtDnprIRfIjV9giusFERzD722AW0+yUMil7nsn3M=";
    assert_eq!(cloud.seen("x-amz-checksum-sha256"), sum);
    let path = Path::from("two");
    let created = bucket.create(&path, "content".into()).await;
    created.expect("written");
    assert_eq!(cloud.seen("x-amz-checksum-sha256"), sum);
}

#[tokio::test]
async fn the_name_of_a_deleted_backup_cannot_be_reused() {
    let (_, bucket) = Cloud::start(Service::S3, |_, _| None).await;
    let (before, after) = (cut("before", 2), cut("after", 2));
    let (chosen, scheduled) = (order("before-upgrade"), order("demo-i1-202611251303"));
    for order in [&chosen, &scheduled] {
        back_up(&bucket, &before, order).await.expect("written");
        delete(&ours(&bucket), &order.name).await.expect("deleted");
    }
    let rejected = back_up(&bucket, &after, &chosen).await;
    let words = rejected
        .expect_err("the name stands for another state")
        .to_string();
    assert!(
        words.contains("was deleted") && words.contains("choose another name"),
        "{words}"
    );
    let again = back_up(&bucket, &after, &scheduled).await;
    again.expect("nobody chose this name");
}

#[tokio::test]
async fn a_missing_permission_is_named_on_every_service() {
    for (service, right) in SERVICES
        .into_iter()
        .flat_map(|service| PERMISSIONS.map(|right| (service, right)))
    {
        let plan = move |asked: Access, _: usize| (asked == right).then(|| service.denied());
        let (cloud, bucket) = Cloud::start(service, plan).await;
        let checked = check(&ours(&bucket), "1").await;
        let Err(CheckError::MissingPermission { missing, reason }) = checked else {
            panic!("{service:?} {right}: {checked:?}");
        };
        assert_eq!(missing, right, "{service:?}: {reason}");
        let words = service.denied().2;
        assert!(reason.ends_with(words), "{service:?} {right}: {reason}");
        let left = usize::from(right == Access::Delete);
        assert_eq!(cloud.keys().len(), left, "{service:?} {right}");
    }
}

/// Tries every operation on one object.
async fn asked(service: Service, rejection: ErrorResponse) -> Vec<(Access, Error)> {
    let (_cloud, bucket) = Cloud::start(service, move |_, _| Some(rejection)).await;
    let (path, content) = (Path::from("a"), Bytes::new());
    vec![
        (Access::Read, bucket.get(&path, 1).await.map(drop)),
        (Access::Write, bucket.put(&path, content.clone()).await),
        (
            Access::Create,
            bucket.create(&path, content).await.map(drop),
        ),
        (Access::List, bucket.dirs(&path).await.map(drop)),
        (Access::Delete, bucket.delete(&path).await),
    ]
    .into_iter()
    .map(|(access, asked)| (access, asked.expect_err("rejected")))
    .collect()
}

#[tokio::test]
async fn a_wrong_bucket_region_or_key_is_named_for_every_operation() {
    let redirect = ErrorResponse(301, "PermanentRedirect", "Use the specified endpoint.");
    let malformed = "The authorization header is malformed; the region 'us-east-1' is wrong; \
                     expecting 'eu-west-1'";
    #[rustfmt::skip]
    let rows = [
        (Service::S3, Service::S3.no_bucket(), "url names a bucket"),
        (Service::Google, Service::Google.no_bucket(), "url names a bucket"),
        (Service::Azure, Service::Azure.no_bucket(), "url names a bucket"),
        (Service::S3, redirect, "region does not match the bucket"),
        (Service::S3, ErrorResponse(400, "AuthorizationHeaderMalformed", malformed), "region does not match the bucket"),
        (Service::S3, ErrorResponse(403, "InvalidAccessKeyId", "It is unknown."), "credentials are not accepted"),
        (Service::S3, ErrorResponse(403, "SignatureDoesNotMatch", "Check your key."), "credentials are not accepted"),
        (Service::S3, ErrorResponse(400, "ExpiredToken", "It has expired."), "credentials are not accepted"),
        (Service::Google, ErrorResponse(401, "AuthenticationRequired", "Required."), "credentials are not accepted"),
        (Service::Azure, ErrorResponse(403, "AuthenticationFailed", "Check it."), "credentials are not accepted"),
    ];
    for (service, rejection, words) in rows {
        for (access, error) in asked(service, rejection).await {
            let found = error.to_string();
            assert!(found.starts_with(words), "{service:?} {access}: {found}");
            let has_detail = found.ends_with(rejection.2) || found.ends_with(REGION);
            assert!(has_detail, "{service:?} {access}: {found}");
        }
    }
}

#[tokio::test]
async fn checking_a_missing_bucket_does_not_report_a_missing_permission() {
    let plan = |_: Access, _: usize| Some(Service::S3.no_bucket());
    let (_cloud, bucket) = Cloud::start(Service::S3, plan).await;
    let rejected = check(&ours(&bucket), "1").await.expect_err("rejected");
    let found = rejected.to_string();
    assert!(found.starts_with("url names a bucket"), "{found}");
}

#[tokio::test]
async fn a_write_conflict_does_not_mean_that_the_object_exists() {
    let conflict = "A conflicting conditional operation is currently in progress.";
    let conflict = ErrorResponse(409, "ConditionalRequestConflict", conflict);
    let plan = move |access: Access, request: usize| {
        (access == Access::Create && request < 2).then_some(conflict)
    };
    let (cloud, bucket) = Cloud::start(Service::S3, plan).await;
    let (path, content) = (Path::from("a"), Bytes::from_static(b"first"));
    let created = bucket.create(&path, content.clone()).await;
    assert_eq!(created.expect("created"), Created::Now);
    assert_eq!(cloud.keys(), ["team/a"]);
    for service in SERVICES {
        let (_cloud, bucket) = Cloud::start(service, |_, _| None).await;
        for expected in [Created::Now, Created::Before] {
            let created = bucket.create(&path, content.clone()).await;
            assert_eq!(created.expect("succeeded"), expected, "{service:?}");
        }
    }
    let (_cloud, bucket) = Cloud::start(Service::S3, move |_, _| Some(conflict)).await;
    let rejected = bucket.create(&path, content).await.expect_err("for ever");
    assert!(!rejected.is_final(), "{rejected}");
    assert!(
        rejected.to_string().starts_with("cannot create "),
        "{rejected}"
    );
}

#[tokio::test]
async fn a_missing_list_permission_is_reported_for_a_missing_object() {
    for service in [Service::S3, Service::Google] {
        let plan =
            move |access: Access, _: usize| (access == Access::List).then(|| service.denied());
        let (_cloud, bucket) = Cloud::start(service, plan).await;
        let rejected = bucket
            .get(&Path::from("a"), 1)
            .await
            .expect_err("not there");
        let found = rejected.to_string();
        assert!(
            found.starts_with("no permission to list "),
            "{service:?}: {found}"
        );
    }
}

#[tokio::test]
async fn an_object_store_without_conditional_writes_is_rejected_at_once() {
    let none = "A header you provided implies functionality that is not implemented";
    let none = ErrorResponse(501, "NotImplemented", none);
    let plan = move |access: Access, _: usize| (access == Access::Create).then_some(none);
    let (cloud, bucket) = Cloud::start(Service::S3, plan).await;
    let checked = check(&ours(&bucket), "1").await;
    let lacks_create = matches!(
        &checked,
        Err(CheckError::MissingPermission { missing: Access::Create, reason }) if reason.contains(none.2)
    );
    assert!(lacks_create, "{checked:?}");
    assert!(cloud.keys().is_empty());
}

#[tokio::test]
async fn standard_variables_in_a_secret_set_the_endpoint() {
    let (cloud, endpoint) = Cloud::listen(Service::S3, |_, _| None).await;
    let keys = [("AWS_ACCESS_KEY_ID", "id"), ("AWS_SECRET_ACCESS_KEY", "s")];
    let nobody = |_: Access, _: usize| Some(Service::S3.no_bucket());
    let (_other, elsewhere) = Cloud::listen(Service::S3, nobody).await;
    let elsewhere = elsewhere.as_str();
    let rows = [
        (vec![("AWS_ENDPOINT_URL", &*endpoint)], "us-east-1"),
        (
            vec![
                ("AWS_ENDPOINT_URL", elsewhere),
                ("AWS_ENDPOINT_URL_S3", &endpoint),
                ("AWS_DEFAULT_REGION", "eu-north-1"),
                ("AWS_SESSION_TOKEN", "t-1"),
            ],
            "eu-north-1",
        ),
        (
            vec![
                ("aws_endpoint_url", &endpoint),
                ("AWS_DEFAULT_REGION", "eu-north-1"),
                ("AWS_REGION", "eu-south-1"),
            ],
            "eu-south-1",
        ),
    ];
    for (variables, region) in rows {
        let secret = [&keys[..], &variables].concat();
        let bucket = connect(&destination_at("s3://backups/team"), &secret).await;
        bucket.dirs(&Path::default()).await.expect("listed");
        let signed = format!("/{region}/s3/aws4_request");
        let authorization = cloud.seen("authorization");
        assert!(authorization.contains(&signed), "{authorization}");
        let has_token = variables.contains(&("AWS_SESSION_TOKEN", "t-1"));
        assert_eq!(cloud.seen("x-amz-security-token") == "t-1", has_token);
    }
    // The destination's own fields override the variables.
    let destination = Destination {
        region: Some("here".into()),
        ..Service::S3.destination(&endpoint)
    };
    let variables = [("AWS_ENDPOINT_URL_S3", elsewhere), ("AWS_REGION", "there")];
    let bucket = connect(&destination, &[keys, variables].concat()).await;
    bucket.dirs(&Path::default()).await.expect("listed");
    assert!(cloud.seen("authorization").contains("/here/s3/"));

    let (_cloud, endpoint) = Cloud::listen(Service::Azure, |_, _| None).await;
    let connection = format!("AccountName=acme;AccountKey=c2VjcmV0;BlobEndpoint={endpoint}/acme;");
    let rows = [
        vec![("AZURE_STORAGE_CONNECTION_STRING", &*connection)],
        vec![
            ("AZURE_STORAGE_ACCOUNT", "acme"),
            ("AZURE_STORAGE_KEY", "c2VjcmV0"),
            ("AZURE_STORAGE_ENDPOINT", &endpoint),
        ],
    ];
    for variables in rows {
        let bucket = connect(&destination_at("azure://backups/team"), &variables).await;
        bucket.dirs(&Path::default()).await.expect("listed");
    }
    let (_cloud, endpoint) = Cloud::listen(Service::Google, |_, _| None).await;
    let secret = [("GOOGLE_APPLICATION_CREDENTIALS", ACCOUNT)];
    let bucket = connect(&Service::Google.destination(&endpoint), &secret).await;
    bucket.dirs(&Path::default()).await.expect("listed");
}

#[tokio::test]
async fn errors_contain_no_secrets() {
    let rejection = ErrorResponse(400, "InvalidRequest", "No.");
    let rows = [
        (
            Service::S3,
            vec![
                ("AWS_ACCESS_KEY_ID", "topsecret"),
                ("AWS_SECRET_ACCESS_KEY", "topsecret"),
            ],
        ),
        (
            Service::Azure,
            vec![("AZURE_STORAGE_ACCOUNT_KEY", "dG9wc2VjcmV0")],
        ),
        (
            Service::Azure,
            vec![("AZURE_STORAGE_SAS_TOKEN", "sv=1&sig=topsecret")],
        ),
    ];
    for (service, secret) in rows {
        let plan = move |_: Access, _: usize| Some(rejection);
        let (_cloud, endpoint) = Cloud::listen(service, plan).await;
        let destination = service.destination(&endpoint);
        let bucket = connect(&destination, &secret).await;
        let rejected = bucket.get(&Path::from("a"), 1).await.expect_err("rejected");
        let shown = format!("{rejected} {rejected:?} {bucket:?} {destination:?}");
        assert!(
            !shown.contains("secret") && !shown.contains("dG9wc2VjcmV0"),
            "{shown}"
        );
    }
    let dir = tempfile::tempdir().expect("a directory");
    let credentials = Credentials::Directory(dir.path().to_owned());
    let google = destination_at("gs://bucket");
    let rejected = google.connect(&credentials).await.expect_err("no key");
    assert!(
        rejected.to_string().contains("GOOGLE_SERVICE_ACCOUNT_KEY"),
        "{rejected}"
    );
    let key = r#"{"private_key": "topsecret", "private_key_id": "1", "client_email": "a@b"}"#;
    std::fs::write(dir.path().join("GOOGLE_SERVICE_ACCOUNT_KEY"), key).expect("written");
    let rejected = google
        .connect(&credentials)
        .await
        .expect_err("it is no key");
    let shown = format!("{rejected} {rejected:?}");
    assert!(
        shown.starts_with("credentials ") && !shown.contains("topsecret"),
        "{shown}"
    );
    let with_authority = Destination {
        ca_pem: Some("no certificate".into()),
        ..google
    };
    std::fs::write(dir.path().join("GOOGLE_SERVICE_ACCOUNT_KEY"), ACCOUNT).expect("written");
    let rejected = with_authority
        .connect(&credentials)
        .await
        .expect_err("rejected");
    assert!(rejected.to_string().starts_with("ca_pem "), "{rejected}");
    let nowhere = destination_at("azure://box");
    std::fs::write(dir.path().join("AZURE_STORAGE_KEY"), "a2V5").expect("written");
    let rejected = nowhere.connect(&credentials).await.expect_err("no account");
    assert!(
        rejected.to_string().starts_with("account is required "),
        "{rejected}"
    );
}
