//! One run: bootstrap a store, load it under faults while the user follows a plan, heal everything, and check the result.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::time::Duration;

use clap::ValueEnum;
use futures::future::{join, join_all};
use serde_json::{Value, json};
use sim_os::{Command, Process, net, now};
use taskstore_api::TaskStoreClient;
use taskstore_api::v1::TaskState;
use tokio::task::spawn_local;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::checks::{self, Invariant, Violation};
use crate::disk::crash_points::Aim;
use crate::faults::{Fault, Faults};
use crate::kubernetes::api::resource::CLUSTERS;
use crate::kubernetes::api::{items, text};
use crate::kubernetes::{Hardware, Kubernetes, Pod};
use crate::recreation::{End, Recreation};
use crate::run::{fail, history};
use crate::store::{Store, until};
use crate::timeline::{Milestone, reach, say};
use crate::user::{Plan, User};
use crate::workload::{Client, NAMESPACES, Profile};
use crate::{admin, bucket, pick};

const FAULT_SECONDS: u64 = 150;
/// Limits for liveness. Each starts when the step before it is complete.
pub const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(90);
const QUORUM_TIMEOUT: Duration = Duration::from_secs(60);
pub const RECOVERY_TIMEOUT: Duration = Duration::from_mins(6);
const TASKS_TIMEOUT: Duration = Duration::from_mins(2);

struct Scenario {
    faults: Faults,
    plan: Plan,
    profile: Profile,
    finishing: CancellationToken,
}

pub async fn run() -> Result<(), Violation> {
    let scenario = Rc::new(Scenario::new());
    let Scenario { faults, plan, .. } = &*scenario;
    let first = &faults.stores[0];
    spawn_local(scenario.clone().watch_members());
    let spec = plan.spec(faults.kubernetes.hardware);
    bucket::keys::generate();
    first.create(CLUSTERS, "TaskStoreCluster", first.name, spec.clone());
    for store in &faults.stores {
        spawn_local(scenario.clone().start_clients(store.clone()));
    }
    let is_usable = || first.is_backed_up();
    let end = Cell::new(None);
    let user = async {
        until(is_usable).await;
        end.set(Some(match *plan {
            Plan::Recreate(accident) => {
                Recreation {
                    faults,
                    store: first,
                    spec,
                }
                .run(accident)
                .await?
            }
            plan => User { plan, faults }.run().await.map(|()| End::Serving)?,
        }));
        Ok(())
    };
    let rest = async {
        // Most runs leave the bootstrap alone, so that their faults meet a store with data.
        if fastrand::u8(..4) > 0 {
            first
                .expect("bootstrapped", BOOTSTRAP_TIMEOUT, is_usable)
                .await?;
        }
        let is_quiet = faults.is_quiet;
        let loops = if is_quiet { 0 } else { pick(&[1, 1, 2, 3, 4]) };
        let loops = join_all((0..loops).map(|_| faults.inject()));
        let power_cuts = async {
            if !is_quiet && fastrand::u8(..3) == 0 {
                faults.crash_at_steps(Aim::SomeSteps).await;
            }
        };
        let heal = async {
            sleep(Duration::from_secs(FAULT_SECONDS)).await;
            say!("all faults end");
            faults.healing.cancel();
        };
        let has_admin = fastrand::u8(..3) == 0;
        let administered = faults.stores.iter().filter(|_| has_admin).cloned();
        let admins = join_all(administered.map(admin::run));
        let admins = faults.healing.run_until_cancelled(admins);
        tokio::join!(loops, power_cuts, heal, admins);
        if *plan == Plan::Nothing {
            scenario.serve_with_a_quorum(first).await?;
            scenario.scale_in_without_quorum(first).await;
        }
        let (last, is_done) = (
            &faults.stores[usize::from(!plan.moved().is_empty())],
            || end.get().is_some(),
        );
        match plan {
            // Each of its steps has a timeout.
            Plan::Recreate(_) => until(is_done).await,
            _ => {
                last.expect("been restored", RECOVERY_TIMEOUT, is_done)
                    .await?
            }
        }
        match end.get() {
            Some(End::Stalled) => Ok(()),
            _ => scenario.check_result().await,
        }
    };
    tokio::try_join!(user, rest).map(drop)
}

impl Scenario {
    fn new() -> Scenario {
        let (plan, profile) = (Plan::random(), Profile::random());
        // With few kinds of fault, each one recurs often enough to meet the others.
        let mut enabled = Fault::value_variants().to_vec();
        fastrand::shuffle(&mut enabled);
        enabled.truncate(pick(&[2, 4, 6, 12]));
        // The operator must take members down often enough to meet those faults.
        enabled.extend((fastrand::u8(..4) == 0).then_some(Fault::RollingRestart));
        let hardware = Hardware::random();
        say!("{plan:?}, {profile:?}, {hardware:?}, {enabled:?}");
        let kubernetes = Kubernetes::start(hardware);
        let faults = Faults {
            stores: Store::of_sites(&kubernetes),
            enabled,
            is_quiet: matches!(plan, Plan::Takeover(_) | Plan::Recreate(_))
                && fastrand::u8(..3) == 0,
            kubernetes,
            healing: CancellationToken::new(),
            lost_volumes: Default::default(),
        };
        let finishing = CancellationToken::new();
        Scenario {
            faults,
            plan,
            profile,
            finishing,
        }
    }

    /// Notes the operations. Fails if a member finds an intact volume damaged.
    async fn watch_members(self: Rc<Self>) {
        loop {
            sleep(Duration::from_secs(1)).await;
            for store in &self.faults.stores {
                checks::volumes::check(store).unwrap_or_else(|violation| fail(violation));
                let object = store.object();
                match text(&object, "/status/operation/kind") {
                    "ScaleOut" | "ScaleIn" => reach(Milestone::Scaled),
                    "Replace" if object["status"]["operation"]["growth"] == true => {
                        reach(Milestone::GrownByReplacement)
                    }
                    "Replace" => reach(Milestone::Replaced),
                    _ => {}
                }
            }
        }
    }

    fn client(&self, store: &Store, name: String) -> Option<impl Fn() -> Vec<Client> + use<>> {
        let (endpoints, store) = (store.endpoints()?, store.name);
        let (profile, finishing) = (self.profile, self.finishing.clone());
        Some(move || {
            let client = TaskStoreClient::connect(&endpoints).expect("the endpoints are valid");
            let in_namespace = |namespace: &&'static str| Client {
                client: client.clone(),
                name: format!("{name}-{namespace}"),
                store,
                namespace,
                profile,
                finishing: finishing.clone(),
            };
            NAMESPACES.iter().map(in_namespace).collect()
        })
    }

    /// Each client knows only one store, so it keeps calling an old primary, as an SQS client would. A recreated store
    /// has another CA, so it gets new clients.
    async fn start_clients(self: Rc<Self>, store: Store) {
        let (mut known, mut clients) = (BTreeSet::new(), Vec::new());
        let uid = || text(&store.object(), "/metadata/uid").to_owned();
        loop {
            until(|| store.is_ready() && known.insert(uid())).await;
            clients.drain(..).for_each(Process::kill);
            for (number, machine) in store.client_machines.iter().enumerate() {
                let name = format!("{}-c{}{number}", store.name, known.len());
                let connect = self
                    .client(&store, name.clone())
                    .expect("a ready store has a CA");
                let ip = store.kubernetes.new_ip();
                net::assign(ip, *machine);
                let main = move || async move {
                    tokio::spawn(connect().remove(number).only_read());
                    join_all(connect().into_iter().map(Client::run)).await;
                    unreachable!("a worker never stops")
                };
                clients.push(Command::new(name, *machine, ip, main).spawn());
            }
        }
    }

    /// Takes most of the remaining voters down while a scale-in waits for its disruption budget. Random faults seldom
    /// meet that moment.
    async fn scale_in_without_quorum(&self, store: &Store) {
        let _ = timeout(QUORUM_TIMEOUT, until(|| store.is_settled())).await;
        if store.replicas() != 5 || !store.is_settled() {
            return;
        }
        let paused = &store.kubernetes.are_controllers_paused;
        paused.set(true);
        store.edit(json!({"replicas": 3}));
        sleep(Duration::from_secs(3)).await;
        let object = store.object();
        let (status, leaving) = (
            &object["status"],
            items(&object["status"]["operation"]["members"]),
        );
        let stays = |it: &&Value| !leaving.contains(&it["id"]) && it["pod"] != status["leader"];
        let followers = items(&status["members"]).iter().filter(stays).take(2);
        let followers = Vec::from_iter(followers.map(|it| text(it, "/pod")));
        let node = |pod: &Pod| {
            followers
                .contains(&&*pod.key.name)
                .then(|| pod.node.clone())
        };
        say!("{followers:?} stay down during a scale-in");
        reach(Milestone::ScaleInWithoutQuorum);
        let outage = async {
            sleep(Duration::from_secs(15)).await;
            paused.set(false);
            sleep(Duration::from_secs(10)).await;
        };
        let nodes = self.faults.of_pods(&store.nodes(), node);
        self.faults.power_cycle(&nodes, outage).await;
    }

    /// A store must accept writes while a minority of its voters stays down or isolated, even from a client of theirs.
    async fn serve_with_a_quorum(&self, store: &Store) -> Result<(), Violation> {
        if fastrand::bool() {
            let _ = timeout(QUORUM_TIMEOUT, until(|| store.is_settled())).await;
        }
        let is_whole = self.faults.lost_volumes.borrow().is_empty() && store.is_settled();
        let Some(connect) = self.client(store, "probe".into()).filter(|_| is_whole) else {
            return Ok(());
        };
        let mut nodes = store.nodes();
        nodes.truncate((store.replicas() - 1) / 2 * usize::from(nodes.len() == store.replicas()));
        let (client, is_written) = (connect().remove(0), Cell::new(false));
        let write = async {
            while !client.extend_unknown_lease(0).await {
                sleep(Duration::from_millis(100)).await;
            }
            is_written.set(true);
        };
        let is_isolated = fastrand::u8(..3) > 0;
        let has_full_log = !nodes.is_empty() && fastrand::u8(..3) > 0;
        let outage = async {
            client.extend_unknown_lease(0).await;
            if has_full_log {
                say!("the log of {} members fills up", nodes.len());
                client.fill_log().await;
            }
            let how = if is_isolated { "isolated" } else { "down" };
            say!("{} of {} members stay {how}", nodes.len(), store.name);
            let write = timeout(QUORUM_TIMEOUT, write);
            let check = async |ip| {
                let checked = checks::check_isolated(store, ip).await;
                checked.unwrap_or_else(|violation| fail(violation));
            };
            let ips = self.faults.of_pods(&nodes, |pod| pod.ip);
            let rejections = join_all(ips.into_iter().map(check));
            match is_isolated {
                true => self.faults.isolate(&nodes, join(write, rejections)).await,
                false => self.faults.power_cycle(&nodes, write).await,
            }
        };
        let stalled = if has_full_log { &nodes[..] } else { &[] };
        self.faults.stall_snapshots(stalled, outage).await;
        match is_written.get() {
            true => Ok(()),
            false => Err(store.stalled("served with a quorum", QUORUM_TIMEOUT)),
        }
    }

    /// Waits until every namespace is served and all its tasks are complete, and compares them with the history.
    async fn check_result(&self) -> Result<(), Violation> {
        let owner =
            |namespace| &self.faults.stores[usize::from(self.plan.moved().contains(namespace))];
        let owners = BTreeSet::from_iter(NAMESPACES.iter().map(|it| owner(it).name));
        for store in self
            .faults
            .stores
            .iter()
            .filter(|it| !it.object().is_null())
        {
            match owners.contains(store.name) {
                true => {
                    store
                        .expect("recovered", RECOVERY_TIMEOUT, || {
                            store.is_ready() && store.is_settled()
                        })
                        .await?
                }
                false => {
                    store
                        .expect("sealed itself", RECOVERY_TIMEOUT, || {
                            store.condition("Ready")["reason"] == "Sealed"
                        })
                        .await?
                }
            }
        }
        // Gives the clients of a new store time to start.
        sleep(Duration::from_secs(5)).await;
        self.finishing.cancel();
        for (position, namespace) in NAMESPACES.iter().enumerate() {
            let store = owner(namespace);
            let connect = self
                .client(store, "reader".into())
                .expect("a ready store has a CA");
            let (client, deadline) = (connect().remove(position), now() + TASKS_TIMEOUT);
            let tasks = loop {
                let tasks = client.read_records().await.and(client.tasks().await);
                let problem = match tasks {
                    Err(error) => error.to_string(),
                    Ok(tasks) => match tasks.values().find(|it| it.state() != TaskState::Completed)
                    {
                        Some(task) => format!("task {} is {:?}", task.id, task.state()),
                        None if client.is_schedule_stuck().await => {
                            "the schedule has stopped".into()
                        }
                        None => break tasks,
                    },
                };
                if now() > deadline {
                    return Err(Invariant::Liveness
                        .broken(format!("{}/{namespace}: {problem}", store.name)));
                }
                sleep(Duration::from_secs(5)).await;
            };
            checks::check_tasks(&history(), store.incarnation(), namespace, &tasks)?;
        }
        Ok(())
    }
}
