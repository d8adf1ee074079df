//! As much of Kubernetes as the real operator and real members need: an API server, the controllers for scheduling,
//! volumes, Services and disruption budgets, and kubelets.

pub mod api;
mod container;
mod controllers;
mod kubelet;
mod nodes;
mod operator;
mod scheduler;
pub mod server;

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use crds::quantity;
use serde_json::Value;
use sim_os::{Machine, Process};

use self::api::Api;
pub use self::kubelet::Pod;
pub use self::nodes::Node;
pub use self::operator::CERTIFICATE_LIFETIME;
use self::server::Server;
use crate::bucket::{self, Objects};
use crate::checks::status::Monitor;
use crate::disk::{Speed, Volume};
use crate::run::fail;
use crate::{drift, pick};

/// Each has a namespace of its name, and its own nodes.
pub const SITES: [&str; 2] = ["east", "west"];
const NODES_PER_SITE: usize = 6;
const SYNC_INTERVAL: Duration = Duration::from_millis(200);

/// What a seed chooses about the machines.
#[derive(Debug, Clone, Copy)]
pub struct Hardware {
    disk: Speed,
    has_little_memory: bool,
    /// The limit otherwise. 0 means none.
    memory_bytes: u64,
    has_small_volumes: bool,
    /// Set if the stores use autoscaling. Pods and volumes then have the sizes that they ask for.
    pub growth: Option<Growth>,
}

#[derive(Debug, Clone, Copy)]
pub struct Growth {
    resize: Resize,
    can_expand: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Resize {
    Works,
    Infeasible,
    Unsupported,
}

/// Returns the quantity at a JSON pointer.
fn bytes(object: &Value, pointer: &str) -> Option<u64> {
    quantity::units(&serde_json::from_value(object.pointer(pointer)?.clone()).ok()?)
}

impl Hardware {
    pub fn random() -> Hardware {
        Hardware {
            disk: Speed {
                sync_ms_max: pick(&[3, 3, 60]),
                bytes_per_second: None,
            },
            has_little_memory: fastrand::u8(..5) == 0,
            memory_bytes: 0,
            has_small_volumes: fastrand::u8(..5) == 0,
            growth: (fastrand::u8(..4) == 0).then(|| Growth {
                resize: pick(&[
                    Resize::Works,
                    Resize::Works,
                    Resize::Infeasible,
                    Resize::Unsupported,
                ]),
                can_expand: fastrand::bool(),
            }),
        }
    }

    /// Machines with enough memory and storage for any load.
    pub fn large(disk: Speed, memory_bytes: u64) -> Hardware {
        Hardware {
            disk,
            has_little_memory: false,
            memory_bytes,
            has_small_volumes: false,
            growth: None,
        }
    }

    /// Differs at each start of a member. The small limits give budgets of 28 to 114 KiB.
    fn memory_limit_bytes(self) -> u64 {
        match self.has_little_memory {
            true => fastrand::u64(16 << 20..64 << 20),
            false => self.memory_bytes,
        }
    }

    /// Differs between volumes. The small ones give budgets of 40 to 200 KiB.
    fn volume_bytes(self) -> u64 {
        match self.has_small_volumes {
            true => limits::LOG_BUDGET_BYTES_MIN + fastrand::u64(400 << 10..2_000 << 10),
            false => 10 << 30,
        }
    }
}

pub type LocalVolume = (Rc<Node>, Arc<Volume>);

pub struct Site {
    pub server: Server,
    pub bucket: bucket::Connection,
    pub operator_machine: Machine,
    pub operator: Cell<Option<Process>>,
}

pub struct Kubernetes {
    api: Arc<Api>,
    pub hardware: Hardware,
    pub nodes: Vec<Rc<Node>>,
    pub sites: BTreeMap<&'static str, Site>,
    /// The local volumes of bound PVCs, by the PVC's UID.
    pub volumes: RefCell<BTreeMap<String, LocalVolume>>,
    /// The pods that kubelets run, by UID.
    pub pods: RefCell<BTreeMap<String, Pod>>,
    pub are_controllers_paused: Cell<bool>,
    /// The speed of the volumes that are created from now on.
    pub new_disks: Cell<Speed>,
    service_ips: RefCell<BTreeMap<String, IpAddr>>,
    addresses: Cell<u32>,
}

impl Kubernetes {
    pub fn start(hardware: Hardware) -> Rc<Kubernetes> {
        let objects = Arc::new(Objects::default());
        let api = Arc::new(Api::default());
        let site = |site| Site {
            server: Server {
                site,
                api: api.clone(),
                health: Arc::default(),
                growth: hardware.growth,
            },
            bucket: bucket::Connection::new(objects.clone()),
            operator_machine: Machine::add(),
            operator: Cell::default(),
        };
        let node = |site, number| Rc::new(Node::new(site, number));
        let nodes = SITES.map(|site| (1..=NODES_PER_SITE).map(move |number| node(site, number)));
        let kubernetes = Rc::new(Kubernetes {
            nodes: nodes.into_iter().flatten().collect(),
            sites: SITES.map(|name| (name, site(name))).into(),
            api,
            hardware,
            volumes: RefCell::default(),
            pods: RefCell::default(),
            are_controllers_paused: Cell::default(),
            new_disks: Cell::new(hardware.disk),
            service_ips: RefCell::default(),
            addresses: Cell::default(),
        });
        kubernetes.register_nodes();
        tokio::task::spawn_local(kubernetes.clone().run());
        tokio::task::spawn_local(drift::forbid_false_alarms(kubernetes.clone()));
        for site in SITES {
            tokio::task::spawn_local(operator::keep_running(kubernetes.clone(), site));
        }
        kubernetes
    }

    pub fn api(&self) -> &Api {
        &self.api
    }

    pub fn new_ip(&self) -> IpAddr {
        self.addresses.set(self.addresses.get() + 1);
        Ipv4Addr::from_bits(Ipv4Addr::LOCALHOST.to_bits() + self.addresses.get()).into()
    }

    async fn run(self: Rc<Self>) {
        let (mut seen, mut monitors) = (0, SITES.map(Monitor::new));
        loop {
            self.taint_nodes();
            self.sync_pods();
            if !self.are_controllers_paused.get()
                && std::mem::replace(&mut seen, self.api().version()) != seen
            {
                self.run_controllers();
            }
            for monitor in &mut monitors {
                (monitor.check(&self)).unwrap_or_else(|violation| fail(violation));
            }
            tokio::time::sleep(SYNC_INTERVAL).await;
        }
    }
}
