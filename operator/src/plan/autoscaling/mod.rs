//! Chooses the members' memory and volume size between the spec's minimum and maximum, and records them in status.
//!
//! ```text
//!  current ──data passes 60% of a budget──▶ target ──every voter has it──▶ current
//!     ▲                                       │ resize or expand in place, or else replace the member
//!     └── memory is halved after scaleDownAfter, in a rolling update
//! ```
//!
//! This module only decides. `resize`, `expansion`, `growth` and `rollout` carry the recorded sizes out, so a plan that
//! changes them must be recorded before they act.

mod demand;
pub mod growth;
mod record;
mod scale_down;
mod sizing;

use crds::job::{Job, RestoreStep};
use crds::{Reason, quantity};

use self::demand::Demand;
use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::plan::reports::{Condition, no, yes};
use crate::world::sizes::{Memory, Resource};
use crate::world::{Volume, VolumeState};

/// Runs while the store may be serving.
pub fn plan(draft: &mut Draft<'_>) {
    follow_source(draft);
    scale_down::plan(draft);
    let conditions = Resource::ALL.map(|resource| grow(draft, resource));
    // The worst comes first. Without a leader that reports budgets, nothing new is known.
    let rank = |it: &Condition| {
        [Reason::GrowthFailed, Reason::AtMaximum, Reason::Growing]
            .iter()
            .position(|worse| *worse == it.1)
    };
    let mut conditions = Vec::from_iter(conditions.into_iter().flatten());
    conditions.sort_by_key(rank);
    let messages = Vec::from_iter(conditions.iter().map(|it| it.2.as_str())).join("; ");
    draft.plan.scaling = match conditions.first() {
        Some((state, reason, _)) => Some((*state, *reason, messages)),
        None => draft
            .serving()
            .map(|_| no(Reason::WithinRange, describe(draft))),
    };
}

fn describe(draft: &Draft<'_>) -> String {
    let sizes = Resource::ALL.map(|it| (it, it.current(draft.cluster)));
    let sizes = sizes.iter().filter(|(_, bytes)| *bytes > 0);
    let sizes =
        sizes.map(|(resource, bytes)| format!("{} of {resource}", quantity::of_bytes(*bytes).0));
    format!("each member has {}", Vec::from_iter(sizes).join(" and "))
}

/// Advances one resource, and returns what there is to report about it.
fn grow(draft: &mut Draft<'_>, resource: Resource) -> Option<Condition> {
    let cluster = draft.cluster;
    if resource.of(draft.plan.progress.autoscaling.as_ref()) != resource.recorded(cluster) {
        // The next plan starts from the new sizes.
        return None;
    }
    let (current, target) = (resource.current(cluster), resource.target(cluster));
    // The user may have changed the range.
    let is_obsolete = target.is_some_and(|target| {
        resource.max(cluster).is_none_or(|max| target > max)
            || (resource == Resource::Memory && target <= current)
    });
    if is_obsolete || current <= resource.min(cluster) && target.is_none() {
        draft.set_size(resource, current, None);
    }
    let target = target.filter(|_| !is_obsolete);
    draft.serving()?;
    if let Some(target) = target.filter(|_| growth::smaller(draft, resource).is_empty()) {
        draft.set_size(resource, target, None);
        return None;
    }
    growth::expire_failure(draft, resource);
    let demand = demand::of(draft, resource)?;
    let wanted = quantity::of_bytes(resource.wanted(cluster)).0;
    match (
        demand,
        resource.is_automatic(cluster) && !growth::smaller(draft, resource).is_empty(),
    ) {
        (Demand::Nothing, true)
            if resource.has_failed(cluster) || growth::is_blocked(draft, resource) =>
        {
            None
        }
        (_, true) => Some(match growth::problem(draft, resource) {
            Some(problem) => yes(
                Reason::GrowthFailed,
                format!(
                    "{resource} cannot grow to {wanted}, and all members keep serving: {problem}"
                ),
            ),
            None => no(
                Reason::Growing,
                format!("{resource} is growing to {wanted}"),
            ),
        }),
        (Demand::Nothing, false) => None,
        (Demand::Size(bytes), false) => {
            draft.set_size(resource, current, Some(bytes));
            Some(no(
                Reason::Growing,
                format!("{resource} is growing to {}", quantity::of_bytes(bytes).0),
            ))
        }
        (Demand::BeyondMaximum, false) => Some(yes(
            Reason::AtMaximum,
            format!(
                "the store is filling up, and no size up to {} adds {resource} capacity; raise it, add workers, or split the store",
                resource.max_field(),
            ),
        )),
    }
}

/// Sizes a member that restores a backup, or follows a primary, for the data that it has to hold.
pub fn follow_source(draft: &mut Draft<'_>) {
    let observed = draft.observed;
    let reports = observed
        .members
        .keys()
        .filter_map(|member| observed.report_of(*member));
    let usage = reports
        .filter(|it| !it.initialized)
        .find_map(|it| it.source_usage);
    for resource in Resource::ALL {
        let (cluster, current) = (draft.cluster, resource.current(draft.cluster));
        let Some(max) = resource.max(cluster) else {
            continue;
        };
        let fitting = usage.map_or(0, |usage| sizing::to_fit(cluster, resource, usage));
        // A lower maximum is the way out if the larger pod or volume cannot be had.
        let is_restoring = matches!(draft.job(), Some(Job::Restore(RestoreStep::Fill(_))));
        if fitting > current || (is_restoring && current > max) {
            draft.set_size(resource, fitting.max(current).min(max), None);
        }
    }
}

/// Takes the sizes from the PVCs, after the status was lost or for a recreated cluster.
pub fn rebuild(draft: &mut Draft<'_>) {
    let volumes = draft.observed.volumes.values();
    let volumes =
        Vec::from_iter(volumes.filter(|it| it.is_in_use() && it.state == VolumeState::Formatted));
    let limits = volumes.iter().map(|it| it.memory_limit.unwrap_or(0));
    if let (Some(current), Some(target @ 1..)) = (limits.clone().min(), limits.max()) {
        draft.set_size(
            Resource::Memory,
            current,
            Some(target).filter(|it| *it > current),
        );
    }
    let reached = volumes.iter().filter_map(|it| it.reached_bytes()).min();
    if let Some((reached, max)) = reached.zip(Resource::Storage.max(draft.cluster)) {
        draft.set_size(Resource::Storage, reached.min(max), None);
    }
}

/// Keeps each member's memory limit on its PVC.
pub fn annotate_volumes(draft: &mut Draft<'_>) {
    let (cluster, memory) = (draft.cluster, Resource::Memory);
    for member in draft.roster().into_keys() {
        let has_target = |volume: &Volume| {
            let hashed = draft
                .observed
                .pod_of(member)
                .and_then(|pod| pod.hashed_memory.as_ref());
            let target = memory.target(cluster);
            target.is_some()
                && [volume.memory_limit, hashed.map(Memory::limit_bytes)].contains(&target)
        };
        if let Some(volume) = draft
            .own_volume(member)
            .filter(|it| it.is_in_use() && it.state == VolumeState::Formatted)
        {
            let bytes = if has_target(volume) {
                memory.wanted(cluster)
            } else {
                memory.current(cluster)
            };
            let bytes = Some(bytes).filter(|bytes| *bytes > memory.min(cluster));
            if volume.memory_limit != bytes {
                draft.act(VolumeAction::SetMemoryLimit(volume.seen(), bytes));
            }
        }
    }
}
