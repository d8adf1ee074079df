//! A run in which members must catch up while the load lasts. The store is many times as large as its log, and its links
//! and disks are only a few times as fast as its writes.

use std::time::Duration;

use clap::ValueEnum;
use serde_json::json;
use sim_os::net::{self, LinkFault};
use tokio::time::{sleep, timeout};

use crate::checks::{Invariant, Violation};
use crate::disk::Speed;
use crate::faults::Faults;
use crate::kubernetes::{Hardware, api};
use crate::pick;
use crate::run::history;
use crate::scenario::RECOVERY_TIMEOUT;
use crate::steady_load::{CREATES_PER_SECOND, PAYLOAD_BYTES, Producer, bootstrap};
use crate::store::until;
use crate::timeline::{Milestone, reach, say};
use crate::user::seconds;

const SNAPSHOTS_MAX: u32 = 10;

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Change {
    ScaleOut,
    Replace,
    /// A rolling update is requested while a follower is down.
    RestartAfterOutage,
}

pub async fn run() -> Result<(), Violation> {
    let (change, logs) = (pick(Change::value_variants()), fastrand::u64(4..=8));
    // Link and disk together are 2.4 or 3.2 times as fast as the writes.
    let link = pick(&[3, 4]) * CREATES_PER_SECOND * PAYLOAD_BYTES;
    let disk = Speed {
        sync_ms_max: 3,
        bytes_per_second: Some(4 * link),
    };
    say!("{change:?} in a store of {logs} logs, links of {link} B/s, {disk:?}");
    let faults = bootstrap(Hardware::large(disk, 0), json!({})).await?;
    let machines = Vec::from_iter(faults.kubernetes.nodes.iter().map(|node| node.machine));
    let store = &faults.stores[0];
    history().applied_by = Some(Default::default());
    let producer = Producer::of(store);
    producer.fill(logs).await;
    let _links = LinkFault::Throughput(machines, link).inject();
    tokio::select! {
        _ = async { tokio::join!(producer.run(), interrupt_transfers(&faults)) } => {}
        caught_up = change.run(&faults) => caught_up?,
    }
    producer.check().await
}

impl Change {
    async fn run(self, faults: &Faults) -> Result<(), Violation> {
        let store = &faults.stores[0];
        let follower = &store.nodes()[1..2];
        say!("{self:?} begins");
        match self {
            Change::ScaleOut => store.edit(json!({"replicas": 5})),
            Change::Replace => faults.lose_volume(store, follower),
            Change::RestartAfterOutage => {
                faults.power_cycle(follower, sleep(seconds(10..40))).await;
                store.edit(json!({"restartedAt": api::now()}));
            }
        }
        sleep(Duration::from_secs(10)).await;
        let snapshots = || {
            let volumes = faults.kubernetes.volumes.borrow();
            let received = volumes.values().map(|it| it.1.state().snapshots_received);
            received.max().unwrap_or(0)
        };
        let is_done = || store.is_settled() && store.condition("Progressing")["status"] == "False";
        let _ = timeout(
            RECOVERY_TIMEOUT,
            until(|| is_done() || snapshots() > SNAPSHOTS_MAX),
        )
        .await;
        if !is_done() {
            let what = format!("caught up after {} snapshots", snapshots());
            return Err(Invariant::CatchUp.broken(store.stalled(&what, RECOVERY_TIMEOUT).detail));
        }
        if snapshots() > 1 {
            reach(Milestone::CaughtUpInRounds);
        }
        Ok(())
    }
}

/// In some runs, no connection of a new member lasts for a whole snapshot.
async fn interrupt_transfers(faults: &Faults) {
    let mut others = Vec::from_iter(faults.kubernetes.nodes.iter().map(|node| node.machine));
    let founders = faults.stores[0].nodes();
    others.retain(|machine| founders.iter().all(|node| node.machine != *machine));
    if fastrand::bool() {
        loop {
            sleep(seconds(5..15)).await;
            say!("the connections of new members are reset");
            net::reset_connections(&others);
        }
    }
}
