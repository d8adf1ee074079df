//! Replaces a voter that cannot grow in place with a larger member, as in a migration. The old member serves until the
//! new one has caught up, so a pod or volume that cannot be had costs no availability.

use crds::MemberId;
use crds::autoscaling::GrowthFailure;
use crds::conditions::truncate_message;
use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::demand::{self, Demand};
use crate::plan::change::Change;
use crate::plan::draft::Draft;
use crate::plan::loss::round_up;
use crate::plan::remedy::Fit;
use crate::plan::waiting::Waiting;
use crate::world::PodProblem;
use crate::world::sizes::{Resource, larger_successor};

/// Each attempt creates a volume, and blocks node drains until it ends.
const RETRY_AFTER: SignedDuration = SignedDuration::from_mins(15);

/// Why a successor will not start, and the resource that is to blame if that is known.
type Failure = (Option<Resource>, String);

/// Returns the voters to replace. A step that the data no longer calls for is not worth that.
pub fn pending(draft: &Draft<'_>) -> Vec<MemberId> {
    // The recorded sizes decide what a new member gets.
    let is_migration_due = !draft.voters_with(|it| it.is_misplaced()).is_empty();
    if is_migration_due || draft.plan.progress.autoscaling != draft.recorded.autoscaling {
        return Vec::new();
    }
    let mut needed = growing(draft);
    needed.retain(|it| demand::of(draft, *it).is_some_and(|demand| demand != Demand::Nothing));
    draft.voters_with(|voter| needed.iter().any(|it| voter.is_blocked(*it)))
}

/// Returns the resources of which a successor gets more.
fn growing(draft: &Draft<'_>) -> Vec<Resource> {
    let mut all = Resource::ALL.to_vec();
    all.retain(|it| draft.size(*it).is_automatic() && !draft.size(*it).has_failed());
    all
}

/// Whether the replacement of `old` should go on. Records a failure, which ends it.
pub fn should_continue(draft: &mut Draft<'_>, change: &Change<'_>, old: MemberId) -> bool {
    let mut lacking = growing(draft);
    lacking.retain(|it| draft.remedies(old).lacks(*it));
    let Some((cause, message)) = failure(draft, change) else {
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
    if !cause.is_some_and(|it| draft.size(it).has_failed()) {
        for resource in lacking {
            draft.record_size(resource, |it| it.failure = Some(failure.clone()));
        }
    }
    false
}

fn failure(draft: &Draft<'_>, change: &Change<'_>) -> Option<Failure> {
    let membership = &change.leader.raft.membership;
    let new = *change.new.iter().find(|it| !membership.contains(**it))?;
    let rejected = draft.observed.responses.rejected_create.as_ref();
    if let Some(rejected) = rejected.filter(|it| it.subject.0 == new) {
        return Some((Some(rejected.subject.1), rejected.message.clone()));
    }
    let late = format!("{} did not start in time", draft.names.of(new));
    // A node autoscaler has until the deadline.
    draft
        .is_overdue()
        .then(|| unschedulable(draft, new).unwrap_or((None, late)))
}

fn unschedulable(draft: &Draft<'_>, new: MemberId) -> Option<Failure> {
    let problem = draft.observed.pod_of(new)?.problem.as_ref()?;
    let cause = problem.lacks_memory().then_some(Resource::Memory);
    let message = format!("a larger member cannot be scheduled: {}", problem.message());
    matches!(problem, PodProblem::Unschedulable(_)).then_some((cause, message))
}

/// Returns why the resource is not growing, although it should.
pub fn problem(draft: &Draft<'_>, resource: Resource) -> Option<String> {
    let size = resource.of(draft.plan.progress.autoscaling.as_ref());
    let replacing = match size.and_then(|it| it.failure.as_ref()) {
        Some(failure) => failure.message.clone(),
        None => unschedulable(draft, larger_successor(draft.cluster)?)?.1,
    };
    for voter in draft.voters() {
        if let Fit::Blocked(why) = draft.remedies(voter).fit(resource) {
            return Some(format!("in place: {why}; by replacement: {replacing}"));
        }
    }
    Some(replacing)
}

/// Reports what is left to replace.
pub fn explain(draft: &mut Draft<'_>) {
    let mut resources = growing(draft);
    resources.retain(|it| !draft.voters_with(|voter| voter.lacks(*it)).is_empty());
    let members = draft.voters_with(|voter| resources.iter().any(|it| voter.lacks(*it)));
    if !members.is_empty() {
        let sizes = Vec::from_iter(resources.iter().map(|it| (*it, draft.size(*it).wanted())));
        draft.wait(Waiting::Growth { members, sizes });
    }
}
