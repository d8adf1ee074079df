//! Sends the access rules to the store whenever the spec, the token issuer or its keys change.
//!
//! A new store gets its rules before initialization and serves nobody until they apply. Without `spec.access`,
//! authorization is explicitly disabled only on a store that may have rules.
//!
//! In sidecar mode, app containers get their token only with a new pod. The store keeps its previous rules until all
//! have one.

use crds::access::{Access, AccessRule, Permission};
use crds::conditions::get;
use crds::{ConditionType, MemberId};
use jiff::SignedDuration;
use taskstore_proto::level::Feature;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::reports::AccessState;
use crate::world::{
    App, AppPods, IssuerState, Leader, Pod, PodPhase, SecretState, audiences, digest, unknown_keys,
};

/// Poll interval for a missing Secret, because Secrets are not watched.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(20);

pub fn plan(draft: &mut Draft<'_>) {
    let Some(leader) = draft.serving() else {
        return;
    };
    draft.plan.access_state = match draft.cluster.spec.access.is_some() {
        true => enforce(draft, &leader),
        false => disable(draft, &leader),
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

fn enforce(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<AccessState> {
    let observed = draft.observed;
    if let Some(next) = observed.issuer.next(unknown_keys(&observed.members)) {
        draft.wake_at(next);
    }
    let (level, needed) = (leader.raft.feature_level, Feature::Authorization.level());
    if level < needed {
        return Some(AccessState::TooEarly { level, needed });
    }
    if let Some((feature, fields)) = draft.cluster.spec.access.as_ref().and_then(newest_feature)
        && !level.has(feature)
    {
        let needed = feature.level();
        return Some(AccessState::NeedsLevel {
            fields,
            level,
            needed,
        });
    }
    let waits_for = without_token(draft, leader);
    if !waits_for.is_empty() {
        return Some(AccessState::WaitForPods(waits_for));
    }
    let lacks_token = match &observed.app_pods {
        AppPods::Present(deployment) => deployment.lacks_token(&audiences(draft.cluster)),
        AppPods::Unreadable(_) => true,
        AppPods::Absent | AppPods::Foreign | AppPods::Forbidden(_) => false,
    };
    if lacks_token {
        return Some(AccessState::WaitForAppPods);
    }
    if !is_applied(draft) {
        send(draft, leader.id);
        // Leave the condition unchanged until the store responds.
        return None;
    }
    let applied = observed.responses.applied_rules.as_ref();
    if let Some(message) = applied.and_then(|applied| applied.rejected.clone()) {
        return Some(AccessState::Rejected(message));
    }
    match &observed.credentials.tokens {
        None | Some((_, SecretState::Valid)) => {}
        Some((name, state)) => {
            draft.wake_at(draft.now + POLL_INTERVAL);
            return Some(AccessState::Tokens(name.clone(), state.clone()));
        }
    }
    Some(match &observed.issuer {
        IssuerState::Failed { why, .. } => AccessState::KeysUnread(why.clone()),
        IssuerState::Known { .. } | IssuerState::NotFetched => AccessState::Applied,
    })
}

/// Returns the newest feature that the spec uses, and its fields. An older member would silently ignore them.
fn newest_feature(access: &Access) -> Option<(Feature, &'static str)> {
    let is_new = |rule: &AccessRule| {
        rule.may.contains(&Permission::Monitor)
            || rule.namespaces.iter().any(|it| it.ends_with('*'))
    };
    match &access.oidc {
        Some(oidc) if !oidc.extra_audiences.is_empty() => {
            Some((Feature::ExtraAudiences, "oidc.extraAudiences"))
        }
        None if !access.rules.iter().any(is_new) => None,
        _ => Some((
            Feature::ExtendedAccess,
            "oidc, Monitor and namespace patterns",
        )),
    }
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

fn disable(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<AccessState> {
    let had_rules = get(&draft.recorded.conditions, ConditionType::AccessReady).is_some();
    // A restored store denies all access if its backup had rules.
    let may_have_rules = had_rules || draft.plan.progress.restored.is_some();
    if may_have_rules && leader.raft.feature_level.has(Feature::Authorization) && !is_applied(draft)
    {
        send(draft, leader.id);
        return None;
    }
    Some(AccessState::Open)
}

fn send(draft: &mut Draft<'_>, member: MemberId) {
    let rules = wanted(draft);
    draft.act(MemberAction::SetAccess { member, rules });
    // No watch reports the response.
    draft.wake_at(draft.now);
}

fn is_applied(draft: &Draft<'_>) -> bool {
    let applied = draft.observed.responses.applied_rules.as_ref();
    applied.is_some_and(|applied| {
        applied.incarnation == draft.identity.incarnation && applied.rules == wanted(draft)
    })
}

/// Returns a hash of the rules and the issuer. `None` disables authorization.
fn wanted(draft: &Draft<'_>) -> Option<String> {
    let access = draft.cluster.spec.access.as_ref()?;
    let issuer = draft.observed.issuer.issuer();
    Some(digest(&(access, issuer.map(|it| (&it.url, &it.keys)))))
}
