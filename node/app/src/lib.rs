//! The lifecycle of a member: open the disk, start Raft, serve, and shut down gracefully.
//!
//! ```text
//! health, admin and client ports open (not ready)
//!   ─▶ volume: blank? wait for format ─▶ startup checks ─▶ load state ─▶ Raft ─▶ peer port
//!   ─▶ caught up ─▶ the store has its feature level and budgets ─▶ ready ─▶ …
//! SIGTERM ─▶ not ready, start to ship the log ─▶ transfer leadership ─▶ keep serving during the shutdown delay
//!   ─▶ drain in-flight requests ─▶ ship the rest of the log ─▶ close it
//! ```
//!
//! If the disk is rejected, the process stays up without Raft, so that the operator can query the reason.

pub mod apply_monitor;
pub mod args;
mod background;
pub mod disk;
mod fatal;
pub mod inspect;
pub mod ports;
mod receipt;
pub mod restore_volume;
pub mod rewrite;
mod source_usage;
pub mod standby;
mod step_down;
mod termination_log;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use host::net::TcpListener;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use self::apply_monitor::ApplyMonitor;
use self::background::{
    access, capacity, disk_usage, disk_watchdog, fence, lagging_leader, log_growth, lost_log,
    oidc_keys, reload, removal, stalled_leader,
};
use self::disk::Opened;
use self::fatal::fatal;
use self::ports::Ports;
use member::config::Config;
use member::replication::{Replication, SILENT_FOR};
use member::running::Running;
use member::{Member, Phase, level, takeover};
use raft::transport::peers::Peers;
use raft::transport::server::Forwarded;
use raft::transport::tls::TlsStore;
use raft::transport::{LocalMember, Options};
use raft::{engine, leader};
use server::auth::Authenticator;
use server::net::tls::ClientTls;
use service::Service;
use service::metrics::Metrics;
use service::snapshots::Snapshots;
use storage::types::MemberId;

/// Shutdown requests, from signals.
#[derive(Clone, Default)]
pub struct Shutdown {
    pub requested: CancellationToken,
    /// Skips the shutdown delay.
    pub immediate: CancellationToken,
}

/// Runs a member until shutdown, or until its disk fails.
///
/// An unboxed future would be compiled in the caller's crate, which images optimise for size.
pub fn run(config: Config, shutdown: Shutdown) -> LocalBoxFuture<'static, anyhow::Result<()>> {
    run_until_shutdown(config, shutdown).boxed_local()
}

async fn run_until_shutdown(config: Config, shutdown: Shutdown) -> anyhow::Result<()> {
    config.validate()?;
    let tls = Arc::new(TlsStore::load(&config.tls_dir).context("certificates")?);
    let metrics = Arc::new(Metrics::default());
    let load = || ClientTls::load(&config.tls_dir, config.clients_ca_file.as_deref());
    let client_tls = config.client_tls.then(load).transpose();
    let client_tls = client_tls.map_err(|reason| anyhow!("certificates: {reason}"))?;
    let client_tls = client_tls.map(Arc::new);
    let member = Arc::new(Member::new(config, tls.clone()));
    let tokens_dir = member.config.tokens_dir.as_deref();
    let authenticator = Authenticator::new(tokens_dir, member.unknown_key.clone());
    let token_secret = member.config.token_secret.as_deref();
    let authenticator = Arc::new(authenticator.with_token_secret(token_secret));
    let apply_monitor = ApplyMonitor::new(&member.config, &metrics);
    let serving = CancellationToken::new();
    let (peer_listener, mut ports) = Ports::open(
        &member,
        client_tls.clone(),
        &authenticator,
        &metrics,
        &apply_monitor,
        &serving,
    )
    .await?;
    let fetching = oidc_keys::run(member.clone(), authenticator.clone());
    tokio::spawn(serving.clone().run_until_cancelled_owned(fetching));
    let reloading = reload::run(member.clone(), client_tls, authenticator);
    tokio::spawn(serving.clone().run_until_cancelled_owned(reloading));
    let ticking = disk_watchdog::tick_until_raft_runs(member.clone());
    tokio::spawn(serving.clone().run_until_cancelled_owned(ticking));

    let result = run_lifecycle(
        &member,
        peer_listener,
        &mut ports,
        &metrics,
        &apply_monitor,
        &shutdown,
        &serving,
    )
    .await;
    if let Err(reason) = result {
        // The error is usually transient (disk full, too many open files), so a restart may succeed.
        tracing::error!("cannot run the member; exiting: {reason:#}");
        host::exit(74);
    }
    serving.cancel();
    ports.finish().await;
    Ok(())
}

/// An error means that the disk was neither accepted nor rejected.
async fn run_lifecycle(
    member: &Arc<Member>,
    peer_listener: TcpListener,
    ports: &mut Ports,
    metrics: &Arc<Metrics>,
    apply_monitor: &Arc<ApplyMonitor>,
    shutdown: &Shutdown,
    serving: &CancellationToken,
) -> anyhow::Result<()> {
    if let Some(offline_mode) = offline_mode(member) {
        tokio::select! {
            done = offline_mode => done?,
            () = shutdown.requested.cancelled() => return Ok(()),
        }
        shutdown.requested.cancelled().await;
        return Ok(());
    }
    let opened = tokio::select! {
        opened = disk::open(member, metrics, apply_monitor) => opened?,
        () = shutdown.requested.cancelled() => return Ok(()),
    };
    let opened = match opened {
        Opened::Ready(opened) => *opened,
        Opened::Idle(phase) => {
            member.health.enter(phase);
            shutdown.requested.cancelled().await;
            return Ok(());
        }
    };
    let log = opened.log.clone();
    let is_new_store = member.config.standalone || log.is_unused();
    let (member_id, name) = (member.config.member.member_id, &member.config.name);
    let me = LocalMember::new(&opened.home.stamp().identity, name.clone());
    let options = Options {
        heartbeat: Duration::from_millis(member.config.raft.heartbeat_ms),
        ..Options::default()
    };
    let peers = Peers::new(me, member.tls.clone(), options);
    let stamp = opened.home.stamp();
    member.set_fenced(stamp.is_fenced);
    let (timings, fenced) = (member.config.raft, member.health.watch_fenced());
    let log_events = peers.events();
    let consensus = tokio::select! {
        started = engine::start(&peers, timings, opened.log, opened.store.clone(), fenced) => {
            started.unwrap_or_else(|reason| fatal("cannot start Raft", reason))
        }
        () = shutdown.requested.cancelled() => return Ok(()),
    };
    let service = Arc::new(Service::new(
        consensus.clone(),
        opened.store.clone(),
        peers.clone(),
        member.health.watch_own(),
        metrics.clone(),
        member.pool.clone(),
        member.buffers.long_polls,
    ));
    service.monitor_capacity(metrics.clone(), capacity::measure(&member.config, &log));
    service.repair_payloads(log.clone(), metrics.clone());
    if let Some(client_tls) = ports.client_tls.clone() {
        tokio::spawn(access::run(opened.store.rules(), client_tls));
    }
    let snapshots = Snapshots::start(
        consensus.clone(),
        opened.store.clone(),
        log.clone(),
        peers.clone(),
        metrics.clone(),
    );
    let facts_of = member.clone();
    let peers_token = serving.child_token();
    let peer_server = engine::serve_peers(
        peer_listener,
        peers.clone(),
        &consensus,
        opened.store.clone(),
        move || facts_of.health.report(),
        Arc::new(ForwardedHandler(service.clone())),
        peers_token.clone(),
    );
    let election_ms_max = member.config.raft.election_ms_max;
    let silence = SILENT_FOR.max(2 * Duration::from_millis(election_ms_max));
    let running = Arc::new(Running {
        replication: Replication::start(
            consensus.clone(),
            peers.clone(),
            log.clone(),
            service.clone(),
        ),
        heard_leader: leader::heard(&peers, silence),
        consensus: consensus.clone(),
        service: service.clone(),
        state: opened.store,
        store_dir: opened.home.clone(),
        log: log.clone(),
        peers,
        snapshots,
    });
    if member.config.requires_rules {
        service.gate().require_rules();
    }
    member.set_running(running.clone());
    if !is_new_store {
        member.open(&running);
    }
    member.health.enter(if running.initialized() {
        Phase::Recovering
    } else {
        Phase::Empty
    });
    if member.config.standalone {
        let alone = BTreeMap::from([(member_id, name.0.clone())]);
        consensus
            .initialize(alone)
            .await
            .unwrap_or_else(|error| fatal("cannot initialize the cluster", error));
    }
    let catch_up = tokio::spawn(catch_up(
        member.clone(),
        running.clone(),
        apply_monitor.clone(),
        is_new_store,
    ));
    let raise = tokio::spawn(level::raise_until_served(member.clone(), running.clone()));
    let fence = tokio::spawn(fence::run(member.clone(), running.clone()));
    let takeover = tokio::spawn(takeover::run(member.clone(), running.clone()));
    let lagging_leader = tokio::spawn(lagging_leader::run(running.clone()));
    let stalled_leader = tokio::spawn(stalled_leader::run(running.clone()));
    let log_growth = tokio::spawn(log_growth::run(running.clone()));
    let probe = disk_watchdog::probe_while_idle(member.watchdog.clone(), opened.home.clone());
    let probe = tokio::spawn(probe);
    let disk_usage = tokio::spawn(disk_usage::run(
        member.clone(),
        log.clone(),
        running.state.clone(),
    ));

    tokio::select! {
        () = shutdown.requested.cancelled() => {}
        () = removal::removed(consensus.clone(), member_id) => {
            member.health.enter(Phase::Removed);
            member.health.set_caught_up(false);
            if let Err(error) = opened.home.mark_removed() {
                fatal("cannot record the removal", error);
            }
        }
        index = lost_log::detected(log_events) => {
            // The next start finds the stamp and reports the damage to the operator.
            if let Err(error) = opened.home.mark_lost_log() {
                fatal("cannot record the log loss", error);
            }
            fatal("log loss detected", format!("entry {index} was acknowledged but is missing"));
        }
        // Raft stops on its own only if its storage failed.
        reason = consensus.ended() => fatal("Raft stopped", reason),
    }
    catch_up.abort();
    raise.abort();
    fence.abort();
    lagging_leader.abort();
    stalled_leader.abort();
    log_growth.abort();
    probe.abort();
    let (closed, raft_ended) = (CancellationToken::new(), CancellationToken::new());
    let shipping = tokio::spawn(member.shipping.finish(
        running.clone(),
        closed.clone(),
        raft_ended.clone(),
    ));
    if member.health.phase() != Phase::Removed {
        service.gate().stop();
        member.health.enter(Phase::Stopping);
        step_down::run(&member.config, &running, &shutdown.immediate).await;
    }
    service.gate().close();
    closed.cancel();
    ports.drain_clients().await;
    disk_usage.abort();
    takeover.abort();
    member.shipping.stop();
    peers_token.cancel();
    // The operator and the kubelet still send requests to a removed member.
    if member.health.phase() != Phase::Removed {
        serving.cancel();
    }
    consensus.shutdown().await;
    let _ = peer_server.await;
    raft_ended.cancel();
    let _ = shipping.await;
    if let Err(error) = host::thread::spawn_blocking(move || log.close()).await {
        fatal("cannot close the log", error);
    }
    if member.health.phase() == Phase::Removed {
        shutdown.requested.cancelled().await;
    }
    Ok(())
}

/// Returns the work of a member that was started to rewrite, restore or inspect its volume. It stays on the main
/// thread, which it may block without delaying the ports.
fn offline_mode(member: &Arc<Member>) -> Option<LocalBoxFuture<'_, anyhow::Result<()>>> {
    let config = &member.config;
    if config.rewrite_from.is_some() || config.rewrite_any {
        return Some(rewrite::run(member, config.rewrite_from).boxed_local());
    }
    if let Some(request) = &config.restore {
        return Some(restore_volume::run(member, request).boxed_local());
    }
    config.inspect.then(|| inspect::run(member).boxed_local())
}

/// Marks the member ready once it has applied everything that was committed when it started, and the store is prepared.
/// A new store admits clients only once it also has its initial settings.
async fn catch_up(
    member: Arc<Member>,
    running: Arc<Running>,
    apply_monitor: Arc<ApplyMonitor>,
    is_new_store: bool,
) {
    let mut watch = running.consensus.watch_server_metrics();
    let id = watch.current().id;
    while watch.current().membership_config.get_node(&id).is_none() {
        if !watch.changed().await {
            return;
        }
    }
    member.health.enter(Phase::Recovering);
    if running.consensus.recovered().await {
        apply_monitor.end_replay();
        member.wait_until_prepared(&running).await;
        if is_new_store {
            if member.config.standalone
                && let Err(error) = running.raise_standalone_level(&member.config).await
            {
                fatal("cannot raise the feature level", error);
            }
            running.wait_for_initial_access(&member).await;
            if let Some(quotas) = &member.config.standalone_quotas
                && running
                    .state
                    .read(|state| *state.tables().quotas != *quotas)
                && let Err(error) = running.set_quotas(quotas.clone()).await
            {
                fatal("cannot set the quotas", error);
            }
            if member.config.standalone
                && let Err(error) = member.set_standalone_takeover(&running).await
            {
                tracing::error!(%error, "cannot allow takeover; exiting");
                host::exit(1);
            }
            member.open(&running);
        }
        member.health.set_caught_up(true);
        member.health.enter(Phase::Serving);
    }
}

/// Handles client requests forwarded by other members.
struct ForwardedHandler(Arc<Service>);

impl Forwarded for ForwardedHandler {
    async fn handle(&self, _from: MemberId, request: Bytes, deadline: Instant) -> Bytes {
        self.0.serve_peer(request, deadline).await
    }
}
