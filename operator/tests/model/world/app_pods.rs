//! Keeps the Deployment of the app pods as the API server stores it, and runs its controller: one pod in each turn.

use crds::TaskStoreCluster;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::PodTemplateSpec;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::actions::AppPodsAction;
use operator::observe::{ClusterObject, app_pods};
use operator::resources;
use operator::world::{AppPods, Templates};
use serde_json::json;

use super::World;
use super::effects::{Outcome, Rejected};

const PROGRESS_DEADLINE: SignedDuration = SignedDuration::from_mins(10);

#[derive(Clone, Default, PartialEq)]
pub struct App {
    pub deployment: Option<Deployment>,
    pub pods: Vec<PodTemplateSpec>,
    pub templates: Templates,
    /// The operator lacks the permission for Deployments.
    pub is_forbidden: bool,
    /// The controller does nothing.
    pub is_frozen: bool,
    /// The most pods that a quota allows.
    pub quota: Option<usize>,
    written_at: Timestamp,
}

pub fn image(pod: &PodTemplateSpec) -> &str {
    let spec = pod.spec.as_ref().unwrap();
    spec.containers[0].image.as_deref().unwrap()
}

/// The command `localhost` stands for an app that works only beside a member.
fn runs(pod: &PodTemplateSpec) -> bool {
    let is_broken = ["bad:", "crashing:"]
        .iter()
        .any(|it| image(pod).starts_with(it));
    !is_broken && json!(pod)["spec"]["containers"][0]["command"][0] != "localhost"
}

impl World {
    pub(super) fn observe_app_pods(&self) -> AppPods {
        match (&self.app.deployment, &self.cluster) {
            (_, Some(cluster)) if self.app.is_forbidden => match cluster.spec.members {
                Some(_) => AppPods::Forbidden("deployments.apps is forbidden".into()),
                None => AppPods::Absent,
            },
            (Some(found), Some(cluster)) => {
                let mut cached = found.clone();
                cached.strip();
                app_pods::read(&cached, cluster)
            }
            _ => AppPods::Absent,
        }
    }

    pub(super) fn write_app_pods(
        &mut self,
        cluster: &TaskStoreCluster,
        action: &AppPodsAction,
    ) -> Outcome {
        assert!(
            !self.app.is_forbidden || *action == AppPodsAction::KeepTemplate,
            "{action:?} is forbidden"
        );
        let found = self.app.deployment.clone();
        let at = |version: &String| {
            let found = found
                .clone()
                .filter(|it| it.metadata.resource_version.as_ref() == Some(version));
            found.ok_or(Rejected("the Deployment has changed"))
        };
        let generation = found
            .as_ref()
            .and_then(|it| it.metadata.generation)
            .unwrap_or(0)
            + 1;
        let build = |cluster, adds_token| {
            resources::app_pods::build(cluster, generation, adds_token).unwrap()
        };
        let released = resources::release::for_app_pods(cluster, &self.observe());
        let mut next = match action {
            AppPodsAction::Create if found.is_some() => return Ok(()),
            AppPodsAction::Create => build(&*released, false),
            AppPodsAction::Update {
                adds_token,
                version,
            } => Deployment {
                status: at(version)?.status,
                ..build(cluster, *adds_token)
            },
            AppPodsAction::Scale { count, version } => {
                let mut found = at(version)?;
                let spec = &mut found.spec;
                (spec.replicas, spec.strategy) =
                    (Some(*count), Some(resources::app_pods::strategy(cluster)));
                found
            }
            AppPodsAction::Retry { at: now, version } => {
                let mut found = at(version)?;
                let annotations = found.metadata.annotations.get_or_insert_default();
                annotations.insert(crds::names::annotation::RETRIED_AT.into(), now.to_string());
                found
            }
            AppPodsAction::Adopt { version } => {
                let mut found = at(version)?;
                found.metadata.owner_references = Some(vec![resources::owner(cluster)]);
                found
            }
            AppPodsAction::KeepTemplate => {
                self.app.templates = self.app.templates.after(cluster.spec.template.as_ref());
                return Ok(());
            }
            AppPodsAction::Delete { uid } => {
                let Some(mut found) = found
                    .clone()
                    .filter(|it| it.metadata.uid.as_ref() == Some(uid))
                else {
                    return Ok(());
                };
                found
                    .metadata
                    .deletion_timestamp
                    .get_or_insert(Time(self.now));
                found.metadata.finalizers = Some(vec!["foregroundDeletion".into()]);
                found
            }
            AppPodsAction::Abandon { uid } => {
                self.app
                    .deployment
                    .take_if(|it| it.metadata.uid.as_ref() == Some(uid));
                return Ok(());
            }
        };
        if matches!(action, AppPodsAction::Create | AppPodsAction::Update { .. }) {
            self.app.written_at = self.now;
        }
        next.metadata.uid = found.map_or(Some(self.fresh("uid")), |it| it.metadata.uid);
        next.metadata.generation = Some(generation);
        next.metadata.resource_version = Some(self.fresh("v"));
        self.app.deployment = Some(next);
        Ok(())
    }

    /// Returns whether anything changed.
    pub(super) fn run_app_pods(&mut self) -> bool {
        let (before, uid) = (self.app.clone(), self.uid());
        let app = &mut self.app;
        app.deployment.take_if(|it| {
            let mut owners = it.metadata.owner_references.iter().flatten();
            owners.any(|owner| owner.uid != uid)
                || (it.metadata.deletion_timestamp.is_some() && !app.is_frozen)
        });
        let Some(deployment) = app.deployment.as_mut().filter(|_| !app.is_frozen) else {
            app.pods.retain(|_| app.is_frozen);
            return *app != before;
        };
        let (spec, pods) = (&deployment.spec, &mut app.pods);
        let (wanted, template) = (spec.replicas.unwrap() as usize, &spec.template);
        let is_full = pods.len() < wanted && app.quota.is_some_and(|it| pods.len() >= it);
        let old = pods.iter().position(|pod| pod != template);
        let has_room = app.quota.is_none_or(|it| pods.len() < it)
            || json!(spec.strategy)["rollingUpdate"]["maxUnavailable"] != 0;
        if pods.len() > wanted {
            pods.remove(old.unwrap_or(0));
        } else if pods.len() < wanted && !is_full {
            pods.push(template.clone());
        } else if let Some(old) = old.filter(|_| runs(template) && has_room) {
            pods[old] = template.clone();
        }
        let is_overdue =
            !runs(template) && wanted > 0 && app.written_at + PROGRESS_DEADLINE <= self.now;
        let conditions = [
            is_overdue.then(|| json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"})),
            is_full.then(|| json!({"type": "ReplicaFailure", "status": "True", "message": "exceeded quota"})),
        ];
        let status = json!({
            "observedGeneration": deployment.metadata.generation,
            "replicas": pods.len(),
            "updatedReplicas": pods.iter().filter(|pod| *pod == template).count(),
            "readyReplicas": pods.iter().filter(|pod| runs(pod)).count(),
            "conditions": Vec::from_iter(conditions.into_iter().flatten()),
        });
        deployment.status = serde_json::from_value(status).unwrap();
        let has_changed = *app != before;
        if has_changed {
            let version = self.fresh("v");
            self.app
                .deployment
                .as_mut()
                .unwrap()
                .metadata
                .resource_version = Some(version);
        }
        has_changed
    }
}
