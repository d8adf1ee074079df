//! Tests a member that is shutting down while new clients still reach it. These clients are simple: each
//! connects once and sends one request.

use std::sync::Arc;

use member::config::Ports;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use taskstore_api::v1;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::harness::{Cluster, SERVER_NAME, TIMEOUT};
use crate::removed::set_voters;

const TASKS: &str = "/v1/namespaces/shop/queues/mail/tasks";

/// Sends a request and returns the whole response. The member closes the connection after it, whether or not the
/// request asked for that.
async fn ask(mut stream: impl AsyncRead + AsyncWrite + Unpin, request: &str) -> String {
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    answer
}

/// Posts a request over a connection of its own.
async fn post(cluster: &Cluster, index: usize, path: &str, body: &str) -> String {
    let mut trusted = RootCertStore::empty();
    let ca = CertificateDer::from_pem_slice(cluster.authority.ca_pem().as_bytes());
    trusted.add(ca.unwrap()).unwrap();
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(trusted)
        .with_no_client_auth();
    let socket = TcpStream::connect(cluster.members[index].client_address()).await;
    let name = ServerName::try_from(SERVER_NAME).unwrap();
    let stream = TlsConnector::from(Arc::new(config)).connect(name, socket.unwrap());
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.1\r\nhost: x\r\ncontent-length: {length}\r\n\r\n{body}");
    ask(stream.await.unwrap(), &request).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stopping_member_keeps_serving_until_clients_are_routed_elsewhere() {
    let mut cluster = Cluster::serving(3).await;
    let stopping = 0;
    cluster.kill(stopping);
    // The delay is longer than the test, so everything that is served before the second signal is served
    // within it.
    cluster.start_with(stopping, &["--shutdown-delay-ms=600000".into()]);
    cluster.until(stopping, |status| status.ready).await;
    let leader = cluster.leader().await;
    if leader != stopping {
        let request = v1::TransferLeaderRequest {
            to: cluster.members[stopping].id,
            expected_term: 0,
        };
        let handed = cluster.admin(leader).await.transfer_leader(request).await;
        handed.unwrap_or_else(|error| panic!("{error}\n{}", cluster.log_tails()));
    }
    let claim = format!("{TASKS}:claim");
    let wait = r#"{"wait_ms": 60000}"#;
    let (parked, ()) = tokio::join!(post(&cluster, stopping, &claim, wait), async {
        cluster.until_metric(stopping, "taskstore_waiters 1").await;
        cluster.terminate(stopping);
    });
    assert!(parked.starts_with("HTTP/1.1 503"), "{parked}");
    assert!(parked.contains("the member is stopping"), "{parked}");

    let led_by_another = |status: &v1::MemberStatus| {
        let raft = status.raft.as_ref();
        raft.is_some_and(|raft| raft.leader_id != 0 && !raft.leads)
    };
    let status = cluster.until(stopping, led_by_another).await;
    assert_eq!(status.phase(), v1::MemberPhase::Stopping);
    let health = (cluster.members[stopping].address, Ports::default().health);
    let probe = "GET /ready HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    let ready = ask(TcpStream::connect(health).await.unwrap(), probe).await;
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
    cluster.until(stopping, |status| status.ready).await;
    cluster.terminate(stopping);
    assert_eq!(cluster.exit(stopping, TIMEOUT).await.code(), Some(0));
}

/// The removed member learns neither of its removal nor of a later leader.
#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_keeps_serving_until_clients_are_routed_elsewhere() {
    let mut cluster = Cluster::serving(3).await;
    let leader = cluster.leader().await;
    let (removed, next) = ((leader + 1) % 3, (leader + 2) % 3);
    cluster.kill(removed);
    cluster.start_with(removed, &["--shutdown-delay-ms=600000".into()]);
    cluster.until(removed, |status| status.ready).await;
    set_voters(&cluster, leader, &[leader, next]).await;
    let to_next = v1::TransferLeaderRequest {
        to: cluster.members[next].id,
        expected_term: 0,
    };
    let handed = cluster.admin(leader).await.transfer_leader(to_next).await;
    handed.unwrap_or_else(|error| panic!("{error}\n{}", cluster.log_tails()));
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

#[tokio::test(flavor = "multi_thread")]
async fn a_member_without_others_does_not_wait_for_them() {
    let mut cluster = Cluster::serving(1).await;
    cluster.kill(0);
    cluster.start_with(0, &["--shutdown-delay-ms=600000".into()]);
    cluster.until(0, |status| status.ready).await;
    cluster.terminate(0);
    assert_eq!(cluster.exit(0, TIMEOUT).await.code(), Some(0));
}
