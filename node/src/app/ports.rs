//! A member's listeners. They are bound before the disk is read, so that probes and the operator get responses.

use std::future::ready;
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use anyhow::Context;
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use prometheus_client::metrics::counter::Counter;
use taskstore_api::v1::admin_server::AdminServer;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use limits::{ADMIN_CONNECTIONS_MAX, CONNECTIONS_MAX, HEALTH_CONNECTIONS_MAX};
use member::config::Config;
use member::{Member, Readiness};
use server::admin;
use server::admin::AdminService;
use server::auth::Authenticator;
use server::auth::origin_check::OriginCheck;
use server::handlers::dispatch::Dispatcher;
use server::health::{self, Health};
use server::net::listen::{self, Security, Settings};
use server::net::tls::ClientTls;
use service::metrics::{Gauge, Metrics};
use service::request::{Error, Request, Response, UnavailableCause};
use service::{AccessRules, Backend, Service, Standing};
use state::commands::Claim;

/// Grace period for connections after their port closes.
const GRACE: Duration = Duration::from_secs(1);
/// Longer for clients, whose in-flight requests finish first.
const CLIENT_GRACE: Duration = Duration::from_secs(4);
/// Retry hint for a request that arrives during startup or shutdown.
const NOT_READY_RETRY_MS: u64 = 500;

/// Passes client requests to the service. Rejects them until the disk is accepted, and while the member is fenced.
pub struct ClientGate<D = Service> {
    service: OnceLock<(Arc<D>, watch::Receiver<bool>)>,
    /// When the member stops serving. Set at the start of a shutdown. Any notification ends the waiting claims.
    closes_at: watch::Sender<Option<Instant>>,
    store_id: String,
    /// Why the service is not available yet. If the disk is rejected, it never will be.
    readiness: watch::Receiver<Readiness>,
}

impl<D> Default for ClientGate<D> {
    fn default() -> ClientGate<D> {
        ClientGate {
            service: OnceLock::new(),
            closes_at: watch::channel(None).0,
            store_id: String::new(),
            readiness: watch::channel(Readiness::Ready).1,
        }
    }
}

impl<D: Backend> ClientGate<D> {
    pub fn open(&self, service: Arc<D>, mut fenced: watch::Receiver<bool>) {
        let _ = self.service.set((service, fenced.clone()));
        let claims = self.closes_at.clone();
        tokio::spawn(async move {
            while fenced.changed().await.is_ok() {
                claims.send_if_modified(|_| *fenced.borrow_and_update());
            }
        });
    }

    /// Rejects waiting claims. New requests are still served, but claims wait only until `closes_at`.
    pub fn close_at(&self, closes_at: Instant) {
        self.closes_at.send_replace(Some(closes_at));
    }

    /// For when authorization is enabled: the waiting callers were never authenticated, and must retry.
    pub fn reject_waiting_claims(&self) {
        self.closes_at.send_modify(|_| {});
    }

    /// Lets a claim wait until the member stops serving or is fenced. The client can then retry on another member with
    /// the same claim id, and gets any tasks already assigned to it.
    fn claim(
        &self,
        claim: Claim,
        wait_ms: u64,
        deadline: Instant,
    ) -> Result<impl Future<Output = Result<Response, Error>>, Error> {
        // Subscribe first, so that no fence is missed.
        let mut closes_at = self.closes_at.subscribe();
        let service = self.serving()?;
        let left = (*closes_at.borrow_and_update())
            .map(|closes_at| closes_at.saturating_duration_since(Instant::now()));
        let left_ms = left.map_or(u64::MAX, |left| left.as_millis() as u64);
        let request = Request::Claim {
            claim,
            wait_ms: wait_ms.min(left_ms),
        };
        let response = service.call(request, deadline);
        Ok(async move {
            tokio::select! {
                biased;
                result = response => match result {
                    // The wait was cut short. Let the caller continue it on another member.
                    Ok(Response::Claimed(tasks)) if left_ms < wait_ms && tasks.is_empty() => {
                        Err(not_ready("the member is stopping"))
                    }
                    result => result,
                },
                Ok(()) = closes_at.changed() => {
                    self.serving()?;
                    Err(not_ready(match *closes_at.borrow() {
                        Some(_) => "the member is stopping",
                        None => "authorization was just enabled, or the member was briefly fenced",
                    }))
                }
            }
        })
    }

    /// Returns the service, unless the member is starting or fenced.
    fn serving(&self) -> Result<&D, Error> {
        match self.service.get() {
            Some((_, fenced)) if *fenced.borrow() => Err(not_ready("the member is fenced")),
            Some((service, _)) => Ok(service),
            None => Err(match &*self.readiness.borrow() {
                Readiness::NotReady(reason) => not_ready(reason),
                Readiness::Ready => not_ready("the member has just started"),
            }),
        }
    }
}

impl<D: Backend> Backend for ClientGate<D> {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        let response = match request {
            Request::Claim { claim, wait_ms } if wait_ms > 0 => {
                self.claim(claim, wait_ms, deadline).map(FutureExt::boxed)
            }
            request => self
                .serving()
                .map(|service| service.call(request, deadline)),
        };
        response.unwrap_or_else(|error| Box::pin(ready(Err(error))))
    }

    fn feature_level(&self) -> Result<u32, Error> {
        self.serving()?.feature_level()
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        self.service.get()?.0.access_rules()
    }

    fn store_id(&self) -> &str {
        &self.store_id
    }

    fn leader(&self) -> Option<String> {
        self.service.get()?.0.leader()
    }

    fn standing(&self) -> Standing {
        let service = self.service.get();
        service.map_or(Standing::Unconfirmed, |(service, _)| service.standing())
    }

    fn is_closing(&self) -> bool {
        self.closes_at.borrow().is_some()
    }
}

fn not_ready(reason: &str) -> Error {
    Error::Unavailable {
        cause: UnavailableCause::NotReady,
        reason: reason.into(),
        retry_after_ms: NOT_READY_RETRY_MS,
    }
}

pub struct Ports {
    pub gate: Arc<ClientGate>,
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
        serving: &CancellationToken,
    ) -> anyhow::Result<(TcpListener, Ports)> {
        let config = &member.config;
        let client_listeners = bind_all(config, config.ports.client, "client").await?;
        let admin_listener = bind(config.internal, config.ports.admin, "admin").await?;
        let peer_listener = bind(config.internal, config.ports.peer, "peer").await?;
        let health_listeners = bind_all(config, config.ports.health, "health").await?;
        let plain = |connections_max| Settings {
            security: Security::Plain,
            connections_max,
            evict_oldest: false,
            connections: Gauge::default(),
            connections_refused: Counter::default(),
            grace: GRACE,
        };
        let refreshed = member.clone();
        let health = Health {
            readiness: member.watch_readiness(),
            metrics: metrics.clone(),
            refresh: Arc::new(move |metrics: &Metrics| refreshed.set_gauges(metrics)),
        };
        let admin = AdminServer::new(AdminService {
            member: member.clone(),
        });
        let admin_router = tonic::service::Routes::new(admin).into_axum_router();
        let admin_router = admin::metrics::counted(admin_router, metrics.clone());
        let gate = Arc::new(ClientGate {
            store_id: config.member.cluster_id.clone(),
            readiness: member.watch_readiness(),
            ..ClientGate::default()
        });
        let client = Settings {
            security: match client_tls.clone() {
                Some(tls) => {
                    let gate = gate.clone();
                    let has_rules =
                        move || gate.access_rules().is_some_and(|it| it.borrow().is_some());
                    Security::Tls(Arc::new(move || tls.current(has_rules())))
                }
                None => Security::Plain,
            },
            connections: metrics.gauges.connections.clone(),
            connections_refused: metrics.connections_refused.clone(),
            grace: CLIENT_GRACE,
            ..plain(CONNECTIONS_MAX)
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
        let dispatcher = Dispatcher::new(gate.clone(), metrics.clone())
            .with_authenticator(authenticator.clone());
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
            evict_oldest: true,
            ..plain(HEALTH_CONNECTIONS_MAX)
        };
        let others = vec![
            tokio::spawn(serve_all(
                health_listeners,
                health::router(health),
                health_settings,
                serving.clone(),
            )),
            tokio::spawn(listen::serve(
                admin_listener,
                admin_router,
                admin,
                serving.clone(),
            )),
        ];
        let ports = Ports {
            gate,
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

pub(crate) fn is_in_use(error: &anyhow::Error) -> bool {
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

/// Serves one router at every address of a port.
async fn serve_all(
    listeners: Vec<TcpListener>,
    router: axum::Router,
    settings: Settings,
    stop: CancellationToken,
) {
    let serve = |listener| listen::serve(listener, router.clone(), settings.clone(), stop.clone());
    join_all(listeners.into_iter().map(serve)).await;
}

#[cfg(test)]
mod tests {
    use tokio::sync::Semaphore;

    use super::*;
    use state::commands::Claim;
    use state::testing::{claim_of, id, name};

    const SOON: Duration = Duration::from_secs(20);

    /// A service in which claims wait forever, and other requests wait for a permit.
    struct Slow(Semaphore);

    impl Backend for Slow {
        fn call(
            &self,
            request: Request,
            _deadline: Instant,
        ) -> BoxFuture<'_, Result<Response, Error>> {
            Box::pin(async move {
                if matches!(request, Request::Claim { .. }) {
                    std::future::pending::<()>().await;
                }
                let _permit = self.0.acquire().await;
                Ok(Response::Claimed(Vec::new()))
            })
        }
    }

    fn get() -> Request {
        Request::Get {
            namespace: name("ns"),
            id: id("t"),
            with_payload: false,
        }
    }

    fn is_not_ready(result: &Result<Response, Error>) -> bool {
        matches!(
            result,
            Err(Error::Unavailable {
                cause: UnavailableCause::NotReady,
                ..
            })
        )
    }

    #[tokio::test]
    async fn shutdown_rejects_waiting_claims_and_serves_other_requests() {
        let gate = ClientGate::<Slow>::default();
        let late = Instant::now() + SOON;
        assert!(is_not_ready(&gate.call(get(), late).await), "no disk yet");
        let service = Arc::new(Slow(Semaphore::new(0)));
        gate.open(service.clone(), watch::channel(false).1);
        let claim: Claim = claim_of(&["q"], "c", 1);
        let wait_ms = 60_000;
        let mut parked = gate.call(Request::Claim { claim, wait_ms }, late);
        let mut running = gate.call(get(), late);
        assert!(futures::poll!(&mut parked).is_pending());
        assert!(futures::poll!(&mut running).is_pending());
        gate.close_at(late);
        assert!(is_not_ready(&parked.await));
        assert!(futures::poll!(&mut running).is_pending());
        service.0.add_permits(2);
        assert!(running.await.is_ok());
        assert!(gate.call(get(), late).await.is_ok());
    }

    #[tokio::test]
    async fn a_rejected_disk_is_reported_to_clients() {
        let readiness_now = Readiness::NotReady("the member is damaged".into());
        let gate = ClientGate::<Slow> {
            readiness: watch::channel(readiness_now).1,
            ..ClientGate::default()
        };
        match gate.call(get(), Instant::now() + SOON).await {
            Err(Error::Unavailable { reason, .. }) => assert_eq!(reason, "the member is damaged"),
            other => panic!("{other:?}"),
        }
    }

    #[tokio::test]
    async fn a_claim_waits_no_longer_than_the_member_serves() {
        /// Fails with the requested wait as its reason.
        struct Waits;
        impl Backend for Waits {
            fn call(&self, request: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
                let Request::Claim { wait_ms, .. } = request else {
                    unreachable!("only claims are made")
                };
                Box::pin(async move { Err(not_ready(&wait_ms.to_string())) })
            }
        }
        let gate = ClientGate::default();
        gate.open(Arc::new(Waits), watch::channel(false).1);
        let waits = async || {
            let (claim, wait_ms) = (claim_of(&["q"], "c", 1), 60_000);
            let result = gate.call(Request::Claim { claim, wait_ms }, Instant::now());
            match result.await {
                Err(Error::Unavailable { reason, .. }) => reason.parse::<u64>(),
                other => panic!("{other:?}"),
            }
        };
        assert_eq!(waits().await, Ok(60_000));
        gate.close_at(Instant::now() + SOON);
        assert!(waits().await.is_ok_and(|ms| (1..=20_000).contains(&ms)));
        gate.close_at(Instant::now());
        assert_eq!(waits().await, Ok(0));
    }

    #[tokio::test]
    async fn a_claim_cut_short_by_shutdown_is_retryable() {
        struct Empty;
        impl Backend for Empty {
            fn call(&self, _: Request, _: Instant) -> BoxFuture<'_, Result<Response, Error>> {
                Box::pin(async { Ok(Response::Claimed(Vec::new())) })
            }
        }
        let gate = ClientGate::default();
        gate.open(Arc::new(Empty), watch::channel(false).1);
        let claim = |wait_ms| {
            let claim = claim_of(&["q"], "c", 1);
            gate.call(Request::Claim { claim, wait_ms }, Instant::now())
        };
        assert!(claim(60_000).await.is_ok());
        gate.close_at(Instant::now());
        assert!(is_not_ready(&claim(60_000).await));
        assert!(claim(0).await.is_ok());
    }

    #[tokio::test]
    async fn a_fence_rejects_new_and_waiting_requests_until_it_is_lifted() {
        let gate = ClientGate::<Slow>::default();
        let late = Instant::now() + SOON;
        let (fence, fenced) = watch::channel(false);
        gate.open(Arc::new(Slow(Semaphore::new(9))), fenced);
        let claim: Claim = claim_of(&["q"], "c", 1);
        let wait_ms = 60_000;
        let mut parked = gate.call(Request::Claim { claim, wait_ms }, late);
        assert!(futures::poll!(&mut parked).is_pending());
        fence.send_replace(true);
        assert!(is_not_ready(&parked.await));
        assert!(is_not_ready(&gate.call(get(), late).await));
        fence.send_replace(false);
        assert!(gate.call(get(), late).await.is_ok());
    }
}
