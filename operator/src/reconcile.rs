//! Reconciles one cluster: admission → observe → wait for first reports → plan → apply → write status.
//!
//! Between reconciles the operator keeps only what it can read again. Anything that the next operator must know is
//! written to status before any action is taken (`Plan::must_record`).

use std::sync::Arc;
use std::time::Duration;

use crds::TaskStoreCluster;
use jiff::Timestamp;
use kube::runtime::controller::Action as Requeue;
use tokio::time::Instant;

use crate::actions::Action;
use crate::admission::admit;
use crate::apply::status::{is_cache_stale, write_status};
use crate::apply::{Scope, accepted, apply};
use crate::clock;
use crate::context::Context;
use crate::error::{Error, Result, kubernetes};
use crate::finalizer;
use crate::first_reports::{must_wait, sync_streams};
use crate::observe::{Caches, observe};
use crate::plan::reports::AppPodsState;
use crate::plan::{Plan, app_pods, plan};
use crate::restores::handover::hand_over;
use crate::status;
use crate::world::{Observed, SecretPoll, default_access, encryption, is_managed, key, recorded};

const RECONCILE_TIMEOUT: Duration = Duration::from_secs(30);
/// Requeue delay after a conflict. The watch event for the newer version usually arrives first.
const STALE_RETRY: Duration = Duration::from_millis(300);
/// Retry interval for a rejected spec. No watch reports that the cause, such as a missing ServiceAccount, is fixed.
const ADMISSION_RETRY: Duration = Duration::from_secs(10);

pub async fn reconcile(
    cluster: Arc<TaskStoreCluster>,
    ctx: Arc<Context>,
    caches: Caches,
) -> Result<Requeue> {
    if !ctx.leads() {
        return Ok(Requeue::await_change());
    }
    let started = Instant::now();
    let outcome = tokio::time::timeout(RECONCILE_TIMEOUT, run(&cluster, &ctx, &caches))
        .await
        .unwrap_or(Err(Error::TimedOut {
            context: "reconcile",
        }));
    let label = outcome.as_ref().map_or_else(Error::kind, |_| "ok");
    ctx.metrics.reconciled(label, started.elapsed());
    match outcome {
        Ok(requeue) => Ok(requeue),
        Err(Error::Stale { .. } | Error::Earlier { .. }) => Ok(Requeue::requeue(STALE_RETRY)),
        Err(error) if error.is_namespace_terminating() => {
            ctx.memory(&key(&cluster), |memory| {
                memory.is_namespace_terminating = true
            });
            Ok(Requeue::await_change())
        }
        Err(error) => Err(error),
    }
}

async fn run(stored: &TaskStoreCluster, ctx: &Context, caches: &Caches) -> Result<Requeue> {
    let now = clock::now();
    if is_cache_stale(ctx, stored) {
        return Ok(Requeue::requeue(STALE_RETRY));
    }
    let is_namespace_terminating = ctx.reset_if_recreated(stored);
    if let Some(requeue) = finalizer::reconcile(ctx, caches, stored, now).await? {
        return Ok(requeue);
    }
    if is_namespace_terminating {
        return Ok(Requeue::await_change());
    }
    if is_managed(stored) && hand_over(&ctx.client, stored).await {
        return Ok(Requeue::requeue(STALE_RETRY));
    }
    let (spec, rejected) = admit(ctx, stored).await?;
    let Some(mut spec) = spec else {
        write_status(ctx, stored, status::invalid(stored, &rejected, now)).await?;
        return Ok(Requeue::requeue(ADMISSION_RETRY));
    };
    encryption::inherit(&mut spec, recorded(stored));
    let cluster = &TaskStoreCluster {
        spec,
        ..stored.clone()
    };
    let was_opening = ctx.members.is_opening(&key(cluster));
    let mut observed = snapshot(ctx, caches, cluster).await?;
    observed.spec_violations = rejected;
    let scope = &Scope::new(ctx, cluster, &observed);
    if must_wait(scope, was_opening).await {
        return Ok(Requeue::await_change());
    }

    let mut plan = plan(cluster, &observed, now);
    let mut done = Ok(());
    if !plan.must_record(cluster) {
        done = execute(scope, &mut plan, now).await;
        record_secret_poll(scope, done.as_ref().err(), now).await?;
    }
    sync_streams(scope);
    let mut next = status::next(cluster, &observed, &plan, done.as_ref().err(), now);
    let old = recorded(stored);
    let held_until = scope.memory(|memory| memory.debounce.apply(old, &mut next, &observed, now));
    write_status(ctx, stored, next).await?;
    let wake_at = plan.wake_at.into_iter().chain(held_until).min();
    done.map(|()| requeue(scope, wake_at, now))
}

/// Applies the store's actions, and returns their result. The app pods' actions follow even after a failure, because
/// scaling down may free the quota that a member lacks. Their own failure is only reported, so it delays nothing.
async fn execute(scope: &Scope<'_>, plan: &mut Plan, now: Timestamp) -> Result {
    let is_of_store = |action: &Action| !matches!(action, Action::AppPods(_));
    let (store, app) = plan
        .actions
        .split_at(plan.actions.partition_point(is_of_store));
    let done = apply(scope, store).await;
    if let Err(error) = apply(scope, app).await {
        match error {
            Error::Stale { .. } => {}
            _ if error.is_rejection() => {
                plan.app_pods = Some(AppPodsState::Rejected(error.to_string()))
            }
            _ => plan.app_pods = Some(AppPodsState::Failed(error.to_string())),
        }
        let retry = now + app_pods::RETRY_INTERVAL;
        plan.wake_at = Some(plan.wake_at.map_or(retry, |at| at.min(retry)));
    }
    done
}

/// Combines the caches with this process's in-memory state.
async fn snapshot(ctx: &Context, caches: &Caches, cluster: &TaskStoreCluster) -> Result<Observed> {
    let key = &key(cluster);
    if cluster.spec.template.is_some() && ctx.memory(key, |memory| memory.templates.is_none()) {
        let templates = accepted::templates(&ctx.client, cluster).await?;
        ctx.memory(key, |memory| memory.templates = Some(templates));
    }
    let known = Observed {
        templates: ctx.memory(key, |memory| memory.templates.clone()),
        credentials: ctx.memory(key, |memory| memory.credentials.clone()),
        responses: ctx.memory(key, |memory| memory.responses.clone()),
        members: ctx.members.known(key),
        verdict: ctx.comparisons.verdict(key),
        default_image: ctx.default_image.clone(),
        lifetimes: ctx.lifetimes,
        cluster_domain: ctx.cluster_domain.clone(),
        ..Observed::default()
    };
    let observed = observe(&ctx.client, caches, cluster, known).await;
    let mut observed = observed.map_err(kubernetes("observe"))?;
    observed.infer_readiness(recorded(cluster));
    observed.backups.requests = ctx.backups.known(key);
    if default_access::names_service_account(cluster) {
        let revoked = cluster
            .spec
            .access
            .as_ref()
            .and_then(|it| it.revoked.clone());
        // A leaked key was rotated, so the cached keys must be refreshed.
        let is_revoked = ctx.memory(key, |memory| memory.revoked != revoked);
        let (client, members) = (&ctx.client, &observed.members);
        observed.issuer = ctx.issuer.known(client, members, is_revoked).await;
        ctx.memory(key, |memory| memory.revoked = revoked);
    }
    ctx.memory(key, |memory| {
        let (kept, seen) = (&mut memory.credentials, &observed.credentials);
        kept.client_secret.clone_from(&seen.client_secret);
        kept.clients_ca.clone_from(&seen.clients_ca);
        kept.tokens.clone_from(&seen.tokens);
    });
    Ok(observed)
}

/// Records a complete read of the Secrets, and saves the spec as accepted.
async fn record_secret_poll(scope: &Scope<'_>, failure: Option<&Error>, now: Timestamp) -> Result {
    let (cluster, observed) = (scope.cluster, scope.observed);
    if !observed.credentials.is_stale {
        return Ok(());
    }
    // A rejection can persist, but all other actions have run, so the read was still complete.
    if !failure.is_none_or(Error::is_rejection) {
        scope.memory(|memory| memory.credentials.read.as_mut().map(SecretPoll::invalidate));
        return Ok(());
    }
    if failure.is_none() && observed.spec_violations.is_empty() && is_managed(cluster) {
        accepted::keep(scope).await?;
    }
    let (pods, published) = (observed.pods.values(), observed.published.as_ref());
    let read = SecretPoll::of(cluster, pods, published, now);
    let read = read.following(observed.credentials.read.as_ref());
    scope.memory(|memory| memory.credentials.read = Some(read));
    Ok(())
}

/// Requeues the cluster for the next time-based action.
fn requeue(scope: &Scope<'_>, planned: Option<Timestamp>, now: Timestamp) -> Requeue {
    let read = scope.memory(|memory| memory.credentials.read.as_ref().map(SecretPoll::next));
    let retry = now.checked_add(ADMISSION_RETRY).ok();
    let retry = retry.filter(|_| !scope.observed.spec_violations.is_empty());
    match [planned, read, retry].into_iter().flatten().min() {
        Some(at) => {
            let wait = Duration::try_from(at.duration_since(now)).unwrap_or(Duration::ZERO);
            // A timer that fires slightly early would start a reconcile with nothing to do.
            Requeue::requeue(wait.max(Duration::from_millis(50)))
        }
        None => Requeue::await_change(),
    }
}
