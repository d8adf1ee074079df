//! Models node pools and storage classes, and what the operator's node cache knows about them.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;
use crds::cluster::Spread;
use crds::names::label;
use k8s_openapi::api::core::v1 as core;
use kube::runtime::watcher::Event;
use operator::observe::Nodes;
use operator::resources::placement::ZONE;
use operator::world::{Observed, Pod};
use serde_json::json;

use super::{NODES, World};

pub type Labels = BTreeMap<String, String>;

/// The class of a PVC that requests none.
pub const DEFAULT_CLASS: &str = "standard";
/// A class that does not exist. All others do.
pub const MISSING_CLASS: &str = "typo";

/// The pool `blue` has n1 and n2, and `green` has n3 and n4.
fn labels(node: &str) -> Labels {
    let pool = if node <= "n2" { "blue" } else { "green" };
    let labels = [("pool", pool), ("os", "linux")];
    labels.map(|(key, value)| (key.into(), value.into())).into()
}

pub fn selects(selector: &Labels, node: &str) -> bool {
    let mut selector = selector.iter();
    selector.all(|(key, value)| labels(node).get(key) == Some(value))
}

impl World {
    pub fn set_class(&mut self, class: Option<&str>) {
        self.edit(|cluster| cluster.spec.storage.class_name = class.map(str::to_owned));
    }

    pub fn set_pool(&mut self, pool: Option<&str>) {
        let selector = pool.map(|pool| ("pool".to_owned(), pool.to_owned()));
        self.edit(|cluster| cluster.spec.scheduling.node_selector = Labels::from_iter(selector));
    }

    pub(super) fn is_selected(&self, pod: &Pod, node: &str) -> bool {
        let selector = self.node_selectors.get(&pod.uid);
        selector.is_none_or(|selector| selects(selector, node))
    }

    pub(super) fn has_missing_class(&self, member: MemberId) -> bool {
        let volume = self.objects.volume_of(member);
        volume.is_some_and(|volume| volume.class.as_deref() == Some(MISSING_CLASS))
    }

    /// Whether the member's volume has another class than the spec names, or is on a node that it does not select.
    pub fn is_misplaced(&self, member: MemberId) -> bool {
        let spec = &self.cluster.as_ref().expect("there is a cluster").spec;
        self.objects.volume_of(member).is_some_and(|volume| {
            let (class, node) = (&spec.storage.class_name, &self.disks[&volume.uid].node);
            let selector = &spec.scheduling.node_selector;
            (class.is_some() && volume.class != *class)
                || node.iter().any(|node| !selects(selector, node))
        })
    }

    pub(super) fn observe_zones(&self, observed: &mut Observed) {
        let Some(cluster) = self.cluster.as_ref().filter(|_| self.has_zone_labels) else {
            return;
        };
        let nodes = Nodes::default();
        for (name, zone) in NODES {
            let node = json!({
                "metadata": {"name": name, "labels": {ZONE: zone}},
                "spec": {"unschedulable": !self.is_open(name)},
            });
            nodes.apply(Event::Apply(serde_json::from_value(node).expect("a node")));
        }
        observed.has_zones = cluster.spec.scheduling.spread == Spread::Required;
        observed.free_zones = nodes.free_zones(&self.status().members, core::PodSpec::default);
    }

    /// Runs the operator's own node cache on the model's nodes and pods.
    pub(super) fn on_excluded_nodes(&self) -> BTreeSet<MemberId> {
        let cluster = self.cluster.as_ref();
        let Some(cluster) = cluster.filter(|it| !it.spec.scheduling.node_selector.is_empty())
        else {
            return BTreeSet::new();
        };
        let nodes = Nodes::default();
        for (name, _) in NODES.iter().filter(|_| self.may_watch_nodes) {
            let node = json!({"metadata": {"name": name, "labels": labels(name)}});
            nodes.apply(Event::Apply(serde_json::from_value(node).expect("a node")));
        }
        let pods = self.objects.pods.values().map(|pod| {
            let selector = self.node_selectors.get(&pod.uid);
            let pod = json!({
                "metadata": {"labels": {label::MEMBER_ID: pod.member.to_string()}},
                "spec": {"containers": [], "nodeName": pod.node, "nodeSelector": selector},
            });
            serde_json::from_value::<core::Pod>(pod).expect("a pod")
        });
        nodes.excluded_members(cluster, &Vec::from_iter(pods))
    }
}
