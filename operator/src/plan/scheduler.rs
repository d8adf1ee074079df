//! Orders the operations that disrupt members. At most one runs at a time.

use super::draft::Draft;
use super::replace::{self, Cause};
use super::{membership, rollout, scale};

/// Starts or ends an operation. Runs before the phases that read the roster, so that they see the one that status
/// records.
pub fn plan(draft: &mut Draft<'_>) {
    // A rolling update yields between two members: new ones get the current spec, removed ones need no update, and a
    // lost one would block it.
    if draft.operation().is_none() || rollout::may_yield(draft) {
        let rollout = draft.plan.progress.operation.take();
        change_members(draft);
        let operation = &mut draft.plan.progress.operation;
        *operation = operation.take().or(rollout);
    } else {
        membership::review(draft);
    }
    rollout::plan(draft);
    replace::begin(draft, Cause::Spread);
}

fn change_members(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving().filter(|_| !draft.is_changing()) else {
        return;
    };
    // A scale-in removes lost members first. A scale-out waits for their replacement, because it may get stuck.
    let (replicas, voters) = (draft.replicas(), leader.voters().len());
    if replicas < voters || replicas > voters && !replace::is_due(draft, &leader) {
        return scale::begin(draft, &leader);
    }
    for cause in [Cause::Loss, Cause::Placement, Cause::Growth] {
        replace::begin(draft, cause);
    }
}
