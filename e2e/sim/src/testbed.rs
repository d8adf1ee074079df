//! A store for scripted faults: it makes members sick, and measures how long calls take meanwhile.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use crds::names;
use serde_json::Value;
use sim_os::now;
use taskstore_api::{CallError, TaskStoreClient, Trust, v1};
use tokio::time::{sleep, timeout};

use crate::checks::Violation;
use crate::disk::{Hang, Speed, State};
use crate::faults::Faults;
use crate::kubernetes::api::{items, text};
use crate::kubernetes::{Hardware, Node, Pod};
use crate::pick;
use crate::steady_load::{Producer, QUEUE, bootstrap};
use crate::store::Store;
use crate::timeline::say;
use crate::workload::NAMESPACES;

/// How long one sick member may pause calls.
pub const PAUSE_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
pub enum Sickness {
    Disk(Hang),
    Frozen,
    CutOff,
    PoweredOff,
}

pub struct Testbed {
    pub faults: Faults,
    pub producer: Producer,
    /// Those of the first members. That of the first leader comes first.
    pub nodes: Vec<Rc<Node>>,
    pub longest_call: Cell<Duration>,
}

impl Testbed {
    pub async fn start(disk: Speed, changes: Value) -> Result<Testbed, Violation> {
        // With this little memory, payloads spill between two snapshots.
        let faults = bootstrap(Hardware::large(disk, 256 << 20), changes).await?;
        Ok(Testbed {
            producer: Producer::of(&faults.stores[0]),
            nodes: faults.stores[0].nodes(),
            faults,
            longest_call: Cell::default(),
        })
    }

    pub fn store(&self) -> &Store {
        &self.faults.stores[0]
    }

    /// Makes the members on these nodes sick until `lasting` ends.
    pub async fn inflict(&self, sickness: Sickness, nodes: &[Rc<Node>], lasting: impl Future) {
        let names = Vec::from_iter(nodes.iter().map(|node| &node.name));
        say!("{sickness:?} on {names:?}");
        match sickness {
            Sickness::Disk(hang) => {
                let volumes = self.faults.of_pods(nodes, |pod| Some(pod.volume.clone()));
                volumes.iter().for_each(|it| it.state().hang = Some(hang));
                lasting.await;
                volumes.iter().for_each(|it| it.state().hang = None);
            }
            Sickness::Frozen => {
                let processes = self.faults.processes(nodes);
                processes.iter().for_each(|it| it.pause());
                lasting.await;
                processes.iter().for_each(|it| it.resume());
            }
            Sickness::CutOff => self.faults.isolate(nodes, lasting).await,
            Sickness::PoweredOff => self.faults.power_cycle(nodes, lasting).await,
        }
        say!("end of {sickness:?} on {names:?}");
    }

    /// Creates, claims and completes tasks through one member. Returns once one of these has taken too long.
    pub async fn serve(&self, node: &[Rc<Node>], limit: Duration) -> String {
        let client = self.client_of(node);
        loop {
            if let Err(call) = self.run_task(&client, limit).await {
                return format!("no {call} on {} succeeded within {limit:?}", node[0].name);
            }
            sleep(Duration::from_millis(fastrand::u64(100..900))).await;
        }
    }

    async fn run_task(&self, client: &TaskStoreClient, limit: Duration) -> Result<(), &str> {
        let create = || self.producer.create(client);
        self.within(limit, create).await.ok_or("create")?;
        let request = v1::ClaimRequest {
            namespace: NAMESPACES[0].into(),
            queues: vec![QUEUE.into()],
            max_tasks: 1,
            wait_ms: pick(&[0, 30_000]),
            lease_ms: 120_000,
            ..Default::default()
        };
        let claim = || client.claim(request.clone());
        let claimed = self.within(limit, claim).await;
        let claimed = claimed.and_then(|mut it| it.tasks.pop()).ok_or("claim")?;
        let request = v1::CompleteRequest {
            lease: Some(v1::Lease {
                namespace: NAMESPACES[0].into(),
                id: claimed.task.unwrap_or_default().id,
                lease_token: claimed.lease_token,
                ..Default::default()
            }),
            ..Default::default()
        };
        let complete = || client.call(request.clone());
        self.within(limit, complete).await.map(drop).ok_or("settle")
    }

    async fn within<T, F: Future<Output = Result<T, CallError>>>(
        &self,
        limit: Duration,
        call: impl Fn() -> F,
    ) -> Option<T> {
        let began = now();
        loop {
            match timeout(limit.checked_sub(now() - began)?, call())
                .await
                .ok()?
            {
                Ok(response) => {
                    self.longest_call.update(|it| it.max(now() - began));
                    return Some(response);
                }
                Err(error) => say!("{error}"),
            }
            sleep(Duration::from_millis(500)).await;
        }
    }

    fn client_of(&self, node: &[Rc<Node>]) -> TaskStoreClient {
        let store = self.store();
        let mut endpoints = store.endpoints().expect("a ready store has a CA");
        endpoints.addresses = vec![format!(
            "{}:{}",
            self.of_pod(node, |it| it.ip),
            names::CLIENT_PORT
        )];
        if let Trust::Tls { server_name, .. } = &mut endpoints.trust {
            *server_name = Some(names::client_host(store.name, store.name));
        }
        TaskStoreClient::connect(&endpoints).expect("the endpoints are valid")
    }

    /// The names of their pods, according to status.
    pub fn voters(&self) -> Vec<String> {
        let object = self.store().object();
        let members = items(&object["status"]["members"]).iter();
        let voters = members.filter(|it| it["role"] == "Voter");
        voters.map(|it| text(it, "/pod").into()).collect()
    }

    pub fn has_replaced(&self, pod: &str) -> bool {
        let voters = self.voters();
        voters.len() == self.nodes.len() && voters.iter().all(|it| it != pod)
    }

    pub fn pod_on(&self, node: &[Rc<Node>]) -> String {
        self.of_pod(node, |it| Some(it.key.name.clone()))
    }

    pub fn of_pod<T>(&self, node: &[Rc<Node>], get: impl Fn(&Pod) -> Option<T>) -> T {
        self.faults.of_pods(node, get).remove(0)
    }

    pub fn change_disks(&self, nodes: &[Rc<Node>], change: impl Fn(&mut State)) {
        let volumes = self.faults.of_pods(nodes, |pod| Some(pod.volume.clone()));
        volumes.iter().for_each(|it| change(&mut it.state()));
    }
}
