//! Decides whether a store needs to grow. Only protected data counts, against the whole store's budget: neither
//! history nor a namespace's own quota does.

use super::sizing::{budget, doublings, useful_max};
use crate::plan::draft::Draft;
use crate::world::capacity::needs_growth;
use crate::world::sizes::Resource;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    Nothing,
    /// The next size, in bytes.
    Size(u64),
    BeyondMaximum,
}

/// Returns `None` while no leader reports budgets.
pub fn of(draft: &Draft<'_>, resource: Resource) -> Option<Demand> {
    let (cluster, capacity) = (draft.cluster, draft.observed.capacity(draft.serving()?.id)?);
    let Some(max) = draft.size(resource).max else {
        return Some(Demand::Nothing);
    };
    let (usage, size) = match resource {
        Resource::Memory => (capacity.memory, smallest_limit(draft)?),
        Resource::Storage => (capacity.storage, smallest_volume(draft)?),
    };
    // The replicated budget lags behind a step, and stays behind while a voter is silent.
    let has = usage.budget_bytes.max(budget(cluster, resource, size));
    let low_disk = low_disk(draft, size).filter(|_| resource == Resource::Storage);
    // A volume may be larger than its PVC says, so the next size is not always a gain.
    let next = match low_disk {
        Some(file_system_bytes) => doublings(size, max).find(|it| *it > file_system_bytes),
        None if needs_growth(usage.used_bytes, has) => {
            doublings(size, useful_max(cluster, resource))
                .find(|it| budget(cluster, resource, *it) > has)
        }
        None => return Some(Demand::Nothing),
    };
    Some(next.map_or(Demand::BeyondMaximum, |bytes| {
        Demand::Size(bytes.max(draft.size(resource).current))
    }))
}

fn smallest_limit(draft: &Draft<'_>) -> Option<u64> {
    let size = draft.desired.memory;
    // A limit that the user has raised is on its way.
    let voters = draft.voters().into_iter().filter(|_| size.is_automatic());
    let limits = voters.filter_map(|it| draft.observed.pod_of(it)?.hashed_limit());
    limits.chain([size.current]).min()
}

fn smallest_volume(draft: &Draft<'_>) -> Option<u64> {
    let capacity = |voter| draft.own_volume(voter)?.capacity_bytes;
    draft.voters().into_iter().filter_map(capacity).min()
}

/// Returns the size of a voter's file system that is filling up. A report from before the last step does not count.
fn low_disk(draft: &Draft<'_>, volume_bytes: u64) -> Option<u64> {
    let voters = draft.voters().into_iter();
    let low = voters.filter_map(|it| draft.observed.report_of(it)?.low_disk_bytes);
    low.filter(|bytes| *bytes >= volume_bytes / 4 * 3).min()
}
