//! `whenRecreated`: has a member search the bucket before its store starts.

use crds::destination::Lineage;
use crds::predecessor::Predecessor;
use crds::{BackupPolicy, MemberId};
use jiff::SignedDuration;

use crate::actions::{BackupAction, DeleteReason};
use crate::plan::backups::conflict;
use crate::plan::draft::Draft;
use crate::plan::maintenance::healing;
use crate::plan::roster::MemberRole;
use crate::plan::waiting::Waiting;
use crate::world::backups::{Call, Found, Reply, Request, Subject, latest};
use crate::world::{BackupAccess, Pod, StartMode, digest};

/// There is no backoff, because the store is down meanwhile.
const RETRY_AFTER: SignedDuration = SignedDuration::from_secs(10);
/// The user may repair the bucket, which no watch reports.
const REPEAT_AFTER: SignedDuration = SignedDuration::from_mins(1);

pub fn policy<'a>(draft: &Draft<'a>) -> Option<&'a BackupPolicy> {
    draft
        .cluster
        .spec
        .backup
        .as_ref()
        .filter(|it| it.searches_before_start())
}

/// Writes the record of a store that is about to serve, so that its loss is noticed even before its first backup.
/// Returns true once that is done, or if the spec does not ask for it.
pub fn record_store(draft: &mut Draft<'_>, founder: MemberId) -> bool {
    let policy = policy(draft).filter(|it| it.restores_when_recreated());
    let Some(policy) = policy.filter(|_| !draft.is_initializing()) else {
        return true;
    };
    let search = Search::new(
        draft,
        policy,
        &draft.identity.cluster_id,
        founder,
        Subject::Record,
    );
    let is_done = search.found(draft).is_some();
    if !is_done {
        let problem = search.send(draft);
        draft.wait(Waiting::Search(problem));
    }
    is_done
}

pub struct Search<'a> {
    pub policy: &'a BackupPolicy,
    call: Call,
    /// A hash of what the result depends on, as a running store computes it.
    settings: String,
    /// The same with the volume. A result from another one may come from a member with data, which leaves its own store
    /// out.
    key: String,
}

impl<'a> Search<'a> {
    pub fn before_start(
        draft: &Draft<'a>,
        policy: &'a BackupPolicy,
        cluster_id: &str,
        member: MemberId,
    ) -> Self {
        Self::new(draft, policy, cluster_id, member, Subject::Predecessors)
    }

    fn new(
        draft: &Draft<'a>,
        policy: &'a BackupPolicy,
        cluster_id: &str,
        member: MemberId,
        subject: fn(String) -> Subject,
    ) -> Self {
        let lineage = Lineage {
            cluster_id: cluster_id.to_owned(),
            incarnation: member.incarnation(),
        };
        let settings = conflict::settings(policy, &lineage);
        let key = digest(&(
            &settings,
            draft.observed.volume_of(member).map(|it| &it.uid),
        ));
        Self {
            policy,
            call: Call::first(subject(key.clone()), member),
            settings,
            key,
        }
    }

    fn request(&self, draft: &Draft<'a>) -> Option<&'a Request<Found>> {
        latest(&draft.requests().search, &self.call.subject)
    }

    pub fn found(&self, draft: &Draft<'a>) -> Option<&'a [Predecessor]> {
        Some(&self.request(draft)?.reported()?.predecessors)
    }

    /// Returns what `repeat` has recorded.
    pub fn recorded(&self, draft: &Draft<'a>) -> Option<&'a [Predecessor]> {
        let known = draft.recorded.backup.as_ref()?.predecessors.as_ref()?;
        (known.settings == self.key).then_some(&known.found)
    }

    /// Sends the request if it is due. Returns why the last one failed.
    pub fn send(&self, draft: &mut Draft<'a>) -> Option<String> {
        let (is_due, problem) = match self.request(draft).map(|it| (it.sent_at, &it.reply)) {
            None => (true, None),
            Some((_, Reply::Pending)) => (false, None),
            Some((_, Reply::Failed(failure))) => (
                draft.is_due_at(failure.at + RETRY_AFTER),
                Some(failure.message.clone()),
            ),
            Some((sent_at, Reply::Received(_))) => (draft.is_due_at(sent_at + REPEAT_AFTER), None),
        };
        if start_member(draft, self.policy, self.call.member) && is_due {
            draft.act(BackupAction::FindPredecessors(self.call.clone()));
        }
        problem
    }

    /// Records a result that keeps the store from starting, and searches again now and then.
    pub fn repeat(&self, draft: &mut Draft<'a>) {
        if let Some((request, found)) = self.request(draft).zip(self.found(draft)) {
            let known = draft
                .plan
                .backup()
                .predecessors
                .filter(|it| it.settings == self.key);
            if known.is_none_or(|it| conflict::is_outdated(&it, request.sent_at, found)) {
                conflict::record(draft, self.key.clone(), request.sent_at, found);
            }
        }
        self.send(draft);
    }

    pub fn record_no_conflict(self, draft: &mut Draft<'_>) {
        conflict::record(draft, self.settings, draft.now, &[]);
    }
}

/// Returns whether the member can search. After a lost status, its pod may be in any mode.
fn start_member(draft: &mut Draft<'_>, policy: &BackupPolicy, member: MemberId) -> bool {
    let (observed, wanted) = (draft.observed, BackupAccess::of(&policy.destination));
    let pod = observed.pod_of(member);
    if pod.is_some_and(|pod| !pod.backup_access.suffices(&wanted)) {
        draft.delete_pod(member, DeleteReason::Cancelled);
        return false;
    }
    // An operation keeps its own pods running.
    if draft.job().is_none() {
        healing::start(draft, member, StartMode::Inspect, MemberRole::Joining);
    }
    pod.is_some_and(Pod::is_up) && observed.report_of(member).is_some()
}
