//! The controllers of the control plane. Each runs whenever any object has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::Path;
use std::sync::atomic::Ordering;

use crds::names::label;
use serde_json::{Value, json};

use super::api::resource::{BUDGETS, NODES, PODS, PVCS, SERVICES};
use super::api::{Key, Object, is_deleting, items, text};
use super::{Kubernetes, bytes};
use crate::checks::quorum;
use crate::disk::Volume;
use crate::run::{fail, history};
use crate::timeline::{Milestone, reach};

const ZONES: usize = 3;
const REQUEST: &str = "/spec/resources/requests/storage";

impl Kubernetes {
    pub(super) fn register_nodes(&self) {
        for (number, node) in self.nodes.iter().enumerate() {
            let labels = json!({
                "site": node.site,
                "kubernetes.io/hostname": node.name,
                "topology.kubernetes.io/zone": format!("{}-{}", node.site, number % ZONES),
            });
            let status = json!({"nodeInfo": {"kubeletVersion": "v1.34.0"}});
            let object = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"labels": labels}, "status": status});
            let _ = self.api().create(&Key::new(NODES, "", &node.name), object);
        }
    }

    pub(super) fn run_controllers(&self) {
        self.collect_garbage();
        for pod in self.api().list(PODS) {
            self.schedule(&pod);
        }
        let pods = self.api().list(PODS);
        self.release_volumes(&pods);
        self.expand_volumes();
        self.count_disruptions(&pods);
        self.publish_services(&pods);
    }

    fn collect_garbage(&self) {
        let all = self.api().all();
        let uids = BTreeSet::from_iter(all.values().map(|it| text(it, "/metadata/uid")));
        for (key, object) in &all {
            let mut owners = items(&object["metadata"]["ownerReferences"]).iter();
            if owners.any(|owner| !uids.contains(text(owner, "/uid"))) {
                let _ = self.api().delete(key, &Value::Null);
            }
        }
    }

    /// Binds a member's pod and its PVC to a node.
    fn schedule(&self, pod: &Value) -> Option<()> {
        let key = Key::of(PODS, pod);
        pod["spec"]["nodeName"].is_null().then_some(())?;
        if is_deleting(pod) {
            return self.api().remove(&key).map(drop);
        }
        let pvc = self.pvc_of(pod).filter(|pvc| !is_deleting(pvc))?;
        let (uid, mut volumes) = (text(&pvc, "/metadata/uid"), self.volumes.borrow_mut());
        if !volumes.contains_key(uid) {
            let load = |name| volumes.values().filter(|it| it.0.name == name).count();
            let nodes = self.nodes.iter().filter(|node| node.site == key.namespace);
            let node = nodes.min_by_key(|node| (!node.machine.is_up(), load(node.name.clone())))?;
            let (root, hardware) = (Path::new("volumes").join(uid), self.hardware);
            let requested = hardware.growth.and(bytes(&pvc, REQUEST));
            let size_bytes = requested.unwrap_or_else(|| hardware.volume_bytes());
            let volume = Volume::create(root, size_bytes, hardware.disk);
            volumes.insert(uid.into(), (node.clone(), volume));
            let bound = json!({"status": {"phase": "Bound", "capacity": pvc["spec"]["resources"]["requests"]}});
            self.api().patch(&Key::of(PVCS, &pvc), &bound).ok()?;
        }
        let placed =
            json!({"spec": {"nodeName": volumes[uid].0.name}, "status": {"phase": "Pending"}});
        self.api().patch(&key, &placed).ok().map(drop)
    }

    pub fn pvc_of(&self, pod: &Value) -> Option<Object> {
        let mut volumes = items(&pod["spec"]["volumes"]).iter();
        let name = volumes.find_map(|it| it["persistentVolumeClaim"]["claimName"].as_str())?;
        let namespace = text(pod, "/metadata/namespace");
        self.api().get(&Key::new(PVCS, namespace, name))
    }

    /// A deleted PVC stays while a scheduled pod uses it.
    fn release_volumes(&self, pods: &[Object]) {
        let scheduled = pods.iter().filter(|pod| !pod["spec"]["nodeName"].is_null());
        let used = Vec::from_iter(scheduled.filter_map(|pod| self.pvc_of(pod)));
        for pvc in self.api().list(PVCS) {
            if is_deleting(&pvc) && !used.contains(&pvc) {
                self.api().remove(&Key::of(PVCS, &pvc));
                self.volumes
                    .borrow_mut()
                    .remove(text(&pvc, "/metadata/uid"));
            }
        }
    }

    fn expand_volumes(&self) {
        for pvc in self.api().list(PVCS) {
            let sizes = bytes(&pvc, REQUEST).zip(bytes(&pvc, "/status/capacity/storage"));
            if let Some((requested, _)) = sizes.filter(|(requested, has)| requested > has) {
                let volume = &self.volumes.borrow()[text(&pvc, "/metadata/uid")].1;
                volume.size_bytes.store(requested, Ordering::Relaxed);
                let expanded =
                    json!({"status": {"capacity": pvc["spec"]["resources"]["requests"]}});
                let _ = self.api().patch(&Key::of(PVCS, &pvc), &expanded);
                reach(Milestone::VolumeExpanded);
            }
        }
    }

    fn count_disruptions(&self, pods: &[Object]) {
        for budget in self.api().list(BUDGETS) {
            let selector = &budget["spec"]["selector"]["matchLabels"];
            let selected = || pods.iter().filter(|pod| matches(pod, selector));
            let ready = selected().filter(|pod| is_ready(pod));
            let ready = Vec::from_iter(ready.map(|pod| text(pod, "/metadata/name")));
            let desired = budget["spec"]["minAvailable"].as_u64().unwrap_or(0);
            let allowed = ready.len().saturating_sub(desired as usize);
            let status = json!({
                "observedGeneration": budget["metadata"]["generation"],
                "expectedPods": selected().count(),
                "currentHealthy": ready.len(),
                "desiredHealthy": desired,
                "disruptionsAllowed": allowed,
            });
            let key = Key::of(BUDGETS, &budget);
            let checked = quorum::check_budget(&history(), &key.namespace, &ready, allowed);
            checked.unwrap_or_else(|violation| fail(violation));
            let _ = self.api().patch(&key, &json!({"status": status}));
        }
    }

    fn publish_services(&self, pods: &[Object]) {
        let (mut names, mut virtual_ips) = (BTreeMap::new(), BTreeMap::new());
        let ip_of = |pod: &Value| text(pod, "/status/podIP").parse::<IpAddr>().ok();
        for service in self.api().list(SERVICES) {
            let Key {
                namespace, name, ..
            } = Key::of(SERVICES, &service);
            let (host, selector) = (
                format!("{name}.{namespace}.svc"),
                &service["spec"]["selector"],
            );
            let selected = pods.iter().filter(|pod| matches(pod, selector));
            if service["spec"]["clusterIP"] == "None" {
                let name = |pod| format!("{}.{host}", text(pod, "/spec/hostname"));
                names.extend(selected.filter_map(|pod| Some((name(pod), ip_of(pod)?))));
                continue;
            }
            let mut ips = self.service_ips.borrow_mut();
            let ip = *ips.entry(host.clone()).or_insert_with(|| self.new_ip());
            let ready = selected.filter(|pod| is_ready(pod));
            virtual_ips.insert(ip, ready.filter_map(|pod| ip_of(pod)).collect());
            names.insert(host, ip);
        }
        sim_os::net::publish(names, virtual_ips);
    }
}

/// Every selector names the cluster, and no two clusters share a name, so namespaces need no check.
fn matches(pod: &Value, selector: &Value) -> bool {
    debug_assert!(!selector[label::CLUSTER].is_null());
    let mut wanted = selector.as_object().into_iter().flatten();
    wanted.all(|(name, value)| pod["metadata"]["labels"][name] == *value)
}

fn is_ready(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True" && !is_deleting(pod)
}
