//! The sizes of a cluster's members: those of its spec, unless autoscaling has raised them.

use std::borrow::Cow;
use std::fmt;

use crds::autoscaling::{AutoscalingStatus, ScaledSize};
use crds::job::Job;
use crds::{MemberId, TaskStoreCluster, quantity};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::cluster::recorded;
use super::volume::Volume;

const MEMORY: &str = "memory";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Resource {
    Memory,
    Storage,
}

/// The sizes of one resource, in bytes. That of memory is its limit, and 0 without one.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub min: u64,
    /// `None` if the resource does not scale.
    pub max: Option<u64>,
    /// The size in effect.
    pub current: u64,
    pub target: Option<u64>,
    /// When `current` or `target` last changed.
    pub since: Option<Timestamp>,
    /// Set after a larger member could not be had.
    pub retry_at: Option<Timestamp>,
}

impl Size {
    /// The size that every member should get.
    pub fn wanted(self) -> u64 {
        self.current.max(self.target.unwrap_or(0))
    }

    /// Whether autoscaling has chosen the wanted size, and not the user.
    pub fn is_automatic(self) -> bool {
        self.target.is_some() || self.current > self.min
    }

    /// The largest size that the spec allows.
    pub fn allowed(self) -> u64 {
        self.max.unwrap_or(self.min)
    }

    pub fn has_failed(self) -> bool {
        self.retry_at.is_some()
    }
}

impl Resource {
    pub const ALL: [Self; 2] = [Self::Memory, Self::Storage];

    pub fn pick<T>(self, memory: T, storage: T) -> T {
        match self {
            Self::Memory => memory,
            Self::Storage => storage,
        }
    }

    pub fn size(self, cluster: &TaskStoreCluster) -> Size {
        let (spec, status) = (&cluster.spec, recorded(cluster).autoscaling.as_ref());
        let (range, scaled) = (spec.autoscaling.as_ref(), self.of(status));
        let bytes = |it: &Option<Quantity>| quantity::units(it.as_ref()?);
        let min = self.pick(spec.resources.limits.get(MEMORY), Some(&spec.storage.size));
        let min = min.and_then(quantity::units).unwrap_or(0);
        let grown = scaled.and_then(|it| bytes(&it.current)).filter(|_| min > 0);
        Size {
            min,
            max: range.and_then(|it| bytes(self.pick(&it.max_memory, &it.max_storage))),
            current: min.max(grown.unwrap_or(0)),
            target: scaled.and_then(|it| bytes(&it.target)),
            since: scaled.and_then(|it| Some(it.since.as_ref()?.0)),
            retry_at: scaled.and_then(|it| Some(it.failure.as_ref()?.retry_at.0)),
        }
    }

    pub fn max_field(self) -> &'static str {
        self.pick("spec.autoscaling.maxMemory", "spec.autoscaling.maxStorage")
    }

    pub fn of(self, status: Option<&AutoscalingStatus>) -> Option<&ScaledSize> {
        self.pick(&status?.memory, &status?.storage).as_ref()
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.pick("memory", "storage"))
    }
}

/// For example `2Gi of memory and 20Gi of storage`.
pub fn describe(sizes: &[(Resource, u64)]) -> String {
    let sizes = sizes.iter().filter(|(_, bytes)| *bytes > 0);
    let sizes = sizes.map(|(it, bytes)| format!("{} of {it}", quantity::of_bytes(*bytes).0));
    Vec::from_iter(sizes).join(" and ")
}

/// Returns the member that is joining in order to replace a smaller one.
pub fn larger_successor(cluster: &TaskStoreCluster) -> Option<MemberId> {
    let operation = recorded(cluster).operation.as_ref()?;
    match &operation.job {
        Job::Replace(_, step) if operation.is_growth => step.members().first().copied(),
        _ => None,
    }
}

/// The memory of a container with a limit, spelled as the pod's hash has it.
#[derive(Clone, Debug, PartialEq)]
pub struct Memory {
    pub request: Option<Quantity>,
    pub limit: Quantity,
}

impl Memory {
    pub fn of(cluster: &TaskStoreCluster) -> Option<Self> {
        let resources = &cluster.spec.resources;
        Some(Self {
            request: resources.requests.get(MEMORY).cloned(),
            limit: resources.limits.get(MEMORY)?.clone(),
        })
    }

    /// Raises the spec's limit. The request grows by as many bytes, so that the node really has them.
    pub fn grown(cluster: &TaskStoreCluster, limit_bytes: u64) -> Option<Self> {
        let spec = Self::of(cluster).filter(|it| it.limit_bytes() > 0)?;
        let Some(more @ 1..) = limit_bytes.checked_sub(spec.limit_bytes()) else {
            return Some(spec);
        };
        let request = spec.request.as_ref().and_then(quantity::units);
        Some(Self {
            request: request.map(|bytes| quantity::of_bytes(bytes + more)),
            limit: quantity::of_bytes(limit_bytes),
        })
    }

    pub fn limit_bytes(&self) -> u64 {
        quantity::units(&self.limit).unwrap_or(0)
    }

    /// Without a request, Kubernetes takes the limit.
    pub fn request_or_limit(&self) -> &Quantity {
        self.request.as_ref().unwrap_or(&self.limit)
    }

    pub fn parse(annotation: &str) -> Option<Self> {
        let (request, limit) = annotation.split_once(',')?;
        Some(Self {
            request: (!request.is_empty()).then(|| Quantity(request.into())),
            limit: Quantity(limit.into()),
        })
    }

    pub fn annotation(&self) -> String {
        let request = self.request.as_ref().map_or("", |it| &it.0);
        format!("{request},{}", self.limit.0)
    }

    pub fn applied_to<'a>(&self, cluster: &'a TaskStoreCluster) -> Cow<'a, TaskStoreCluster> {
        let mut cluster = Cow::Borrowed(cluster);
        if Self::of(&cluster).as_ref() != Some(self) {
            let resources = &mut cluster.to_mut().spec.resources;
            resources.limits.insert(MEMORY.into(), self.limit.clone());
            resources.requests.remove(MEMORY);
            resources
                .requests
                .extend(self.request.clone().map(|it| (MEMORY.into(), it)));
        }
        cluster
    }
}

/// Returns the cluster to render from: its spec has these sizes.
fn sized(cluster: &TaskStoreCluster, bytes: impl Fn(Resource) -> u64) -> Cow<'_, TaskStoreCluster> {
    let memory = Memory::grown(cluster, bytes(Resource::Memory));
    let mut sized = memory.map_or(Cow::Borrowed(cluster), |it| it.applied_to(cluster));
    if bytes(Resource::Storage) > Resource::Storage.size(cluster).min {
        sized.to_mut().spec.storage.size = quantity::of_bytes(bytes(Resource::Storage));
    }
    sized
}

pub fn in_effect(cluster: &TaskStoreCluster) -> Cow<'_, TaskStoreCluster> {
    sized(cluster, |resource| resource.size(cluster).current)
}

/// For a member's next pod or volume. Only a member that has had the target gets it, or one that replaces another in
/// order to grow: any other must be able to start although the larger size cannot be had.
pub fn for_member<'a>(
    cluster: &'a TaskStoreCluster,
    member: MemberId,
    volume: Option<&Volume>,
) -> Cow<'a, TaskStoreCluster> {
    sized(cluster, |resource| {
        let size = resource.size(cluster);
        let has_had =
            resource == Resource::Memory && volume.is_some_and(|it| it.memory_limit == size.target);
        match has_had || (larger_successor(cluster) == Some(member) && !size.has_failed()) {
            true => size.wanted(),
            false => size.current,
        }
    })
}

/// A restore test replays the log since the backup before last, which may pass through a backlog that is gone.
pub fn for_restore_test(cluster: &TaskStoreCluster) -> Cow<'_, TaskStoreCluster> {
    let status = recorded(cluster).autoscaling.as_ref();
    let before = status.and_then(|it| quantity::units(&it.scaled_down.as_ref()?.from));
    sized(cluster, |resource| match resource {
        Resource::Memory => resource.size(cluster).current.max(before.unwrap_or(0)),
        Resource::Storage => resource.size(cluster).current,
    })
}
