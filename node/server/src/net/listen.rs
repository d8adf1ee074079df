//! The accept loop of a port. Serves HTTP/1.1 and HTTP/2, with or without TLS, and limits connections, handshakes,
//! headers, streams and idle time.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use axum::BoxError;
use host::net::{TcpListener, TcpStream};
use http::Version;
use prometheus_client::metrics::counter::Counter;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use taskstore_wire::quiet::until_quiet;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

use super::backpressure::STALL_TIMEOUT;
use super::coalesce::Coalescing;
use super::connection::ConnectionState;
use super::http2::KeepAlive;
use super::{http1, http2, preface};
use service::metrics::Gauge;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a client may take to reveal its HTTP version.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(20);
/// `accept` mostly fails for lack of file descriptors, so an immediate retry would spin.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Called for each handshake, so that renewed certificates need no restart. Cancelling the token closes the connections
/// that were accepted with this configuration.
pub type TlsProvider = Arc<dyn Fn() -> (Arc<ServerConfig>, CancellationToken) + Send + Sync>;

#[derive(Clone)]
pub enum Security {
    Tls(TlsProvider),
    /// For local development and the health port.
    Plain,
}

#[derive(Clone)]
pub struct Settings {
    pub security: Security,
    pub connections_max: usize,
    /// At `connections_max`, whether to close the oldest connection. Otherwise new ones wait.
    pub evict_oldest: bool,
    pub connections: Gauge,
    pub connections_refused: Counter,
    /// How long in-flight requests may take to finish after `stop`.
    pub grace: Duration,
}

/// Serves until `stop` is cancelled, then drains in-flight requests for up to `grace`.
pub async fn serve(
    listener: TcpListener,
    router: axum::Router,
    settings: Settings,
    stop: CancellationToken,
) {
    let permits = Arc::new(Semaphore::new(settings.connections_max));
    let mut connections = JoinSet::new();
    let mut oldest_first = VecDeque::new();
    loop {
        oldest_first.retain(|one: &AbortHandle| !one.is_finished());
        if settings.evict_oldest
            && permits.available_permits() == 0
            && let Some(oldest) = oldest_first.pop_front()
        {
            oldest.abort();
        }
        // At the limit, new connections wait in the listen backlog.
        let permit = tokio::select! {
            permit = permits.clone().acquire_owned() => permit.expect("the semaphore is never closed"),
            () = stop.cancelled() => break,
        };
        let socket = tokio::select! {
            accepted = listener.accept() => match accepted {
                Ok((socket, _)) => socket,
                Err(error) => {
                    tracing::warn!(%error, "failed to accept a connection");
                    tokio::time::sleep(ACCEPT_BACKOFF).await;
                    continue;
                }
            },
            () = stop.cancelled() => break,
        };
        let connection = Connection {
            router: router.clone(),
            settings: settings.clone(),
            open: GaugeGuard::new(settings.connections.clone()),
            permit,
            stop: stop.child_token(),
        };
        let connection = connections.spawn(connection.serve(socket));
        if settings.evict_oldest {
            oldest_first.push_back(connection);
        }
        while connections.try_join_next().is_some() {}
    }
    drop(listener);
    let closed = async { while connections.join_next().await.is_some() {} };
    let drained = tokio::time::timeout(settings.grace, closed);
    if drained.await.is_err() {
        tracing::warn!(
            connections = connections.len(),
            "in-flight requests did not finish within the grace period"
        );
    }
}

/// Increments a gauge until dropped.
struct GaugeGuard(Gauge);

impl GaugeGuard {
    fn new(gauge: Gauge) -> GaugeGuard {
        gauge.inc();
        GaugeGuard(gauge)
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.0.dec();
    }
}

struct Connection {
    router: axum::Router,
    settings: Settings,
    open: GaugeGuard,
    permit: OwnedSemaphorePermit,
    stop: CancellationToken,
}

impl Connection {
    async fn serve(self, socket: TcpStream) {
        if let Err(error) = socket.set_nodelay(true) {
            tracing::debug!(%error, "failed to set TCP_NODELAY");
            return;
        }
        match &self.settings.security {
            Security::Plain => self.http(socket, None).await,
            Security::Tls(provider) => {
                let (config, trust) = provider();
                let handshake = TlsAcceptor::from(config).accept(socket);
                match tokio::time::timeout(HANDSHAKE_TIMEOUT, handshake).await {
                    Ok(Ok(stream)) => {
                        // This also aborts in-flight requests, because their client may no longer be trusted.
                        let certificates = stream.get_ref().1.peer_certificates();
                        let name = certificates.and_then(|all| common_name(all.first()?));
                        tokio::select! {
                            biased;
                            () = until_quiet(trust.cancelled()) => {}
                            () = self.http(stream, name) => {}
                        }
                    }
                    Ok(Err(error)) => {
                        self.settings.connections_refused.inc();
                        tracing::debug!(%error, "TLS handshake failed");
                    }
                    Err(_) => {
                        self.settings.connections_refused.inc();
                        tracing::debug!("TLS handshake timed out");
                    }
                }
            }
        }
    }

    /// `certificate` is the common name of the client certificate.
    async fn http(
        self,
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
        certificate: Option<String>,
    ) {
        let state = Arc::new(ConnectionState::new(self.stop, certificate));
        tokio::select! {
            biased;
            ended = serve_http(stream, self.router, &state) => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "connection closed with an error");
                }
            }
            () = until_quiet(state.stalled(STALL_TIMEOUT)) => tracing::debug!("closing a connection that does not read its responses"),
        }
        drop((self.open, self.permit));
    }
}

async fn serve_http(
    mut stream: impl AsyncRead + AsyncWrite + Unpin + Send + 'static,
    router: axum::Router,
    state: &Arc<ConnectionState>,
) -> Result<(), BoxError> {
    let (version, unread) = tokio::select! {
        biased;
        detected = preface::detect(&mut stream, PREFACE_TIMEOUT) => detected?,
        () = state.stop.cancelled() => return Ok(()),
    };
    let stream = Coalescing::new(stream, unread);
    match version {
        Version::HTTP_2 => Ok(http2::serve(stream, router, state, KeepAlive::DEFAULT).await?),
        _ => Ok(http1::serve(stream, router, state).await?),
    }
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = certificate.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}
