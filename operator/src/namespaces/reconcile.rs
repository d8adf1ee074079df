//! One reconcile of a TaskStoreNamespace.

use std::sync::Arc;
use std::time::Duration;

use crds::conditions::get;
use crds::{ConditionType, MemberId, Reason, TaskStoreNamespace, TaskStoreNamespaceStatus};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::ResourceExt;
use kube::runtime::controller::Action as Requeue;
use kube::runtime::reflector::Store;
use taskstore_wire::v1;
use tonic::Code;

use super::ca::{self, Secrets};
use super::clusters::Clusters;
use super::decide::{Cluster, Decision, cluster_of, decide, decide_deleted, not_granted};
use super::finalizer;
use super::inventory::{self, Goal};
use super::results::Results;
use super::status::{State, report};
use crate::clients::calls::with_timeout;
use crate::clients::objects::Namespace;
use crate::clock;
use crate::context::Context;
use crate::error::Result;

/// How often drift is corrected, at the latest.
const INTERVAL: Duration = Duration::from_mins(1);
/// While the store or the caches are unavailable.
const RETRY: Duration = Duration::from_secs(3);
/// Enough for the largest spec, whose items are applied one by one.
const CALL_TIMEOUT: Duration = Duration::from_mins(1);

pub struct Shared {
    pub ctx: Arc<Context>,
    pub clusters: Arc<Clusters>,
    /// The CA ConfigMaps of the resources.
    pub bundles: Store<ConfigMap>,
    pub secrets: Secrets,
}

pub async fn reconcile(resource: Arc<TaskStoreNamespace>, shared: Arc<Shared>) -> Result<Requeue> {
    let (ctx, key) = (&*shared.ctx, cluster_of(&resource));
    let is_deleted = resource.metadata.deletion_timestamp.is_some();
    if !ctx.leads() || is_deleted && !finalizer::is_set(&resource) {
        return Ok(Requeue::await_change());
    }
    if !shared.clusters.is_synced(&key) {
        return Ok(Requeue::requeue(RETRY));
    }
    let cluster = shared.clusters.cached(&key);
    let mut pass = Pass {
        ctx,
        status: resource.status.clone().unwrap_or_default(),
        resource: Arc::unwrap_or_clone(resource),
    };
    if is_deleted {
        return pass.finalize(cluster.as_deref()).await;
    }
    let is_needed = finalizer::is_needed(&pass.resource);
    finalizer::set(&ctx.client, &mut pass.resource, is_needed).await?;
    let mut ca_problem = None;
    let owned = cluster.as_ref().filter(|it| it.is_owned_by(&pass.resource));
    if let Some(ca) = owned.and_then(|it| it.ca.as_ref()) {
        let api = Namespace::of(&ctx.client, &pass.resource);
        match ca::publish(api, &pass.resource, ca, &shared.bundles, &shared.secrets).await {
            Ok(name) => pass.status.ca_config_map = name,
            Err(error) => match error.reason() {
                Some(reason) => ca_problem = Some((reason, error.to_string())),
                None => return Err(error),
            },
        }
    }
    let (state, goal) = match decide(&pass.resource, cluster.as_deref()) {
        Decision::Report(state) => (state, None),
        Decision::Send(goal, leader) => (pass.pursue(&goal, leader).await?, Some(goal)),
    };
    let wait = match state {
        State::Unavailable(_) => RETRY,
        // The jitter spreads the resources of one cluster.
        _ => INTERVAL.mul_f64(1.0 - fastrand::f64() / 4.0),
    };
    let state = match goal {
        Some(Goal::Pause) => not_granted(&pass.resource),
        _ => state,
    };
    let generation = pass.resource.metadata.generation;
    report(
        &mut pass.status,
        state,
        ca_problem,
        generation,
        clock::now(),
    );
    let stalled = |status: &TaskStoreNamespaceStatus| {
        get(&status.conditions, ConditionType::Stalled).cloned()
    };
    let before = pass.resource.status.as_ref().and_then(stalled);
    pass.save().await?;
    if let Some(now) =
        stalled(&pass.status).filter(|now| before.is_none_or(|it| it.reason != now.reason))
    {
        ctx.events.warn(&pass.resource, &now.reason, now.message);
    }
    Ok(Requeue::requeue(wait))
}

struct Pass<'a> {
    ctx: &'a Context,
    /// As the API server has it.
    resource: TaskStoreNamespace,
    status: TaskStoreNamespaceStatus,
}

impl Pass<'_> {
    async fn finalize(mut self, cluster: Option<&Cluster>) -> Result<Requeue> {
        let state = match decide_deleted(&self.resource, cluster) {
            None => State::Applied,
            Some(Decision::Report(state)) => state,
            Some(Decision::Send(goal, leader)) => self.pursue(&goal, leader).await?,
        };
        if let State::Applied | State::Suspended(..) = state {
            finalizer::set(&self.ctx.client, &mut self.resource, false).await?;
            return Ok(Requeue::await_change());
        }
        let generation = self.resource.metadata.generation;
        report(&mut self.status, state, None, generation, clock::now());
        self.save().await?;
        Ok(Requeue::requeue(RETRY))
    }

    async fn pursue(&mut self, goal: &Goal, leader: Option<MemberId>) -> Result<State> {
        let items = inventory::items(&self.resource.spec, &self.status, goal);
        let mut results = match self.send(leader, &items, true).await {
            Ok(results) => results,
            Err(state) => return Ok(state),
        };
        if !results.is_rejected && !results.changed.is_empty() {
            let changing = Vec::from_iter(results.changed.iter().map(|(name, _)| name.as_str()));
            inventory::begin(&self.resource.spec, &mut self.status, goal, &changing);
            self.save().await?;
            results = match self.send(leader, &items, false).await {
                Ok(results) => results,
                Err(state) => return Ok(state),
            };
            let changes = Vec::from_iter(results.changed.iter().map(|(_, text)| text.as_str()));
            if !changes.is_empty() {
                self.ctx.events.applied(&self.resource, changes.join("; "));
            }
        }
        if results.is_rejected {
            return Ok(State::Rejected(results.errors));
        }
        inventory::finish(&self.resource.spec, &mut self.status, goal, &results.errors);
        self.status.paused_schedules = results.paused;
        Ok(match results.errors.is_empty() {
            true => State::Applied,
            false => State::ItemsWaiting(results.errors),
        })
    }

    async fn send(
        &self,
        leader: Option<MemberId>,
        items: &[v1::DeclaredItem],
        dry_run: bool,
    ) -> Result<Results, State> {
        let (key, name) = (cluster_of(&self.resource), self.resource.name_any());
        let store = format!("TaskStoreCluster {}/{}", key.0, key.1);
        let unavailable = || State::Unavailable(format!("waiting for the leader of {store}"));
        let client = leader.and_then(|it| self.ctx.members.client(&key, it));
        let mut client = client.ok_or_else(unavailable)?;
        let request = v1::ApplyNamespaceRequest {
            caller: format!(
                "TaskStoreNamespace {}/{name}",
                self.resource.namespace().unwrap_or_default()
            ),
            namespace: name,
            items: items.to_vec(),
            dry_run,
        };
        let sent = with_timeout(CALL_TIMEOUT, client.apply_namespace(request)).await;
        let results = sent.map_err(|status| match status.code() {
            Code::FailedPrecondition => {
                State::Suspended(Reason::ServedElsewhere, status.message().to_owned())
            }
            _ => unavailable(),
        });
        Ok(Results::of(items, results?.into_inner().items))
    }

    /// Writes the status if it differs. Fails if the resource has changed.
    async fn save(&mut self) -> Result {
        if self.resource.status.as_ref() != Some(&self.status) {
            self.resource.status = Some(self.status.clone());
            let api = Namespace::of(&self.ctx.client, &self.resource);
            let replaced = api.replace_status("update TaskStoreNamespace status", &self.resource);
            self.resource.metadata.resource_version = replaced.await?;
        }
        Ok(())
    }
}
