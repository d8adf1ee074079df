//! Places the stores of a benchmark on many nodes in three zones. Each store's model world has four nodes, and each
//! group of stores gets its own four.

use anyhow::Result;
use k8s_openapi::api::core::v1::Node;
use kube::api::{DeleteParams, Patch, PatchParams, PostParams};
use kube::{Api, Client};
use operator::resources::placement::ZONE;
use serde_json::json;

use crate::world::NODES;

pub const LOST_ZONE: &str = "a";

#[derive(Clone, Copy, Debug)]
pub struct Group(pub usize);

impl Group {
    /// Returns the API server's name for a node of the model.
    pub fn node(self, model_node: &str) -> String {
        format!("{model_node}-{}", self.0)
    }

    /// The first node has the leader, so a zone has the leaders of every third group. The fourth takes replacements.
    fn zone(self, index: usize) -> &'static str {
        match index {
            0..3 => ["b", "c", LOST_ZONE][(index + self.0) % 3],
            _ => "b",
        }
    }

    /// Returns the model's name of the node in the zone that is lost.
    pub fn lost_node(self) -> &'static str {
        let index = (0..NODES.len()).find(|index| self.zone(*index) == LOST_ZONE);
        NODES[index.expect("each zone has a node")].0
    }

    pub async fn create_nodes(self, client: &Client) -> Result<()> {
        for (index, (name, _)) in NODES.iter().enumerate() {
            create_node(client, &self.node(name), self.zone(index)).await?;
        }
        Ok(())
    }

    /// Taints the lost node, as the node controller does.
    pub async fn taint_lost_node(self, client: &Client) -> Result<()> {
        let taints = ["NoSchedule", "NoExecute"]
            .map(|effect| json!({"key": "node.kubernetes.io/unreachable", "effect": effect}));
        let patch = Patch::Merge(json!({"spec": {"taints": taints}}));
        let (nodes, name) = (
            Api::<Node>::all(client.clone()),
            self.node(self.lost_node()),
        );
        nodes.patch(&name, &PatchParams::default(), &patch).await?;
        Ok(())
    }
}

/// Returns the model's name for a node of the API server.
pub fn model_node(node: &str) -> &str {
    node.split_once('-').map_or(node, |(name, _)| name)
}

/// Adds a node and removes it again, which makes [`CHURN_EVENTS`] watch events.
pub async fn churn(client: &Client, name: &str) -> Result<()> {
    create_node(client, name, "b").await?;
    let nodes = Api::<Node>::all(client.clone());
    nodes.delete(name, &DeleteParams::default()).await?;
    Ok(())
}

pub const CHURN_EVENTS: u32 = 3;

async fn create_node(client: &Client, name: &str, zone: &str) -> Result<()> {
    let labels = json!({
        ZONE: zone,
        "topology.kubernetes.io/region": "region",
        "kubernetes.io/hostname": name,
        "kubernetes.io/arch": "amd64",
        "kubernetes.io/os": "linux",
    });
    let node = serde_json::from_value(json!({"metadata": {"name": name, "labels": labels}}))?;
    let nodes = Api::<Node>::all(client.clone());
    nodes.create(&PostParams::default(), &node).await?;
    // The API server taints a new node as not ready.
    let ready = Patch::Merge(json!({"spec": {"taints": null}}));
    nodes.patch(name, &PatchParams::default(), &ready).await?;
    Ok(())
}
