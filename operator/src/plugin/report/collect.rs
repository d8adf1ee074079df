//! Reads the objects, events and logs of a support bundle. Nothing here is redacted yet.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use crds::names::{self, label};
use crds::{TaskStoreBackup, TaskStoreRestore};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Pod, Service, ServiceAccount};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{ListParams, LogParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::redact::OWN_CONTAINERS;
use crate::clients::objects::Namespaced;
use crate::observe::ClusterObject;
use crate::plugin::Session;

const OPERATOR_SELECTOR: &str = "app.kubernetes.io/name=taskstore-operator";
const OPERATOR_CONTAINER: &str = "operator";
const PAGE_ITEMS: u32 = 500;
/// Per container. The line limit keeps the end of a log, and the byte limit bounds memory if lines are very long.
const LOG_LINES_MAX: i64 = 10_000;
const LOG_BYTES_MAX: i64 = 16 << 20;

#[derive(Default)]
pub struct Collected {
    /// By path in the bundle, like `texts`.
    pub objects: BTreeMap<String, Vec<Value>>,
    pub texts: BTreeMap<String, String>,
    pub errors: Vec<String>,
}

pub async fn all(session: &Session, operator_namespace: &str) -> Collected {
    let mut found = Collected::default();
    found.add_objects(Ok(vec![session.cluster.clone()]));
    let pods = found.add_objects(labelled::<Pod>(session).await);
    found.add_objects(labelled::<PersistentVolumeClaim>(session).await);
    found.add_objects(labelled::<Service>(session).await);
    found.add_objects(labelled::<ServiceAccount>(session).await);
    found.add_objects(labelled::<PodDisruptionBudget>(session).await);
    if session.cluster.spec.members.is_some() {
        found.add_objects(labelled::<Deployment>(session).await);
    }
    found.add_objects(referring::<TaskStoreBackup>(session).await);
    found.add_objects(referring::<TaskStoreRestore>(session).await);
    found.add_objects(events(session, &found).await);
    for pod in &pods {
        found
            .add_logs(&session.api(), pod, &OWN_CONTAINERS, |_| true)
            .await;
    }

    let api = Api::<Pod>::namespaced(session.client.clone(), operator_namespace);
    match list(&api, ListParams::default().labels(OPERATOR_SELECTOR), |_| true).await {
        Ok(operators) if operators.is_empty() => found.errors.push(format!(
            "operator logs: no operator runs in namespace {operator_namespace}; set --operator-namespace"
        )),
        Ok(operators) => {
            // The operator also logs about other teams' stores.
            let reference = format!("/{}.{}", session.name(), session.namespace());
            for pod in &operators {
                let keep = |line: &str| mentions(line, &reference);
                found.add_logs(&api, pod, &[OPERATOR_CONTAINER], keep).await;
            }
        }
        Err(error) => found.errors.push(format!("operator logs: {error:#}")),
    }
    found
}

impl Collected {
    pub fn add_text(&mut self, path: String, text: Result<String>) {
        match text {
            Ok(text) => _ = self.texts.insert(path, text),
            Err(error) => self.errors.push(format!("{path}: {error:#}")),
        }
    }

    fn add_objects<K: Namespaced>(&mut self, listed: Result<Vec<K>>) -> Vec<K> {
        let path = format!("{}.yaml", K::plural(&()));
        match &listed {
            Ok(objects) => {
                _ = self
                    .objects
                    .insert(path, objects.iter().map(|it| json!(it)).collect())
            }
            Err(error) => self.errors.push(format!("{path}: {error:#}")),
        }
        listed.unwrap_or_default()
    }

    /// Adds the log of the pod's container with one of these names, and that of its previous run if it has restarted.
    async fn add_logs(
        &mut self,
        api: &Api<Pod>,
        pod: &Pod,
        containers: &[&str],
        keep: impl Fn(&str) -> bool,
    ) {
        let status = pod.status.clone().unwrap_or_default();
        let statuses = [status.init_container_statuses, status.container_statuses];
        let mut statuses = statuses.into_iter().flatten().flatten();
        let Some(container) = statuses.find(|it| containers.contains(&it.name.as_str())) else {
            return;
        };
        let name = pod.name_any();
        let previous = (container.restart_count > 0).then_some((true, "previous.log"));
        for (previous, suffix) in [(false, "log")].into_iter().chain(previous) {
            let params = LogParams {
                container: Some(container.name.clone()),
                previous,
                tail_lines: Some(LOG_LINES_MAX),
                limit_bytes: Some(LOG_BYTES_MAX),
                ..LogParams::default()
            };
            let log = api.logs(&name, &params).await.map_err(Into::into);
            let log = log.map(|log| {
                log.split_inclusive('\n')
                    .filter(|line| keep(line))
                    .collect()
            });
            self.add_text(format!("logs/{name}.{suffix}"), log);
        }
    }
}

async fn labelled<K: Namespaced>(session: &Session) -> Result<Vec<K>> {
    let selector = names::without_app_pods(&format!("{}={}", label::CLUSTER, session.name()));
    list(
        &session.api(),
        ListParams::default().labels(&selector),
        |_| true,
    )
    .await
}

/// Lists user-created objects, which name their cluster in the spec.
async fn referring<K: Namespaced + ClusterObject>(session: &Session) -> Result<Vec<K>> {
    let keep = |object: &K| object.cluster() == Some(session.name());
    list(&session.api(), ListParams::default(), keep).await
}

/// Lists the events of the collected objects, and of the store's pods that no longer exist.
async fn events(session: &Session, found: &Collected) -> Result<Vec<Event>> {
    let objects = found.objects.values().flatten();
    let uids: BTreeSet<&str> = objects
        .filter_map(|it| it["metadata"]["uid"].as_str())
        .collect();
    let keep = |event: &Event| {
        let about = &event.involved_object;
        about.uid.as_deref().is_some_and(|uid| uids.contains(uid))
            || about
                .name
                .as_deref()
                .is_some_and(|name| names::is_own_pod(session.name(), name))
    };
    list(&session.api(), ListParams::default(), keep).await
}

async fn list<K: Namespaced>(
    api: &Api<K>,
    params: ListParams,
    keep: impl Fn(&K) -> bool,
) -> Result<Vec<K>> {
    let (mut params, mut kept) = (params.limit(PAGE_ITEMS), Vec::new());
    loop {
        let page = api.list(&params).await?;
        kept.extend(page.items.into_iter().filter(&keep));
        params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
        if params.continue_token.is_none() {
            return Ok(kept);
        }
    }
}

/// Whether a log line has this `/NAME.NAMESPACE` of a reconcile's span, and not just the start of a longer one.
fn mentions(line: &str, reference: &str) -> bool {
    let mut rests = line.split(reference).skip(1);
    rests.any(|rest| !rest.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '-'))
}
