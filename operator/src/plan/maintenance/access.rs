//! Sends the access rules to the store whenever the spec, the token issuer or its keys change.
//!
//! A new store gets its rules before initialization and serves nobody until they apply. Without `spec.access`,
//! authorization is explicitly disabled only on a store that may have rules.
//!
//! In sidecar mode, app containers get their token only with a new pod. The store keeps its previous rules until all
//! have one.

use crds::conditions::get;
use crds::{ConditionType, MemberId};
use jiff::SignedDuration;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::reports::Ruled;
use crate::world::{
    App, ClientSecret, Leader, Pod, PodPhase, Signer, audiences, digest, unknown_keys,
};

/// The feature level that introduced access rules.
const LEVEL: u32 = 5;
/// Poll interval for a missing Secret, because Secrets are not watched.
const LOOK_AGAIN: SignedDuration = SignedDuration::from_secs(20);

pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving() else {
        return;
    };
    draft.plan.ruled = match draft.cluster.spec.access.is_some() {
        true => follow(draft, &leader),
        false => open(draft, &leader),
    };
}

/// Sends the rules to the founders, so that the store enforces them from the start.
pub fn begin(draft: &mut Draft<'_>, founders: &[MemberId]) {
    let rules = wanted(draft);
    for &member in founders.iter().filter(|_| rules.is_some()) {
        let rules = rules.clone();
        draft.act(MemberAction::SetAccess { member, rules });
    }
}

fn follow(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<Ruled> {
    let observed = draft.observed;
    if let Some(next) = observed.signer.next(unknown_keys(&observed.members)) {
        draft.wake_at(next);
    }
    let (level, needed) = (leader.raft.feature_level, LEVEL);
    if level < needed {
        return Some(Ruled::TooEarly { level, needed });
    }
    let waits_for = without_token(draft, leader);
    if !waits_for.is_empty() {
        return Some(Ruled::WaitForPods(waits_for));
    }
    if !is_told(draft) {
        tell(draft, leader.id);
        // Leave the condition unchanged until the store responds.
        return None;
    }
    let told = observed.answers.told_rules.as_ref();
    if let Some(words) = told.and_then(|told| told.refused.clone()) {
        return Some(Ruled::Refused(words));
    }
    match &observed.credentials.tokens {
        None | Some((_, ClientSecret::Good)) => {}
        Some((name, state)) => {
            draft.wake_at(draft.now + LOOK_AGAIN);
            return Some(Ruled::Tokens(name.clone(), state.clone()));
        }
    }
    Some(match &observed.signer {
        Signer::Unread { why, .. } => Ruled::KeysUnread(why.clone()),
        Signer::Known { .. } | Signer::NotAsked => Ruled::Counts,
    })
}

/// Returns the members whose app containers have no token with an accepted audience. Pods of removed members are
/// ignored, because they can stay on a lost node forever.
fn without_token(draft: &Draft<'_>, leader: &Leader<'_>) -> Vec<MemberId> {
    let audiences = audiences(draft.cluster);
    let lacks = |app: &App| {
        let audience = app.audience.as_ref();
        audience.is_none_or(|audience| !audiences.contains(audience))
    };
    let counts =
        |pod: &&Pod| pod.phase != PodPhase::Ended && leader.raft.membership.contains(pod.member);
    let pods = draft.observed.pods.values().filter(counts);
    let pods = pods.filter(|pod| pod.app.as_ref().is_some_and(lacks));
    pods.map(|pod| pod.member).collect()
}

fn open(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<Ruled> {
    let had_rules = get(&draft.recorded.conditions, ConditionType::AccessReady).is_some();
    // A restored store denies all access if its backup had rules.
    let may_have_rules = had_rules || draft.plan.progress.restored.is_some();
    if may_have_rules && leader.raft.feature_level >= LEVEL && !is_told(draft) {
        tell(draft, leader.id);
        return None;
    }
    Some(Ruled::Open)
}

fn tell(draft: &mut Draft<'_>, member: MemberId) {
    let rules = wanted(draft);
    draft.act(MemberAction::SetAccess { member, rules });
    // No watch reports the response.
    draft.wake_at(draft.now);
}

fn is_told(draft: &Draft<'_>) -> bool {
    let told = draft.observed.answers.told_rules.as_ref();
    told.is_some_and(|told| {
        told.incarnation == draft.identity.incarnation && told.rules == wanted(draft)
    })
}

/// Returns a hash of the rules and the issuer. `None` disables authorization.
fn wanted(draft: &Draft<'_>) -> Option<String> {
    let access = draft.cluster.spec.access.as_ref()?;
    let issuer = draft.observed.signer.issuer();
    Some(digest(&(access, issuer.map(|it| (&it.url, &it.keys)))))
}
