//! Reconciles one cluster: admission → observe → wait for first reports → plan → apply → write status.
//!
//! Between reconciles the operator keeps only what it can read again. Anything that the next operator must know is
//! written to status before any action is taken (`Plan::must_record`).

use std::sync::Arc;
use std::time::{Duration, Instant};

use crds::validate::obstacles;
use crds::{TaskStoreCluster, TaskStoreClusterSpec, Violation};
use jiff::Timestamp;
use kube::runtime::controller::Action as Requeue;

use crate::admission::{accepted, dry_run};
use crate::apply::status::{is_overtaken, write_status};
use crate::apply::{Scope, apply};
use crate::context::Context;
use crate::error::{Error, Result, kubernetes};
use crate::first_reports::{listen, listens_first};
use crate::observe::{Caches, observe};
use crate::plan::plan;
use crate::status;
use crate::world::{Observed, Reading, is_looked_after, key};

const PASS_TIMEOUT: Duration = Duration::from_secs(30);
/// Requeue delay after a conflict. The watch event for the newer version usually arrives first.
const STALE_RETRY: Duration = Duration::from_millis(300);
/// Retry interval for a rejected spec. No watch reports that the cause, such as a missing ServiceAccount, is fixed.
const PROOF_RETRY: Duration = Duration::from_secs(10);

pub async fn reconcile(
    cluster: Arc<TaskStoreCluster>,
    ctx: Arc<Context>,
    caches: Caches,
) -> Result<Requeue> {
    if !ctx.leads() {
        return Ok(Requeue::await_change());
    }
    let started = Instant::now();
    let outcome = tokio::time::timeout(PASS_TIMEOUT, pass(&cluster, &ctx, &caches))
        .await
        .unwrap_or(Err(Error::TimedOut { doing: "reconcile" }));
    let word = outcome.as_ref().map_or_else(Error::kind, |_| "ok");
    ctx.metrics.reconciled(word, started.elapsed());
    match outcome {
        Ok(wake) => Ok(wake),
        Err(Error::Stale { .. } | Error::Earlier { .. }) => Ok(Requeue::requeue(STALE_RETRY)),
        Err(error) if error.says_namespace_ends() => {
            ctx.held(&key(&cluster), |held| held.namespace_ends = true);
            Ok(Requeue::await_change())
        }
        Err(error) => Err(error),
    }
}

async fn pass(stored: &TaskStoreCluster, ctx: &Context, caches: &Caches) -> Result<Requeue> {
    let now = Timestamp::now();
    if is_overtaken(ctx, stored) {
        return Ok(Requeue::requeue(STALE_RETRY));
    }
    if ctx.renew(stored) {
        return Ok(Requeue::await_change());
    }
    let (spec, refused) = followed(ctx, stored).await?;
    let Some(spec) = spec else {
        write_status(ctx, stored, status::invalid(stored, &refused, now)).await?;
        return Ok(Requeue::requeue(PROOF_RETRY));
    };
    let cluster = &TaskStoreCluster {
        spec,
        ..stored.clone()
    };
    let was_opening = ctx.members.is_opening(&key(cluster));
    let mut observed = look(ctx, caches, cluster).await?;
    observed.refused_spec = refused;
    let scope = &Scope::new(ctx, cluster, &observed);
    if listens_first(scope, was_opening).await {
        return Ok(Requeue::await_change());
    }

    let plan = plan(cluster, &observed, now);
    let mut done = Ok(());
    if !plan.must_record(cluster) {
        done = apply(scope, &plan.actions).await;
        note_reading(scope, done.as_ref().err(), now).await?;
    }
    listen(scope);
    let next = status::next(cluster, &observed, &plan, done.as_ref().err(), now);
    write_status(ctx, stored, next).await?;
    done.map(|()| wake(scope, plan.wake_at, now))
}

/// Combines the caches with this process's in-memory state.
async fn look(ctx: &Context, caches: &Caches, cluster: &TaskStoreCluster) -> Result<Observed> {
    let key = &key(cluster);
    let known = Observed {
        credentials: ctx.held(key, |held| held.facts.clone()),
        answers: ctx.held(key, |held| held.answers.clone()),
        members: ctx.members.known(key),
        default_image: ctx.default_image.clone(),
        lives: ctx.lives,
        ..Observed::default()
    };
    let observed = observe(&ctx.client, caches, cluster, known).await;
    let mut observed = observed.map_err(kubernetes("observe"))?;
    observed.backups.orders = ctx.orders.known(key);
    if let Some(access) = &cluster.spec.access {
        // A leaked key was rotated, so the cached keys must be refreshed.
        let is_revoked = ctx.held(key, |held| held.revoked != access.revoked);
        let (client, members) = (&ctx.client, &observed.members);
        observed.signer = ctx.signer.known(client, members, is_revoked).await;
        ctx.held(key, |held| held.revoked.clone_from(&access.revoked));
    }
    ctx.held(key, |held| {
        let seen = &observed.credentials;
        held.facts.client_secret.clone_from(&seen.client_secret);
        held.facts.clients_ca.clone_from(&seen.clients_ca);
        held.facts.tokens.clone_from(&seen.tokens);
    });
    Ok(observed)
}

/// Records a complete read of the Secrets, and saves the spec as accepted.
async fn note_reading(scope: &Scope<'_>, failure: Option<&Error>, now: Timestamp) -> Result {
    let (cluster, observed) = (scope.cluster, scope.observed);
    if !observed.credentials.is_stale {
        return Ok(());
    }
    // A rejection can persist, but all other actions have run, so the read was still complete.
    if !failure.is_none_or(Error::is_refusal) {
        scope.held(|held| held.facts.read.iter_mut().for_each(Reading::void));
        return Ok(());
    }
    if failure.is_none() && observed.refused_spec.is_empty() && is_looked_after(cluster) {
        accepted::keep(scope).await?;
    }
    let (pods, published) = (observed.pods.values(), observed.published.as_ref());
    let read = Reading::of(cluster, pods, published, now);
    let read = read.following(observed.credentials.read.as_ref());
    scope.held(|held| held.facts.read = Some(read));
    Ok(())
}

/// Returns the spec to follow, and why that is not the cluster's own: the rules that it breaks, or the API server's
/// refusal of its pod. An accepted generation is not checked again.
async fn followed(
    ctx: &Context,
    cluster: &TaskStoreCluster,
) -> Result<(Option<TaskStoreClusterSpec>, Vec<Violation>)> {
    let (key, mut refused) = (&key(cluster), obstacles(cluster));
    let proven = ctx.held(key, |held| held.proven_generation);
    if refused.is_empty() && !dry_run::is_due(cluster, proven) {
        return Ok((Some(cluster.spec.clone()), refused));
    }
    let kept = accepted::find(&ctx.client, cluster).await?;
    if refused.is_empty() {
        let image = &ctx.default_image;
        refused.extend(dry_run::refused(&ctx.client, cluster, kept.as_ref(), image).await?);
    }
    if !refused.is_empty() {
        // A pause counts whatever else the spec says.
        let paused = cluster.spec.paused;
        let kept = kept.map(|kept| TaskStoreClusterSpec { paused, ..kept });
        return Ok((kept, refused));
    }
    let generation = cluster.metadata.generation;
    ctx.held(key, |held| held.proven_generation = generation);
    Ok((Some(cluster.spec.clone()), refused))
}

/// Requeues the cluster for the next time-based action.
fn wake(scope: &Scope<'_>, planned: Option<Timestamp>, now: Timestamp) -> Requeue {
    let read = scope.held(|held| held.facts.read.as_ref().map(Reading::next));
    let retry = now.checked_add(PROOF_RETRY).ok();
    let retry = retry.filter(|_| !scope.observed.refused_spec.is_empty());
    match [planned, read, retry].into_iter().flatten().min() {
        Some(at) => {
            let wait = Duration::try_from(at.duration_since(now)).unwrap_or(Duration::ZERO);
            // A timer that fires slightly early would start a reconcile with nothing to do.
            Requeue::requeue(wait.max(Duration::from_millis(50)))
        }
        None => Requeue::await_change(),
    }
}
