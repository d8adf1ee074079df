//! Tests the probes while one entry blocks a member's runtime.

use std::process::Command;
use std::time::Duration;

use settings::entry_name::EntryName;
use tokio::time::timeout;

use crate::support::{CLUSTER, Cluster, FAULTY, plant};

/// As in the pod's spec.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns a member whose only worker thread is applying the fault, as on two CPUs.
async fn applying(fault: &str) -> Cluster {
    let mut cluster = Cluster::blank(1);
    let mut command = Command::new(FAULTY);
    command.env("TOKIO_WORKER_THREADS", "1");
    cluster::Cluster::start_with(&mut cluster, 0, &mut command, &[]).unwrap();
    cluster.bootstrap().await.unwrap();
    assert_eq!(cluster.probe(0, "/live").await.unwrap(), "ok\n");
    let client = cluster.client(&[0]);
    tokio::select! {
        created = client.create(plant(fault)) => panic!("{created:?}"),
        () = cluster.until_logged(0, "triggering a planted fault") => {}
    }
    cluster
}

async fn responds(cluster: &Cluster, path: &str) -> bool {
    timeout(PROBE_TIMEOUT, cluster.probe(0, path)).await.is_ok()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_apply_uses_cpu_is_live_but_not_ready() {
    let cluster = applying("spin").await;
    let probes = tokio::join!(responds(&cluster, "/live"), responds(&cluster, "/ready"));
    assert_eq!(probes, (true, false));
    assert_eq!(cluster.probe(0, "/live").await.unwrap(), "applying\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_apply_hangs_is_not_live() {
    assert!(!responds(&applying("hang").await, "/live").await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_health_port_names_a_slow_entry_and_its_age() {
    let cluster = applying("spin").await;
    let response = cluster.probe(0, "/ready").await.unwrap_err().to_string();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    assert!(head.starts_with("HTTP/1.1 503"), "{head}");
    let entry = EntryName::from_slow_message(body).expect(body);
    assert_eq!((&entry.cluster_id[..], entry.incarnation), (CLUSTER, 1));
    let metrics = cluster.probe(0, "/metrics").await.unwrap();
    let gauge = |name| {
        let value = metrics.lines().find_map(|line| line.strip_prefix(name));
        value.unwrap().parse::<u64>().unwrap()
    };
    assert_eq!(gauge("taskstore_slow_entry_index "), entry.index);
    assert!(gauge("taskstore_slow_entry_seconds ") >= 5);
}
