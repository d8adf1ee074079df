//! Starts openraft with our log, state machine and network.

use std::sync::Arc;

use host::net::TcpListener;
use openraft::ConfigError;
use openraft::errors::RaftError;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::config::{self, Timings};
use super::consensus::{Consensus, Raft};
use super::failover;
use super::handler::EngineHandler;
use super::network::NetworkFactory;
use super::transport::peers::Peers;
use super::transport::server::{Forwarded, PeerServer};
use super::transport::wire::MemberReport;
use storage::log::disk::Disk;
use storage::log_store::LogStore;
use storage::machine::Machine;
use storage::shared_state::SharedState;
use storage::types::TypeConfig;

#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Engine(#[from] RaftError<TypeConfig, ConfigError>),
}

/// Starts Raft on the log and state that `storage::start` has chosen. It votes immediately and replays the log in the
/// background. A fenced member does not start elections.
pub async fn start<D: Disk>(
    peers: &Arc<Peers>,
    timings: Timings,
    log: LogStore<D>,
    store: Arc<SharedState>,
    fenced: watch::Receiver<bool>,
) -> Result<Consensus, StartError> {
    let member = peers.member();
    let config = config::openraft(&member.cluster_id, timings)?;
    let network = NetworkFactory::new(peers.clone());
    let (log, machine) = Machine::with_log(store, log);
    let raft = Raft::new(member.member_id, config, network, log.clone(), machine).await?;
    tokio::spawn(failover::watch(raft.clone(), peers.events()));
    let consensus = Consensus::new(raft, &log, peers);
    consensus.liveness().set_eligible(!*fenced.borrow());
    tokio::spawn(keep_members(consensus.clone(), peers.clone()));
    Ok(consensus)
}

/// Maintains connections to exactly the members of the newest configuration, until the engine stops.
pub async fn keep_members(consensus: Consensus, peers: Arc<Peers>) {
    let mut watch = consensus.watch_server_metrics();
    let mut known = None;
    loop {
        let server = watch.current();
        let membership = server.membership_config;
        if server.state.is_leader() {
            tracing::trace!(
                target: crate::LEADING,
                member = server.id.0,
                term = server.vote.leader_id.term,
                membership_term = membership.log_id().map_or(0, |id| id.leader_id.term),
            );
        }
        if known != *membership.log_id() {
            known = *membership.log_id();
            peers.keep(membership.nodes().map(|(id, name)| (*id, name)));
        }
        if !watch.changed().await {
            return peers.retain(|_| false);
        }
    }
}

/// Serves the other members until `stop` is cancelled: Raft's messages, snapshots and forwarded requests.
pub fn serve_peers<F: Forwarded>(
    listener: TcpListener,
    peers: Arc<Peers>,
    consensus: &Consensus,
    store: Arc<SharedState>,
    report: impl Fn() -> MemberReport + Send + Sync + 'static,
    forwarded: Arc<F>,
    stop: CancellationToken,
) -> tokio::task::JoinHandle<()> {
    let raft = Arc::new(EngineHandler {
        consensus: consensus.clone(),
        sink: store,
        report,
    });
    let server = PeerServer {
        peers,
        raft,
        forwarded,
    };
    tokio::spawn(server.serve(listener, stop))
}
