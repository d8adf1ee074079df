//! The sizes of a cluster's members: those of its spec, unless autoscaling has raised them.

use std::borrow::Cow;
use std::fmt;

use crds::autoscaling::{AutoscalingStatus, ScaledSize};
use crds::job::Job;
use crds::{MemberId, TaskStoreCluster, quantity};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use super::cluster::recorded;
use super::volume::Volume;

const MEMORY: &str = "memory";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Memory,
    Storage,
}

/// All sizes are in bytes. That of memory is its limit, and 0 without one.
impl Resource {
    pub const ALL: [Self; 2] = [Self::Memory, Self::Storage];

    pub fn min(self, cluster: &TaskStoreCluster) -> u64 {
        let size = match self {
            Self::Memory => cluster.spec.resources.limits.get(MEMORY),
            Self::Storage => Some(&cluster.spec.storage.size),
        };
        size.and_then(quantity::units).unwrap_or(0)
    }

    /// `None` if the resource does not scale.
    pub fn max(self, cluster: &TaskStoreCluster) -> Option<u64> {
        let spec = cluster.spec.autoscaling.as_ref()?;
        quantity::units(match self {
            Self::Memory => spec.max_memory.as_ref()?,
            Self::Storage => spec.max_storage.as_ref()?,
        })
    }

    pub fn max_field(self) -> &'static str {
        match self {
            Self::Memory => "spec.autoscaling.maxMemory",
            Self::Storage => "spec.autoscaling.maxStorage",
        }
    }

    pub fn of(self, status: Option<&AutoscalingStatus>) -> Option<&ScaledSize> {
        match self {
            Self::Memory => status?.memory.as_ref(),
            Self::Storage => status?.storage.as_ref(),
        }
    }

    pub fn recorded(self, cluster: &TaskStoreCluster) -> Option<&ScaledSize> {
        self.of(recorded(cluster).autoscaling.as_ref())
    }

    /// The size in effect.
    pub fn current(self, cluster: &TaskStoreCluster) -> u64 {
        let grown = self.recorded(cluster).and_then(|it| it.current.as_ref());
        match self.min(cluster) {
            0 => 0,
            min => min.max(grown.and_then(quantity::units).unwrap_or(0)),
        }
    }

    pub fn target(self, cluster: &TaskStoreCluster) -> Option<u64> {
        quantity::units(self.recorded(cluster)?.target.as_ref()?)
    }

    /// The size that every member should get.
    pub fn wanted(self, cluster: &TaskStoreCluster) -> u64 {
        self.current(cluster).max(self.target(cluster).unwrap_or(0))
    }

    /// Whether autoscaling has chosen the wanted size, and not the user.
    pub fn is_automatic(self, cluster: &TaskStoreCluster) -> bool {
        self.target(cluster).is_some() || self.current(cluster) > self.min(cluster)
    }

    pub fn has_failed(self, cluster: &TaskStoreCluster) -> bool {
        self.recorded(cluster)
            .is_some_and(|it| it.failure.is_some())
    }

    /// The size of a member's next pod or volume. Only a member that has had the target gets it, or one that replaces
    /// another in order to grow: any other must be able to start although the larger size cannot be had.
    fn of_member(
        self,
        cluster: &TaskStoreCluster,
        member: MemberId,
        volume: Option<&Volume>,
    ) -> u64 {
        let has_had = self == Self::Memory
            && volume.is_some_and(|it| it.memory_limit == self.target(cluster));
        match has_had || (is_larger_successor(cluster, member) && !self.has_failed(cluster)) {
            true => self.wanted(cluster),
            false => self.current(cluster),
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Memory => "memory",
            Self::Storage => "storage",
        })
    }
}

/// Whether this member is joining in order to replace a smaller one.
pub fn is_larger_successor(cluster: &TaskStoreCluster, member: MemberId) -> bool {
    let operation = recorded(cluster)
        .operation
        .as_ref()
        .filter(|it| it.is_growth);
    operation.is_some_and(
        |it| matches!(&it.job, Job::Replace(_, step) if step.members().contains(&member)),
    )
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
    if bytes(Resource::Storage) > Resource::Storage.min(cluster) {
        sized.to_mut().spec.storage.size = quantity::of_bytes(bytes(Resource::Storage));
    }
    sized
}

pub fn in_effect(cluster: &TaskStoreCluster) -> Cow<'_, TaskStoreCluster> {
    sized(cluster, |resource| resource.current(cluster))
}

pub fn for_member<'a>(
    cluster: &'a TaskStoreCluster,
    member: MemberId,
    volume: Option<&Volume>,
) -> Cow<'a, TaskStoreCluster> {
    sized(cluster, |resource| {
        resource.of_member(cluster, member, volume)
    })
}

/// A restore test replays the log since the backup before last, which may pass through a backlog that is gone.
pub fn for_restore_test(cluster: &TaskStoreCluster) -> Cow<'_, TaskStoreCluster> {
    let status = recorded(cluster).autoscaling.as_ref();
    let before = status.and_then(|it| quantity::units(&it.scaled_down.as_ref()?.from));
    sized(cluster, |resource| match resource {
        Resource::Memory => resource.current(cluster).max(before.unwrap_or(0)),
        Resource::Storage => resource.current(cluster),
    })
}
