//! Gathers the facts for the start `decision`, and carries it out. Nothing else begins a bootstrap, or lets an adoption
//! proceed.

mod decision;

use crds::job::{BootstrapStep, Job};
use crds::{BackupPolicy, MemberId};

pub use self::decision::Volumes;
use self::decision::{Bucket, Facts, Start, decide};
use super::{founders, leftovers};
use crate::actions::{DeleteReason, VolumeAction};
use crate::plan::draft::Draft;
use crate::plan::maintenance::{healing, objects};
use crate::plan::restore;
use crate::plan::roster::MemberRole;
use crate::plan::search::{self, Search};
use crate::plan::waiting::Waiting;
use crate::world::{StartMode, uid};

/// `members` own the volumes, or else has the first member of a new store. Returns whether the volumes may be adopted.
pub fn plan(
    draft: &mut Draft<'_>,
    cluster_id: &str,
    members: &[MemberId],
    volumes: Volumes,
) -> bool {
    let (policy, first) = (search::policy(draft), members[0]);
    if volumes == Volumes::New {
        // An adoption that has no volumes left.
        draft.finish();
        if policy.is_some() {
            objects::plan(draft, cluster_id);
            if !has_volume(draft, first) {
                return false;
            }
        }
    }
    let search = policy.map(|policy| Search::before_start(draft, policy, cluster_id, first));
    let claims = members
        .iter()
        .filter_map(|it| draft.observed.volume_of(*it));
    let facts = Facts {
        uid: uid(draft.cluster),
        cluster_id,
        claims: &Vec::from_iter(claims.map(|it| it.name.clone())),
        volumes,
        bucket: search.as_ref().map_or(Bucket::Ignored, |it| {
            it.found(draft).map_or(Bucket::Unsearched, Bucket::Found)
        }),
        may_recover: policy.is_some_and(BackupPolicy::restores_when_recreated),
    };
    let start = decide(facts);
    if !matches!(start, Start::Wait(_) | Start::Search) {
        draft.record_backup(|known| known.predecessors = None);
    }
    match (start, search) {
        (Start::Adopt, _) => return true,
        (Start::Empty, search) => start_empty(draft, cluster_id, members, volumes, search),
        (Start::Discard, _) => leftovers::discard(draft, members),
        (Start::Recover(predecessor), Some(search)) => {
            restore::recovery::begin(draft, search.policy, cluster_id, first, &predecessor);
        }
        (Start::Wait(waiting), search) => {
            draft.wait(waiting);
            search.inspect(|it| it.repeat(draft));
        }
        (Start::Search, Some(search)) => {
            let problem = search.send(draft);
            // While the search is repeated, the user still sees what the last one asked for.
            let last = search.recorded(draft).map(Bucket::Found);
            draft.wait(match last.map(|bucket| decide(Facts { bucket, ..facts })) {
                Some(Start::Wait(waiting)) => waiting,
                _ => Waiting::Search(problem),
            });
        }
        // Neither is decided without a bucket.
        (Start::Recover(_) | Start::Search, None) => {}
    }
    false
}

/// The first member searches the bucket, and needs a volume like any other.
fn has_volume(draft: &mut Draft<'_>, first: MemberId) -> bool {
    let Some(volume) = draft.observed.volume_of(first) else {
        draft.act(VolumeAction::Create(first));
        draft.wait(Waiting::Search(None));
        return false;
    };
    let is_usable = volume.capacity_bytes.is_some() || founders::matches_spec(draft, volume);
    if !is_usable {
        draft.act(VolumeAction::DeleteUnused(volume.seen()));
        draft.delete_pod(first, DeleteReason::Cancelled);
    }
    is_usable
}

fn start_empty(
    draft: &mut Draft<'_>,
    cluster_id: &str,
    members: &[MemberId],
    volumes: Volumes,
    search: Option<Search<'_>>,
) {
    let first = members[0];
    if let Some(search) = search {
        // The volume may pin this member to a node, so it is scheduled before another founder can take that node.
        let pod = draft.observed.present_pod(first);
        if volumes == Volumes::New
            && !pod.is_some_and(|pod| pod.start == StartMode::Serve && pod.node.is_some())
        {
            healing::start(draft, first, StartMode::Serve, MemberRole::Voter);
            return draft.wait(Waiting::Reports(vec![first]));
        }
        search.record_no_conflict(draft);
    }
    let founders = match volumes {
        Volumes::New => (first.0..).take(draft.replicas()).map(MemberId).collect(),
        _ => members.to_vec(),
    };
    draft.begin(Job::Bootstrap(BootstrapStep::Format(founders.clone())));
    draft.set_identity(cluster_id, founders, false);
}
