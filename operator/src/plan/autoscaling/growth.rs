//! Replaces a voter that cannot grow in place with a larger member, as in a migration. The old member serves until the
//! new one has caught up, so a pod or volume that cannot be had costs no availability.

use crds::autoscaling::GrowthFailure;
use crds::conditions::truncate_message;
use crds::job::Job;
use crds::{MemberId, quantity};
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::demand::{self, Demand};
use crate::plan::change::Change;
use crate::plan::draft::Draft;
use crate::plan::loss::round_up;
use crate::plan::maintenance::expansion;
use crate::plan::waiting::Waiting;
use crate::world::PodProblem;
use crate::world::sizes::{Resource, is_larger_successor};

/// Each attempt creates a volume, and blocks node drains until it ends.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(15);

/// Returns the voters that lack the wanted size. Each is judged by its own pod or PVC, because the replicated budget
/// does not rise while a voter is silent.
pub fn smaller(draft: &Draft<'_>, resource: Resource) -> Vec<MemberId> {
    let voters = draft.voters().into_iter();
    voters
        .filter(|voter| is_smaller(draft, resource, *voter))
        .collect()
}

fn is_smaller(draft: &Draft<'_>, resource: Resource, member: MemberId) -> bool {
    let (wanted, volume) = (
        Some(resource.wanted(draft.cluster)),
        draft.own_volume(member),
    );
    match resource {
        // A hash is updated only after the container has the memory.
        Resource::Memory => match draft.observed.present_pod(member) {
            Some(pod) => pod.hashed_memory.as_ref().map(|it| it.limit_bytes()) < wanted,
            None => volume.and_then(|it| it.memory_limit) < wanted,
        },
        Resource::Storage => volume.and_then(|it| it.capacity_bytes) < wanted,
    }
}

/// Returns why a voter cannot grow in place.
fn obstacle(draft: &mut Draft<'_>, resource: Resource, member: MemberId) -> Option<String> {
    if !resource.is_automatic(draft.cluster) || !is_smaller(draft, resource, member) {
        return None;
    }
    match resource {
        Resource::Memory => draft
            .desired
            .resize_problem(draft.observed.present_pod(member)?),
        Resource::Storage => expansion::problem(draft, draft.own_volume(member)?),
    }
}

/// Whether some voter can grow only by being replaced.
pub fn is_blocked(draft: &mut Draft<'_>, resource: Resource) -> bool {
    draft
        .voters()
        .into_iter()
        .any(|voter| obstacle(draft, resource, voter).is_some())
}

/// Returns the voters to replace. A step that the data no longer calls for is not worth that.
pub fn pending(draft: &mut Draft<'_>) -> Vec<MemberId> {
    // The recorded sizes decide what a new member gets.
    if draft.plan.progress.autoscaling != draft.recorded.autoscaling {
        return Vec::new();
    }
    let mut needed = growing(draft);
    needed.retain(|it| demand::of(draft, *it).is_some_and(|demand| demand != Demand::Nothing));
    let mut voters = Vec::from_iter(draft.voters());
    voters.retain(|voter| {
        needed
            .iter()
            .any(|it| obstacle(draft, *it, *voter).is_some())
    });
    voters
}

/// Returns the resources of which a successor gets more.
fn growing(draft: &Draft<'_>) -> Vec<Resource> {
    let all = Resource::ALL.into_iter();
    all.filter(|it| it.is_automatic(draft.cluster) && !it.has_failed(draft.cluster))
        .collect()
}

/// Whether the replacement of `old` should go on. Records a failure, which ends it.
pub fn should_continue(draft: &mut Draft<'_>, change: &Change<'_>, old: MemberId) -> bool {
    let mut lacking = growing(draft);
    lacking.retain(|it| is_smaller(draft, *it, old));
    let Some((cause, message)) = change
        .new
        .iter()
        .find_map(|new| failure(draft, change, *new))
    else {
        return !lacking.is_empty();
    };
    // The other resource gets an attempt of its own.
    if let Some(cause) = cause.filter(|it| lacking.contains(it)) {
        lacking = vec![cause];
    }
    let failure = GrowthFailure {
        message: truncate_message(message),
        retry_at: Time(round_up(draft.now + RETRY_AFTER)),
    };
    let has_failed = |it: &Resource| it.has_failed(draft.cluster);
    if !cause.as_ref().is_some_and(has_failed) {
        for resource in lacking {
            draft.record_size(resource, |it| it.failure = Some(failure.clone()));
        }
    }
    false
}

/// Returns why a successor will not start, and the resource that is to blame if that is known.
fn failure(
    draft: &Draft<'_>,
    change: &Change<'_>,
    new: MemberId,
) -> Option<(Option<Resource>, String)> {
    if change.leader.raft.membership.contains(new) {
        return None;
    }
    let rejected = draft.observed.responses.rejected_successor.as_ref();
    if let Some(rejected) = rejected.filter(|it| it.subject.0 == new) {
        return Some((Some(rejected.subject.1), rejected.message.clone()));
    }
    // A node autoscaler has until the deadline.
    let problem = draft.is_overdue().then(|| start_problem(draft, new))?;
    let problem =
        problem.unwrap_or_else(|| format!("{} did not start in time", draft.names.of(new)));
    let cause = problem
        .contains("Insufficient memory")
        .then_some(Resource::Memory);
    Some((cause, problem))
}

fn start_problem(draft: &Draft<'_>, new: MemberId) -> Option<String> {
    match draft.observed.pod_of(new)?.problem.as_ref()? {
        PodProblem::Unschedulable(message) => {
            Some(format!("a larger member cannot be scheduled: {message}"))
        }
        PodProblem::Container(_) => None,
    }
}

/// Returns why the resource is not growing, although it should.
pub fn problem(draft: &mut Draft<'_>, resource: Resource) -> Option<String> {
    let failure = resource
        .of(draft.plan.progress.autoscaling.as_ref())
        .and_then(|it| it.failure.as_ref());
    let replacing = failure.map(|it| it.message.clone()).or_else(|| {
        let Some(Job::Replace(_, step)) = draft.job() else {
            return None;
        };
        let mut successors = step
            .members()
            .iter()
            .filter(|it| is_larger_successor(draft.cluster, **it));
        successors.find_map(|new| start_problem(draft, *new))
    })?;
    let in_place = draft
        .voters()
        .into_iter()
        .find_map(|voter| obstacle(draft, resource, voter));
    Some(in_place.map_or(replacing.clone(), |it| {
        format!("in place: {it}; by replacement: {replacing}")
    }))
}

/// Allows another attempt. During one, the failures decide its successor's size, so they stay.
pub fn expire_failure(draft: &mut Draft<'_>, resource: Resource) {
    let failure = resource
        .recorded(draft.cluster)
        .and_then(|it| it.failure.as_ref());
    if failure.is_some_and(|it| draft.is_due_at(it.retry_at.0)) && !draft.is_growing() {
        draft.record_size(resource, |it| it.failure = None);
    }
}

/// Reports what is left to replace.
pub fn explain(draft: &mut Draft<'_>) {
    let mut resources = growing(draft);
    resources.retain(|it| !smaller(draft, *it).is_empty());
    let mut members = Vec::from_iter(draft.voters());
    members.retain(|voter| resources.iter().any(|it| is_smaller(draft, *it, *voter)));
    if draft.is_growing() && !members.is_empty() {
        let size =
            |it: &Resource| format!("{} of {it}", quantity::of_bytes(it.wanted(draft.cluster)).0);
        let sizes = Vec::from_iter(resources.iter().map(size)).join(" and ");
        draft.wait(Waiting::Growth { members, sizes });
    }
}

impl Draft<'_> {
    pub fn is_growing(&self) -> bool {
        self.operation().is_some_and(|it| it.is_growth)
    }
}
