//! Runs one member: opens its disk, starts Raft, serves, and stops in order.
//!
//! ```text
//! health, admin and client ports open (not ready)
//!   ─▶ volume: blank? wait for format ─▶ start table ─▶ state ─▶ Raft ─▶ peer port
//!   ─▶ caught up once (a new store: at its feature level, too) ─▶ ready ─▶ …
//! SIGTERM ─▶ not ready ─▶ hand over ─▶ serve on until clients are sent elsewhere
//!   ─▶ finish what is in flight ─▶ close the log
//! ```
//!
//! If the disk is refused, the process stays up without Raft, so that the operator can ask for the reason.

pub mod disk;
pub mod inspect;
pub mod ports;
pub mod restore;
pub mod rewrite;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use self::disk::Opened;
use self::ports::{ClientGate, Ports};
use crate::background::{access, disk_usage, fence, lagging_leader, lost_log, reload, removal};
use member::config::Config;
use member::running::{Running, SILENT_FOR};
use member::{Member, Phase};
use raft::consensus::Role;
use raft::transport::peers::Peers;
use raft::transport::server::Forwarded;
use raft::transport::tls::TlsStore;
use raft::transport::{Me, Options};
use raft::{engine, leader};
use server::callers::Callers;
use server::client_tls::ClientTls;
use service::metrics::Metrics;
use service::snapshots::Snapshots;
use service::{Service, schedules};

/// Requests from outside to stop the member.
#[derive(Clone, Default)]
pub struct Stop {
    pub asked: CancellationToken,
    /// Ends the shutdown delay at once.
    pub at_once: CancellationToken,
}

/// Runs a member until `stop`, or until its disk fails.
pub async fn run(config: Config, stop: Stop) -> anyhow::Result<()> {
    config.validate().map_err(|reason| anyhow!(reason))?;
    let tls = Arc::new(TlsStore::load(&config.tls_dir).context("certificates")?);
    let metrics = Arc::new(Metrics::default());
    let client_tls = match config.client_tls {
        true => Some(
            ClientTls::load(&config.tls_dir, config.clients_ca_file.as_deref())
                .map_err(|reason| anyhow!("certificates: {reason}"))?,
        ),
        false => None,
    };
    let client_tls = client_tls.map(Arc::new);
    let member = Arc::new(Member::new(config, tls.clone()));
    let tokens_dir = member.config.tokens_dir.as_deref();
    let callers = Arc::new(Callers::new(tokens_dir, member.unknown_key.clone()));
    let serving = CancellationToken::new();
    let (peer_listener, mut ports) =
        Ports::open(&member, client_tls.clone(), &callers, &metrics, &serving).await?;
    let reloading = reload::run(member.clone(), client_tls, callers);
    tokio::spawn(serving.clone().run_until_cancelled_owned(reloading));

    let lived = live(
        &member,
        peer_listener,
        &mut ports,
        &metrics,
        &stop,
        &serving,
    )
    .await;
    if let Err(reason) = lived {
        // Mostly the error says nothing about what the disk holds (there may be no space or too many open files), so
        // the next start may succeed.
        tracing::error!("the member cannot run, the process ends: {reason:#}");
        std::process::exit(74);
    }
    serving.cancel();
    ports.finish().await;
    Ok(())
}

/// Runs the member from its start to its end. An error means that the disk was neither accepted nor refused.
async fn live(
    member: &Arc<Member>,
    peer_listener: TcpListener,
    ports: &mut Ports,
    metrics: &Arc<Metrics>,
    stop: &Stop,
    serving: &CancellationToken,
) -> anyhow::Result<()> {
    if let Some(offline) = offline(member) {
        tokio::select! {
            done = offline => done?,
            () = stop.asked.cancelled() => return Ok(()),
        }
        stop.asked.cancelled().await;
        return Ok(());
    }
    let opened = tokio::select! {
        opened = disk::open(member, metrics) => opened?,
        () = stop.asked.cancelled() => return Ok(()),
    };
    let opened = match opened {
        Opened::Ready(opened) => *opened,
        Opened::Idle(phase) => {
            member.enter(phase);
            stop.asked.cancelled().await;
            return Ok(());
        }
    };
    let log = opened.log.clone();
    let begins = member.config.standalone || log.is_empty();
    let (member_id, name) = (member.config.member.member_id, &member.config.name);
    let me = Me::new(&opened.home.stamp().identity, name.clone());
    let options = Options {
        heartbeat: Duration::from_millis(member.config.raft.heartbeat_ms),
        ..Options::default()
    };
    let peers = Peers::new(me, member.tls.clone(), options);
    let stamp = opened.home.stamp();
    member.set_fenced(stamp.is_fenced);
    let (timings, fenced) = (member.config.raft, member.watch_fenced());
    let log_events = peers.events();
    let consensus = tokio::select! {
        started = engine::start(&peers, timings, opened.log, opened.store.clone(), fenced) => {
            started.unwrap_or_else(|reason| end("Raft did not start", reason))
        }
        () = stop.asked.cancelled() => return Ok(()),
    };
    let service = Arc::new(Service::new(
        consensus.clone(),
        opened.store.clone(),
        peers.clone(),
        member.watch_own(),
        metrics.clone(),
    ));
    tokio::spawn(schedules::run(Arc::downgrade(&service)));
    let (rules, client_tls) = (opened.store.rules(), ports.client_tls.clone());
    tokio::spawn(access::run(rules, ports.gate.clone(), client_tls));
    let snapshots = Snapshots::start(
        consensus.clone(),
        opened.store.clone(),
        log.clone(),
        peers.clone(),
        metrics.clone(),
    );
    let told = member.clone();
    let among_peers = serving.child_token();
    let peer_server = engine::serve_peers(
        peer_listener,
        peers.clone(),
        &consensus,
        opened.store.clone(),
        move || told.facts(),
        Arc::new(FromPeers(service.clone())),
        among_peers.clone(),
    );
    let election_ms_max = member.config.raft.election_ms_max;
    let silence = SILENT_FOR.max(2 * Duration::from_millis(election_ms_max));
    let running = Arc::new(Running {
        heard_leader: leader::heard(&peers, silence),
        consensus: consensus.clone(),
        service: service.clone(),
        state: opened.store,
        home: opened.home.clone(),
        log: log.clone(),
        peers,
        snapshots,
    });
    member.set_running(running.clone());
    if !begins {
        ports.gate.open(service, member.watch_fenced());
    }
    member.enter(if running.initialized() {
        Phase::Recovering
    } else {
        Phase::Empty
    });
    if member.config.standalone {
        let alone = BTreeMap::from([(member_id, name.0.clone())]);
        consensus
            .initialize(alone)
            .await
            .unwrap_or_else(|error| end("initializing", error));
    }
    let opens_later = begins.then(|| ports.gate.clone());
    let catch_up = tokio::spawn(catch_up(member.clone(), running.clone(), opens_later));
    let keep_out = tokio::spawn(fence::run(member.clone(), running.clone()));
    let lagging_leader = tokio::spawn(lagging_leader::run(running.clone()));
    let disk_usage = tokio::spawn(disk_usage::run(
        member.clone(),
        log.clone(),
        running.state.clone(),
    ));

    tokio::select! {
        () = stop.asked.cancelled() => {}
        () = removal::removed(consensus.clone(), member_id) => {
            member.enter(Phase::Removed);
            member.set_ready(false);
            if let Err(error) = opened.home.mark_removed() {
                end("noting the removal", error);
            }
        }
        index = lost_log::noticed(log_events) => {
            // The next start finds the stamp and reports the damage to the operator.
            if let Err(error) = opened.home.mark_lost_log() {
                end("noting the lost log", error);
            }
            end("the log went back", format!("entry {index} was acknowledged and is gone"));
        }
        // The engine ends by itself only if its storage failed.
        reason = consensus.ended() => end("raft ended", reason),
    }
    catch_up.abort();
    keep_out.abort();
    lagging_leader.abort();
    if member.phase() != Phase::Removed {
        member.enter(Phase::Stopping);
        leave(member, &running, ports, stop).await;
    }
    ports.gate.close_at(Instant::now());
    ports.close_to_clients().await;
    disk_usage.abort();
    member.shipping.stop();
    among_peers.cancel();
    // The operator and the kubelet still send requests to a removed member.
    if member.phase() != Phase::Removed {
        serving.cancel();
    }
    consensus.shutdown().await;
    let _ = peer_server.await;
    if let Err(error) = tokio::task::spawn_blocking(move || log.close()).await {
        end("closing the log", error);
    }
    if member.phase() == Phase::Removed {
        stop.asked.cancelled().await;
    }
    Ok(())
}

/// Returns the work of a member that was started neither to vote nor to serve.
fn offline(member: &Arc<Member>) -> Option<BoxFuture<'_, anyhow::Result<()>>> {
    let config = &member.config;
    if config.rewrite_from.is_some() || config.rewrite_any {
        return Some(rewrite::run(member, config.rewrite_from).boxed());
    }
    if let Some(order) = &config.restore {
        return Some(restore::run(member, order).boxed());
    }
    config.inspect.then(|| inspect::run(member).boxed())
}

/// Ends the process. Once Raft runs, every failure of the disk does this (I6): the disk may no longer hold what
/// was promised to other members.
fn end(doing: &str, reason: impl std::fmt::Display) -> ! {
    tracing::error!(%reason, "{doing}: the process ends");
    std::process::exit(74);
}

/// Marks the member as ready once it has applied everything that the cluster had committed when the member
/// started. Clients of a store that begins come in only then, so that no request is refused as too new.
async fn catch_up(
    member: Arc<Member>,
    running: Arc<Running>,
    opens_later: Option<Arc<ClientGate>>,
) {
    let mut watch = running.consensus.watch_standing();
    let mut metrics = watch.current();
    while !metrics
        .membership_config
        .nodes()
        .any(|(id, _)| *id == metrics.id)
    {
        if !watch.changed().await {
            return;
        }
        metrics = watch.current();
    }
    member.enter(Phase::Recovering);
    if running.consensus.recovered().await {
        if let Some(gate) = opens_later {
            running.begin_at_known_level().await;
            running.begin_with_rules(&member).await;
            gate.open(running.service.clone(), member.watch_fenced());
        }
        member.set_ready(true);
        member.enter(Phase::Serving);
    }
}

/// Hands over leadership, then serves as a follower for as long as clients may still be sent to this member.
async fn leave(member: &Member, running: &Running, ports: &Ports, stop: &Stop) {
    let delay = Duration::from_millis(member.config.shutdown_delay_ms);
    let closes_at = Instant::now() + delay;
    ports.gate.close_at(closes_at);
    running.consensus.stand_for_election(false);
    running.service.leave();
    let mut role = running.consensus.watch_role();
    loop {
        hand_over(running).await;
        // If no member takes over, nobody serves the clients now. Then the sooner this member restarts, the
        // better.
        if running.leads() {
            break;
        }
        tokio::select! {
            () = tokio::time::sleep_until(closes_at.into()) => break,
            () = stop.at_once.cancelled() => break,
            reason = running.consensus.ended() => end("raft ended", reason),
            // Another member may make this one leader if it does not know yet that this one is stopping.
            Ok(_) = role.wait_for(|role| matches!(role, Role::Leads { .. })) => {}
        }
    }
}

/// Hands over leadership, if this member leads, so that clients need not wait for an election.
async fn hand_over(running: &Running) {
    if !running.leads() {
        return;
    }
    let begun = Instant::now();
    let handed = running.hand_over(None, fence::HAND_OVER_PATIENCE).await;
    let elapsed_ms = begun.elapsed().as_millis() as u64;
    match handed {
        Ok(successor) => tracing::info!(successor, elapsed_ms, "leadership handed over"),
        Err(error) => tracing::warn!(%error, elapsed_ms, "leadership was not handed over"),
    }
}

/// Answers requests of clients that reached another member first.
struct FromPeers(Arc<Service>);

impl Forwarded for FromPeers {
    async fn handle(&self, _from: u64, request: Bytes, deadline: tokio::time::Instant) -> Bytes {
        self.0.answer_peer(request, deadline.into_std()).await
    }
}
