//! Compares each pod with the spec, by the pod's annotations.

use std::collections::{BTreeMap, BTreeSet};

use crds::access::DefaultAccess;
use crds::env::EnvVar;
use crds::{MemberId, TaskStoreCluster};
use jiff::{SignedDuration, Timestamp};

use crate::resources::spec_hash::{self, RENDERER_REVISION};
use crate::resources::{pod as rendered, sidecar};
use crate::world::sizes::{self, Memory, Resource, Size};
use crate::world::{
    App, Lifecycle, Observed, Owner, Pod, PodPhase, Resize, StartMode, default_access,
    needed_audience, recorded,
};

/// How long a resize may wait for room on its node.
pub const DEFERRED_MAX: SignedDuration = SignedDuration::from_mins(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PodChange {
    /// Only the image annotation differs; the image itself is right.
    Name,
    /// The member's image, changed in place.
    Image,
    /// App images, changed in place. The member keeps running.
    App,
    /// The pod must be recreated. Before Kubernetes 1.32 this includes sidecar image changes, which the kubelet
    /// ignores.
    Template,
}

/// The images and the hash that every pod should have.
pub struct DesiredPod<'a> {
    named_image: Option<&'a String>,
    restarted_at: Option<Timestamp>,
    pub image: &'a str,
    pub app_images: BTreeMap<String, String>,
    /// App containers that are native sidecars themselves.
    sidecars: BTreeSet<String>,
    /// Audience of the token that app containers need. `None` without access rules.
    audience: Option<String>,
    old_nodes: &'a BTreeSet<String>,
    hash: String,
    /// By pod name, the memory of pods that match the spec with another memory.
    other_memory: BTreeMap<&'a str, Memory>,
    memory: Size,
    cluster: &'a TaskStoreCluster,
    observed: &'a Observed,
    now: Timestamp,
}

impl<'a> DesiredPod<'a> {
    pub fn of(cluster: &'a TaskStoreCluster, observed: &'a Observed, now: Timestamp) -> Self {
        let app = sidecar::App::of(cluster);
        let app_images = app.as_ref().map(sidecar::App::images).unwrap_or_default();
        let is_sidecar = |name: &&String| app.as_ref().is_some_and(|app| app.has_sidecar(name));
        let hash = spec_hash::hash(&sizes::in_effect(cluster).spec);
        let differing = observed.pods.values().filter(|pod| differs(pod, &hash));
        let other_memory = differing.filter_map(|pod| {
            let memory = pod.hashed_memory.clone()?;
            let hash = spec_hash::hash(&memory.applied_to(cluster).spec);
            (hash == pod.template_hash).then_some((pod.name.as_str(), memory))
        });
        Self {
            named_image: cluster.spec.image.as_ref(),
            restarted_at: cluster.spec.restarted_at.as_ref().map(|time| time.0),
            image: rendered::image(cluster, &observed.default_image),
            sidecars: app_images.keys().filter(is_sidecar).cloned().collect(),
            app_images,
            audience: needed_audience(cluster),
            old_nodes: &observed.old_nodes,
            other_memory: other_memory.collect(),
            hash,
            memory: Resource::Memory.size(cluster),
            cluster,
            observed,
            now,
        }
    }

    pub fn change(&self, pod: &Pod) -> Option<PodChange> {
        let due = self.diff(pod)?;
        let node = pod.node.as_ref();
        let is_old = node.is_some_and(|node| self.old_nodes.contains(node));
        let is_new = |app: &App, name| app.images.get(name) != self.app_images.get(name);
        let is_ignored = match (due, &pod.app) {
            (PodChange::Image, Some(_)) => is_old,
            (PodChange::App, Some(app)) => {
                is_old && self.sidecars.iter().any(|name| is_new(app, name))
            }
            _ => false,
        };
        Some(if is_ignored { PodChange::Template } else { due })
    }

    fn diff(&self, pod: &Pod) -> Option<PodChange> {
        if pod.lifecycle == Lifecycle::Deleting
            || pod.phase == PodPhase::Ended
            || pod.owner == Owner::Other
        {
            return None;
        }
        let is_rendered_otherwise = differs(pod, &self.hash) && !self.may_resize(pod);
        let app = pod.app.as_ref();
        // `restartedAt` is not hashed: a GitOps tool may remove or revert it, which must not cause a second restart.
        if is_rendered_otherwise || self.blocks_access(pod) || self.restarted_at > pod.restarted_at
        {
            Some(PodChange::Template)
        } else if pod.named_image.as_ref() == self.named_image {
            // A pod keeps its image while `spec.image` is unset, so a new default restarts nothing.
            app.is_some_and(|app| app.images != self.app_images)
                .then_some(PodChange::App)
        } else if pod.image == self.image {
            Some(PodChange::Name)
        } else if self.lacks_default_tokens(pod) {
            // The upgrade closes a store that is still open, and a running pod cannot get a new mount.
            Some(PodChange::Template)
        } else {
            Some(PodChange::Image)
        }
    }

    /// Whether the pod cannot admit the clients that the spec allows. This is not hashed, so that most changes of the
    /// access restart nothing.
    fn blocks_access(&self, pod: &Pod) -> bool {
        let app = pod.app.as_ref();
        (self.audience.is_some() && app.is_some_and(|app| app.audience != self.audience))
            || (self.lacks_default_tokens(pod) && !default_access::is_still_open(self.cluster))
            || (pod.access.requires_rules && !default_access::has_rules(self.cluster))
    }

    fn lacks_default_tokens(&self, pod: &Pod) -> bool {
        default_access::wanted(self.cluster) == DefaultAccess::Namespace
            && !pod.access.has_default_tokens
    }

    /// Whether the pod differs from the spec only in memory that it can get, or keep, without a restart.
    fn may_resize(&self, pod: &Pod) -> bool {
        let Some(memory) = self.other_memory.get(pod.name.as_str()) else {
            return false;
        };
        let (limit, cluster) = (memory.limit_bytes(), self.cluster);
        if limit == 0 || limit > self.memory.wanted() {
            return false;
        }
        let is_serving = pod.start == StartMode::Serve && pod.runs();
        match self.memory.is_automatic() {
            // Only the user changes the request alone.
            true if limit == self.memory.wanted() => self.resize_problem(pod).is_none(),
            // Nobody is watching, and a larger pod may not fit, so a serving pod is never deleted in order to grow.
            true => is_serving || limit >= self.memory.current,
            // Members without budgets read their limit only at startup, and so does a variable that refers to it.
            false => {
                let reads_resources = |it: &EnvVar| {
                    it.value_from
                        .as_ref()
                        .is_some_and(|from| from.resource_field_ref.is_some())
                };
                is_serving
                    && recorded(cluster).capacity.is_some()
                    && !cluster.spec.env.iter().any(reads_resources)
                    && self.resize_problem(pod).is_none()
            }
        }
    }

    /// Returns the memory that a pod should be resized to, until its hash says that it has been.
    pub fn resize(&self, pod: &Pod) -> Option<Memory> {
        let wanted = Memory::grown(self.cluster, self.memory.wanted())?;
        let is_current = match self.other_memory.get(pod.name.as_str()) {
            Some(memory) => *memory == wanted,
            None => wanted.limit_bytes() == self.memory.current,
        };
        let is_kept = pod.start == StartMode::Serve
            && pod.lifecycle == Lifecycle::Present
            && pod.phase != PodPhase::Ended
            && pod.renderer_revision == RENDERER_REVISION
            && self.diff(pod) != Some(PodChange::Template);
        (is_kept && !is_current).then_some(wanted)
    }

    /// Returns why a pod does not get the wanted memory in place.
    pub fn resize_problem(&self, pod: &Pod) -> Option<String> {
        let wanted = self.memory.wanted();
        let rejected = self.observed.responses.rejected_resize.get(&pod.member);
        match &pod.resize {
            _ if !pod.asks_for(&Memory::grown(self.cluster, wanted)?) => {
                let rejected =
                    rejected.filter(|it| it.subject.0 == pod.uid && it.subject.1 == wanted);
                rejected.map(|it| it.message.clone())
            }
            Resize::Infeasible(message) => Some(message.clone()),
            Resize::Deferred { since, message } => {
                (*since + DEFERRED_MAX <= self.now).then(|| message.clone())
            }
            Resize::Done | Resize::InProgress => None,
        }
    }
}

fn differs(pod: &Pod, hash: &str) -> bool {
    pod.renderer_revision == RENDERER_REVISION && pod.template_hash != hash
}

/// Returns the members whose pod needs a restart to match the spec.
pub fn outdated(cluster: &TaskStoreCluster, observed: &Observed, now: Timestamp) -> Vec<MemberId> {
    let wanted = DesiredPod::of(cluster, observed, now);
    let restarts = |pod: &Pod| wanted.change(pod).is_some_and(|it| it != PodChange::Name);
    let is_outdated = |pod: &&Pod| pod.start == StartMode::Serve && restarts(pod);
    let pods = observed.pods.values().filter(is_outdated);
    Vec::from_iter(BTreeSet::from_iter(pods.map(|pod| pod.member)))
}
