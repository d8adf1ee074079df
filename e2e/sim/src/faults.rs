//! Injects faults. Several `inject` loops and an `incident` run at once, so faults overlap. None knows what the user is
//! doing.

use std::cell::{Cell, RefCell};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use clap::ValueEnum;
use futures::stream::{FuturesUnordered, StreamExt};
use serde_json::json;
use sim_os::net::{self, LinkFault};
use sim_os::{Machine, Process, now};
use tokio::task::spawn_local;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::checks::history::Injected;
use crate::disk::crash_points::{self, Aim};
use crate::disk::{Hang, Trap, Volume};
use crate::kubernetes::api::items;
use crate::kubernetes::api::resource::{BACKUPS, PVCS};
use crate::kubernetes::{Kubernetes, Node, Pod, api};
use crate::promises::errors::create_once;
use crate::run::{FAULTS, history};
use crate::store::{Store, until};
use crate::timeline::say;
use crate::workload::{NAMESPACES, QUEUES};
use crate::{lock, pick};

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Fault {
    Kill,
    KillAtFileStep,
    DeletePod,
    Pause,
    Suspend,
    PowerLoss,
    PowerLossAtFileStep,
    Partition,
    OneWayPartition,
    PartialPartition,
    SlowNetwork,
    ResetConnections,
    DnsOutage,
    SlowDisk,
    HungDisk,
    StalledSnapshots,
    DiskError,
    DiskFull,
    LoseVolume,
    DamagedPayloads,
    ClockJump,
    BucketOutage,
    SlowBucket,
    FlakyBucket,
    UnreadableLog,
    KillOperator,
    PauseOperator,
    SlowApiServer,
    Scale,
    RollingRestart,
    Fence,
    Backup,
    Quotas,
}

/// The faults that can take a whole site out for long enough that the user steps in.
const INCIDENTS: [Fault; 10] = [
    Fault::BucketOutage,
    Fault::BucketOutage,
    Fault::BucketOutage,
    Fault::SlowBucket,
    Fault::SlowBucket,
    Fault::Suspend,
    Fault::Suspend,
    Fault::Suspend,
    Fault::Pause,
    Fault::PowerLoss,
];

pub struct Faults {
    pub kubernetes: Rc<Kubernetes>,
    pub stores: [Store; 2],
    pub enabled: Vec<Fault>,
    /// Faults widen the tolerances of the checks, so some runs have none but their incident.
    pub is_quiet: bool,
    /// Ends all faults.
    pub healing: CancellationToken,
    /// A store loses at most one volume, because a second could take acknowledged writes with it.
    pub lost_volumes: RefCell<Vec<&'static str>>,
}

/// What one fault hits, and for how long.
struct Target<'a> {
    store: &'a Store,
    nodes: Vec<Rc<Node>>,
    is_whole_site: bool,
    duration: Duration,
}

impl Faults {
    /// Returns once the last fault has ended.
    pub async fn inject(&self) {
        let pause = || sleep(Duration::from_millis(fastrand::u64(..10_000)));
        while self.healing.run_until_cancelled(pause()).await.is_some() {
            let fault = pick(&self.enabled);
            if let Some(target) = self.target(fault) {
                self.send_create(target.store);
                self.run(fault, &target).await;
            }
        }
    }

    /// Sends a create that meets the start of a fault, and is never retried. A retry would hide a wrong error.
    fn send_create(&self, store: &Store) {
        let namespace = pick(NAMESPACES);
        // Before that, no worker would take the task.
        let has_workers = history()
            .configured_in
            .contains_key(&(store.name, namespace));
        let ip = fastrand::choice(self.of_pods(&store.nodes(), |pod| pod.ip));
        if let Some(ip) = ip.filter(|_| has_workers) {
            spawn_local(create_once(store.clone(), ip, namespace, QUEUES[0]));
        }
    }

    /// Crashes members at file steps until all faults end.
    pub async fn crash_at_steps(&self, aim: Aim) {
        crash_points::arm(aim);
        let mut outages = FuturesUnordered::new();
        while !self.healing.is_cancelled() {
            for (node, volume) in self.kubernetes.volumes.borrow().values() {
                if std::mem::take(&mut volume.state().is_losing_power) {
                    let off_for = Duration::from_millis(fastrand::u64(..2_000));
                    outages.push(self.hit(Fault::PowerLoss, vec![node.clone()], off_for));
                }
            }
            tokio::select! {
                Some(()) = outages.next() => {}
                () = sleep(Duration::from_millis(100)) => {}
            }
        }
        crash_points::disarm();
        outages.collect().await
    }

    /// Injects one fault on these nodes of one site. Returns when it is over.
    pub async fn hit(&self, fault: Fault, nodes: Vec<Rc<Node>>, duration: Duration) {
        let store = self.stores.iter().find(|it| it.name == nodes[0].site);
        let target = Target {
            store: store.expect("each site has a store"),
            nodes,
            is_whole_site: false,
            duration,
        };
        self.run(fault, &target).await;
    }

    /// Hits the whole first site for a minute or two. Returns when that is over.
    pub async fn incident(&self) {
        let store = &self.stores[0];
        let target = Target {
            store,
            nodes: store.nodes(),
            is_whole_site: true,
            duration: Duration::from_secs(fastrand::u64(50..110)),
        };
        self.run(pick(&INCIDENTS), &target).await;
    }

    async fn run(&self, fault: Fault, target: &Target<'_>) {
        let names = Vec::from_iter(target.nodes.iter().map(|node| &node.name));
        let description = match target.is_whole_site {
            true => format!("{fault:?} in all of {}", target.store.name),
            false => format!("{fault:?} on {names:?}"),
        };
        say!("{description}");
        let (started, number) = (now(), history().faults.len());
        FAULTS.fetch_add(1, Ordering::Relaxed);
        history().faults.push(Injected {
            site: target.store.name,
            during: started..Duration::MAX,
            kind: fault,
        });
        self.apply(fault, target).await;
        history().faults[number].during.end = now();
        if now() > started {
            say!("end of {description}");
        }
    }

    fn target(&self, fault: Fault) -> Option<Target<'_>> {
        use Fault::*;
        let store = &self.stores[usize::from(fastrand::u8(..3) == 0)];
        let store = Some(store).filter(|it| !it.nodes().is_empty());
        let store = store.or(self.stores.iter().find(|it| !it.nodes().is_empty()))?;
        let mut nodes = store.nodes();
        let is_whole_site = match fault {
            BucketOutage | SlowBucket | FlakyBucket | UnreadableLog | Scale | RollingRestart
            | Backup | Quotas | KillOperator | PauseOperator | SlowApiServer => true,
            _ => fastrand::u8(..3) == 0,
        };
        if !is_whole_site {
            let keeps_leader = usize::from(fastrand::bool());
            fastrand::shuffle(&mut nodes[keeps_leader..]);
            nodes.truncate(pick(&[1, 1, 1, 2, 3]));
        }
        // The timeouts that matter range from a heartbeat to the minutes that a takeover can take.
        let ms_max = match is_whole_site {
            true => pick(&[5_000, 60_000, 180_000]),
            false => pick(&[1_000, 5_000, 20_000, 60_000]),
        };
        let duration = Duration::from_millis(fastrand::u64(ms_max / 5..ms_max));
        Some(Target {
            store,
            nodes,
            is_whole_site,
            duration,
        })
    }

    async fn apply(&self, fault: Fault, target: &Target<'_>) {
        let Target { store, nodes, .. } = target;
        let lasting = self.healing.run_until_cancelled(sleep(target.duration));
        let machines = Vec::from_iter(nodes.iter().map(|node| node.machine));
        let processes = self.processes(nodes);
        let volumes = self.of_pods(nodes, |pod| Some(pod.volume.clone()));
        let site = &self.kubernetes.sites[store.name];
        let (bucket, api_server) = (&site.bucket.health, &site.server.health);
        let up_to_ms = |ms_max| Duration::from_millis(fastrand::u64(..ms_max));
        match fault {
            Fault::Kill => self.kill(nodes),
            Fault::KillAtFileStep => drop(trap(&volumes, true, lasting).await),
            Fault::DiskError => drop(trap(&volumes, false, lasting).await),
            Fault::PowerLossAtFileStep => {
                if trap(&volumes, true, lasting).await {
                    self.power_cycle(nodes, sleep(up_to_ms(5_000))).await;
                }
            }
            Fault::PowerLoss => self.power_cycle(nodes, lasting).await,
            Fault::DeletePod => {
                for key in self.of_pods(nodes, |pod| Some(pod.key.clone())) {
                    let _ = self.kubernetes.api().delete(&key, &json!(null));
                }
            }
            Fault::Pause => {
                processes.iter().for_each(|it| it.pause());
                lasting.await;
                processes.iter().for_each(|it| it.resume());
            }
            Fault::Suspend => {
                // A machine slows down first, so it freezes with requests in progress.
                let delay = Duration::from_secs(fastrand::u64(..4));
                slow_down(&volumes, delay, sleep(delay)).await;
                // Clients that freeze too, as sidecars do, still wait for those responses afterwards.
                let has_clients = target.is_whole_site && fastrand::u8(..4) > 0;
                let clients = store.client_machines.iter().filter(|_| has_clients);
                let nodes = take_down(nodes, Machine::suspend);
                clients.clone().for_each(|it| it.suspend());
                lasting.await;
                clients.for_each(|it| it.wake());
                bring_up(&nodes, Machine::wake);
            }
            Fault::Partition | Fault::OneWayPartition | Fault::PartialPartition => {
                let _cuts = Vec::from_iter(self.cuts(fault, machines).map(LinkFault::inject));
                lasting.await;
            }
            Fault::SlowNetwork => {
                let _slow = LinkFault::Delay(machines, up_to_ms(400)).inject();
                lasting.await;
            }
            Fault::ResetConnections => net::reset_connections(&machines),
            Fault::DnsOutage => {
                let _outage = LinkFault::NoDns(machines).inject();
                lasting.await;
            }
            Fault::SlowDisk => {
                let delay = up_to_ms(pick(&[100, 1_000, 8_000]));
                slow_down(&volumes, delay, lasting).await;
            }
            Fault::HungDisk => {
                let set = |hang| volumes.iter().for_each(|it| it.state().hang = hang);
                set(Some(pick(Hang::value_variants())));
                lasting.await;
                set(None);
            }
            Fault::StalledSnapshots => self.stall_snapshots(nodes, lasting).await,
            Fault::DiskFull => {
                for volume in &volumes {
                    let capacity_bytes = volume.used_bytes() + fastrand::u64(..20_000);
                    volume.state().capacity_bytes = Some(capacity_bytes);
                }
                lasting.await;
                volumes
                    .iter()
                    .for_each(|it| it.state().capacity_bytes = None);
            }
            Fault::LoseVolume => self.lose_volume(store, &nodes[..1]),
            Fault::DamagedPayloads => self.damage_payloads(store, &nodes[..1]),
            Fault::ClockJump => {
                let ms_max = pick(&[1_000, 60_000, 3_600_000]);
                let jump = |it: &Machine| it.set_clock_offset_ms(fastrand::i64(-ms_max..ms_max));
                machines.iter().for_each(jump);
                lasting.await;
                machines.iter().for_each(|it| it.set_clock_offset_ms(0));
            }
            Fault::BucketOutage => {
                lock(bucket).outages += 1;
                lasting.await;
                lock(bucket).outages -= 1;
            }
            Fault::SlowBucket => {
                lock(bucket).delay = Duration::from_millis(fastrand::u64(1_500..6_000));
                lasting.await;
                lock(bucket).delay = Duration::ZERO;
            }
            Fault::FlakyBucket => {
                lock(bucket).is_flaky = true;
                lasting.await;
                lock(bucket).is_flaky = false;
            }
            Fault::UnreadableLog => {
                // The other site, since it reads what this one writes.
                let others = self
                    .kubernetes
                    .sites
                    .iter()
                    .filter(|it| *it.0 != store.name);
                let set = |is_unreadable| {
                    for (_, other) in others.clone() {
                        lock(&other.bucket.health).is_log_unreadable = is_unreadable;
                    }
                };
                set(true);
                lasting.await;
                set(false);
            }
            Fault::KillOperator => {
                lock(api_server).crash_after_writes = Some(fastrand::u32(1..10));
                lasting.await;
                lock(api_server).crash_after_writes = None;
            }
            Fault::PauseOperator => {
                // Another takes over, and the old one then acts on what it saw before its pause.
                let Some(old) = site.operator.get() else {
                    return;
                };
                old.pause();
                lasting.await;
                old.resume();
                sleep(up_to_ms(1_000)).await;
                if site.operator.get() != Some(old) {
                    old.kill();
                }
            }
            Fault::SlowApiServer => {
                (lock(api_server).delay, lock(api_server).is_flaky) = (up_to_ms(1_000), true);
                lasting.await;
                (lock(api_server).delay, lock(api_server).is_flaky) = (Duration::ZERO, false);
            }
            Fault::Scale => store.edit(json!({"replicas": pick(&[1, 3, 5])})),
            Fault::RollingRestart => store.edit(json!({"restartedAt": api::now()})),
            Fault::Fence => {
                let object = store.object();
                let member = fastrand::choice(items(&object["status"]["members"]));
                store.edit(json!({"fenced": Vec::from_iter(member.map(|it| &it["id"]))}));
                lasting.await;
                store.edit(json!({"fenced": null}));
            }
            Fault::Quotas => {
                let size = || pick(&[None, Some("8Ki"), Some("16Ki"), Some("64Ki")]);
                let quota = |pattern| {
                    let limit = pick(&["memory", "storage"]);
                    Some(json!({"namespaces": [pattern], limit: size()?}))
                };
                let quotas = Vec::from_iter(["*", NAMESPACES[0]].into_iter().filter_map(quota));
                store.edit(json!({"quotas": quotas}));
                lasting.await;
                // A store must also drain under its quotas.
                if fastrand::bool() {
                    store.edit(json!({"quotas": null}));
                }
            }
            Fault::Backup => {
                let name = format!("backup-{}", self.kubernetes.api().version());
                store.create(
                    BACKUPS,
                    "TaskStoreBackup",
                    &name,
                    json!({"cluster": store.name}),
                );
            }
        }
    }

    pub fn kill(&self, nodes: &[Rc<Node>]) {
        self.processes(nodes).into_iter().for_each(Process::kill);
    }

    pub fn processes(&self, nodes: &[Rc<Node>]) -> Vec<Process> {
        self.of_pods(nodes, |pod| Some(pod.container.as_ref()?.process))
    }

    pub fn of_pods<T>(&self, nodes: &[Rc<Node>], get: impl Fn(&Pod) -> Option<T>) -> Vec<T> {
        let pods = self.kubernetes.pods.borrow();
        let is_hit = |pod: &&Pod| nodes.iter().any(|node| Rc::ptr_eq(node, &pod.node));
        pods.values().filter(is_hit).filter_map(get).collect()
    }

    fn cuts(&self, fault: Fault, inside: Vec<Machine>) -> impl Iterator<Item = LinkFault> {
        let nodes = self.kubernetes.nodes.iter().map(|node| node.machine);
        let operators = self.kubernetes.sites.values().map(|it| it.operator_machine);
        let mut outside = Vec::from_iter(nodes.chain(operators));
        // Clients that reach both sides can see whether a deposed leader still serves.
        let (clients, has_clients) = (
            self.stores.iter().flat_map(|it| it.client_machines),
            fastrand::bool(),
        );
        outside.extend(clients.filter(|_| has_clients));
        match fault {
            Fault::PartialPartition => outside.retain(|_| fastrand::bool()),
            _ => outside.retain(|machine| !inside.contains(machine)),
        }
        let mut cuts = [
            LinkFault::Cut(inside.clone(), outside.clone()),
            LinkFault::Cut(outside, inside),
        ];
        fastrand::shuffle(&mut cuts);
        let directions = if fault == Fault::OneWayPartition {
            1
        } else {
            2
        };
        cuts.into_iter().take(directions)
    }

    pub async fn stall_snapshots(&self, nodes: &[Rc<Node>], lasting: impl Future) {
        let volumes = self.of_pods(nodes, |pod| Some(pod.volume.clone()));
        let set = |stalls| (volumes.iter()).for_each(|it| it.state().stalls_snapshots = stalls);
        set(true);
        lasting.await;
        set(false);
    }

    /// Cuts these nodes off from the others, but not from clients.
    pub async fn isolate(&self, nodes: &[Rc<Node>], lasting: impl Future) {
        let inside = Vec::from_iter(nodes.iter().map(|node| node.machine));
        let all = self.kubernetes.nodes.iter().map(|node| node.machine);
        let outside = Vec::from_iter(all.filter(|it| !inside.contains(it)));
        let _cuts = [
            LinkFault::Cut(inside.clone(), outside.clone()).inject(),
            LinkFault::Cut(outside, inside).inject(),
        ];
        lasting.await;
    }

    pub async fn power_cycle(&self, nodes: &[Rc<Node>], off_for: impl Future) {
        let nodes = take_down(nodes, Machine::power_off);
        let is_hit = |node: &Rc<Node>| nodes.iter().any(|it| Rc::ptr_eq(it, node));
        for (node, volume) in self.kubernetes.volumes.borrow().values() {
            if is_hit(node) {
                volume.lose_power();
            }
        }
        for pod in self.kubernetes.pods.borrow_mut().values_mut() {
            if let Some(ip) = pod.ip.take_if(|_| is_hit(&pod.node)) {
                net::unassign(ip);
            }
        }
        off_for.await;
        bring_up(&nodes, Machine::power_on);
    }

    /// Damages the payload files of a member, if the store has enough others to repair them.
    fn damage_payloads(&self, store: &Store, nodes: &[Rc<Node>]) {
        let mut lost = self.lost_volumes.borrow_mut();
        if lost.contains(&store.name) || store.replicas() < 3 || !store.is_settled() {
            return;
        }
        let is_done = Cell::new(false);
        self.of_pods(nodes, |pod| {
            (!is_done.get() && pod.volume.damage_payloads()).then(|| {
                say!("payloads are damaged on the volume of {}", pod.key.name);
                is_done.set(true);
            })
        });
        lost.extend(is_done.get().then_some(store.name));
    }

    /// Corrupts or deletes the volume of a member, if the store has enough others.
    pub fn lose_volume(&self, store: &Store, node: &[Rc<Node>]) {
        let mut lost = self.lost_volumes.borrow_mut();
        if lost.contains(&store.name) || store.replicas() < 3 || !store.is_settled() {
            return;
        }
        lost.push(store.name);
        let api = self.kubernetes.api();
        let is_corruption = fastrand::bool();
        let lose = |pod: &Pod| {
            if is_corruption {
                say!("a bit flips on the volume of {}", pod.key.name);
                pod.volume.corrupt();
                return pod.container.as_ref().map(|it| it.process.kill());
            }
            say!("the PVC of {} is deleted", pod.key.name);
            let pvc = self.kubernetes.pvc_of(&*api.get(&pod.key)?)?;
            api.delete(&api::Key::of(PVCS, &pvc), &json!(null)).ok()?;
            api.delete(&pod.key, &json!(null)).ok().map(drop)
        };
        let is_done = Cell::new(false);
        self.of_pods(node, |pod| (!is_done.replace(true)).then(|| lose(pod)));
    }
}

/// Interrupts a file step on each volume. Returns whether one was reached before `timeout`.
async fn trap(volumes: &[Arc<Volume>], kills: bool, timeout: impl Future) -> bool {
    for volume in volumes {
        volume.state().trap = Some(Trap {
            steps_left: fastrand::u32(1..20),
            counts_log: fastrand::bool(),
            kills,
        });
    }
    let is_reached = tokio::select! {
        () = until(|| volumes.iter().any(|it| it.state().trap.is_none())) => true,
        _ = timeout => false,
    };
    volumes.iter().for_each(|it| it.state().trap = None);
    is_reached
}

async fn slow_down(volumes: &[Arc<Volume>], delay: Duration, lasting: impl Future) {
    let set = |delay| volumes.iter().for_each(|it| it.state().delay = delay);
    set(delay);
    lasting.await;
    set(Duration::ZERO);
}

/// Returns the nodes that were up.
fn take_down(nodes: &[Rc<Node>], how: fn(Machine)) -> Vec<Rc<Node>> {
    let up = Vec::from_iter(nodes.iter().filter(|it| it.machine.is_up()).cloned());
    for node in &up {
        how(node.machine);
        node.down_since.set(Some(now()));
    }
    up
}

fn bring_up(nodes: &[Rc<Node>], how: fn(Machine)) {
    for node in nodes {
        how(node.machine);
        node.down_since.set(None);
    }
}
