//! Manages the status streams to members, and waits for their first reports after this process becomes leader.

use crds::ConditionType;
use crds::conditions::is_true;

use crate::actions::CertificateAction;
use crate::apply::{Scope, apply};
use crate::clients::comparisons::Subject;
use crate::clients::streams;
use crate::world::{identity, recorded};

/// Returns true while the reconcile must wait. A new operator leader has no reports yet and would mistake that for
/// quorum loss. So it opens the streams and waits until the Raft leader has reported, or every member has reported or
/// failed to connect. `was_opening` must be read before `observed` is built, because `observed` lacks any later
/// reports.
pub async fn must_wait(scope: &Scope<'_>, was_opening: bool) -> bool {
    let (cluster, status) = (scope.cluster, recorded(scope.cluster));
    let is_initialized = identity(cluster).is_some_and(|identity| identity.initialized);
    // A cluster that is being deleted gets no new objects, not even the certificate that the streams need.
    let is_terminating = cluster.metadata.deletion_timestamp.is_some();
    if !is_initialized || is_terminating || scope.memory(|memory| memory.has_first_reports) {
        return false;
    }
    let lacks_certificate = scope.memory(|memory| memory.tls.is_none());
    if cluster.spec.paused {
        // A paused cluster gets no writes, so the certificate for the streams cannot be issued. Leave its status
        // unchanged.
        return lacks_certificate && is_true(&status.conditions, ConditionType::Paused);
    }
    if lacks_certificate {
        // The plan repeats this action and reports any error.
        let _ = apply(scope, &[CertificateAction::EnsureAuthority.into()]).await;
    }
    sync_streams(scope);
    let is_opening = was_opening || scope.ctx.members.is_opening(&scope.key());
    let has_first_reports = scope.observed.leader(status).is_some() || !is_opening;
    scope.memory(|memory| memory.has_first_reports = has_first_reports);
    !has_first_reports
}

/// Opens and closes status streams so that exactly the wanted members are watched, and selects those to compare.
pub fn sync_streams(scope: &Scope<'_>) {
    if let Some(tls) = scope.memory(|memory| memory.tls.clone()) {
        let present = Vec::from_iter(scope.observed.pods.values().map(|pod| pod.member));
        let (key, wanted) = (scope.key(), streams::wanted(scope.observed, scope.cluster));
        scope.ctx.members.watch(&key, &tls, wanted, &present);
        let targets = streams::compared(scope.observed, scope.cluster);
        let membership = recorded(scope.cluster).membership.as_ref();
        let subject =
            membership.filter(|it| it.members().len() > 1 && !scope.cluster.spec.hibernated);
        let subject = subject.map(|membership| Subject {
            tls,
            targets,
            voters: membership.voters.clone(),
        });
        scope
            .ctx
            .comparisons
            .compare(&key, &scope.ctx.members, subject);
    }
}
