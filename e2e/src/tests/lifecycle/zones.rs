//! Members are spread over nodes without zone labels, as on most local clusters and bare metal.

use crate::cluster::store::READY_TIMEOUT;
use crate::tests::TestContext;
use crate::tests::support::fixtures::small;
use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Node;
use kube::api::{Api, ListParams};
use std::collections::BTreeSet;

const ZONE: &str = "topology.kubernetes.io/zone";

/// Takes the zone labels off all nodes, creates stores that prefer and that require to be spread, and puts the
/// labels back.
pub async fn spread_without_zones(test: TestContext) -> Result<()> {
    let nodes: Api<Node> = Api::all(test.cluster.client().await?);
    let mut zones = Vec::new();
    for node in nodes.list(&ListParams::default()).await? {
        let zone = node.metadata.labels.and_then(|mut all| all.remove(ZONE));
        zones.extend(node.metadata.name.zip(zone));
    }
    let spread = async {
        for (node, _) in &zones {
            label(&test, node, &format!("{ZONE}-")).await?;
        }
        one_on_each_node(&test).await
    };
    let spread = spread.await;
    let mut put_back = Ok(());
    for (node, zone) in &zones {
        put_back = put_back.and(label(&test, node, &format!("{ZONE}={zone}")).await);
    }
    spread.and(put_back)
}

async fn label(test: &TestContext, node: &str, change: &str) -> Result<()> {
    let label = ["label", "--overwrite", "node", node, change];
    test.cluster.kubectl(&label).await.map(drop)
}

async fn one_on_each_node(test: &TestContext) -> Result<()> {
    let required = small("required", 3) + "  scheduling: { spread: Required }\n";
    test.apply(&small("soft", 3)).await?;
    test.apply(&required).await?;
    for name in ["soft", "required"] {
        let store = test.store(name).await?;
        store.ready(3, READY_TIMEOUT).await?;
        let pods = store.pods().await?.into_iter();
        let nodes: BTreeSet<String> = pods.filter_map(|pod| pod.spec?.node_name).collect();
        ensure!(
            nodes.len() == 3,
            "members of {name} share a node: {nodes:?}"
        );
    }
    Ok(())
}
