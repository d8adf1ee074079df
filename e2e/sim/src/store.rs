//! A store as its user sees it: a `TaskStoreCluster`, named after its site.

use std::rc::Rc;
use std::time::Duration;

use crds::names;
use serde_json::{Value, json};
use sim_os::Machine;
use taskstore_api::{Endpoints, Pem, Trust};

use crate::bucket::Objects;
use crate::checks::{Invariant, Violation};
use crate::kubernetes::api::resource::{CLUSTERS, CONFIG_MAPS};
use crate::kubernetes::api::{Key, Object, items, text};
use crate::kubernetes::{Kubernetes, Node, SITES};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Store {
    pub name: &'static str,
    pub kubernetes: Rc<Kubernetes>,
    /// Each runs one client.
    pub client_machines: [Machine; 2],
}

impl Store {
    pub fn of_sites(kubernetes: &Rc<Kubernetes>) -> [Store; 2] {
        SITES.map(|name| Store {
            name,
            kubernetes: kubernetes.clone(),
            client_machines: [Machine::add(), Machine::add()],
        })
    }

    pub fn key(&self, resource: &str) -> Key {
        Key::new(resource, self.name, self.name)
    }

    /// `null` if the store does not exist.
    pub fn object(&self) -> Object {
        let found = self.kubernetes.api().get(&self.key(CLUSTERS));
        found.unwrap_or_default()
    }

    pub fn create(&self, resource: &str, kind: &str, name: &str, spec: Value) -> Key {
        let key = Key::new(resource, self.name, name);
        let object = json!({"apiVersion": "taskstore.dev/v1alpha1", "kind": kind, "spec": spec});
        let created = self.kubernetes.api().create(&key, object);
        created.expect("the name is free");
        key
    }

    pub fn edit(&self, spec: Value) {
        let _ = (self.kubernetes.api()).patch(&self.key(CLUSTERS), &json!({"spec": spec}));
    }

    /// The condition of this type, or `null`.
    pub fn condition(&self, kind: &str) -> Value {
        let object = self.object();
        let mut all = items(&object["status"]["conditions"]).iter();
        all.find(|it| it["type"] == kind)
            .cloned()
            .unwrap_or_default()
    }

    /// 0 until the store has an identity.
    pub fn incarnation(&self) -> u16 {
        let incarnation = self.object()["status"]["identity"]["incarnation"].as_u64();
        incarnation.unwrap_or(0) as u16
    }

    pub fn replicas(&self) -> usize {
        let replicas = self.object()["spec"]["replicas"].as_u64();
        replicas.unwrap_or(0) as usize
    }

    /// Whether the operator reports the desired number of voters, all caught up, and nothing left to do.
    pub fn is_settled(&self) -> bool {
        let object = self.object();
        let (status, replicas) = (&object["status"], self.replicas());
        let is_healthy =
            |member: &Value| member["role"] == "Voter" && member["health"] == "CaughtUp";
        !status.is_null()
            && status["observedGeneration"] == object["metadata"]["generation"]
            && status["operation"].is_null()
            && items(&status["members"]).len() == replicas
            && items(&status["members"]).iter().all(is_healthy)
    }

    pub fn is_ready(&self) -> bool {
        self.condition("Ready")["status"] == "True"
    }

    /// Whether the store serves, and has a backup.
    pub fn is_backed_up(&self) -> bool {
        self.is_ready() && self.object()["status"]["backup"]["recoverableTo"].is_string()
    }

    pub fn bucket(&self) -> &Objects {
        &self.kubernetes.sites[self.name].bucket.objects
    }

    /// The directory of the current incarnation in the bucket.
    pub fn bucket_dir(&self) -> String {
        let identity = &self.object()["status"]["identity"];
        format!(
            "stores/{}/{}",
            text(identity, "/clusterId"),
            identity["incarnation"]
        )
    }

    /// The nodes with a pod of this store, each once. That of the last known leader comes first.
    pub fn nodes(&self) -> Vec<Rc<Node>> {
        let (object, pods) = (self.object(), self.kubernetes.pods.borrow());
        let leader = text(&object, "/status/leader");
        let pods_on = |node| pods.values().filter(move |pod| Rc::ptr_eq(&pod.node, node));
        let mut nodes = Vec::from_iter(&self.kubernetes.nodes);
        nodes.retain(|node| node.site == self.name && pods_on(node).next().is_some());
        nodes.sort_by_key(|node| pods_on(node).all(|pod| pod.key.name != leader));
        nodes.into_iter().cloned().collect()
    }

    /// `None` until the operator has published the CA.
    pub fn ca(&self) -> Option<String> {
        let key = Key::new(CONFIG_MAPS, self.name, &names::ca_config_map(self.name));
        Some(text(&*self.kubernetes.api().get(&key)?, "/data/ca.crt").to_owned())
    }

    pub fn endpoints(&self) -> Option<Endpoints> {
        let host = names::client_host(self.name, self.name);
        Some(Endpoints {
            addresses: vec![format!("{host}:{}", names::CLIENT_PORT)],
            trust: Trust::Tls {
                ca: Pem::Text(self.ca()?),
                server_name: None,
                identity: None,
            },
        })
    }

    /// Fails if `is_done` does not hold in time.
    pub async fn expect(
        &self,
        what: &str,
        within: Duration,
        is_done: impl FnMut() -> bool,
    ) -> Result<(), Violation> {
        let waited = tokio::time::timeout(within, until(is_done)).await;
        waited.map_err(|_| self.stalled(what, within))
    }

    /// Returns a violation of liveness, with the store's conditions.
    pub fn stalled(&self, what: &str, within: Duration) -> Violation {
        let mut detail = format!("{} has not {what} within {within:?}", self.name);
        for it in items(&self.object()["status"]["conditions"]) {
            let [kind, status, reason, message] =
                ["/type", "/status", "/reason", "/message"].map(|field| text(it, field));
            detail += &format!("\n    {kind}={status} {reason}: {message}");
        }
        Invariant::Liveness.broken(detail)
    }
}

pub async fn until(mut is_done: impl FnMut() -> bool) {
    while !is_done() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
