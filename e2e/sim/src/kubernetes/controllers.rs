//! The controllers of the control plane. Each runs whenever any object has changed.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::Ordering;

use crds::names::label;
use serde_json::{Value, json};

use super::api::resource::{BUDGETS, PODS, PVCS, SERVICES};
use super::api::{Key, Object, is_deleting, items, text};
use super::{Kubernetes, bytes};
use crate::checks::quorum;
use crate::run::{fail, history};
use crate::timeline::{Milestone, reach};

pub(super) const REQUEST: &str = "/spec/resources/requests/storage";

impl Kubernetes {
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
pub(super) fn matches(pod: &Value, selector: &Value) -> bool {
    debug_assert!(!selector[label::CLUSTER].is_null());
    let mut wanted = selector.as_object().into_iter().flatten();
    wanted.all(|(name, value)| pod["metadata"]["labels"][name] == *value)
}

pub(super) fn is_ready(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True" && !is_deleting(pod)
}
