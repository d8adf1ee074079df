//! Tests a member that is shutting down while new clients still reach it. These clients are simple: each
//! connects once and sends one request.

use std::sync::Arc;
use std::time::Duration;

use cluster::SERVER_NAME;
use rustls::pki_types::ServerName;
use taskstore_api::v1;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::removed::set_voters;
use crate::support::{Cluster, TIMEOUT, create, new_bucket, run_restore};

const TASKS: &str = "/v1/namespaces/shop/queues/mail/tasks";

/// Posts a request over a connection of its own, and returns the whole response. The member must close the connection
/// after it, although the request does not ask for that.
async fn post(cluster: &Cluster, index: usize, path: &str, body: &str) -> String {
    let endpoints = cluster.endpoints(&[index]);
    let mut config = endpoints.trust.client_config().unwrap().unwrap();
    config.alpn_protocols.clear();
    let socket = TcpStream::connect(&endpoints.addresses[0]).await;
    let name = ServerName::try_from(SERVER_NAME).unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, socket.unwrap());
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n{body}");
    let (mut stream, mut response) = (stream.await.unwrap(), String::new());
    stream.write_all(request.as_bytes()).await.unwrap();
    stream.read_to_string(&mut response).await.unwrap();
    response
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_member_keeps_serving_until_clients_are_routed_elsewhere() {
    let mut cluster = Cluster::serving(3).await;
    let stopping = 0;
    cluster.kill(stopping);
    // The delay is longer than the test, so everything that is served before the second signal is served
    // within it.
    cluster.start_with(stopping, &["--shutdown-delay-ms=600000".into()]);
    cluster.until_ready(stopping).await;
    cluster.make_leader(stopping).await;
    let claim = format!("{TASKS}:claim");
    let wait = r#"{"wait_ms": 60000}"#;
    let (long_poll, ()) = tokio::join!(post(&cluster, stopping, &claim, wait), async {
        cluster.until_metric(stopping, "taskstore_waiters 1").await;
        cluster.terminate(stopping);
    });
    assert!(long_poll.starts_with("HTTP/1.1 503"), "{long_poll}");
    assert!(long_poll.contains("the member is stopping"), "{long_poll}");

    let led_by_another = |status: &v1::MemberStatus| {
        let raft = status.raft.as_ref();
        raft.is_some_and(|raft| raft.leader_id != 0 && !raft.leads)
    };
    let status = cluster.until(stopping, led_by_another).await;
    assert_eq!(status.phase(), v1::MemberPhase::Stopping);
    let ready = cluster.probe(stopping, "/ready").await;
    let ready = ready.unwrap_err().to_string();
    assert!(ready.starts_with("HTTP/1.1 503"), "{ready}");

    // Each response announces that the connection closes, and then it does.
    let created = post(&cluster, stopping, TASKS, r#"{"id": "late"}"#).await;
    assert!(created.starts_with("HTTP/1.1 201"), "{created}");
    assert!(created.contains("connection: close"), "{created}");
    let claimed = post(&cluster, stopping, &claim, wait).await;
    assert!(claimed.starts_with("HTTP/1.1 200"), "{claimed}");
    assert!(claimed.contains(r#""id":"late""#), "{claimed}");

    cluster.terminate(stopping);
    assert_eq!(cluster.exit(stopping, TIMEOUT).await.code(), Some(0));

    cluster.start_with(stopping, &["--shutdown-delay-ms=100".into()]);
    cluster.until_ready(stopping).await;
    cluster.terminate(stopping);
    assert_eq!(cluster.exit(stopping, TIMEOUT).await.code(), Some(0));
}

/// As when the pods of an app are deleted, and one of them still has a task to settle.
#[tokio::test(flavor = "multi_thread")]
async fn stopping_members_keep_the_quorum_for_one_that_is_not_stopping() {
    let mut cluster = Cluster::serving(3).await;
    for index in [0, 1] {
        cluster.kill(index);
        cluster.start_with(index, &["--quorum-wait-ms=600000".into()]);
        cluster.until_ready(index).await;
    }
    cluster.make_leader(1).await;
    cluster.terminate(0);
    assert_eq!(cluster.exit(0, TIMEOUT).await.code(), Some(0));

    cluster.terminate(1);
    cluster
        .until_logged(1, "other members need this one for a quorum")
        .await;
    cluster.client(&[2]).create(create("late")).await.unwrap();
    cluster.terminate(2);
    for index in [2, 1] {
        assert_eq!(cluster.exit(index, TIMEOUT).await.code(), Some(0));
    }
}

/// The removed member learns neither of its removal nor of a later leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_keeps_serving_until_clients_are_routed_elsewhere() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let (removed, next) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(removed);
    cluster.start_with(removed, &["--shutdown-delay-ms=600000".into()]);
    cluster.until_ready(removed).await;
    set_voters(&cluster, leader, &[leader, next]).await;
    cluster.make_leader(next).await;
    // A request that arrived before the shutdown began is served during it.
    let (waited, ()) = tokio::join!(
        post(&cluster, removed, TASKS, r#"{"id": "early"}"#),
        async { cluster.terminate(removed) }
    );
    let late = post(&cluster, removed, TASKS, r#"{"id": "late"}"#).await;
    for created in [waited, late] {
        assert!(created.starts_with("HTTP/1.1 201"), "{created}");
    }
    cluster.terminate(removed);
    assert_eq!(cluster.exit(removed, TIMEOUT).await.code(), Some(0));
}

/// As when a namespace is deleted. The member that ships the log is killed, so the others must do it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn members_that_stop_together_ship_every_acknowledged_write() {
    let (mut cluster, bucket) = (Cluster::serving(3).await, new_bucket());
    cluster.make_leader(1).await;
    cluster.ship(bucket.destination()).await;
    for index in 0..3 {
        let destination = Some(bucket.destination());
        let mut admin = cluster.admin(index).await;
        admin
            .ship_log_at_stop(v1::ShipLogAtStopRequest { destination })
            .await
            .unwrap();
    }
    cluster.kill(0);
    let client = cluster
        .client(&[1, 2])
        .with_deadline(Duration::from_secs(5));
    let mut acknowledged = 0;
    while client
        .create(create(&format!("t-{acknowledged}")))
        .await
        .is_ok()
    {
        acknowledged += 1;
        if acknowledged == 50 {
            (1..3).for_each(|index| cluster.terminate(index));
        }
    }
    for index in 1..3 {
        assert_eq!(cluster.exit(index, TIMEOUT).await.code(), Some(0));
    }
    let restored = run_restore(&bucket, &tempfile::tempdir().unwrap(), &["--json"]).json();
    assert!(
        restored["tasks"].as_u64() >= Some(acknowledged.max(50)),
        "{acknowledged}: {restored}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_others_does_not_wait_for_them() {
    let mut cluster = Cluster::serving(1).await;
    cluster.kill(0);
    cluster.start_with(0, &["--shutdown-delay-ms=600000".into()]);
    cluster.until_ready(0).await;
    cluster.terminate(0);
    assert_eq!(cluster.exit(0, TIMEOUT).await.code(), Some(0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_cannot_write_to_stderr_serves_and_stops() {
    let mut cluster = Cluster::serving(1).await;
    let mut shell = std::process::Command::new("sh");
    cluster.start_within(0, shell.args(["-c", r#"exec "$@" 2>/dev/full"#, "sh"]));
    cluster.until_ready(0).await;
    cluster.terminate(0);
    assert!(cluster.exit(0, TIMEOUT).await.success());
}
