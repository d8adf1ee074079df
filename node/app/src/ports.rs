//! A member's listeners. They are bound before the disk is read, so that probes and the operator get responses.

use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use futures::FutureExt;
use futures::future::join_all;
use host::net::TcpListener;
use prometheus_client::metrics::counter::Counter;
use taskstore_wire::v1::admin_server::AdminServer;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::apply_monitor::ApplyMonitor;
use limits::{ADMIN_CONNECTIONS_MAX, HEALTH_CONNECTIONS_MAX};
use member::Member;
use member::config::Config;
use server::admin;
use server::admin::AdminService;
use server::auth::Authenticator;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use server::health::{self, Health};
use server::net::client::Clients;
use server::net::listen::{self, AtLimit, Security, Settings};
use server::net::tls::ClientTls;
use service::Backend;
use service::metrics::{Gauge, Metrics};

/// Grace period for connections after their port closes.
const GRACE: Duration = Duration::from_secs(1);
/// Longer for clients, whose in-flight requests finish first.
const CLIENT_GRACE: Duration = Duration::from_secs(4);
/// Connections that wait to be accepted, as when all clients of a failed member reconnect at once.
const BACKLOG: i32 = 4_096;

pub struct Ports {
    pub client_tls: Option<Arc<ClientTls>>,
    clients_token: CancellationToken,
    clients: Option<JoinHandle<()>>,
    others: Vec<JoinHandle<()>>,
}

impl Ports {
    /// Binds all four ports and serves three. Returns the peer listener, which is served once Raft starts.
    pub async fn open(
        member: &Arc<Member>,
        client_tls: Option<Arc<ClientTls>>,
        authenticator: &Arc<Authenticator>,
        metrics: &Arc<Metrics>,
        apply_monitor: &Arc<ApplyMonitor>,
        serving: &CancellationToken,
    ) -> anyhow::Result<(TcpListener, Ports)> {
        let config = &member.config;
        let client_listeners = bind_all(config, config.ports.client, "client").await?;
        let admin_listener = bind(config.internal, config.ports.admin, "admin").await?;
        let peer_listener = bind(config.internal, config.ports.peer, "peer").await?;
        let health_listeners = bind_all(config, config.ports.health, "health").await?;
        if let Some(address) = client_listeners
            .first()
            .and_then(host::socket::local_address)
        {
            config.client_address.get_or_init(|| address);
        }
        let plain = |connections_max| Settings {
            security: Security::Plain,
            connections_max,
            at_limit: AtLimit::Wait,
            connections: Gauge::default(),
            connections_refused: Counter::default(),
            grace: GRACE,
        };
        let (probed, refreshed) = (member.clone(), member.clone());
        let (live, slow) = (apply_monitor.clone(), apply_monitor.clone());
        let health = Health {
            runtime: Handle::current(),
            applying: Arc::new(move || live.clone().uses_cpu().boxed()),
            slow_entry: Arc::new(move || slow.clone().slow_entry().boxed()),
            readiness: Arc::new(move || probed.readiness()),
            metrics: metrics.clone(),
            refresh: Arc::new(move |metrics: &Metrics| refreshed.set_gauges(metrics)),
        };
        let dispatcher = Dispatcher::new(member.clone(), metrics.clone())
            .with_limits(member.pool.clone(), member.buffers.connections)
            .with_authenticator(authenticator.clone());
        let admin = AdminServer::new(AdminService {
            member: member.clone(),
            dispatcher: dispatcher.clone(),
        });
        let admin_router = tonic::service::Routes::new(admin).into_axum_router();
        let admin_router = admin::metrics::counted(admin_router, metrics.clone());
        let client = Settings {
            security: match client_tls.clone() {
                Some(tls) => {
                    let member = member.clone();
                    let has_rules = move || {
                        member
                            .access_rules()
                            .is_some_and(|it| it.borrow().is_some())
                    };
                    Security::Tls(Arc::new(move || tls.current(has_rules())))
                }
                None => Security::Plain,
            },
            connections: metrics.gauges.connections.clone(),
            connections_refused: metrics.connections_refused.clone(),
            grace: CLIENT_GRACE,
            at_limit: AtLimit::EvictFairly(Clients::new(member.buffers.long_polls)),
            ..plain(member.buffers.connections)
        };
        let admin_member = member.clone();
        let cluster_id = config.member.cluster_id.clone();
        let initial = admin::tls::server_config(&member.tls.current(), &cluster_id)?;
        let admin_tls = Security::Tls(Arc::new(move || {
            let tls = admin_member.tls.current();
            let config = admin::tls::server_config(&tls, &cluster_id).unwrap_or_else(|error| {
                tracing::warn!(
                    %error,
                    "cannot use the reloaded certificates for the admin port"
                );
                initial.clone()
            });
            (config, tls.trust.clone())
        }));
        let admin = Settings {
            security: admin_tls,
            ..plain(ADMIN_CONNECTIONS_MAX)
        };
        let origin_check = match config.client_tls {
            true => OriginCheck::Https,
            false => OriginCheck::Http {
                hosts: config.hosts.clone(),
            },
        };
        let router = server::router(dispatcher, config.member.incarnation, origin_check);
        let clients_token = serving.child_token();
        let clients = tokio::spawn(serve_all(
            client_listeners,
            router,
            client,
            clients_token.clone(),
        ));
        // Other callers must not be able to starve the kubelet's probes.
        let health_settings = Settings {
            at_limit: AtLimit::CloseOldest,
            ..plain(HEALTH_CONNECTIONS_MAX)
        };
        let others = vec![
            tokio::spawn(serve_health(
                health_listeners,
                health,
                health_settings,
                serving.clone(),
            )),
            tokio::spawn(listen::serve(
                admin_listener,
                admin_router.into(),
                admin,
                serving.clone(),
            )),
        ];
        let ports = Ports {
            client_tls,
            clients_token,
            clients: Some(clients),
            others,
        };
        Ok((peer_listener, ports))
    }

    /// Stops accepting client connections, and closes each open one after its last response.
    pub async fn drain_clients(&mut self) {
        self.clients_token.cancel();
        if let Some(clients) = self.clients.take() {
            let _ = clients.await;
        }
    }

    /// Waits until all ports are closed. The `serving` token must already be cancelled.
    pub async fn finish(mut self) {
        self.drain_clients().await;
        for port in self.others {
            let _ = port.await;
        }
    }
}

pub fn is_in_use(error: &anyhow::Error) -> bool {
    let cause = error.downcast_ref::<std::io::Error>();
    cause.is_some_and(|cause| cause.kind() == ErrorKind::AddrInUse)
}

async fn bind(ip: IpAddr, port: u16, name: &str) -> anyhow::Result<TcpListener> {
    let address = SocketAddr::new(ip, port);
    let bound = match TcpListener::bind(address).await {
        // Fall back to the IPv4 wildcard if the kernel has no IPv6.
        Err(error) if ip == Ipv6Addr::UNSPECIFIED && error.kind() != ErrorKind::AddrInUse => {
            TcpListener::bind((Ipv4Addr::UNSPECIFIED, port)).await
        }
        bound => bound,
    };
    let bound = bound.and_then(|it| host::socket::set_backlog(&it, BACKLOG).map(|()| it));
    bound.with_context(|| format!("{name} port {address}"))
}

/// Binds a port on the listen address, and on the second address if there is one.
async fn bind_all(config: &Config, port: u16, name: &str) -> anyhow::Result<Vec<TcpListener>> {
    let mut bound = vec![bind(config.listen, port, name).await?];
    if let Some(ip) = config.also_listen {
        match bind(ip, port, name).await {
            Ok(listener) => bound.push(listener),
            // Another process owns the address and would receive this store's requests.
            Err(error) if is_in_use(&error) => return Err(error),
            Err(error) => tracing::debug!(%error, "the second listen address is unavailable"),
        }
    }
    Ok(bound)
}

async fn serve_health(
    listeners: Vec<TcpListener>,
    health: Health,
    settings: Settings,
    stop: CancellationToken,
) {
    let serve = |listeners| serve_all(listeners, health::router(health).into(), settings, stop);
    if let Err(error) = host::dedicated::serve("health-port", listeners, serve).await {
        tracing::error!(%error, "cannot serve the health port");
    }
}

/// Serves one router at every address of a port.
async fn serve_all(
    listeners: Vec<TcpListener>,
    router: server::Handler,
    settings: Settings,
    stop: CancellationToken,
) {
    let serve = |listener| listen::serve(listener, router.clone(), settings.clone(), stop.clone());
    join_all(listeners.into_iter().map(serve)).await;
}
