//! Tests that a member reaches its bucket through `HTTPS_PROXY`, unless `NO_PROXY` exempts it.

use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use http::StatusCode;
use raft::loopback::own_address;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

use crate::azure::encrypted;
use crate::backup::request;
use crate::support::{Cluster, rejection};

/// `me:secret` in Base64.
const CREDENTIALS: &str = "Basic bWU6c2VjcmV0";

/// Starts a proxy that tunnels authenticated clients to `target`. Returns its URL and the number of tunnels so far.
async fn proxy(target: String) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind((own_address(), 0)).await.unwrap();
    let url = format!("http://me:secret@{}", listener.local_addr().unwrap());
    let tunnels = Arc::new(AtomicUsize::new(0));
    let count = tunnels.clone();
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            let (mut client, mut head) = (BufReader::new(client), String::new());
            while client.read_line(&mut head).await.unwrap() > "\r\n".len() {}
            assert!(head.starts_with(&format!("CONNECT {target} ")), "{head}");
            assert!(head.contains(CREDENTIALS), "{head}");
            count.fetch_add(1, Ordering::Relaxed);
            let mut server = TcpStream::connect(&target).await.unwrap();
            client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    (url, tunnels)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_uses_the_proxy_for_its_bucket_unless_no_proxy_lists_it() {
    let mut cluster = Cluster::serving(1).await;
    // The bucket denies everything, which ends a backup at its first request.
    let (listener, endpoint) = encrypted(&cluster.authority).await;
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    let bucket = axum::Router::new().fallback(async move || {
        count.fetch_add(1, Ordering::Relaxed);
        StatusCode::FORBIDDEN
    });
    tokio::spawn(axum::serve(listener, bucket).into_future());
    let (proxy, tunnels) = proxy(endpoint.replace("https://", "")).await;
    let mut backup = request("s3://backups", "b");
    let destination = backup.destination.as_mut().unwrap();
    destination.endpoint = endpoint;
    destination.ca_pem = cluster.authority.ca_pem();

    for (no_proxy, is_proxied) in [(".svc", true), (".svc,127.0.0.0/8", false)] {
        cluster.kill(0);
        let mut env = Command::new("env");
        env.args(["-i", "AWS_ACCESS_KEY_ID=id", "AWS_SECRET_ACCESS_KEY=key"]);
        env.args([
            format!("HTTPS_PROXY={proxy}"),
            format!("NO_PROXY={no_proxy}"),
        ]);
        cluster.start_within(0, &mut env);
        cluster.until_ready(0).await;
        let denied = rejection(cluster.back_up(0, backup.clone()).await);
        assert!(requests.swap(0, Ordering::Relaxed) > 0, "{denied}");
        assert_eq!(
            tunnels.swap(0, Ordering::Relaxed) > 0,
            is_proxied,
            "{no_proxy}"
        );
    }
}
