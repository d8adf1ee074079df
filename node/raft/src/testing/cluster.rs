//! A cluster whose members a test starts, stops and starts again on the same volume and address.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::Raft;
use openraft::async_runtime::WatchReceiver;
use openraft::errors::{InitializeError, RaftError};
use tempfile::TempDir;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;

use super::links::Links;
use crate::certs::Authority;
use crate::config::{Timings, openraft};
use crate::consensus::Consensus;
use crate::engine::keep_members;
use crate::failover;
use crate::handler::EngineHandler;
use crate::loopback::own_address;
use crate::membership::Guard;
use crate::network::NetworkFactory;
use crate::transport::peers::Peers;
use crate::transport::server::{Forwarded, PeerServer};
use crate::transport::tls::TlsStore;
use crate::transport::wire::MemberReport;
use crate::transport::{LocalMember, Options};
use state::commands::{Command, Entry};
use state::legacy::LegacyCreate;
use state::model::{Level, Limits};
use state::testing::{START_MS, name, task};
use storage::identity::Lineage;
use storage::log::recovery::recover;
use storage::log::{Geometry, LogHooks, disk::SystemDisk, segment};
use storage::log_store::{LogOptions, LogStore};
use storage::machine::Machine;
use storage::shared_state::SharedState;
use storage::types::{EntryBytes, MemberId, MemberName, TypeConfig};
use storage::version::feature_level_known;

pub const SOON: Duration = Duration::from_secs(60);
const CLUSTER: &str = "0c9d5e6e-1111-4222-8333-444455556666";
const LOG: Geometry = Geometry {
    segment_bytes: 256 << 10,
    segments: 64,
};

pub fn id(n: u64) -> MemberId {
    MemberId((1 << 32) | n)
}

/// Long timeouts, so that a busy machine does not cause an election in the middle of a test.
const CALM: Timings = Timings {
    heartbeat_ms: 100,
    election_ms_min: 1_000,
    election_ms_max: 1_500,
};

/// The layer above Raft on each member.
pub trait Application: Send + Sync + Sized + 'static {
    fn start(
        consensus: Consensus,
        store: Arc<SharedState>,
        peers: Arc<Peers>,
        own: watch::Receiver<MemberReport>,
    ) -> Self;

    /// Handles a request that another member has forwarded.
    fn respond(&self, request: Bytes, deadline: Instant) -> impl Future<Output = Bytes> + Send;
}

impl Application for () {
    fn start(_: Consensus, _: Arc<SharedState>, _: Arc<Peers>, _: watch::Receiver<MemberReport>) {}

    async fn respond(&self, request: Bytes, _deadline: Instant) -> Bytes {
        request
    }
}

pub type Cluster = ClusterOf<()>;

pub struct ClusterOf<S> {
    timings: Timings,
    /// Only clusters from `wired` have simulated links.
    pub links: Links,
    authority: Authority,
    volumes: BTreeMap<u64, Volume>,
    /// The highest feature level that a member knows, for members of another build.
    pub feature_levels: BTreeMap<u64, Level>,
    pub running: BTreeMap<u64, Member<S>>,
}

struct Volume {
    dir: TempDir,
    name: MemberName,
    /// Held while the member is down, so that no other process takes the address.
    address: Option<TcpListener>,
}

pub struct Member<S> {
    pub raft: Raft<TypeConfig, Machine>,
    pub store: Arc<SharedState>,
    pub peers: Arc<Peers>,
    pub consensus: Consensus,
    pub application: Arc<S>,
    /// The member's report about itself.
    pub own: watch::Sender<MemberReport>,
    pub log: LogStore,
    stop: CancellationToken,
    server: tokio::task::JoinHandle<()>,
}

struct FromPeers<S>(Arc<S>);

impl<S: Application> Forwarded for FromPeers<S> {
    async fn handle(&self, _from: MemberId, request: Bytes, deadline: Instant) -> Bytes {
        self.0.respond(request, deadline).await
    }
}

impl<S: Application> ClusterOf<S> {
    pub fn new(timings: Timings) -> ClusterOf<S> {
        ClusterOf {
            timings,
            links: Links::default(),
            authority: Authority::new(CLUSTER).unwrap(),
            volumes: BTreeMap::new(),
            feature_levels: BTreeMap::new(),
            running: BTreeMap::new(),
        }
    }

    /// Starts members 1 to `size`, initializes them and waits for a leader.
    pub async fn start(size: u64) -> ClusterOf<S> {
        ClusterOf::start_with(size, CALM).await
    }

    pub async fn start_with(size: u64, timings: Timings) -> ClusterOf<S> {
        let mut cluster = ClusterOf::new(timings);
        for n in 1..=size {
            cluster.add(n).await;
        }
        cluster.initialize().await;
        cluster
    }

    /// Like `start`, with simulated links between the members.
    pub async fn wired(size: u64) -> ClusterOf<S> {
        let mut cluster = ClusterOf::new(CALM);
        for n in 1..=size {
            cluster.prepare(n).await;
        }
        let names = (1..=size).map(|n| (n, cluster.name(n))).collect();
        cluster.links = Links::between(&names).await;
        for n in 1..=size {
            cluster.run(n).await;
        }
        cluster.initialize().await;
        cluster
    }

    async fn initialize(&self) {
        let voters: BTreeMap<MemberId, MemberName> = self
            .running
            .keys()
            .map(|n| (id(*n), self.name(*n)))
            .collect();
        for member in self.running.values() {
            match member.raft.initialize(voters.clone()).await {
                // `NotAllowed` means that a member that was initialized before has already asked this one for
                // its vote.
                Ok(()) | Err(RaftError::APIError(InitializeError::NotAllowed(_))) => {}
                Err(other) => panic!("initialize: {other}"),
            }
        }
        self.member(1).raft.trigger().elect(false).await.unwrap();
        self.leader().await;
    }

    pub fn name(&self, n: u64) -> MemberName {
        self.volumes[&n].name.clone()
    }

    pub fn member(&self, n: u64) -> &Member<S> {
        &self.running[&n]
    }

    /// Adds a member on a new, empty volume.
    pub async fn add(&mut self, n: u64) {
        self.prepare(n).await;
        self.run(n).await;
    }

    async fn prepare(&mut self, n: u64) {
        let dir = tempfile::tempdir().unwrap();
        segment::format(&dir.path().join("log"), LOG, segment::Space::All).unwrap();
        self.authority
            .member(id(n))
            .unwrap()
            .write_to(&dir.path().join("tls"))
            .unwrap();
        let listener = TcpListener::bind((own_address(), 7402)).await.unwrap();
        let name = MemberName(listener.local_addr().unwrap().to_string());
        self.volumes.insert(
            n,
            Volume {
                dir,
                name,
                address: Some(listener),
            },
        );
    }

    pub async fn run(&mut self, n: u64) {
        let volume = self.volumes.get_mut(&n).unwrap();
        let dir = volume.dir.path();
        let recovered = recover(&dir.join("log"), LOG, 7, SystemDisk).unwrap();
        let panics =
            Arc::new(|what: &'static str, error: &std::io::Error| panic!("{what}: {error}"));
        let log = LogStore::start(
            recovered,
            LogOptions::default(),
            LogHooks::only_fatal(panics),
        )
        .unwrap();
        let identity = Lineage {
            cluster_id: CLUSTER.into(),
            incarnation: 1,
        };
        let known = self.feature_levels.get(&n).copied();
        let limits = Limits {
            feature_level_max: known.unwrap_or(feature_level_known()),
            ..Limits::default()
        };
        let store = SharedState::open(dir, identity, None, limits).unwrap();

        let tls = Arc::new(TlsStore::load(&dir.join("tls")).unwrap());
        let me = LocalMember {
            cluster_id: CLUSTER.into(),
            incarnation: 1,
            member_id: id(n),
            name: volume.name.clone(),
        };
        let options = Options {
            names: self.links.names(n),
            ..Options::default()
        };
        let peers = Peers::new(me, tls, options);
        let (engine_log, machine) = Machine::with_log(Arc::clone(&store), log.clone());
        let raft = Raft::new(
            id(n),
            openraft(CLUSTER, self.timings).unwrap(),
            NetworkFactory::new(Arc::clone(&peers)),
            engine_log,
            machine,
        )
        .await
        .unwrap();
        tokio::spawn(failover::watch(raft.clone(), peers.events()));
        let consensus = Consensus::new(raft.clone(), &log, &peers);
        tokio::spawn(keep_members(consensus.clone(), Arc::clone(&peers)));
        let (own, last_error) = watch::channel(MemberReport {
            ready: true,
            ..MemberReport::default()
        });
        let application = Arc::new(S::start(
            consensus.clone(),
            Arc::clone(&store),
            Arc::clone(&peers),
            last_error.clone(),
        ));
        let handler = EngineHandler {
            consensus: consensus.clone(),
            sink: Arc::clone(&store),
            report: move || last_error.borrow().clone(),
        };
        let server = PeerServer {
            peers: Arc::clone(&peers),
            raft: Arc::new(handler),
            forwarded: Arc::new(FromPeers(Arc::clone(&application))),
        };
        let stop = CancellationToken::new();
        let listener = match volume.address.take() {
            Some(listener) => listener,
            None => TcpListener::bind(&volume.name.0).await.unwrap(),
        };
        let server = tokio::spawn(server.serve(listener, stop.clone()));
        self.running.insert(
            n,
            Member {
                raft,
                store,
                peers,
                consensus,
                application,
                own,
                log,
                stop,
                server,
            },
        );
    }

    /// Stops a member. To the others this looks like a kill, because its sockets close at once.
    pub async fn stop(&mut self, n: u64) {
        let member = self.running.remove(&n).unwrap();
        member.stop.cancel();
        member.server.await.unwrap();
        member.peers.retain(|_| false);
        member.raft.shutdown().await.unwrap();
        member.log.close();
    }

    /// Returns the number of the member that leads in the highest term, once it has applied an entry of that
    /// term.
    pub async fn leader(&self) -> u64 {
        let all: Vec<u64> = self.running.keys().copied().collect();
        self.leader_among(&all).await
    }

    pub async fn leader_among(&self, numbers: &[u64]) -> u64 {
        let leads = async {
            loop {
                for n in numbers {
                    let member = self.member(*n);
                    let Ok(leader) = member.raft.as_leader() else {
                        continue;
                    };
                    let term = leader.term();
                    let newest = self
                        .running
                        .values()
                        .all(|m| m.raft.metrics().borrow_watched().current_term <= term);
                    if newest && member.raft.client_write(tick()).await.is_ok() {
                        return *n;
                    }
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(SOON, leads).await.expect("a leader")
    }

    /// Creates a task through the leader, and returns the index of its entry.
    pub async fn write(&self, leader: u64, text: &str) -> u64 {
        let written = self.member(leader).raft.client_write(create(text));
        let written = timeout(SOON, written).await.expect("committed");
        written.unwrap().log_id.index
    }

    pub async fn applied(&self, n: u64, index: u64) {
        let wait = self.member(n).raft.wait(Some(SOON));
        wait.applied_index_at_least(Some(index), format!("member {n} applies {index}"))
            .await
            .unwrap();
    }

    /// Waits until a member has connected to all the others by itself.
    pub async fn has_connected_to_all(&self, n: u64) {
        let peers = &self.member(n).peers;
        let others = || self.running.keys().filter(|other| **other != n);
        let last_address = async {
            while !others().all(|other| peers.has_connected(id(*other))) {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        timeout(SOON, last_address).await.expect("connected");
    }

    /// Returns the guard for a change that is planned now.
    pub fn guard(&self, leader: u64) -> Guard {
        let metrics = self.member(leader).raft.metrics();
        let metrics = metrics.borrow_watched();
        Guard {
            membership: *metrics.membership_config.log_id(),
            term: metrics.current_term,
        }
    }
}

pub fn tick() -> EntryBytes {
    entry(Command::Tick)
}

pub fn create(text: &str) -> EntryBytes {
    entry(Command::Create(LegacyCreate {
        namespace: name("ns"),
        queue: name("q"),
        tasks: vec![task(text)],
    }))
}

pub const LARGE_BYTES: usize = 60 << 10;

/// Returns a large entry that changes nothing if it is repeated, so that the state stays small.
pub fn large() -> EntryBytes {
    let payload = vec![7; LARGE_BYTES];
    entry(Command::Create(LegacyCreate {
        namespace: name("ns"),
        queue: name("q"),
        tasks: vec![state::model::NewTask {
            payload_hash: state::model::payload_hash(&payload),
            payload: payload.into(),
            ..task("large")
        }],
    }))
}

pub fn raise(feature_level: Level) -> EntryBytes {
    entry(Command::SetLevel(feature_level))
}

pub fn entry(command: Command) -> EntryBytes {
    let entry = Entry {
        lease_time_ms: 0,
        wall_time_ms: START_MS,
        commands: vec![command],
    };
    EntryBytes(postcard::to_vec(&entry).unwrap().into())
}
