//! Tells the store who may do what, when the spec, the issuer of tokens or its keys differ from what it was told.
//!
//! A store that begins gets the rules before it is initialized, and serves nobody until they count. If the spec has no
//! rules, only a store that may have some is told so.
//!
//! Containers beside members get their token with a pod. Until each of them has one, the store keeps its last rules.

use crds::conditions::get;
use crds::{ConditionType, MemberId};
use jiff::SignedDuration;

use crate::actions::MemberAction;
use crate::jobs::draft::Draft;
use crate::jobs::reports::Ruled;
use crate::world::{
    App, ClientSecret, Leader, Pod, PodPhase, Signer, audiences, digest, unknown_keys,
};

/// The first feature level at which a store has rules of access.
const LEVEL: u32 = 5;
/// Pause before a missing Secret is read again, because no event tells that it is there.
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

/// Tells founders the rules, so that their store begins with them.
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
        // The condition stays as it was until the store has answered.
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

/// Returns the members beside which containers have no token that the rules admit. The pod of a member that was replaced
/// may stay on a lost node for ever, so it does not count.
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
    // A restored store lets nobody in if its backup had rules.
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
    // No event reports the answer.
    draft.wake_at(draft.now);
}

fn is_told(draft: &Draft<'_>) -> bool {
    let told = draft.observed.answers.told_rules.as_ref();
    told.is_some_and(|told| {
        told.incarnation == draft.identity.incarnation && told.rules == wanted(draft)
    })
}

/// Returns a hash of everything that the store is told. None: it is open.
fn wanted(draft: &Draft<'_>) -> Option<String> {
    let access = draft.cluster.spec.access.as_ref()?;
    let issuer = draft.observed.signer.issuer();
    Some(digest(&(access, issuer.map(|it| (&it.url, &it.keys)))))
}
