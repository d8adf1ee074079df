//! Tests a switchover and a split without the operator, and what a sealed store responds in each protocol.

use std::io::{Read, Write};
use std::net::TcpStream;

use cluster::Bucket;
use limits::{BufferPlan, PAYLOAD_BYTES_MAX};
use taskstore_api::{TaskStoreClient, v1};
use tempfile::TempDir;

use crate::support::{
    Store, TIMEOUT, claim, create, create_in, create_with, new_bucket, run_backup, run_restore,
};

pub fn start(dir: TempDir, bucket: &Bucket) -> (Store, TaskStoreClient) {
    let store = Store::spawn(dir, &["--allow-takeover", "--url", &bucket.url()]);
    let client = store.client();
    (store, client)
}

pub fn until_backed_up(store: &Store, bucket: &Bucket) {
    store.until(|| run_backup(bucket, &["list"]).out.contains("complete"));
}

/// Returns the argument that selects this store in a bucket.
fn selector(store: &Store) -> String {
    let id = std::fs::read_to_string(store.dir.path().join("data/cluster-id"));
    format!("--cluster-id={}", id.unwrap())
}

/// Sends a request that allows keep-alive.
fn send(address: &str, head: &str) -> TcpStream {
    let mut stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(2 * TIMEOUT)).unwrap();
    write!(stream, "{head}\r\nhost: s\r\n\r\n").unwrap();
    stream
}

/// Reads until the store closes the connection.
fn response(mut stream: TcpStream) -> String {
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_cli_moves_a_store_and_seals_the_old_one() {
    let bucket = new_bucket();
    let (old, client) = start(tempfile::tempdir().unwrap(), &bucket);
    client.create(create("first")).await.unwrap();
    until_backed_up(&old, &bucket);
    // More than the standby keeps in memory.
    let large_tasks = BufferPlan::default().fresh_payload_bytes / PAYLOAD_BYTES_MAX + 4;
    for number in 0..large_tasks {
        let large = create_with(
            &format!("t-{number}"),
            vec![number as u8; PAYLOAD_BYTES_MAX],
        );
        client.create(large).await.unwrap();
    }

    let dir = tempfile::tempdir().unwrap();
    let promoted = run_restore(&bucket, &dir, &["--follow", "--promote=switchover"]);
    assert!(promoted.out.contains("no write was lost"), "{promoted:?}");

    let (_new, client) = start(dir, &bucket);
    assert!(client.create(create("first")).await.unwrap().existed);
    let two = v1::ClaimRequest {
        max_tasks: 2,
        ..claim(0)
    };
    let claimed = client.claim(two).await.unwrap().tasks;
    assert_eq!(
        claimed[1].task.as_ref().unwrap().payload,
        vec![0; PAYLOAD_BYTES_MAX]
    );
    assert_eq!(client.incarnation(), 2);

    let http = "GET /v1/namespaces/shop/tasks/first HTTP/1.1";
    let sqs = "POST / HTTP/1.1\r\ncontent-type: application/x-amz-json-1.0\r\nx-amz-target: AmazonSQS.ListQueues";
    for (head, status) in [(http, "HTTP/1.1 421"), (sqs, "HTTP/1.1 503")] {
        let response = response(send(&old.address(), head));
        assert!(
            response.starts_with(status) && response.contains("sealed"),
            "{response}"
        );
        assert!(!response.contains("taskstore-incarnation"), "{response}");
    }
    let ready = "GET /ready HTTP/1.1\r\nconnection: close";
    old.until(|| response(send(&old.health_address(), ready)).contains("the member is sealed"));

    let other = tempfile::tempdir().unwrap();
    let second = run_restore(&bucket, &other, &["--follow", &selector(&old)]);
    assert!(
        second.code == Some(1) && second.err.contains("has taken over"),
        "{second:?}"
    );

    // If the successor is lost too, an ordinary restore of the sealed log serves.
    let last = tempfile::tempdir().unwrap();
    run_restore(&bucket, &last, &[&selector(&old), "--incarnation=1"]).ok();
    let own_bucket = new_bucket();
    let (_restored, client) = start(last, &own_bucket);
    assert!(client.create(create("first")).await.unwrap().existed);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_cli_splits_a_store_and_deletes_the_old_copy() {
    let bucket = new_bucket();
    let (old, client) = start(tempfile::tempdir().unwrap(), &bucket);
    for namespace in ["shop", "us"] {
        client.create(create_in(namespace, "t")).await.unwrap();
    }
    let names = |store: &Store| {
        let table = store.done(&["namespace", "list", "--interval=1ms"]);
        let names = table.lines().filter_map(|line| line.split(' ').next());
        names.skip(1).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(names(&old), "shop us");
    let early = old.run(&["namespace", "delete", "shop"]);
    assert!(early.err.contains("has not moved"), "{early:?}");
    until_backed_up(&old, &bucket);

    let watch =
        "GET /v1/namespaces/shop/records:changes?wait_ms=60000 HTTP/1.1\r\nconnection: close";
    let watch = send(&old.address(), watch);
    let dir = tempfile::tempdir().unwrap();
    let split = ["--follow", "--promote=switchover", "--namespaces=shop"];
    let promoted = run_restore(&bucket, &dir, &split);
    assert!(promoted.out.contains("no write was lost"), "{promoted:?}");
    let (new, client) = start(dir, &bucket);
    assert!(client.create(create("t")).await.unwrap().existed);
    assert_eq!([names(&old), names(&new)], ["us", "shop"]);

    let get = "GET /v1/namespaces/us/tasks/t HTTP/1.1\r\nconnection: close";
    for (stream, text) in [
        (watch, "namespace shop has moved to the store"),
        (send(&new.address(), get), "namespace us is not served"),
    ] {
        let response = response(stream);
        assert!(response.starts_with("HTTP/1.1 421"), "{response}");
        assert!(response.contains(text), "{response}");
        assert!(!response.contains("taskstore-incarnation"), "{response}");
    }
    for _ in 0..2 {
        let deleted = old.done(&["namespace", "delete", "shop"]);
        assert_eq!(deleted.trim(), "deleted namespace shop");
    }

    let other = tempfile::tempdir().unwrap();
    let restore =
        |more: &[&str]| run_restore(&bucket, &other, &[&[&*selector(&old)], more].concat());
    let again = restore(&split);
    assert!(again.err.contains("has already moved"), "{again:?}");
    let forgotten = restore(&split[..2]);
    assert!(
        forgotten.err.contains("repeat --namespaces 'shop'"),
        "{forgotten:?}"
    );
}
