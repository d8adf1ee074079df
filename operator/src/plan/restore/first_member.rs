//! Records the member that a new cluster is restored on.

use crds::MemberId;
use crds::job::{Job, RestoreStep, RestoreTarget};

use crate::plan::draft::Draft;
use crate::plan::recover::incarnation::record_incarnation;

/// Starts with the member `new`, which inherits the blank volume of `before`.
pub fn record(draft: &mut Draft<'_>, cluster_id: &str, new: MemberId, before: Option<MemberId>) {
    draft.begin(Job::Restore(RestoreStep::Fill(RestoreTarget {
        new,
        before,
    })));
    record_incarnation(draft, cluster_id, new);
}
