//! Tests that need the IPv6 loopback address.

use std::process::Command;

use anyhow::ensure;
use cluster::{Network, Process, eventually};
use taskstore_api::{TaskStoreClient, Trust};

use crate::support::{Cluster, TASKSTORE, TIMEOUT, claim_one, create, run};

/// Covers the admin, peer, client and health ports.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify ipv6 runs this if the machine has ::1"]
async fn members_replicate_serve_and_fail_over_on_ipv6() {
    let mut cluster = Cluster::serving_on(Network::Ipv6, 3).await;
    for index in 0..3 {
        let probe = async || cluster.probe(index, "/ready").await;
        cluster.wait("the readiness probe", probe).await.unwrap();
    }

    // Without a server name, the client checks the certificate against the address.
    let mut endpoints = cluster.endpoints(&[0, 1, 2]);
    if let Trust::Tls { server_name, .. } = &mut endpoints.trust {
        *server_name = None;
    }
    let client = TaskStoreClient::connect(&endpoints).unwrap();
    let client = client.with_deadline(TIMEOUT);
    client.create(create("kept")).await.unwrap();
    let leader = cluster.leader().await;
    cluster.kill(leader);
    client.create(create("later")).await.unwrap();
    assert_eq!(claim_one(&client).await.id, "kept");
}

#[tokio::test]
#[ignore = "cargo verify ipv6 runs this if the machine has ::1"]
async fn dev_listens_on_both_localhost_addresses() {
    let [client, health] = ports::reserve().unwrap().map(|port| port.to_string());
    let (dir, mut dev) = (tempfile::tempdir().unwrap(), Command::new(TASKSTORE));
    dev.args(["dev", "--client-port", &client, "--health-port", &health]);
    let log = dir.path().join("log");
    let _dev = Process::spawn(dev.current_dir(&dir), &log).unwrap();
    for endpoint in [format!("127.0.0.1:{client}"), format!("[::1]:{client}")] {
        let serves = async || {
            let output = run(&endpoint, &["task", "stats", "any"]);
            let log = std::fs::read_to_string(&log)?;
            ensure!(output.code == Some(0), "{output:?}\n{log}");
            Ok(())
        };
        eventually(&endpoint, TIMEOUT, serves).await.unwrap();
    }
}
