//! Decides which clusters to reconcile when a node changes.
//!
//! Any node can matter to any cluster, as a place for a new member. But a node autoscaler changes nodes all the time,
//! so the first change queues all clusters, and further changes are merged into one later sweep. Clusters with a member
//! on the node never wait.

use std::time::Duration;

use crds::TaskStoreCluster;
use futures::{Stream, StreamExt};
use kube::runtime::reflector::Store;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};

use crate::world::{Key, key, recorded};

/// The pause after a sweep grows with its size, so sweeps cause at most 100 reconciles per second.
const PAUSE_PER_CLUSTER: Duration = Duration::from_millis(10);

pub enum NodeChange {
    One(String),
    /// A new list differs from the cache.
    Any,
}

pub async fn enqueue(
    changes: impl Stream<Item = NodeChange>,
    clusters: Store<TaskStoreCluster>,
    queue_tx: mpsc::Sender<Key>,
) {
    let mut changes = std::pin::pin!(changes);
    let (mut next_sweep, mut is_sweep_wanted) = (Instant::now(), false);
    loop {
        let change = tokio::select! {
            biased;
            () = sleep_until(next_sweep), if is_sweep_wanted => NodeChange::Any,
            Some(change) = changes.next() => change,
            else => return,
        };
        let mut affected = clusters.state();
        match change {
            NodeChange::One(node) if Instant::now() < next_sweep => {
                affected.retain(|cluster| has_member_on(cluster, &node));
                is_sweep_wanted = true;
            }
            NodeChange::One(_) | NodeChange::Any => {
                next_sweep = Instant::now() + PAUSE_PER_CLUSTER * affected.len() as u32;
                is_sweep_wanted = false;
            }
        }
        let mut keys = Vec::from_iter(affected.iter().map(|cluster| key(cluster)));
        // The cache has no fixed order, which the simulator needs.
        keys.sort();
        for key in keys {
            let _ = queue_tx.send(key).await;
        }
    }
}

/// A member that status does not show on its node yet needs no trigger: the status update is one.
fn has_member_on(cluster: &TaskStoreCluster, node: &str) -> bool {
    let mut members = recorded(cluster).members.iter();
    members.any(|member| member.node.as_deref() == Some(node))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use kube::runtime::{reflector, watcher};
    use serde_json::json;

    #[tokio::test(start_paused = true)]
    async fn changes_after_a_sweep_are_merged_except_for_clusters_on_the_node() {
        let (clusters, mut writer) = reflector::store();
        for number in 0..100 {
            let node = format!("node-{number}");
            let member =
                json!({"id": 1, "pod": "", "role": "Voter", "health": "CaughtUp", "node": node});
            let mut cluster = fixtures::cluster(json!({}));
            cluster.metadata.name = Some(format!("store-{number}"));
            cluster.status = serde_json::from_value(json!({"members": [member]})).unwrap();
            writer.apply_watcher_event(&watcher::Event::Apply(cluster));
        }
        let (change_tx, changes) = futures::channel::mpsc::unbounded();
        let (queue_tx, mut queue) = mpsc::channel(1_000);
        tokio::spawn(enqueue(changes, clusters, queue_tx));
        let on = |node: &str| Some(NodeChange::One(node.into()));
        // The columns are: a change, the milliseconds that then pass, and the clusters that are queued meanwhile.
        for (row, (change, millis, expected)) in [
            (on("new"), 1, 100),
            (on("other"), 400, 0),
            (on("node-7"), 1, 1),
            (on("third"), 590, 0),
            (None, 20, 100),
            (None, 5_000, 0),
            (on("new"), 1, 100),
            (Some(NodeChange::Any), 1, 100),
            (None, 5_000, 0),
        ]
        .into_iter()
        .enumerate()
        {
            if let Some(change) = change {
                change_tx.unbounded_send(change).unwrap();
            }
            tokio::time::sleep(Duration::from_millis(millis)).await;
            let queued = Vec::from_iter(std::iter::from_fn(|| queue.try_recv().ok()));
            assert_eq!(queued.len(), expected, "row {row}");
            assert!(expected != 1 || queued[0].1 == "store-7");
        }
    }
}
