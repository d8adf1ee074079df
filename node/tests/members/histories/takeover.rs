//! Checks that a primary and its standby behave like one store across a switchover.

use std::sync::Arc;

use taskstore_api::v1;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::DEADLINES;
use super::clients::Client;
use super::history::History;
use crate::support::{Cluster, TIMEOUT, connect, new_bucket};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn records_are_linearizable_across_a_switchover() {
    let mut rng = fastrand::Rng::with_seed(trials::seed("--test members histories::takeover"));
    let bucket = new_bucket();
    let primary = Cluster::primary(&bucket, 1).await;
    let mut standby = Cluster::standby("b", &bucket, &[]);
    standby.until_following().await;

    let history = Arc::new(History::new());
    let (over, is_over) = watch::channel(false);
    let mut clients = JoinSet::new();
    let both = [&primary, &standby];
    // A client that knows only one cluster would notice if both served at once.
    for (number, clusters) in [&both[..1], &both[1..], &both, &both]
        .into_iter()
        .enumerate()
    {
        let store = connect(clusters).with_deadline(DEADLINES[number / 3]);
        // A takeover ends leases early, which the register does not model.
        let client = Client::new(number, store, &history, rng.fork()).without_leases();
        clients.spawn(client.run(is_over.clone()));
    }
    let mut last = Client::new(
        4,
        connect(&both).with_deadline(TIMEOUT),
        &history,
        rng.fork(),
    );

    history.writes(50).await;
    standby.promote(v1::Promotion::Switchover, 0).await;
    assert!(standby.serve().await.lossless);
    history.writes(50).await;
    over.send_replace(true);
    clients.join_all().await;
    for key in history.keys() {
        last.read(&key).await.unwrap();
    }
    println!("{}", history.check());
}
