//! Sends the access rules to the store whenever the spec, the token issuer or its keys change.
//!
//! A new store gets its rules before initialization and serves nobody until they apply. A running store keeps its
//! previous rules until all pods suit the new ones: app containers in sidecar mode need a token, and members need the
//! default tokens. Authorization is disabled only once no member depends on it.

use crds::MemberId;
use crds::access::DefaultAccess;
use crds::names::credentials_secret;
use jiff::SignedDuration;
use taskstore_proto::level::Level;

use crate::actions::MemberAction;
use crate::plan::draft::Draft;
use crate::plan::reports::AccessState;
use crate::world::{
    App, AppPods, IssuerState, Leader, Pod, PodPhase, SecretState, access_rules, audiences,
    cluster_name, default_access, digest, level, unknown_keys,
};

/// Poll interval for a missing Secret, because Secrets are not watched.
const POLL_INTERVAL: SignedDuration = SignedDuration::from_secs(20);

pub fn plan(draft: &mut Draft<'_>) {
    let is_managed = |_: &Leader<'_>| !default_access::is_still_open(draft.cluster);
    let Some(leader) = draft.serving().filter(is_managed) else {
        return;
    };
    draft.plan.access_state = match default_access::has_rules(draft.cluster) {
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
    let level = leader.raft.feature_level;
    if level < Level::FIRST_HELD {
        return Some(AccessState::TooEarly(level));
    }
    let (audiences, default) = (
        audiences(draft.cluster),
        default_access::wanted(draft.cluster),
    );
    let lacks_token = |app: &App| {
        app.audience
            .as_ref()
            .is_none_or(|it| !audiences.contains(it))
    };
    let waits_for = members_with(draft, leader, |pod| {
        pod.app.as_ref().is_some_and(lacks_token)
            || (default == DefaultAccess::Namespace && !pod.access.has_default_tokens)
    });
    if !waits_for.is_empty() {
        return Some(AccessState::WaitForPods(waits_for));
    }
    let lacks_token = match &observed.app_pods {
        AppPods::Present(deployment) => deployment.lacks_token(&audiences),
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
    draft.plan.progress.default_access = Some(default);
    if level::access(draft.cluster, observed) != access_rules::of(draft.cluster, observed) {
        return Some(AccessState::Reduced(level));
    }
    if let Some(problem) = &observed.credentials.default_secret
        && default == DefaultAccess::Namespace
    {
        draft.wake_at(draft.now + POLL_INTERVAL);
        let name = credentials_secret(cluster_name(draft.cluster));
        return Some(AccessState::DefaultSecret(name, problem.clone()));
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

/// Returns the members whose pod matches. Pods of removed members are ignored, because they can stay on a lost node
/// forever.
fn members_with(
    draft: &Draft<'_>,
    leader: &Leader<'_>,
    matches: impl Fn(&Pod) -> bool,
) -> Vec<MemberId> {
    let counts =
        |pod: &&Pod| pod.phase != PodPhase::Ended && leader.raft.membership.contains(pod.member);
    let pods = draft.observed.pods.values().filter(counts);
    pods.filter(|pod| matches(pod))
        .map(|pod| pod.member)
        .collect()
}

fn disable(draft: &mut Draft<'_>, leader: &Leader<'_>) -> Option<AccessState> {
    let default = default_access::wanted(draft.cluster);
    let waits_for = members_with(draft, leader, |pod| {
        pod.access.requires_rules || (default != DefaultAccess::Open && !pod.access.has_clients_ca)
    });
    if !waits_for.is_empty() {
        return Some(AccessState::WaitForPods(waits_for));
    }
    // Recorded before the action, so that no new pod requires the rules that it removes.
    draft.plan.progress.default_access = Some(default);
    if leader.raft.feature_level >= Level::FIRST_HELD && !is_applied(draft) {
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
    let access = level::access(draft.cluster, draft.observed)?;
    let issuer = draft.observed.issuer.issuer();
    Some(digest(&(access, issuer.map(|it| (&it.url, &it.keys)))))
}
