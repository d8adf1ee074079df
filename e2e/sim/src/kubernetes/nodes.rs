//! Nodes: their zones and taints, and `kubectl drain`.

use std::cell::Cell;
use std::time::Duration;

use serde_json::{Value, json};
use sim_os::{Machine, now};
use tokio::time::sleep;

use super::Kubernetes;
use super::api::resource::{BUDGETS, NODES, PODS};
use super::api::{Key, is_deleting};
use super::controllers::{is_ready, matches};
use crate::timeline::{Milestone, reach, say};

const ZONES: usize = 3;
/// How long a node is silent before it is tainted, and its pods are marked not ready.
const GRACE: Duration = Duration::from_secs(40);
const EVICTION_INTERVAL: Duration = Duration::from_secs(5);

pub struct Node {
    pub name: String,
    pub site: &'static str,
    pub zone: String,
    pub machine: Machine,
    /// Since when it has been off or suspended.
    pub down_since: Cell<Option<Duration>>,
    is_cordoned: Cell<bool>,
    pub(super) taint: Cell<Option<&'static str>>,
}

impl Node {
    pub(super) fn new(site: &'static str, number: usize) -> Node {
        Node {
            name: format!("{site}-node-{number}"),
            site,
            zone: format!("{site}-{}", (number - 1) % ZONES),
            machine: Machine::add(),
            down_since: Cell::default(),
            is_cordoned: Cell::default(),
            taint: Cell::default(),
        }
    }

    pub(super) fn is_unreachable(&self) -> bool {
        (self.down_since.get()).is_some_and(|since| now() > since + GRACE)
    }

    pub(super) fn label(&self, key: &str) -> &str {
        match key {
            "kubernetes.io/hostname" => &self.name,
            "topology.kubernetes.io/zone" => &self.zone,
            _ => unreachable!("no node has the label {key}"),
        }
    }

    fn key(&self) -> Key {
        Key::new(NODES, "", &self.name)
    }
}

impl Kubernetes {
    pub(super) fn register_nodes(&self) {
        for node in &self.nodes {
            let labels = json!({
                "site": node.site,
                "kubernetes.io/hostname": node.name,
                "topology.kubernetes.io/zone": node.zone,
            });
            let status = json!({"nodeInfo": {"kubeletVersion": "v1.34.0"}});
            let object = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"labels": labels}, "status": status});
            let _ = self.api().create(&node.key(), object);
        }
    }

    pub(super) fn taint_nodes(&self) {
        for node in &self.nodes {
            let is_cordoned = node.is_cordoned.get();
            let taint = match node.is_unreachable() {
                _ if is_cordoned => Some("node.kubernetes.io/unschedulable"),
                true => Some("node.kubernetes.io/unreachable"),
                false => None,
            };
            if node.taint.replace(taint) != taint {
                let taints = taint.map(|key| json!([{"key": key, "effect": "NoSchedule"}]));
                let spec = json!({"spec": {"unschedulable": is_cordoned, "taints": taints}});
                let _ = self.api().patch(&node.key(), &spec);
            }
        }
    }

    /// Cordons the node, and returns once its pods are gone.
    pub async fn drain(&self, node: &Node) {
        say!("{} is drained", node.name);
        node.is_cordoned.set(true);
        self.taint_nodes();
        loop {
            let mut pods = self.api().list(PODS);
            pods.retain(|pod| pod["spec"]["nodeName"] == node.name);
            match pods.iter().find(|pod| !is_deleting(pod)) {
                Some(pod) => self.evict(pod),
                None if pods.is_empty() => return,
                None => {}
            }
            sleep(EVICTION_INTERVAL).await;
        }
    }

    fn evict(&self, pod: &Value) {
        let allows = |budget: &Value| {
            let (spec, status) = (&budget["spec"], &budget["status"]);
            let is_met = status["currentHealthy"].as_u64() >= status["desiredHealthy"].as_u64();
            let is_exempt = is_met || spec["unhealthyPodEvictionPolicy"] == "AlwaysAllow";
            !matches(pod, &spec["selector"]["matchLabels"])
                || !is_ready(pod) && is_exempt
                || status["observedGeneration"] == budget["metadata"]["generation"]
                    && status["disruptionsAllowed"] != 0
        };
        if !self.api().list(BUDGETS).iter().all(|it| allows(it)) {
            return reach(Milestone::EvictionRejected);
        }
        let key = Key::of(PODS, pod);
        say!("{} is evicted", key.name);
        let _ = self.api().delete(&key, &Value::Null);
    }
}
