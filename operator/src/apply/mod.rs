//! Executes a plan's actions in order and stops at the first failure, except for rejections of optional actions.
//! Adjacent actions of one kind run concurrently.
//!
//! Every write has a precondition: creates tolerate an existing object, patches carry the observed resourceVersion,
//! deletes carry a UID, and membership changes carry the membership's log ID and the term. The cluster object is also
//! rechecked before each group of actions, so an operator stops if it was superseded, suspended, or has missed a pause.
//!
//! Patches are merge patches with a `resourceVersion`. That works like a JSON patch with a test, without another
//! dependency.

pub mod accepted;
mod access;
mod app_pods;
mod backups;
mod certificates;
mod credentials;
mod members;
mod objects;
mod pods;
mod quotas;
mod scope;
pub mod status;
mod volumes;
pub(crate) mod writes;

use futures::future::join_all;
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use tracing::info;

use crate::actions::{Action, Recheck};
use crate::error::{Error, Result, kubernetes};
use crate::observe::objects as seen;
use crate::world::{Budget, Pod as SeenPod};

pub use scope::Scope;

pub async fn apply(scope: &Scope<'_>, actions: &[Action]) -> Result {
    let mut rejected = None;
    let info = |action: &Action| action.info(scope.names());
    for alike in actions.chunk_by(|one, other| info(one).kind == info(other).kind) {
        let context = "recheck cluster";
        scope.namespace.recheck(context, scope.cluster).await?;
        let done = join_all(alike.iter().map(|action| perform(scope, action)));
        for (action, done) in alike.iter().zip(done.await) {
            match done {
                Err(error) if error.is_rejection() && info(action).is_optional => {
                    rejected.get_or_insert(error);
                }
                done => done?,
            }
        }
    }
    rejected.map_or(Ok(()), Err)
}

async fn perform(scope: &Scope<'_>, action: &Action) -> Result {
    let info = action.info(scope.names());
    for fact in &info.rechecks {
        recheck(scope, fact).await?;
    }
    let outcome = match action {
        Action::Certificate(action) => certificates::act(scope, action).await,
        Action::Object(action) => objects::act(scope, action).await,
        Action::Volume(action) => volumes::act(scope, action).await,
        Action::Pod(action) => pods::act(scope, action).await,
        Action::Member(action) => members::act(scope, action).await,
        Action::Backup(action) => backups::act(scope, action).await,
        Action::AppPods(action) => app_pods::act(scope, action).await,
    };
    scope.ctx.metrics.action(info.kind, outcome.is_ok());
    if outcome.is_ok() && (info.emits_event || info.is_logged) {
        info!(namespace = scope.namespace.name, cluster = scope.name(), action = %info.message, "done");
    }
    if outcome.is_ok() && info.emits_event {
        scope.ctx.events.done(scope.cluster, info);
    }
    outcome
}

async fn recheck(scope: &Scope<'_>, fact: &Recheck) -> Result {
    match fact {
        Recheck::Volume(member, uid) => volumes::recheck(scope, *member, uid).await,
        Recheck::Voters(voters) => {
            check_budget(scope, |budget, pods| budget.allows(voters, pods)).await
        }
        Recheck::VoterDown(member, of) => {
            check_budget(scope, |budget, pods| budget.allows_down(*member, of, pods)).await
        }
        // Two incarnations must not run at once without the user's consent.
        Recheck::EarlierPodsGone { source, new } => {
            let context = "recheck pods";
            let accepted = &scope.cluster.spec.recovery.accept_unconfirmed;
            let mut earlier = pods(scope, context)
                .await?
                .into_iter()
                .map(|pod| pod.member);
            let is_left = earlier.any(|it| {
                it.incarnation() < new.incarnation() && (it == *source || !accepted.contains(&it))
            });
            (!is_left).then_some(()).ok_or(Error::Stale { context })
        }
    }
}

/// Voters may change or go down only while the PDB is closed. The cache cannot be trusted for this: the PDB may have
/// reopened, or a pod may have been recreated without its voter label.
async fn check_budget(
    scope: &Scope<'_>,
    allows: impl FnOnce(&Budget, &[SeenPod]) -> bool,
) -> Result {
    let context = "recheck PodDisruptionBudget";
    let name = crds::names::disruption_budget(scope.name());
    let budget = scope.namespace.get::<PodDisruptionBudget>(context, &name);
    let (budget, pods) = tokio::try_join!(budget, pods(scope, context))?;
    let is_allowed = budget.is_some_and(|found| {
        let is_any_fenced = scope.observed.is_any_fenced();
        allows(&seen::budget(&found, scope.cluster, is_any_fenced), &pods)
    });
    is_allowed.then_some(()).ok_or(Error::Stale { context })
}

async fn pods(scope: &Scope<'_>, context: &'static str) -> Result<Vec<SeenPod>> {
    let found = scope.namespace.listed::<Pod>(scope.name()).await;
    let found = found.map_err(kubernetes(context))?;
    let pods = found.iter().filter_map(|pod| seen::pod(pod, ""));
    Ok(pods.collect())
}
