//! Simulates the nodes and members of one cluster: those of the model world, behind the objects of a real API
//! server.
//!
//! ```text
//!  event ─▶ look: pods, PVCs, budget ─▶ World::run_nodes ─▶ bind, start, end pods
//!  admin call ─▶ look ─▶ World::effect, with its checks ─▶ status streams
//! ```

use operator::actions::Action;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use crds::names::label;
use crds::{MemberId, TaskStoreCluster};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Binding, ObjectReference, PersistentVolumeClaim, Pod};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions};
use kube::{Api, Client, ResourceExt};
use operator::observe::objects;
use operator::world::{Lifecycle, Observed, PodPhase, Report};
use rustls::ServerConfig;
use serde_json::{Value, json};
use tokio::sync::{Notify, watch};

use crate::bucket;
use crate::fleet::{Group, model_node};
use crate::world::{Disk, NODES, Rejected, World};

/// The address of every pod. The server name in the TLS handshake tells the members apart.
pub const ADDRESS: &str = "127.74.1.1";
/// Changes within this time are handled together.
const DEBOUNCE: Duration = Duration::from_millis(5);
const RETRY: Duration = Duration::from_millis(200);

pub struct Site {
    client: Client,
    pub namespace: String,
    pub name: String,
    /// Set in a benchmark.
    pub group: Option<Group>,
    /// Filled in a benchmark, where a request for each handshake would load the API server.
    pub certificates: Mutex<BTreeMap<MemberId, Arc<ServerConfig>>>,
    /// Each open log shipping stream holds a clone.
    pub shippers: Arc<()>,
    id: OnceLock<String>,
    world: Mutex<World>,
    /// Held from reading the API server's objects until the result is written, so that no two turns overlap.
    turn: tokio::sync::Mutex<()>,
    woken: Notify,
    pub changes: watch::Sender<()>,
}

impl Site {
    pub fn open(
        client: Client,
        namespace: String,
        name: String,
        group: Option<Group>,
    ) -> Arc<Self> {
        let site = Arc::new(Self {
            client,
            namespace,
            name,
            group,
            certificates: Mutex::default(),
            shippers: Arc::default(),
            id: OnceLock::new(),
            world: Mutex::new(World::new()),
            turn: tokio::sync::Mutex::default(),
            woken: Notify::new(),
            changes: watch::Sender::new(()),
        });
        tokio::spawn(site.clone().run());
        site
    }

    pub fn wake(&self) {
        self.woken.notify_one();
    }

    /// Returns the cluster's id, once the cluster was seen.
    pub fn cluster_id(&self) -> Option<&str> {
        self.id.get().map(String::as_str)
    }

    /// Returns the model world's summary of the cluster.
    pub fn summary(&self) -> Vec<String> {
        self.world().summary()
    }

    /// Returns a member's report, or none while it does not run.
    pub fn report(&self, member: MemberId) -> Option<Report> {
        let world = self.world();
        let mut reports = world.raft.reports(&world.objects, &world.disks);
        Some(Report {
            capacity: world.capacity_report(member),
            ..*reports.remove(&member)?.report?
        })
    }

    pub fn is_shipping(&self) -> bool {
        Arc::strong_count(&self.shippers) > 1
    }

    pub fn lose_zone(&self) {
        let group = self.group.expect("only a group has zones");
        self.world().kill_node(group.lost_node());
        self.changes.send_replace(());
        self.wake();
    }

    /// Whether the member's node has no power.
    pub fn is_off(&self, member: MemberId) -> bool {
        let world = self.world();
        let node = world.objects.pod_of(member).and_then(|it| it.node.as_ref());
        node.is_some_and(|node| world.dead.contains(node))
    }

    /// Whether all members of the configuration serve.
    pub fn has_healed(&self) -> bool {
        let world = self.world();
        let mut members = world.raft.config.iter().flat_map(|it| it.members());
        members.all(|member| world.serves(member))
    }

    /// Runs an admin call on the current state. Returns its response, and whether it has changed anything.
    pub async fn call<T>(
        &self,
        call: impl FnOnce(&mut World) -> Result<T, Rejected>,
    ) -> anyhow::Result<Result<(T, bool), Rejected>> {
        let _alone = self.turn.lock().await;
        let is_there = self.look().await?;
        let response = match is_there {
            true => {
                let mut world = self.world();
                let before = (world.raft.clone(), world.disks.clone());
                let response = call(&mut world);
                response.map(|response| {
                    (
                        response,
                        before != (world.raft.clone(), world.disks.clone()),
                    )
                })
            }
            false => Err(Rejected("the cluster is gone")),
        };
        self.changes.send_replace(());
        self.wake();
        Ok(response)
    }

    /// Runs an admin call that the model knows as an action of the operator.
    pub async fn act(&self, action: Action) -> anyhow::Result<Result<((), bool), Rejected>> {
        self.call(|world| {
            let seen = (world.cluster.clone().expect("seen"), Observed::default());
            world.effect(&seen, &action)
        })
        .await
    }

    /// Returns the model world. Panics once an invariant is violated, because its own panic poisons the lock.
    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock().expect("the referee found nothing wrong")
    }

    async fn run(self: Arc<Self>) {
        loop {
            self.woken.notified().await;
            tokio::time::sleep(DEBOUNCE).await;
            if let Err(error) = self.take_turn().await {
                eprintln!("{}/{}: {error:#}", self.namespace, self.name);
                tokio::time::sleep(RETRY).await;
                self.wake();
            }
        }
    }

    async fn take_turn(&self) -> anyhow::Result<()> {
        let _alone = self.turn.lock().await;
        if !self.look().await? {
            return Ok(());
        }
        let (before, after) = {
            let mut world = self.world();
            let before = world.objects.clone();
            world.run_nodes();
            (before, world.objects.clone())
        };
        for (name, pod) in &after.pods {
            // The end of a pod on a dead node is never confirmed.
            if pod.lifecycle == Lifecycle::Deleting && self.is_off(pod.member) {
                continue;
            }
            unless_gone(self.write_pod(&before.pods[name], pod).await)?;
        }
        for (name, volume) in &after.volumes {
            if before.volumes[name].capacity_bytes != volume.capacity_bytes {
                let capacity = volume.capacity_bytes.unwrap_or(0).to_string();
                let status = json!({ "phase": "Bound", "capacity": { "storage": capacity } });
                unless_gone(
                    self.patch_status::<PersistentVolumeClaim>(name, status)
                        .await,
                )?;
            }
        }
        self.changes.send_replace(());
        Ok(())
    }

    pub fn api<K>(&self) -> Api<K>
    where
        K: kube::Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>,
    {
        Api::namespaced(self.client.clone(), &self.namespace)
    }

    /// Updates the model world with the API server's objects. Returns false if there is no cluster.
    async fn look(&self) -> anyhow::Result<bool> {
        let ours = ListParams::default().labels(&format!("{}={}", label::CLUSTER, self.name));
        let (clusters, pods) = (self.api::<TaskStoreCluster>(), self.api::<Pod>());
        let claims = self.api::<PersistentVolumeClaim>();
        let budgets = self.api::<PodDisruptionBudget>();
        let budget = crds::names::disruption_budget(&self.name);
        let (cluster, pods, claims, budget) = tokio::try_join!(
            clusters.get_opt(&self.name),
            pods.list(&ours),
            claims.list(&ours),
            budgets.get_opt(&budget),
        )?;
        let Some(cluster) = cluster else {
            return Ok(false);
        };
        let uid = cluster.metadata.uid.clone().unwrap_or_default();
        let restore_test = crds::names::drill(&self.name);
        let is_new_test = |pod: &Pod| {
            let phase = pod.status.as_ref().and_then(|it| it.phase.as_deref());
            pod.name_any() == restore_test && phase == Some("Pending")
        };
        if pods.iter().any(is_new_test) {
            let status = bucket::passed(&uid);
            unless_gone(self.patch_status::<Pod>(&restore_test, status).await)?;
        }
        let mut world = self.world();
        let claims = claims.items.iter();
        let volumes = claims.filter_map(|claim| objects::volume(claim, &uid));
        world.objects.volumes = volumes
            .map(|volume| (volume.name.clone(), volume))
            .collect();
        let pods = pods.items.iter().filter_map(|pod| objects::pod(pod, &uid));
        world.objects.pods = pods.map(|pod| (pod.name.clone(), pod)).collect();
        for pod in world.objects.pods.values_mut() {
            pod.node = pod.node.as_deref().map(|node| model_node(node).to_owned());
        }
        world.objects.budget = budget.map(|found| objects::budget(&found, &cluster, false));
        let volumes = world.objects.volumes.values();
        let disks: Vec<_> = volumes
            .map(|volume| (volume.uid.clone(), volume.member))
            .collect();
        world
            .disks
            .retain(|uid, _| disks.iter().any(|(known, _)| known == uid));
        for (uid, member) in disks {
            // A scale-in chooses members by their zones. So the node depends on the member's number, and not
            // on whose pod was created first.
            let (node, _) = NODES[(member.number() as usize - 1) % NODES.len()];
            world.disks.entry(uid).or_insert_with(|| Disk {
                node: Some(node.to_owned()),
                ..Disk::default()
            });
        }
        world.cluster = Some(cluster);
        world.now = Timestamp::now();
        self.id.get_or_init(|| uid);
        Ok(true)
    }

    async fn write_pod(
        &self,
        before: &operator::world::Pod,
        pod: &operator::world::Pod,
    ) -> kube::Result<()> {
        if pod.lifecycle == Lifecycle::Deleting {
            let now = DeleteParams {
                grace_period_seconds: Some(0),
                preconditions: Some(Preconditions {
                    uid: Some(pod.uid.clone()),
                    resource_version: None,
                }),
                ..DeleteParams::default()
            };
            return self.api::<Pod>().delete(&pod.name, &now).await.map(drop);
        }
        if let Some(node) = pod.node.as_ref().filter(|_| before.node.is_none()) {
            self.bind(&pod.name, node).await?;
        }
        if status(before) == status(pod) {
            return Ok(());
        }
        self.patch_status::<Pod>(&pod.name, status(pod)).await
    }

    async fn bind(&self, pod: &str, node: &str) -> kube::Result<()> {
        let mut binding = Binding::default();
        binding.metadata.name = Some(pod.to_owned());
        binding.target = ObjectReference {
            kind: Some("Node".into()),
            name: Some(self.group.map_or(node.to_owned(), |group| group.node(node))),
            ..ObjectReference::default()
        };
        let how = PostParams::default();
        let pods = self.api::<Pod>();
        let bound = pods.create_subresource("binding", pod, &how, &binding);
        bound.await.map(|_: Value| ())
    }

    async fn patch_status<K>(&self, name: &str, status: Value) -> kube::Result<()>
    where
        K: kube::Resource<DynamicType = (), Scope = k8s_openapi::NamespaceResourceScope>
            + serde::de::DeserializeOwned,
    {
        let patch = Patch::Merge(json!({ "status": status }));
        let how = PatchParams::default();
        self.api::<K>()
            .patch_status(name, &how, &patch)
            .await
            .map(drop)
    }
}

/// Returns the status that a kubelet would report for a pod.
fn status(pod: &operator::world::Pod) -> Value {
    let Some(container) = pod.container.as_ref() else {
        return json!({ "phase": "Pending" });
    };
    assert_eq!(pod.phase, PodPhase::Running, "{} has a container", pod.name);
    let ready = if pod.ready { "True" } else { "False" };
    json!({
        "phase": "Running",
        "podIP": ADDRESS,
        "podIPs": [{ "ip": ADDRESS }],
        "conditions": [{ "type": "Ready", "status": ready }],
        "containerStatuses": [{
            "name": crds::names::MEMBER_CONTAINER,
            "image": pod.image,
            "imageID": "",
            "containerID": container,
            "ready": pod.ready,
            "started": true,
            "restartCount": 0,
            "state": { "running": {} },
        }],
    })
}

/// Ignores errors about objects that are gone or have changed. A change starts another turn.
fn unless_gone(done: kube::Result<()>) -> kube::Result<()> {
    match done {
        Err(kube::Error::Api(response)) if response.is_not_found() || response.is_conflict() => {
            Ok(())
        }
        done => done,
    }
}
