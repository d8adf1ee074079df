//! Members are spread over nodes without zone labels, as on most local clusters and bare metal.

use crate::cluster::store::{READY_LIMIT, Store};
use crate::tests::Story;
use crate::tests::support::fixtures::small;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use std::collections::BTreeSet;

const ZONE: &str = "topology.kubernetes.io/zone";

/// Takes the zone labels off all nodes, creates stores that prefer and that require to be spread, and puts the
/// labels back.
pub async fn spread_without_zones(story: Story) -> Result<()> {
    let nodes: Api<Node> = Api::all(story.cluster.client().await?);
    let mut zones = Vec::new();
    for node in nodes.list(&ListParams::default()).await? {
        let zone = node.metadata.labels.and_then(|mut all| all.remove(ZONE));
        zones.extend(node.metadata.name.zip(zone));
    }
    let spread = async {
        for (node, _) in &zones {
            label(&story, node, &format!("{ZONE}-")).await?;
        }
        one_on_each_node(&story).await
    };
    let spread = spread.await;
    let mut put_back = Ok(());
    for (node, zone) in &zones {
        put_back = put_back.and(label(&story, node, &format!("{ZONE}={zone}")).await);
    }
    spread.and(put_back)
}

async fn label(story: &Story, node: &str, change: &str) -> Result<()> {
    let label = ["label", "--overwrite", "node", node, change];
    story.cluster.kubectl(&label).await.map(drop)
}

async fn one_on_each_node(story: &Story) -> Result<()> {
    let required = small("required", 3) + "  scheduling: { spread: Required }\n";
    story.apply(&small("soft", 3)).await?;
    story.apply(&required).await?;
    for name in ["soft", "required"] {
        let store = Store::open(&story.cluster, &story.namespace, name).await?;
        store.ready(3, READY_LIMIT).await?;
        let pods = store.pods().await?.into_iter();
        let nodes: BTreeSet<String> = pods.filter_map(|pod| pod.spec?.node_name).collect();
        ensure!(
            nodes.len() == 3,
            "members of {name} share a node: {nodes:?}"
        );
    }
    Ok(())
}
