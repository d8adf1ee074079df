//! Keeps a rolling update from restarting a member with a memory limit that the data does not fit. The member would be
//! OOM-killed while it loads the data, before the store could evict anything.

use limits::memory_budget_bytes;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::pod_diff::PodChange;
use crate::plan::waiting::Waiting;
use crate::world::capacity::{MIB, Snapshot, lowered_limit};
use crate::world::{Pod, sizes};

/// The limit needed is reported as a multiple of this.
const LIMIT_STEP_BYTES: u64 = 64 * MIB;

/// Returns why the pod must keep its limit. Without budgets, the size of the data is not known.
pub fn hold(draft: &Draft<'_>, pod: &Pod) -> Option<Waiting> {
    let limit_bytes = next_limit(draft, pod)?;
    let data_bytes = draft.observed.capacity(draft.leader?.id)?.data_bytes;
    (data_bytes > data_bytes_max(limit_bytes)).then(|| Waiting::MemoryLimitTooLow {
        limit: sizes::in_effect(draft.cluster).spec.resources.limits["memory"]
            .0
            .clone(),
        data_mib: data_bytes.div_ceil(MIB),
        needed_mib: limit_needed(data_bytes).map(|bytes| bytes / MIB),
    })
}

/// Returns the limit that the pod's pending update lowers it to. An image changes in place, and keeps the limit.
fn next_limit(draft: &Draft<'_>, pod: &Pod) -> Option<u64> {
    lowered_limit(draft.cluster, pod)
        .filter(|_| draft.remedies(pod.member).update == Some(PodChange::Template))
}

/// The data may exceed the budget by an eighth.
fn data_bytes_max(limit_bytes: u64) -> u64 {
    memory_budget_bytes(Some(limit_bytes)) * 9 / 8
}

/// Returns `None` if the data exceeds even the largest budget.
fn limit_needed(data_bytes: u64) -> Option<u64> {
    if data_bytes > data_bytes_max(u64::MAX) {
        return None;
    }
    let mut limits = (1..).map(|steps| steps * LIMIT_STEP_BYTES);
    limits.find(|limit| data_bytes <= data_bytes_max(*limit))
}

/// Requests a snapshot before a restart with a lower limit, and returns true until it is taken. A member starts from its
/// last snapshot, which may hold more data than the store does now.
pub fn awaits_snapshot(draft: &mut Draft<'_>, pod: &Pod) -> bool {
    let (observed, member) = (draft.observed, pod.member);
    let (Some(leader), Some(operation)) = (draft.leader, draft.operation()) else {
        return false;
    };
    let operation = operation.id.clone();
    let wanted = Snapshot { operation, member };
    let is_needed = next_limit(draft, pod).is_some()
        && observed.capacity(leader.id).is_some()
        // A member that is down must not block the update that may fix it.
        && leader.is_alive(member)
        && observed.responses.snapshot.as_ref() != Some(&wanted);
    if is_needed {
        if observed.report_of(member).is_some() {
            draft.act(MemberAction::Snapshot(wanted));
        }
        draft.wait(Waiting::Snapshot(member));
    }
    is_needed
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_needed_is_the_lowest_that_fits() {
        let needed = |data_mib| limit_needed(data_mib * MIB).map(|bytes| bytes / MIB);
        assert_eq!(needed(144), Some(512));
        assert_eq!(needed(145), Some(576));
        assert_eq!(needed(7_100), Some(16_384));
        assert_eq!(needed(7_200), None);
    }
}
