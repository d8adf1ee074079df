//! Compares each member with what it should be, once per plan, and says what brings it there. `scheduler` orders the
//! remedies that disrupt a member. Those that work in place run at once.

use crds::{MemberId, TaskStoreCluster};
use jiff::{SignedDuration, Timestamp};

use super::pod_diff::{DesiredPod, PodChange};
use super::waiting::busy_since;
use crate::world::sizes::{Memory, Resource, Size};
use crate::world::{Observed, Pod, Rejected, Volume, level};

const EXPANSION_MAX: SignedDuration = SignedDuration::from_mins(10);

/// The size, placement and template that every member should have.
pub struct Desired<'a> {
    pub memory: Size,
    pub storage: Size,
    pub class: Option<&'a str>,
    pub pod: DesiredPod<'a>,
    /// The image that the store must stay on, if updated pods would get another.
    pub pinned_image: Option<&'a str>,
    busy_since: Option<Timestamp>,
    observed: &'a Observed,
    now: Timestamp,
}

#[derive(Clone, Debug, Default)]
pub struct Remedies {
    pub resize: Option<Memory>,
    pub expand: Option<Expansion>,
    /// Happens at once if the pod is idle, and otherwise in a rolling update.
    pub update: Option<PodChange>,
    /// The pod must be recreated, and cannot be where it is. So relabelling a node alone moves nothing.
    pub needs_node: bool,
    pub needs_class: bool,
    memory: Fit,
    storage: Fit,
}

/// A member is judged by its own pod or PVC, because the replicated budget does not rise while a voter is silent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Fit {
    Reached,
    #[default]
    Smaller,
    /// Why autoscaling can grow the member only by replacing it.
    Blocked(String),
}

#[derive(Clone, Debug)]
pub enum Expansion {
    Due,
    Rejected(Rejected<u64>),
    /// With the time at which it counts as failed.
    Pending(Option<Timestamp>),
    Failed(String),
}

impl Remedies {
    pub fn restart(&self) -> Option<PodChange> {
        self.update.filter(|it| *it != PodChange::Name)
    }

    pub fn is_misplaced(&self) -> bool {
        self.needs_node || self.needs_class
    }

    pub fn fit(&self, resource: Resource) -> &Fit {
        resource.pick(&self.memory, &self.storage)
    }

    pub fn lacks(&self, resource: Resource) -> bool {
        *self.fit(resource) != Fit::Reached
    }

    pub fn is_blocked(&self, resource: Resource) -> bool {
        matches!(self.fit(resource), Fit::Blocked(_))
    }
}

impl<'a> Desired<'a> {
    pub fn of(cluster: &'a TaskStoreCluster, observed: &'a Observed, now: Timestamp) -> Self {
        let pod = DesiredPod::of(cluster, observed, now);
        Self {
            memory: Resource::Memory.size(cluster),
            storage: Resource::Storage.size(cluster),
            class: cluster.spec.storage.class_name.as_deref(),
            pinned_image: level::pinned_image(cluster, observed).filter(|it| *it != pod.image),
            pod,
            busy_since: busy_since(cluster),
            observed,
            now,
        }
    }

    /// `volume` is the member's original PVC.
    pub fn remedies(&self, member: MemberId, volume: Option<&Volume>) -> Remedies {
        let (observed, class) = (self.observed, self.class);
        let pod = observed.present_pod(member);
        let mut update = pod.and_then(|it| self.pod.change(it));
        if self.pinned_image.is_some() {
            update.take_if(|it| matches!(it, PodChange::Image | PodChange::Template));
        }
        let is_recreated = update == Some(PodChange::Template) || observed.is_unschedulable(member);
        // Admission may change the requested class, and would do that to every replacement too.
        let has_class = |it: &Volume| it.class.as_deref() == class || it.requested_class() == class;
        let needs_class = class.is_some() && !volume.is_none_or(has_class);
        // A hash is updated only after the container has the memory.
        let limit = pod.map_or(volume.and_then(|it| it.memory_limit), Pod::hashed_limit);
        let expand = volume.and_then(|it| self.expansion(it));
        let problem = match expand.clone() {
            Some(Expansion::Rejected(Rejected { message, .. }) | Expansion::Failed(message)) => {
                Some(message)
            }
            _ => None,
        };
        let capacity = volume.and_then(|it| it.capacity_bytes);
        let resize_problem = pod.and_then(|it| self.pod.resize_problem(it));
        Remedies {
            resize: pod.and_then(|it| self.pod.resize(it)),
            // A replacement gets a volume of the new size.
            expand: expand.filter(|_| !needs_class),
            update,
            needs_node: is_recreated && observed.on_excluded_nodes.contains(&member),
            needs_class,
            memory: fit(self.memory, limit, resize_problem),
            storage: fit(self.storage, capacity, problem),
        }
    }

    fn expansion(&self, volume: &Volume) -> Option<Expansion> {
        let (size, rejected) = (self.storage, &self.observed.responses.rejected_expansion);
        if volume.requested_bytes < size.wanted() {
            return Some(match rejected.get(&volume.member) {
                // A PVC can only expand once it is bound, which triggers a reconcile.
                _ if volume.capacity_bytes.is_none() => Expansion::Pending(None),
                Some(it) if it.subject == size.wanted() => Expansion::Rejected(it.clone()),
                _ => Expansion::Due,
            });
        }
        volume.capacity_bytes.filter(|has| *has < size.wanted())?;
        let status = &volume.expansion;
        if status.is_infeasible {
            return Some(Expansion::Failed(
                status.message.clone().unwrap_or_default(),
            ));
        }
        let began = match size.is_automatic() {
            true => size.since.unwrap_or_default(),
            false => status.since.or(self.busy_since).unwrap_or(self.now),
        };
        // A volume may expand only while it is mounted.
        let pod = self.observed.pod_of(volume.member);
        let mut message = format!("the volume has not expanded within {EXPANSION_MAX:#}");
        message.extend(status.message.iter().map(|it| format!(" ({it})")));
        Some(match pod.map(|it| it.created.max(began) + EXPANSION_MAX) {
            Some(at) if at <= self.now => Expansion::Failed(message),
            at => Expansion::Pending(at),
        })
    }
}

fn fit(size: Size, has: Option<u64>, problem: Option<String>) -> Fit {
    match problem {
        _ if has >= Some(size.wanted()) => Fit::Reached,
        Some(problem) if size.is_automatic() => Fit::Blocked(problem),
        _ => Fit::Smaller,
    }
}
