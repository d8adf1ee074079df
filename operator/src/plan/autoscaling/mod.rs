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
mod range;
mod record;
mod scale_down;
mod sizing;

use crds::job::{Job, RestoreStep};

use self::demand::Demand;
use crate::actions::VolumeAction;
use crate::plan::draft::Draft;
use crate::plan::reports::Scaling;
use crate::world::sizes::Resource;
use crate::world::{Pod, VolumeState};

/// Runs while the store may be serving.
pub fn plan(draft: &mut Draft<'_>) {
    follow_source(draft);
    scale_down::plan(draft);
    let mut states = Vec::from_iter(Resource::ALL.into_iter().filter_map(|it| grow(draft, it)));
    states.extend(range::problems(draft));
    // Without a leader, nothing new is known. New sizes are reported once they are recorded.
    let is_recorded = draft.plan.progress.autoscaling == draft.recorded.autoscaling;
    if states.is_empty() && draft.serving().is_some() && is_recorded {
        let sizes = Resource::ALL.map(|it| (it, draft.size(it).current));
        states.push(Scaling::WithinRange(sizes));
    }
    states.sort();
    draft.plan.scaling = states;
}

/// Advances one resource, and returns what there is to report about it.
fn grow(draft: &mut Draft<'_>, resource: Resource) -> Option<Scaling> {
    let (size, recorded) = (draft.size(resource), draft.recorded.autoscaling.as_ref());
    if resource.of(draft.plan.progress.autoscaling.as_ref()) != resource.of(recorded) {
        // The next plan starts from the new sizes.
        return None;
    }
    // The user may have changed the range.
    let is_obsolete = size.target.is_some_and(|target| {
        Some(target) > size.max || (resource == Resource::Memory && target <= size.current)
    });
    if is_obsolete || !size.is_automatic() {
        draft.set_size(resource, size.current, None);
    }
    draft.serving()?;
    let is_reached = draft.voters_with(|it| it.lacks(resource)).is_empty();
    if let Some(target) = size.target.filter(|_| is_reached && !is_obsolete) {
        draft.set_size(resource, target, None);
        return None;
    }
    // During an attempt, the failures decide its successor's size, so they stay.
    let is_attempting = draft.operation().is_some_and(|it| it.is_growth);
    if size.retry_at.is_some_and(|at| draft.is_due_at(at)) && !is_attempting {
        draft.record_size(resource, |it| it.failure = None);
    }
    let is_stuck = size.has_failed() || !draft.voters_with(|it| it.is_blocked(resource)).is_empty();
    match demand::of(draft, resource)? {
        Demand::Nothing if is_stuck => None,
        _ if size.is_automatic() && !is_reached => Some(match growth::problem(draft, resource) {
            Some(problem) => Scaling::Failed(resource, size.wanted(), problem),
            None => Scaling::Growing(resource, size.wanted()),
        }),
        Demand::Nothing => None,
        Demand::Size(bytes) => {
            draft.set_size(resource, size.current, Some(bytes));
            Some(Scaling::Growing(resource, bytes))
        }
        Demand::BeyondMaximum => Some(Scaling::AtMaximum(resource)),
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
        let (cluster, current) = (draft.cluster, draft.size(resource).current);
        let Some(max) = draft.size(resource).max else {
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
    if let Some(bytes) = range::fallback(draft) {
        let bytes = Some(bytes).filter(|it| *it > draft.desired.memory.min);
        for volume in volumes.iter().filter(|it| it.memory_limit > bytes) {
            draft.act(VolumeAction::SetMemoryLimit(volume.seen(), bytes));
        }
    }
    draft.plan.scaling = range::problems(draft);
    let limits = volumes.iter().map(|it| it.memory_limit.unwrap_or(0));
    if let (Some(current), Some(target)) = (limits.clone().min(), limits.max()) {
        draft.set_size(
            Resource::Memory,
            current,
            Some(target).filter(|it| *it > current),
        );
    }
    let reached = volumes.iter().filter_map(|it| it.reached_bytes()).min();
    if let Some((reached, max)) = reached.zip(draft.desired.storage.max) {
        draft.set_size(Resource::Storage, reached.min(max), None);
    }
}

/// Keeps each member's memory limit on its PVC.
pub fn annotate_volumes(draft: &mut Draft<'_>) {
    let (size, observed) = (draft.desired.memory, draft.observed);
    for member in draft.roster().into_keys() {
        let volume = draft.own_volume(member).filter(|it| it.is_in_use());
        let Some(volume) = volume.filter(|it| it.state == VolumeState::Formatted) else {
            continue;
        };
        let hashed = observed.pod_of(member).and_then(Pod::hashed_limit);
        let has_target = [volume.memory_limit, hashed].contains(&size.target);
        let bytes = size.target.filter(|_| has_target).max(Some(size.current));
        let bytes = bytes.filter(|bytes| *bytes > size.min);
        if volume.memory_limit != bytes {
            draft.act(VolumeAction::SetMemoryLimit(volume.seen(), bytes));
        }
    }
}
