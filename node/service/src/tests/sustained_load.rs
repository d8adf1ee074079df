//! Tests a write load of several times the log's capacity.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::Instant;

use super::{Cluster, Serving, create_with};
use crate::Origin;
use crate::request::{Error, Request};
use crate::snapshots::Snapshots;
use limits::CALL_MS_MAX;
use raft::testing::cluster::{ClusterOf, Member};

/// An entry with one task per client fits in a segment of the small test log.
const CLIENTS: usize = 4;
/// Tasks that each client creates. Together they fill the log of each member three times.
const TASKS: usize = 384;
const PAYLOAD_BYTES: usize = 32 << 10;
/// How long a create may find no leader, because a busy machine may trigger an election.
const LEADER_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts the snapshot job on every member.
pub fn with_snapshots<S>(cluster: &ClusterOf<S>) -> Vec<Snapshots> {
    let members = cluster.running.values();
    let start = |member: &Member<S>| {
        Snapshots::start(
            member.consensus.clone(),
            member.store.clone(),
            member.log.clone(),
            member.peers.clone(),
            Arc::default(),
        )
    };
    members.map(start).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow"]
async fn sustained_creates_are_throttled_but_never_rejected() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.serving_leader().await;
    let _jobs = with_snapshots(&cluster);
    let payload = vec![7; PAYLOAD_BYTES];
    let client = async |client: usize| {
        // Clients call any member.
        let service = &cluster.member(1 + client as u64 % 3).application;
        for number in 0..TASKS {
            let create = create_with(&[format!("t{client}-{number}")], 60_000, &payload);
            let begun = Instant::now();
            loop {
                let deadline = Instant::now() + Duration::from_millis(CALL_MS_MAX);
                let create = Request::Write(create.clone());
                match service.serve(create, Origin::Client, deadline).await {
                    Ok(_) => break,
                    Err(Error::Unavailable { .. } | Error::OutcomeUnknown { .. })
                        if begun.elapsed() < LEADER_TIMEOUT => {}
                    Err(rejected) => {
                        let disk = cluster.member(leader).log.disk().unwrap();
                        panic!("{rejected:?} after {number}: {disk:?}");
                    }
                }
            }
        }
    };
    join_all((0..CLIENTS).map(client)).await;
}
