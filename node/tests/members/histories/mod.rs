//! Checks that three processes behave like one store while they are killed, paused and cut off from each
//! other: each record is linearizable, and each holder of a lease has its own token.
//!
//! ```text
//! clients ──calls──▶ members ◀──proxies──▶ members
//!    │                  ▲            ▲
//!    ▼                  └── faults ──┘
//! history ──▶ search for an order that explains it
//! ```

mod call;
mod clients;
mod export;
mod faults;
mod history;
mod register;
mod search;
mod takeover;

use std::sync::Arc;
use std::time::Duration;

use cluster::Network;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::support::{Cluster, TIMEOUT};
use clients::Client;
use faults::Fault;
use history::History;

const CLIENTS: usize = 8;
/// How long clients try. Impatient ones leave writes of unknown outcome behind, and patient ones send theirs
/// again to the next leader.
const DEADLINES: [Duration; 2] = [Duration::from_millis(700), Duration::from_secs(10)];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn records_are_linearizable_while_members_are_killed_paused_and_cut_off() {
    let first = trials::seed("--test members histories");
    for seed in first..first + trials::count(1, 10) {
        let summary = run(fastrand::Rng::with_seed(seed)).await;
        println!("{summary}");
    }
}

async fn run(mut rng: fastrand::Rng) -> String {
    let mut cluster = Cluster::serving_on(Network::Proxied, 3).await;
    let history = Arc::new(History::new());
    let (over, is_over) = watch::channel(false);
    let mut clients = JoinSet::new();
    for number in 0..CLIENTS {
        // Most clients know one member alone, and stay with it while it is cut off.
        let members = [&[0][..], &[1], &[2], &[0, 1, 2]][number % 4];
        let deadline = DEADLINES[number / 4 % 2];
        let store = cluster.client(members).with_deadline(deadline);
        let client = Client::new(number, store, &history, rng.fork());
        clients.spawn(client.run(is_over.clone()));
    }
    let store = cluster.client(&[0, 1, 2]).with_deadline(TIMEOUT);
    let mut last = Client::new(CLIENTS, store, &history, rng.fork());
    let mut kinds = Fault::ALL;
    for _ in 0..trials::count(1, 3) {
        rng.shuffle(&mut kinds);
        for fault in kinds {
            fault.inject(&mut cluster, &history, &mut rng).await;
        }
    }
    over.send_replace(true);
    while let Some(ended) = clients.join_next().await {
        ended.unwrap();
    }
    for key in history.keys() {
        last.read(&key).await.unwrap();
    }
    history.check()
}
