//! A run with a fault that never heals. The store must make progress while the fault and the load last.

use std::cell::Cell;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use crds::names;
use serde_json::{Value, json};
use sim_os::now;
use taskstore_api::{CallError, TaskStoreClient, Trust, v1};
use tokio::time::{sleep, timeout};

use crate::checks::{Invariant, Violation};
use crate::disk::{Hang, Speed, State};
use crate::faults::Faults;
use crate::kubernetes::api::resource::BUDGETS;
use crate::kubernetes::api::{items, text};
use crate::kubernetes::{Hardware, Node, Pod};
use crate::pick;
use crate::run::history;
use crate::steady_load::{Producer, QUEUE, bootstrap};
use crate::store::{Store, until};
use crate::timeline::say;
use crate::user::seconds;
use crate::workload::NAMESPACES;

const PAUSE_MAX: Duration = Duration::from_secs(5);
/// Includes an election on slow disks.
const SLOW_PAUSE_MAX: Duration = Duration::from_secs(40);
/// Shorter than `replacement.after`.
const NAMED_WITHIN: Duration = Duration::from_secs(45);
const REPLACED_WITHIN: Duration = Duration::from_secs(100);

#[derive(Debug, Clone, Copy)]
enum Case {
    Leader(Sickness),
    Follower(Sickness),
    SlowSyncs,
    SlowReads,
    /// The members of a store that allows takeover turn unready.
    NoQuorum,
}

#[derive(Debug, Clone, Copy)]
enum Sickness {
    Disk(Hang),
    Frozen,
    CutOff,
}

const CASES: [Case; 11] = [
    Case::Leader(Sickness::Disk(Hang::Writes)),
    Case::Leader(Sickness::Disk(Hang::Reads)),
    Case::SlowSyncs,
    Case::Follower(Sickness::Disk(Hang::All)),
    Case::Leader(Sickness::Disk(Hang::Spills)),
    Case::Leader(Sickness::Frozen),
    Case::Leader(Sickness::CutOff),
    Case::NoQuorum,
    Case::SlowReads,
    Case::Leader(Sickness::Disk(Hang::All)),
    Case::Follower(Sickness::CutOff),
];

struct Run {
    faults: Faults,
    producer: Producer,
    /// That of the first leader comes first.
    nodes: Vec<Rc<Node>>,
    longest_call: Cell<Duration>,
}

/// Consecutive numbers go through all cases.
pub async fn run(number: u64) -> Result<(), Violation> {
    let case = CASES[number as usize % CASES.len()];
    let disk = Speed {
        sync_ms_max: pick(&[3, 60]),
        bytes_per_second: None,
    };
    let changes = json!({
        "replicas": pick(&[3, 3, 5]),
        "backup": {"allowTakeover": matches!(case, Case::NoQuorum) || fastrand::u8(..4) == 0},
    });
    say!("{case:?}, {disk:?}, {changes}");
    // With this little memory, payloads spill between two snapshots.
    let faults = bootstrap(Hardware::large(disk, 256 << 20), changes).await?;
    let producer = Producer::of(&faults.stores[0]);
    producer.fill(1).await;
    let run = Run {
        nodes: faults.stores[0].nodes(),
        faults,
        producer,
        longest_call: Cell::default(),
    };
    tokio::select! {
        () = run.producer.run() => {}
        checked = run.check(case) => checked?,
    }
    say!("the longest call took {:?}", run.longest_call.get());
    Ok(())
}

impl Run {
    fn store(&self) -> &Store {
        &self.faults.stores[0]
    }

    async fn check(&self, case: Case) -> Result<(), Violation> {
        sleep(seconds(5..15)).await;
        say!("{case:?} begins");
        match case {
            Case::Leader(sickness) => self.one_is_sick(&self.nodes[..1], sickness).await,
            Case::Follower(sickness) => self.one_is_sick(&self.nodes[1..2], sickness).await,
            Case::SlowSyncs => {
                let delay = Duration::from_millis(fastrand::u64(300..1_500));
                say!("syncs take {delay:?}");
                self.change_disks(&self.nodes, |disk| disk.delay = delay);
                sleep(seconds(0..5)).await;
                self.faults.kill(&self.nodes[..1]);
                self.all_are_slow(2).await
            }
            Case::SlowReads => {
                let delay = Duration::from_millis(fastrand::u64(2_200..3_000));
                self.change_disks(&self.nodes, |disk| disk.read_delay = delay);
                self.all_are_slow(self.nodes.len() - 1).await
            }
            Case::NoQuorum => self.no_quorum().await,
        }
    }

    async fn one_is_sick(&self, sick: &[Rc<Node>], sickness: Sickness) -> Result<(), Violation> {
        let fault = async {
            match sickness {
                Sickness::Disk(hang) => {
                    self.change_disks(sick, |disk| disk.hang = Some(hang));
                    // It stays in the Service, so it must keep forwarding.
                    let served = timeout(NAMED_WITHIN, self.serve(sick, PAUSE_MAX)).await;
                    if let Ok(problem) = served {
                        return problem;
                    }
                }
                Sickness::Frozen => self.faults.processes(sick).iter().for_each(|it| it.pause()),
                Sickness::CutOff => self.faults.isolate(sick, pending::<()>()).await,
            }
            pending().await
        };
        tokio::select! {
            problem = fault => Err(Invariant::Failover.broken(problem)),
            problem = self.serve(&self.nodes[2..3], PAUSE_MAX) => Err(Invariant::Failover.broken(problem)),
            replaced = self.is_replaced(sick, sickness) => replaced,
        }
    }

    async fn is_replaced(&self, sick: &[Rc<Node>], sickness: Sickness) -> Result<(), Violation> {
        let (store, pod) = (
            self.store(),
            self.of_pod(sick, |it| Some(it.key.name.clone())),
        );
        let is_named = || {
            let degraded = store.condition("Degraded");
            let blames_disk = degraded["reason"] == "DiskStalled";
            text(&degraded, "/message").contains(&pod)
                && blames_disk == matches!(sickness, Sickness::Disk(_))
        };
        let is_replaced = || {
            let voters = self.voters();
            voters.len() == self.nodes.len() && !voters.contains(&json!(pod))
        };
        let waited = async {
            store
                .expect("named the member", NAMED_WITHIN, is_named)
                .await?;
            store
                .expect("replaced it", REPLACED_WITHIN, is_replaced)
                .await
        };
        waited
            .await
            .map_err(|it| Invariant::Replacement.broken(it.detail))?;
        self.producer.check().await
    }

    async fn all_are_slow(&self, elections_max: usize) -> Result<(), Violation> {
        let before = history().leaders.len();
        let is_changing = || !self.store().object()["status"]["operation"].is_null();
        let problem = tokio::select! {
            problem = self.serve(&self.nodes[2..3], SLOW_PAUSE_MAX) => problem,
            () = until(is_changing) => "a member is being replaced".into(),
            () = until(|| history().leaders.len() > before + elections_max) => "leadership circles".into(),
            () = sleep(Duration::from_secs(130)) => return self.producer.check().await,
        };
        Err(Invariant::SlowDisks.broken(problem))
    }

    /// A drain may evict unready pods whatever the budget's count, if its policy says so.
    async fn no_quorum(&self) -> Result<(), Violation> {
        let outage = |node| self.faults.isolate(node, sleep(NAMED_WITHIN));
        crate::lock(
            &self.faults.kubernetes.sites[self.store().name]
                .bucket
                .health,
        )
        .outages += 1;
        futures::future::join_all(self.nodes.chunks(1).map(outage)).await;
        let unready = |pod: &Pod| (!pod.container.as_ref()?.is_ready()).then_some(());
        let unready = self.faults.of_pods(&self.nodes, unready).len();
        let budgets = self.faults.kubernetes.api().list(BUDGETS);
        match text(&budgets[0], "/spec/unhealthyPodEvictionPolicy") {
            "AlwaysAllow" if unready > 0 => Err(Invariant::DisruptionBudget
                .broken(format!("{unready} running voters may be evicted"))),
            _ => Ok(()),
        }
    }

    /// Creates, claims and completes tasks through one member. Returns once one of these has taken too long.
    async fn serve(&self, node: &[Rc<Node>], limit: Duration) -> String {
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
            tasks_max: 1,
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

    fn voters(&self) -> Vec<Value> {
        let object = self.store().object();
        let members = items(&object["status"]["members"]).iter();
        members
            .filter(|it| it["role"] == "Voter")
            .map(|it| it["pod"].clone())
            .collect()
    }

    fn of_pod<T>(&self, node: &[Rc<Node>], get: impl Fn(&Pod) -> Option<T>) -> T {
        self.faults.of_pods(node, get).remove(0)
    }

    fn change_disks(&self, nodes: &[Rc<Node>], change: impl Fn(&mut State)) {
        let volumes = self.faults.of_pods(nodes, |pod| Some(pod.volume.clone()));
        volumes.iter().for_each(|it| change(&mut it.state()));
    }
}
