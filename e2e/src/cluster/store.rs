//! A handle to one TaskStoreCluster, to wait for it, connect to it and inject faults.

use crate::cluster::port_forward::PortForward;
use crate::cluster::{Cluster, Kind, install, local};
use anyhow::{Context, Result, bail};
use crds::conditions::{get, is_true};
use crds::names::{self, CLIENT_PORT, label};
use crds::status::Role;
use crds::{ConditionType, Reason, TaskStoreCluster};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod, Service};
use kube::api::{Api, DeleteParams, ListParams, Patch, PatchParams};
use kube::runtime::wait::await_condition;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use taskstore_api::{Endpoints, Identity, Pem, TaskStoreClient, Trust};
use tokio::sync::OnceCell;
use tokio::time::timeout;

/// Timeout of every wait in a test. It allows for image pulls, pod restarts and membership changes on a busy machine.
pub const READY_TIMEOUT: Duration = Duration::from_secs(180);
/// The same limit for kubectl.
pub const KUBECTL_TIMEOUT: &str = "--timeout=180s";
/// Connections per client, each to any member. The client fails over between them.
const CONNECTIONS: usize = 3;

#[derive(Clone)]
pub struct Store {
    pub cluster: Cluster,
    pub namespace: String,
    pub name: String,
    pub kube: kube::Client,
    /// Simulates the CA file mounted in a pod. Without it a client keeps the CA that it was created with.
    pub ca_file: Option<PathBuf>,
    pub identity: Option<Identity>,
    /// Replaces the default token.
    pub token_file: Option<PathBuf>,
    forward: Arc<OnceCell<PortForward>>,
}

impl Store {
    pub async fn open(cluster: &Cluster, namespace: &str, name: &str) -> Result<Self> {
        Ok(Self {
            cluster: cluster.clone(),
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            kube: cluster.client().await?,
            ca_file: None,
            identity: None,
            token_file: None,
            forward: Arc::default(),
        })
    }

    pub fn api(&self) -> Api<TaskStoreCluster> {
        Api::namespaced(self.kube.clone(), &self.namespace)
    }

    pub fn pods_api(&self) -> Api<Pod> {
        Api::namespaced(self.kube.clone(), &self.namespace)
    }

    pub async fn get(&self) -> Result<TaskStoreCluster> {
        Ok(self.api().get(&self.name).await?)
    }

    /// Merges JSON into the cluster's spec.
    pub async fn patch(&self, spec: &str) -> Result<()> {
        let spec: serde_json::Value = serde_json::from_str(spec)?;
        let change = Patch::Merge(serde_json::json!({ "spec": spec }));
        self.api()
            .patch(&self.name, &PatchParams::default(), &change)
            .await
            .context("patch the spec")?;
        Ok(())
    }

    /// Waits until `met` holds. On timeout, the error includes the status.
    pub async fn until(
        &self,
        what: &str,
        limit: Duration,
        met: impl Fn(&TaskStoreCluster) -> bool,
    ) -> Result<TaskStoreCluster> {
        let condition = |found: Option<&TaskStoreCluster>| found.is_some_and(&met);
        let wait = await_condition(self.api(), &self.name, condition);
        let Ok(found) = timeout(limit, wait).await else {
            let status = self.get().await.map(|cluster| cluster.status);
            let seconds = limit.as_secs();
            bail!("{what}: timed out after {seconds} s with status {status:?}");
        };
        found?.with_context(|| format!("{what}: {} was deleted", self.name))
    }

    /// Waits until this many voters are Ready, no operation is in progress and the newest spec was observed.
    pub async fn ready(&self, replicas: i32, limit: Duration) -> Result<TaskStoreCluster> {
        let what = format!("{}/{} Ready with {replicas}", self.namespace, self.name);
        self.until(&what, limit, |cluster| settled(cluster, replicas))
            .await
    }

    /// Waits until the members' pods are exactly the voters' pods, and all of them are Ready.
    pub async fn healed(&self, replicas: i32, limit: Duration) -> Result<TaskStoreCluster> {
        let cluster = self.ready(replicas, limit).await?;
        let members = cluster.status.iter().flat_map(|status| &status.members);
        for member in members.filter(|member| member.role != Role::Leaving) {
            self.pod_ready(&member.pod, limit).await?;
        }
        self.ready(replicas, limit).await
    }

    /// Waits until every pod has the newest spec. `healed` can also hold while a rolling update waits for a member.
    pub async fn rolled_out(&self, replicas: i32, limit: Duration) -> Result<TaskStoreCluster> {
        let is_done = |cluster: &TaskStoreCluster| {
            settled(cluster, replicas)
                && has_reason(cluster, ConditionType::Progressing, Reason::Settled)
        };
        self.until("the rolling update ends", limit, is_done)
            .await?;
        self.healed(replicas, limit).await
    }

    pub async fn pod_ready(&self, pod: &str, limit: Duration) -> Result<()> {
        let ready = |pod: Option<&Pod>| pod.is_some_and(is_ready);
        timeout(limit, await_condition(self.pods_api(), pod, ready))
            .await
            .with_context(|| format!("pod {pod} is not Ready after {} s", limit.as_secs()))??;
        Ok(())
    }

    pub async fn pod_gone(&self, pod: &str) -> Result<()> {
        let gone = |pod: Option<&Pod>| pod.is_none();
        timeout(READY_TIMEOUT, await_condition(self.pods_api(), pod, gone))
            .await
            .with_context(|| format!("pod {pod} did not terminate"))??;
        Ok(())
    }

    pub fn claims(&self) -> Api<PersistentVolumeClaim> {
        Api::namespaced(self.kube.clone(), &self.namespace)
    }

    /// Whether a PVC is retained but will never be used again.
    pub async fn is_retired(&self, claim: &str) -> Result<bool> {
        let labels = self.claims().get(claim).await?.metadata.labels;
        let retired = labels.and_then(|mut labels| labels.remove(label::RETIRED));
        Ok(retired.as_deref() == Some(label::TRUE))
    }

    pub async fn pods(&self) -> Result<Vec<Pod>> {
        let selector = names::pod_selector(&self.name);
        let list = ListParams::default().labels(&selector);
        Ok(self.pods_api().list(&list).await?.items)
    }

    /// Returns the pod of the leader, as the operator last saw it.
    pub async fn leader(&self) -> Result<String> {
        let named = |cluster: &TaskStoreCluster| leader(cluster).is_some();
        let cluster = self.until("a leader", READY_TIMEOUT, named).await?;
        leader(&cluster).context("the condition just held")
    }

    /// Crashes a pod and removes it. Returns when a new pod has its name.
    pub async fn kill(&self, pod: &str) -> Result<()> {
        let uid = self.pods_api().get(pod).await?.metadata.uid;
        crash(&self.cluster, uid.as_deref()).await?;
        self.remove(pod, &DeleteParams::default().grace_period(0))
            .await
    }

    /// Deletes a pod with its usual grace period. Returns when a new pod has its name.
    pub async fn delete_pod(&self, pod: &str) -> Result<()> {
        self.remove(pod, &DeleteParams::default()).await
    }

    async fn remove(&self, pod: &str, how: &DeleteParams) -> Result<()> {
        let api = self.pods_api();
        let uid = api.get(pod).await?.metadata.uid;
        api.delete(pod, how).await?;
        let another = |found: Option<&Pod>| found.is_some_and(|found| found.metadata.uid != uid);
        timeout(READY_TIMEOUT, await_condition(api, pod, another))
            .await
            .with_context(|| format!("pod {pod} was not recreated"))??;
        Ok(())
    }

    /// Returns the addresses at which this machine reaches the members.
    async fn addresses(&self) -> Result<Vec<String>> {
        if self.cluster.kind == Kind::External {
            let open = async {
                let status = self.get().await?.status.unwrap_or_default();
                let members = status.members.into_iter();
                let pods: Vec<String> = members.map(|member| member.pod).collect();
                PortForward::open(&self.cluster, &self.namespace, &pods, CLIENT_PORT).await
            };
            let forward = self.forward.get_or_try_init(|| open).await?;
            return Ok(forward.addresses.clone());
        }
        let services: Api<Service> = Api::namespaced(self.kube.clone(), &self.namespace);
        let service = services.get(&names::client_service(&self.name)).await?;
        let address = service
            .spec
            .and_then(|spec| spec.cluster_ip)
            .with_context(|| format!("the Service of {} has no address", self.name))?;
        Ok(vec![format!("{address}:{CLIENT_PORT}"); CONNECTIONS])
    }

    pub async fn client(&self) -> Result<TaskStoreClient> {
        self.client_at(&self.endpoints().await?).await
    }

    /// Returns one address for each member, which leads to that member alone.
    pub async fn address_of_each(&self) -> Result<Vec<String>> {
        if self.cluster.kind == Kind::External {
            return self.addresses().await;
        }
        let pods = self.pods().await?.into_iter();
        let ips = pods.map(|pod| pod.status.and_then(|status| status.pod_ip));
        let ips: Option<Vec<String>> = ips.collect();
        let ips = ips.context("a pod has no address yet")?.into_iter();
        Ok(ips.map(|ip| format!("{ip}:{CLIENT_PORT}")).collect())
    }

    /// Returns one client for each member, so that no member can respond for another.
    pub async fn client_of_each(&self, ca: &Pem) -> Result<Vec<TaskStoreClient>> {
        let addresses = self.address_of_each().await?;
        let token = self.current_token_file().await?;
        let client = |address| {
            let endpoints = Endpoints {
                addresses: vec![address],
                trust: self.trust(ca.clone()),
            };
            Ok(TaskStoreClient::connect(&endpoints)?.with_token_file(&token))
        };
        addresses.into_iter().map(client).collect()
    }

    /// Returns every CA that clients should trust.
    pub async fn ca_pem(&self) -> Result<String> {
        let maps: Api<ConfigMap> = Api::namespaced(self.kube.clone(), &self.namespace);
        maps.get(&names::ca_config_map(&self.name))
            .await?
            .data
            .and_then(|mut data| data.remove("ca.crt"))
            .context("the CA's ConfigMap has no ca.crt")
    }

    pub async fn endpoints(&self) -> Result<Endpoints> {
        let ca = match &self.ca_file {
            Some(ca_file) => Pem::File(ca_file.clone()),
            None => Pem::Text(self.ca_pem().await?),
        };
        Ok(Endpoints {
            addresses: self.addresses().await?,
            trust: self.trust(ca),
        })
    }

    fn trust(&self, ca: Pem) -> Trust {
        Trust::Tls {
            ca,
            server_name: Some(names::client_host(&self.name, &self.namespace)),
            identity: self.identity.clone(),
        }
    }
}

/// The active operator, which holds the Lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ActiveOperator {
    /// Identifies one process, so it changes on a restart even in the same pod.
    pub holder: String,
}

impl ActiveOperator {
    /// Returns the operator's pod. The holder is the pod's name with a random suffix for each process.
    pub fn pod(&self) -> &str {
        let pod = self.holder.rsplit_once('-');
        pod.map_or(self.holder.as_str(), |(pod, _)| pod)
    }
}

/// Returns the node of the active operator, so that tests about members can leave that node alone.
pub async fn operator_node(kube: &kube::Client) -> Result<Option<String>> {
    let active = active_operator(kube, None).await?;
    let pods: Api<Pod> = Api::namespaced(kube.clone(), install::NAMESPACE);
    // An operator that has just ended may still hold the Lease.
    let pod = pods.get_opt(active.pod()).await?;
    Ok(pod.and_then(|pod| pod.spec?.node_name))
}

/// Waits until an operator other than `other` acts. If `other` crashed, that takes until its Lease expires.
pub async fn active_operator(
    kube: &kube::Client,
    other: Option<&ActiveOperator>,
) -> Result<ActiveOperator> {
    let leases: Api<Lease> = Api::namespaced(kube.clone(), install::NAMESPACE);
    let active = |lease: Option<&Lease>| {
        let holder = lease.and_then(holder)?.to_owned();
        Some(ActiveOperator { holder }).filter(|active| Some(active) != other)
    };
    let held = |lease: Option<&Lease>| active(lease).is_some();
    let wait = await_condition(leases, install::DEPLOYMENT, held);
    let lease = timeout(READY_TIMEOUT, wait)
        .await
        .with_context(|| format!("no operator but {other:?} leads"))??;
    active(lease.as_ref()).context("the operators' Lease is gone")
}

/// Crashes the active operator, so that its Lease is not released. Returns which one it was.
pub async fn kill_operator(cluster: &Cluster, kube: &kube::Client) -> Result<ActiveOperator> {
    let pods: Api<Pod> = Api::namespaced(kube.clone(), install::NAMESPACE);
    let mut gone = None;
    loop {
        let active = active_operator(kube, gone.as_ref()).await?;
        let Some(pod) = pods.get_opt(active.pod()).await? else {
            // The holder's pod is gone already, and another operator takes the Lease over soon.
            gone = Some(active);
            continue;
        };
        crash(cluster, pod.metadata.uid.as_deref()).await?;
        let now = DeleteParams::default().grace_period(0);
        pods.delete(active.pod(), &now)
            .await
            .with_context(|| format!("delete {}", active.pod()))?;
        return Ok(active);
    }
}

/// Sends SIGKILL to a pod's processes, because even a forced deletion lets them shut down cleanly. On an external
/// cluster, deletion is all that is possible.
async fn crash(cluster: &Cluster, uid: Option<&str>) -> Result<()> {
    match cluster.kind {
        Kind::Local(_) => local::kill_pod(uid.context("a pod has a UID")?).await,
        Kind::External => Ok(()),
    }
}

fn holder(lease: &Lease) -> Option<&str> {
    let holder = lease.spec.as_ref()?.holder_identity.as_deref()?;
    (!holder.is_empty()).then_some(holder)
}

fn leader(cluster: &TaskStoreCluster) -> Option<String> {
    cluster.status.as_ref()?.leader.clone()
}

pub fn has_reason(cluster: &TaskStoreCluster, kind: ConditionType, reason: Reason) -> bool {
    let conditions = cluster.status.as_ref().map(|status| &status.conditions);
    conditions
        .and_then(|conditions| get(conditions, kind))
        .is_some_and(|known| known.reason == reason.as_str())
}

/// Whether the store serves with this many voters, all of them are Ready, and nothing is left to do.
fn settled(cluster: &TaskStoreCluster, replicas: i32) -> bool {
    let Some(status) = &cluster.status else {
        return false;
    };
    is_true(&status.conditions, ConditionType::Ready)
        && is_true(&status.conditions, ConditionType::MembershipStable)
        && status.operation.is_none()
        && status.observed_generation == cluster.metadata.generation
        && (status.replicas, status.ready_replicas) == (replicas, replicas)
}

pub fn restarts(pod: &Pod) -> i32 {
    let status = pod.status.as_ref();
    let containers = status.and_then(|status| status.container_statuses.as_ref());
    let containers = containers.into_iter().flatten();
    containers.map(|container| container.restart_count).sum()
}

pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod
        .status
        .as_ref()
        .and_then(|status| status.conditions.as_ref());
    conditions
        .into_iter()
        .flatten()
        .any(|condition| condition.type_ == "Ready" && condition.status == "True")
}
