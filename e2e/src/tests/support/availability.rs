//! Checks a recorded history for availability: how many members were down at once, and whether quorum held.

use super::history::History;
use crate::cluster::store::is_ready;
use anyhow::{Result, ensure};
use crds::names::{self, annotation};
use k8s_openapi::api::core::v1::Pod;
use std::collections::{BTreeMap, BTreeSet};

/// A member is up from its container's first readiness until the container exits or its pod is deleted. Later readiness
/// is ignored, because after an in-place restart the kubelet briefly withdraws it until the startup probe has run.
#[derive(Default)]
struct Members {
    was_ready: BTreeSet<String>,
    up: BTreeMap<String, bool>,
}

impl Members {
    /// Returns whether this write took the member down.
    fn note(&mut self, pod: &Pod) -> bool {
        let name = pod.metadata.name.clone().unwrap_or_default();
        let is_leaving = pod.metadata.deletion_timestamp.is_some();
        let running = running_container(pod).filter(|_| !is_leaving);
        if is_ready(pod) {
            self.was_ready.extend(running.clone());
        }
        let is_up = running.is_some_and(|container| self.was_ready.contains(&container));
        self.up.insert(name, is_up) == Some(true) && !is_up
    }
}

/// Returns the pod's running container, but not one that a changed image is about to replace.
fn running_container(pod: &Pod) -> Option<String> {
    let containers = pod.status.as_ref()?.container_statuses.as_ref()?;
    let known = containers.first()?;
    let is_running = known.state.as_ref()?.running.is_some();
    let annotations = pod.metadata.annotations.as_ref();
    let replaced = annotations.and_then(|known| known.get(annotation::REPLACED_CONTAINER));
    let container = known.container_id.clone();
    container.filter(|id| is_running && Some(id) != replaced)
}

/// Returns the largest number of members that were down at one moment.
pub fn most_down(history: &History, replicas: usize) -> usize {
    let mut members = Members::default();
    let mut writes = history.pods.all();
    writes.sort_by_key(|(at, _)| *at);
    let mut most = 0;
    for (_, pod) in writes {
        members.note(&pod);
        if members.up.len() == replicas {
            most = most.max(members.up.values().filter(|is_up| !**is_up).count());
        }
    }
    most
}

/// Returns the pods in the order in which they went down. The status cannot tell: the operator may name a member, and
/// then prefer one that has begun to lag.
pub fn restart_order(history: &History) -> Vec<String> {
    let mut members = Members::default();
    let writes = history.pods.all().into_iter().map(|(_, pod)| pod);
    let stopped = writes.filter(|pod| members.note(pod));
    stopped.filter_map(|pod| pod.metadata.name).collect()
}

enum Write {
    Pod(Box<Pod>),
    /// The pods of the voters that the status names.
    Voters(Vec<String>),
}

/// Checks that quorum, once reached, held after every write. Fewer than three voters tolerate no failure, so they are
/// not checked.
pub fn always_quorate(history: &History) -> Result<()> {
    let pods = history.pods.all().into_iter();
    let pods = pods.map(|(at, pod)| (at, Write::Pod(Box::new(pod))));
    let clusters = history.clusters.all().into_iter();
    let voters = clusters.filter_map(|(at, cluster)| {
        let name = cluster.metadata.name?;
        let voters = cluster.status?.membership?.voters;
        let pods = voters.iter().map(|voter| names::pod(&name, *voter));
        Some((at, Write::Voters(pods.collect())))
    });
    let mut writes: Vec<(u64, Write)> = pods.chain(voters).collect();
    writes.sort_by_key(|(at, _)| *at);

    let (mut members, mut voters, mut was_quorate) = (Members::default(), Vec::new(), false);
    for (at, write) in writes {
        match write {
            Write::Pod(pod) => _ = members.note(&pod),
            Write::Voters(now) => voters = now,
        }
        let is_up = |voter: &&String| members.up.get(*voter) == Some(&true);
        let up = voters.iter().filter(is_up).count();
        let is_quorate = voters.len() < 3 || up * 2 > voters.len();
        ensure!(
            is_quorate || !was_quorate,
            "at {at} only {up} of {voters:?} were up: {:?}",
            members.up
        );
        was_quorate |= is_quorate && voters.len() >= 3;
    }
    ensure!(was_quorate, "the voters never had a quorum");
    Ok(())
}
