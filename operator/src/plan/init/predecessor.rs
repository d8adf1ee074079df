//! `whenRecreated: Restore`: before a new store starts, its first member searches the bucket from a blank volume. The
//! store then starts empty, or as a standby that recovers the predecessor.

use crds::destination::Lineage;
use crds::predecessor::Predecessor;
use crds::{BackupPolicy, MemberId};
use jiff::SignedDuration;

use crate::actions::{BackupAction, DeleteReason, VolumeAction};
use crate::plan::backups::conflict;
use crate::plan::draft::Draft;
use crate::plan::init::founders;
use crate::plan::maintenance::{healing, objects};
use crate::plan::restore;
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::world::backups::{Call, Reply, Subject, latest};
use crate::world::{BackupAccess, Pod, StartMode, digest};

/// There is no backoff, because the store is down meanwhile.
const RETRY_AFTER: SignedDuration = SignedDuration::from_secs(10);

/// Returns true once the store may start empty.
pub fn may_start_empty(draft: &mut Draft<'_>, cluster_id: &str, first: MemberId) -> bool {
    let policy = draft.cluster.spec.backup.as_ref();
    let Some(policy) = policy.filter(|it| it.restores_when_recreated()) else {
        return true;
    };
    objects::plan(draft, cluster_id);
    let Some(volume) = draft.observed.volume_of(first) else {
        draft.act(VolumeAction::Create(first));
        draft.wait(Waiting::Search(None));
        return false;
    };
    if volume.capacity_bytes.is_none() && !founders::matches_spec(draft, volume) {
        draft.act(VolumeAction::DeleteUnused(volume.seen()));
        draft.delete_pod(first, DeleteReason::Cancelled);
        return false;
    }
    let lineage = Lineage {
        cluster_id: cluster_id.to_owned(),
        incarnation: first.incarnation(),
    };
    let settings = conflict::settings(policy, &lineage);
    // A result from another volume may come from a member with data, which leaves its own store out.
    let subject = Subject::Predecessors(digest(&(&settings, &volume.uid)));
    match search(draft, policy, Call::first(subject, first)) {
        None => {}
        Some([]) => {
            // The volume may pin this member to a node, so it is scheduled before another founder can take that node.
            let pod = draft.observed.present_pod(first);
            if pod.is_some_and(|pod| pod.start == StartMode::Serve && pod.node.is_some()) {
                conflict::record(draft, settings, draft.now, &[]);
                return true;
            }
            healing::start(draft, first, StartMode::Serve, MemberRole::Voter);
            draft.wait(Waiting::Reports(vec![first]));
        }
        Some([own]) if own.cluster_id == cluster_id => {
            draft.wait(Waiting::OwnPredecessor(volume.name.clone()))
        }
        Some([only]) => {
            restore::recovery::begin(draft, policy, cluster_id, first, &only.cluster_id)
        }
        Some(several) => draft.wait(Waiting::Predecessors(several.to_vec())),
    }
    false
}

/// Returns whether the member can search. After a lost status, its pod may be in any mode.
fn start_member(draft: &mut Draft<'_>, policy: &BackupPolicy, member: MemberId) -> bool {
    let (observed, wanted) = (draft.observed, BackupAccess::of(&policy.destination));
    let pod = observed.pod_of(member);
    if pod.is_some_and(|pod| !pod.backup_access.suffices(&wanted)) {
        draft.delete_pod(member, DeleteReason::Cancelled);
        return false;
    }
    healing::start(draft, member, StartMode::Inspect, MemberRole::Joining);
    pod.is_some_and(Pod::is_up) && observed.report_of(member).is_some()
}

/// Sends the request until it succeeds, and then returns its result.
fn search<'a>(
    draft: &mut Draft<'a>,
    policy: &BackupPolicy,
    call: Call,
) -> Option<&'a [Predecessor]> {
    let request = latest(&draft.requests().search, &call.subject);
    let (is_due, problem) = match request.map(|it| &it.reply) {
        None => (true, None),
        Some(Reply::Pending) => (false, None),
        Some(Reply::Failed(failure)) => (
            draft.is_due_at(failure.at + RETRY_AFTER),
            Some(failure.message.clone()),
        ),
        Some(Reply::Received(found)) => return Some(found),
    };
    if start_member(draft, policy, call.member) && is_due {
        draft.act(BackupAction::FindPredecessors(call));
    }
    draft.wait(Waiting::Search(problem));
    None
}
