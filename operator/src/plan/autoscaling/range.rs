//! Handles sizes that disagree with the manifest or the namespace: a grown size that the spec no longer allows or that
//! can no longer be had, and a limit that something else has lowered.

use super::sizing::fits;
use crate::plan::draft::Draft;
use crate::plan::reports::Scaling;
use crate::world::sizes::Resource;
use crate::world::{Pod, StartMode, VolumeState, quorum};

/// Returns why a store that is down cannot start with the memory that autoscaling has given it.
fn start_problem(draft: &Draft<'_>) -> Option<String> {
    let (observed, size) = (draft.observed, draft.desired.memory);
    let volumes = observed
        .volumes
        .values()
        .filter(|it| it.is_in_use() && it.state == VolumeState::Formatted);
    let members = Vec::from_iter(volumes.map(|it| (it.member, observed.present_pod(it.member))));
    // An election also leaves a store without a leader.
    let up = members.iter().filter(|(_, pod)| pod.is_some_and(Pod::runs));
    if draft.leader.is_some()
        || !size.is_automatic()
        || quorum::is_reached(up.count(), members.len())
    {
        return None;
    }
    members.into_iter().find_map(|(member, pod)| match pod {
        Some(pod) => {
            let problem = pod.problem.as_ref().filter(|it| it.lacks_memory())?;
            Some(problem.message().to_owned())
        }
        None => {
            let it = observed.responses.rejected_create.as_ref()?;
            // Quotas and LimitRanges name the resource.
            (it.subject.0 == member && it.message.contains("memory")).then(|| it.message.clone())
        }
    })
}

/// Returns the lower limit that a store falls back to if it cannot start. Nobody can tell whether its data fits, so the
/// spec decides.
pub fn fallback(draft: &Draft<'_>) -> Option<u64> {
    let size = draft.desired.memory;
    (size.wanted() > size.allowed() && start_problem(draft).is_some())
        .then(|| size.allowed().min(size.current))
}

pub fn problems(draft: &Draft<'_>) -> Vec<Scaling> {
    let (observed, memory) = (draft.observed, draft.desired.memory);
    let mut all =
        Vec::from_iter(start_problem(draft).map(|it| Scaling::CannotStart(memory.wanted(), it)));
    let Some(capacity) = draft.serving().and_then(|it| observed.capacity(it.id)) else {
        return all;
    };
    for resource in Resource::ALL {
        let size = draft.size(resource);
        if size.current > size.allowed()
            && !fits(draft.cluster, resource, size.allowed(), capacity.usage())
        {
            all.push(Scaling::AboveMaximum(resource, size.current));
        }
    }
    let overridden = |pod: &Pod| {
        let (has, wanted) = pod.memory_limit.zip(pod.hashed_limit())?;
        (pod.start == StartMode::Serve && has < wanted)
            .then_some(Scaling::Overridden(pod.member, has))
    };
    all.extend(memory.max.and(observed.present_pods().find_map(overridden)));
    all
}
