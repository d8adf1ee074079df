//! Compares each pod with the spec, by the pod's annotations.

use std::collections::{BTreeMap, BTreeSet};

use crds::{MemberId, TaskStoreCluster};
use jiff::Timestamp;

use crate::resources::{pod as rendered, revisions, sidecar};
use crate::world::{App, Lifecycle, Observed, Owner, Pod, PodPhase, StartMode, audiences};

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

/// The images and hashes that every pod should have, with a hash for each revision in use.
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
    hashes: BTreeMap<u32, String>,
}

impl<'a> DesiredPod<'a> {
    pub fn of(cluster: &'a TaskStoreCluster, observed: &'a Observed) -> Self {
        let app = sidecar::App::of(cluster);
        let app_images = app.as_ref().map(sidecar::App::images).unwrap_or_default();
        let is_sidecar = |name: &&String| app.as_ref().is_some_and(|app| app.has_sidecar(name));
        let pods = observed.pods.values();
        let revisions: BTreeSet<u32> = pods.map(|pod| pod.renderer_revision).collect();
        let hash = |revision| Some((revision, revisions::template_hash(cluster, revision)?));
        Self {
            named_image: cluster.spec.image.as_ref(),
            restarted_at: cluster.spec.restarted_at.as_ref().map(|time| time.0),
            image: rendered::image(cluster, &observed.default_image),
            sidecars: app_images.keys().filter(is_sidecar).cloned().collect(),
            app_images,
            audience: audiences(cluster).into_iter().next(),
            old_nodes: &observed.old_nodes,
            hashes: revisions.into_iter().filter_map(hash).collect(),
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
        let hash = self.hashes.get(&pod.renderer_revision);
        let is_rendered_otherwise = hash.is_some_and(|hash| *hash != pod.template_hash);
        // The token is not hashed, so that removing the rules restarts nothing.
        let app = pod.app.as_ref();
        let lacks_token =
            self.audience.is_some() && app.is_some_and(|app| app.audience != self.audience);
        // Neither is `restartedAt`: a GitOps tool may remove or revert it, which must not cause a second restart.
        if is_rendered_otherwise || lacks_token || self.restarted_at > pod.restarted_at {
            Some(PodChange::Template)
        } else if pod.named_image.as_ref() == self.named_image {
            // A pod keeps its image while `spec.image` is unset, so a new default restarts nothing.
            app.is_some_and(|app| app.images != self.app_images)
                .then_some(PodChange::App)
        } else if pod.image == self.image {
            Some(PodChange::Name)
        } else {
            Some(PodChange::Image)
        }
    }

    /// Returns the pending change if it needs a container restart.
    pub fn restart(&self, pod: &Pod) -> Option<PodChange> {
        self.change(pod).filter(|due| *due != PodChange::Name)
    }
}

/// Returns the members whose pod needs a restart to match the spec.
pub fn outdated(cluster: &TaskStoreCluster, observed: &Observed) -> Vec<MemberId> {
    let wanted = DesiredPod::of(cluster, observed);
    let is_outdated = |pod: &&Pod| pod.start == StartMode::Serve && wanted.restart(pod).is_some();
    let pods = observed.pods.values().filter(is_outdated);
    Vec::from_iter(BTreeSet::from_iter(pods.map(|pod| pod.member)))
}
