//! Binds pods and their node-local volumes to nodes. It obeys taints and the pods' required rules, and ignores the
//! preferred ones.

use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;

use serde_json::{Value, json};

use super::api::resource::{PODS, PVCS};
use super::api::{Key, Object, is_deleting, items, text};
use super::controllers::{REQUEST, matches};
use super::{Kubernetes, Node, bytes};
use crate::disk::Volume;

impl Kubernetes {
    pub(super) fn schedule(&self, pod: &Value) -> Option<()> {
        let key = Key::of(PODS, pod);
        pod["spec"]["nodeName"].is_null().then_some(())?;
        if is_deleting(pod) {
            return self.api().remove(&key).map(drop);
        }
        let pvc = self.pvc_of(pod).filter(|pvc| !is_deleting(pvc))?;
        let patch = match self.choose_node(pod, text(&pvc, "/metadata/uid")) {
            Ok(node) => {
                self.bind(&pvc, &node)?;
                json!({"spec": {"nodeName": node.name}, "status": {"phase": "Pending", "conditions": null}})
            }
            Err(message) => {
                let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
                json!({"status": {"phase": "Pending", "conditions": [condition]}})
            }
        };
        self.api().patch(&key, &patch).ok().map(drop)
    }

    /// Returns the fitting node with the fewest pods and volumes, or the message for an unschedulable pod.
    fn choose_node(&self, pod: &Value, pvc_uid: &str) -> Result<Rc<Node>, String> {
        let (volumes, site) = (self.volumes.borrow(), text(pod, "/metadata/namespace"));
        let nodes = Vec::from_iter(self.nodes.iter().filter(|it| it.site == site).cloned());
        let with_node = |other: Object| {
            let node = nodes.iter().find(|it| other["spec"]["nodeName"] == it.name);
            Some((other.clone(), node?.clone()))
        };
        let placed = Vec::from_iter(self.api().list(PODS).into_iter().filter_map(with_node));
        let objection = |node: &Rc<Node>| {
            if node.taint.get().is_some() {
                Some("node(s) had untolerated taint(s)")
            } else if (volumes.get(pvc_uid)).is_some_and(|it| !Rc::ptr_eq(&it.0, node)) {
                Some("node(s) didn't match PersistentVolume's node affinity")
            } else if is_skewed(pod, node, &nodes, &placed) {
                Some("node(s) didn't match pod topology spread constraints")
            } else if is_repelled(pod, node, &placed) {
                Some("node(s) didn't match pod anti-affinity rules")
            } else {
                None
            }
        };
        let load = |node| {
            let pods = placed.iter().filter(|it| Rc::ptr_eq(&it.1, node));
            let volumes = volumes.values().filter(|it| Rc::ptr_eq(&it.0, node));
            (pods.count(), volumes.count())
        };
        let fitting = nodes.iter().filter(|node| objection(node).is_none());
        let best = fitting.min_by_key(|node| (!node.machine.is_up(), load(node)));
        best.cloned().ok_or_else(|| {
            let objections = BTreeSet::from_iter(nodes.iter().filter_map(objection));
            let objections = Vec::from_iter(objections).join(", ");
            format!("0/{} nodes are available: {objections}", nodes.len())
        })
    }

    /// Creates the PVC's volume, unless it has one.
    fn bind(&self, pvc: &Value, node: &Rc<Node>) -> Option<()> {
        let (uid, mut volumes) = (text(pvc, "/metadata/uid"), self.volumes.borrow_mut());
        if !volumes.contains_key(uid) {
            let requested = self.hardware.growth.and(bytes(pvc, REQUEST));
            let size_bytes = requested.unwrap_or_else(|| self.hardware.volume_bytes());
            let root = Path::new("volumes").join(uid);
            let volume = Volume::create(root, size_bytes, self.new_disks.get());
            volumes.insert(uid.into(), (node.clone(), volume));
            let bound = json!({"status": {"phase": "Bound", "capacity": pvc["spec"]["resources"]["requests"]}});
            self.api().patch(&Key::of(PVCS, pvc), &bound).ok()?;
        }
        Some(())
    }
}

/// Anti-affinity applies in both directions.
fn is_repelled(pod: &Value, node: &Node, placed: &[(Object, Rc<Node>)]) -> bool {
    placed.iter().any(|(other, theirs)| {
        let repels = |one: &Value, other: &Value| {
            let rules = &one["spec"]["affinity"]["podAntiAffinity"];
            let mut rules = items(&rules["requiredDuringSchedulingIgnoredDuringExecution"]).iter();
            rules.any(|rule| {
                let key = text(rule, "/topologyKey");
                node.label(key) == theirs.label(key) && selects(rule, other)
            })
        };
        repels(pod, other) || repels(other, pod)
    })
}

/// As with `nodeTaintsPolicy: Honor`, tainted nodes do not count.
fn is_skewed(pod: &Value, node: &Node, nodes: &[Rc<Node>], placed: &[(Object, Rc<Node>)]) -> bool {
    let rules = items(&pod["spec"]["topologySpreadConstraints"]).iter();
    let mut required = rules.filter(|rule| rule["whenUnsatisfiable"] == "DoNotSchedule");
    required.any(|rule| {
        let key = text(rule, "/topologyKey");
        let count = |domain: &Node| {
            let counted = placed.iter().filter(|(other, theirs)| {
                theirs.taint.get().is_none()
                    && theirs.label(key) == domain.label(key)
                    && !is_deleting(other)
                    && selects(rule, other)
            });
            counted.count() as u64
        };
        let open = nodes.iter().filter(|it| it.taint.get().is_none());
        let fewest = open.map(|it| count(it)).min().unwrap_or(0);
        Some(count(node) + u64::from(selects(rule, pod)) - fewest) > rule["maxSkew"].as_u64()
    })
}

fn selects(rule: &Value, pod: &Value) -> bool {
    let selector = &rule["labelSelector"];
    let holds = |expression: &Value| {
        assert_eq!(expression["operator"], "NotIn", "no other is simulated");
        let value = &pod["metadata"]["labels"][text(expression, "/key")];
        !items(&expression["values"]).contains(value)
    };
    matches(pod, &selector["matchLabels"]) && items(&selector["matchExpressions"]).iter().all(holds)
}
