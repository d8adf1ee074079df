//! The node cache, used if the operator may watch nodes: which are draining, which could take a member, their zones and
//! their Kubernetes version.

mod selector;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};

use crds::names::label;
use crds::status::{MemberStatus, Role};
use crds::{MemberId, TaskStoreCluster};
use k8s_openapi::api::core::v1::{Node, Pod, PodSpec, Taint, Toleration};
use kube::Client;
use kube::runtime::watcher::Event;
use tokio::sync::OnceCell;

use crate::resources::placement::ZONE;
use crate::resources::{self, label_of};
use crate::world::recorded;

/// Prefix of Kubernetes' own taints. They mark a node as unhealthy or closed, so they rule it out even if a
/// pod tolerates them.
const SYSTEM_TAINT_PREFIX: &str = "node.kubernetes.io/";
/// Key prefixes of taints that mark a node for removal. Autoscalers and cloud tools set them instead of cordoning the
/// node, or before.
const REMOVAL: [&str; 7] = [
    "ToBeDeletedByClusterAutoscaler",
    // Karpenter renamed the taint in version 1.
    "karpenter.sh/disrupted",
    "karpenter.sh/disruption",
    "node.kubernetes.io/out-of-service",
    "node.cloudprovider.kubernetes.io/shutdown",
    "cloud.google.com/impending-node-termination",
    "aws-node-termination-handler/",
];

#[derive(Clone, Default)]
pub struct Nodes {
    known: Arc<RwLock<Index>>,
    /// Minor version of the API server, fetched on first use.
    server_minor: Arc<OnceCell<Option<u32>>>,
}

#[derive(Default)]
struct Index {
    nodes: BTreeMap<String, NodeInfo>,
    /// Buffer for a list that is still being read.
    listed: BTreeMap<String, NodeInfo>,
}

#[derive(Clone, Debug, PartialEq)]
struct NodeInfo {
    labels: BTreeMap<String, String>,
    taints: Vec<Taint>,
    is_leaving: bool,
    minor: Option<u32>,
}

impl Nodes {
    /// Applies a watch event and returns whether anything relevant changed. Most updates, such as heartbeats, are
    /// irrelevant.
    pub fn apply(&self, event: Event<Node>) -> bool {
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        match event {
            Event::Apply(node) => {
                let (name, info) = summarize(node);
                known.nodes.insert(name, info.clone()) != Some(info)
            }
            Event::Delete(node) => known.nodes.remove(&summarize(node).0).is_some(),
            Event::Init => {
                known.listed.clear();
                false
            }
            Event::InitApply(node) => {
                known.listed.extend([summarize(node)]);
                false
            }
            Event::InitDone => {
                let listed = std::mem::take(&mut known.listed);
                let is_change = listed != known.nodes;
                known.nodes = listed;
                is_change
            }
        }
    }

    fn known(&self) -> RwLockReadGuard<'_, Index> {
        self.known.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn is_leaving(&self, node: &str) -> bool {
        self.known().nodes.get(node).is_some_and(|it| it.is_leaving)
    }

    pub fn zone(&self, node: &str) -> Option<String> {
        self.known().nodes.get(node)?.labels.get(ZONE).cloned()
    }

    /// Returns a node's minor version, like 31. If nodes cannot be read, falls back to the API server's version, which
    /// no node exceeds.
    pub async fn minor(&self, node: &str, client: &Client) -> Option<u32> {
        if let Some(minor) = self.kubelet_minor(node) {
            return Some(minor);
        }
        let ask = || async {
            let version = client.apiserver_version().await?;
            Ok::<_, kube::Error>(leading_number(&version.minor))
        };
        *self.server_minor.get_or_try_init(ask).await.ok()?
    }

    fn kubelet_minor(&self, node: &str) -> Option<u32> {
        self.known().nodes.get(node)?.minor
    }

    /// Whether all eligible nodes have a zone label, including those that are temporarily unschedulable.
    pub fn have_zones(&self, pod: &PodSpec) -> bool {
        let known = self.known();
        let eligible = known
            .nodes
            .iter()
            .filter(|(name, it)| it.is_eligible(name, pod));
        let has_zone = eligible.map(|(_, info)| info.labels.contains_key(ZONE));
        has_zone.min().unwrap_or(false)
    }

    /// Returns the members whose current or last node the spec does not select. An unknown node counts as excluded if
    /// the spec demands more than the pod on it did.
    pub fn excluded_members(&self, cluster: &TaskStoreCluster, pods: &[Pod]) -> BTreeSet<MemberId> {
        let (wanted, known) = (resources::pod::common(cluster), self.known());
        let excluded = |pod: &Pod| {
            let member = label_of(&pod.metadata, label::MEMBER_ID).and_then(MemberId::parse)?;
            let spec = pod.spec.as_ref()?;
            let last = recorded(cluster).members.iter().find(|it| it.id == member);
            let node = spec.node_name.as_ref().or_else(|| last?.node.as_ref())?;
            let is_selected = match known.nodes.get(node) {
                Some(info) => selector::matches(&wanted, node, &info.labels),
                None => selector::implies(spec, &wanted),
            };
            (!is_selected).then_some(member)
        };
        pods.iter().filter_map(excluded).collect()
    }

    /// If two pods share a node, returns an eligible node that has none. Only the scheduler knows whether it has room.
    /// `used` holds the node of each pod.
    pub fn free(&self, used: &[&str], pod: impl FnOnce() -> PodSpec) -> Option<String> {
        if BTreeSet::from_iter(used).len() == used.len() {
            return None;
        }
        let (pod, known) = (pod(), self.known());
        let mut others = known.nodes.iter().filter(|it| !used.contains(&&**it.0));
        let found = others.find(|(name, info)| info.accepts(name, &pod));
        found.map(|(name, _)| name.clone())
    }

    /// If two members share a zone, returns the zones that have an eligible node for another. Members count where they
    /// last ran, and new ones only once they vote, so that restarts and a move in progress change nothing.
    pub fn free_zones(
        &self,
        members: &[MemberStatus],
        pod: impl FnOnce() -> PodSpec,
    ) -> BTreeSet<String> {
        let placed = members
            .iter()
            .filter(|it| matches!(it.role, Role::Voter | Role::Leaving));
        let used = Vec::from_iter(placed.filter_map(|it| it.node.as_deref()));
        let zones = Vec::from_iter(used.iter().filter_map(|node| self.zone(node)));
        if BTreeSet::from_iter(&zones).len() == zones.len() {
            return BTreeSet::new();
        }
        let (pod, mut free) = (pod(), BTreeSet::new());
        for (name, info) in &self.known().nodes {
            if let Some(zone) = info.labels.get(ZONE)
                && !free.contains(zone)
                && !used.contains(&name.as_str())
                && info.accepts(name, &pod)
            {
                free.insert(zone.clone());
            }
        }
        free
    }
}

fn summarize(node: Node) -> (String, NodeInfo) {
    let spec = node.spec.unwrap_or_default();
    let taints = spec.taints.unwrap_or_default().into_iter();
    let keeps_away = taints.filter(|taint| taint.effect != "PreferNoSchedule");
    let mut taints: Vec<Taint> = keeps_away.collect();
    taints.iter_mut().for_each(|taint| taint.time_added = None);
    let is_for_removal = |taint: &Taint| REMOVAL.iter().any(|start| taint.key.starts_with(start));
    let system = node.status.and_then(|status| status.node_info);
    let info = NodeInfo {
        labels: node.metadata.labels.unwrap_or_default(),
        is_leaving: spec.unschedulable == Some(true) || taints.iter().any(is_for_removal),
        taints,
        minor: system.and_then(|it| minor(&it.kubelet_version)),
    };
    (node.metadata.name.unwrap_or_default(), info)
}

fn minor(version: &str) -> Option<u32> {
    leading_number(version.split('.').nth(1)?)
}

/// Managed Kubernetes services append a plus sign to the minor version.
fn leading_number(text: &str) -> Option<u32> {
    let end = text.find(|c: char| !c.is_ascii_digit());
    text[..end.unwrap_or(text.len())].parse().ok()
}

impl NodeInfo {
    /// Whether the node would accept the pod now, if it has room.
    fn accepts(&self, name: &str, pod: &PodSpec) -> bool {
        let is_closed = |taint: &Taint| taint.key.starts_with(SYSTEM_TAINT_PREFIX);
        !self.is_leaving && !self.taints.iter().any(is_closed) && self.is_eligible(name, pod)
    }

    /// Whether the pod's selectors and tolerations match, ignoring the node's health.
    fn is_eligible(&self, name: &str, pod: &PodSpec) -> bool {
        let tolerations = || pod.tolerations.iter().flatten();
        let is_tolerated = |taint: &Taint| {
            taint.key.starts_with(SYSTEM_TAINT_PREFIX)
                || tolerations().any(|it| tolerates(it, taint))
        };
        self.taints.iter().all(is_tolerated) && selector::matches(pod, name, &self.labels)
    }
}

fn tolerates(toleration: &Toleration, taint: &Taint) -> bool {
    let is_any_or = |wanted: &Option<String>, known: &str| {
        let wanted = wanted.as_deref().unwrap_or_default();
        wanted.is_empty() || wanted == known
    };
    let is_same_value = toleration.value.as_deref().unwrap_or_default()
        == taint.value.as_deref().unwrap_or_default();
    is_any_or(&toleration.effect, &taint.effect)
        && is_any_or(&toleration.key, &taint.key)
        && match toleration.operator.as_deref() {
            Some("Exists") => true,
            None | Some("" | "Equal") => is_same_value,
            Some(_) => false,
        }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn node(name: &str, spec: Value) -> Node {
        let labels = json!({"pool": name, "cores": "8"});
        let node = json!({"metadata": {"name": name, "labels": labels}, "spec": spec});
        serde_json::from_value(node).unwrap()
    }

    #[test]
    fn only_scheduling_changes_trigger_a_reconcile() {
        let nodes = Nodes::default();
        assert!(!nodes.apply(Event::Init));
        assert!(!nodes.apply(Event::InitApply(node("a", json!({})))));
        assert!(!nodes.apply(Event::InitApply(node("b", json!({"unschedulable": true})))));
        assert!(!nodes.is_leaving("b"), "the list is not complete");
        assert!(nodes.apply(Event::InitDone));
        assert!(nodes.is_leaving("b") && !nodes.is_leaving("a"));
        assert!(!nodes.apply(Event::Apply(node("a", json!({"podCIDR": "10.0.0.0/24"})))));
        assert!(nodes.apply(Event::Apply(node("a", json!({"unschedulable": true})))));
        assert!(nodes.apply(Event::Delete(node("a", json!({})))));
        assert!(!nodes.apply(Event::Delete(node("a", json!({})))));
        // The watch was interrupted, and nothing has changed meanwhile.
        nodes.apply(Event::Init);
        nodes.apply(Event::InitApply(node("b", json!({"unschedulable": true}))));
        assert!(!nodes.apply(Event::InitDone));
    }

    #[test]
    fn a_node_is_leaving_when_it_is_tainted_for_removal() {
        for (taint, is_leaving) in [
            ("ToBeDeletedByClusterAutoscaler:NoSchedule", true),
            ("DeletionCandidateOfClusterAutoscaler:NoSchedule", false),
            ("karpenter.sh/disrupted:NoSchedule", true),
            ("karpenter.sh/disruption:NoSchedule", true),
            ("node.kubernetes.io/out-of-service:NoExecute", true),
            ("aws-node-termination-handler/spot-itn:NoSchedule", true),
            ("node.kubernetes.io/disk-pressure:NoSchedule", false),
            ("dedicated:NoSchedule", false),
        ] {
            let (key, effect) = taint.rsplit_once(':').unwrap();
            let nodes = Nodes::default();
            let spec = json!({"taints": [{"key": key, "effect": effect}]});
            nodes.apply(Event::Apply(node("a", spec)));
            assert_eq!(nodes.is_leaving("a"), is_leaving, "{taint}");
            let tolerant = json!({"containers": [], "tolerations": [{"operator": "Exists"}]});
            let free = nodes.free(&["b", "b"], || serde_json::from_value(tolerant).unwrap());
            assert!(!is_leaving || free.is_none(), "{taint}");
        }
    }

    #[test]
    fn zones_are_used_if_every_eligible_node_has_one() {
        let label = |name: &str, zone: Option<&str>, spec: Value| {
            let mut node = node(name, spec);
            let labels = node.metadata.labels.as_mut().unwrap();
            labels.extend(zone.map(|zone| (ZONE.to_owned(), zone.to_owned())));
            Event::Apply(node)
        };
        let pod: PodSpec = serde_json::from_value(json!({"containers": []})).unwrap();
        let nodes = Nodes::default();
        assert!(!nodes.have_zones(&pod), "no node is known");
        nodes.apply(label("a", Some("a"), json!({})));
        assert!(nodes.have_zones(&pod));
        let control = json!({"taints": [{"key": "control", "effect": "NoSchedule"}]});
        nodes.apply(label("control", None, control));
        assert!(nodes.have_zones(&pod), "members never run there");
        nodes.apply(label("b", None, json!({"unschedulable": true})));
        assert!(!nodes.have_zones(&pod), "it may be opened again");
        nodes.apply(label("b", Some("b"), json!({})));
        assert!(nodes.have_zones(&pod));
    }

    #[test]
    fn a_zone_is_free_if_one_of_its_nodes_would_take_a_new_member() {
        let nodes = Nodes::default();
        for name in ["a1", "a2", "b1", "c1", "c2", "d1"] {
            let is_cordoned = ["c1", "d1"].contains(&name);
            let mut node = node(name, json!({"unschedulable": is_cordoned}));
            node.metadata.labels = Some([(ZONE.into(), name[..1].into())].into());
            nodes.apply(Event::Apply(node));
        }
        let voter =
            |node| json!({"id": 1, "pod": "", "role": "Voter", "health": "CaughtUp", "node": node});
        let free = |used: &[&'static str]| {
            let members = used
                .iter()
                .map(|node| serde_json::from_value(voter(*node)).unwrap());
            Vec::from_iter(nodes.free_zones(&Vec::from_iter(members), PodSpec::default))
        };
        assert_eq!(free(&["a1", "a2", "b1"]), ["c"]);
        assert!(free(&["a1", "b1"]).is_empty(), "nobody looks for one");
    }

    #[test]
    fn the_kubelet_version_is_parsed() {
        for (version, known) in [
            ("v1.31.4", Some(31)),
            ("v1.29.0+k3s1", Some(29)),
            ("v1.31+", Some(31)),
            ("", None),
        ] {
            assert_eq!(minor(version), known, "{version}");
        }
        let mut old = node("a", json!({}));
        let info = json!({"nodeInfo": {
            "kubeletVersion": "v1.31.4", "architecture": "", "bootID": "", "containerRuntimeVersion": "",
            "kernelVersion": "", "kubeProxyVersion": "", "machineID": "", "operatingSystem": "", "osImage": "",
            "systemUUID": "",
        }});
        old.status = serde_json::from_value(info).unwrap();
        let nodes = Nodes::default();
        nodes.apply(Event::Apply(old));
        assert_eq!(nodes.kubelet_minor("a"), Some(31));
        assert_eq!(nodes.kubelet_minor("b"), None);
    }

    /// Whether a node with this spec takes a pod with this one.
    fn accepts(node_spec: Value, pod: Value) -> bool {
        let nodes = Nodes::default();
        nodes.apply(Event::Apply(node("a", node_spec)));
        let mut pod = pod;
        pod["containers"] = json!([]);
        let pod: PodSpec = serde_json::from_value(pod).unwrap();
        let free = |used: &[&str]| nodes.free(used, || pod.clone());
        assert_eq!(free(&["a", "a"]), None, "it has two already");
        assert_eq!(free(&["b", "c"]), None, "nobody looks for one");
        free(&["b", "b"]).is_some()
    }

    #[test]
    fn a_free_node_must_have_its_taints_tolerated() {
        let none = json!({"key": "other"});
        let exists = json!({"operator": "Exists"});
        let (no, hardly, dead) = ("NoSchedule", "PreferNoSchedule", "node.kubernetes.io/dead");
        for (key, effect, toleration, expected) in [
            ("k", no, none.clone(), false),
            ("k", hardly, none, true),
            ("k", no, json!({"key": "k", "value": "v"}), true),
            ("k", no, json!({"key": "k", "value": "w"}), false),
            ("k", no, json!({"operator": "Exists", "effect": "X"}), false),
            ("k", "NoExecute", exists.clone(), true),
            (dead, no, exists, false),
        ] {
            let taint = json!({"taints": [{"key": key, "value": "v", "effect": effect}]});
            let pod = json!({"tolerations": [toleration]});
            assert_eq!(
                accepts(taint.clone(), pod.clone()),
                expected,
                "{taint} {pod}"
            );
        }
        assert!(!accepts(json!({"unschedulable": true}), json!({})));
    }

    #[test]
    fn a_free_node_must_match_selector_and_affinity() {
        let affinity = |term: Value| {
            let terms = json!({"nodeSelectorTerms": [term]});
            let terms = json!({"requiredDuringSchedulingIgnoredDuringExecution": terms});
            json!({"affinity": {"nodeAffinity": terms}})
        };
        let label = |key: &str, operator: &str, values: &[&str]| {
            let requirement = json!({"key": key, "operator": operator, "values": values});
            affinity(json!({"matchExpressions": [requirement]}))
        };
        let name = json!({"key": "metadata.name", "operator": "In", "values": ["a"]});
        for (pod, expected) in [
            (json!({}), true),
            (json!({"nodeSelector": {"pool": "a"}}), true),
            (json!({"nodeSelector": {"pool": "b"}}), false),
            (label("pool", "In", &["a", "c"]), true),
            (label("pool", "NotIn", &["a", "c"]), false),
            (label("gpu", "NotIn", &["a"]), true),
            (label("gpu", "Exists", &[]), false),
            (label("gpu", "DoesNotExist", &[]), true),
            (label("cores", "Gt", &["7"]), true),
            (label("cores", "Lt", &["8"]), false),
            (affinity(json!({"matchFields": [name]})), true),
            (affinity(json!({})), false),
        ] {
            assert_eq!(accepts(json!({}), pod.clone()), expected, "{pod}");
        }
    }
}
