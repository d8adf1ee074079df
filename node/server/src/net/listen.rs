//! The accept loop of a port. Serves HTTP/1.1 and HTTP/2, with or without TLS, and limits connections, handshakes,
//! headers, streams and idle time.

use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use http::Request;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use prometheus_client::metrics::counter::Counter;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use taskstore_api::frames;
use taskstore_api::quiet::until_quiet;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{AbortHandle, JoinSet};
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::backpressure::STALL_TIMEOUT;
use super::coalesce::Coalescing;
use super::connection::{self, ConnectionExecutor};
use super::preface::PrefaceTimeout;
use crate::protocol;
use limits::{CONNECTION_REQUESTS_MAX, REQUEST_HEADER_BYTES_MAX};
use service::metrics::Gauge;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a client may take to reveal its HTTP version.
const PREFACE_TIMEOUT: Duration = Duration::from_secs(20);
/// For HTTP/1. Also the idle timeout between requests.
const HEADERS_TIMEOUT: Duration = Duration::from_secs(75);
/// HTTP/2 pings.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(10);
/// With the default of 64 KiB, a 1 MiB payload would take sixteen round trips.
const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
const FRAME_BYTES_MAX: u32 = 128 << 10;
const SEND_BUFFER_BYTES: usize = 1 << 20;
/// Must be large enough for the headers.
const HTTP1_BUFFER_BYTES: usize = 64 << 10;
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
        let (state, executor, task) = connection::open(self.stop);
        if let Some(name) = certificate {
            let _ = state.certificate.set(name);
        }
        let builder = builder(executor.clone());
        let (router, request_state) = (self.router, state.clone());
        let service = service_fn(move |mut request: Request<Incoming>| {
            let path = request.uri().path();
            // gRPC calls are cheap enough for the connection's own task. JSON and admin requests could block its other
            // requests.
            let is_grpc = protocol::all_methods().iter().any(|it| it.path == path);
            executor.run_next_locally(is_grpc || path == frames::PATH);
            request.extensions_mut().insert(request_state.clone());
            router.clone().oneshot(request)
        });
        let stream = Coalescing::new(PrefaceTimeout::new(stream, PREFACE_TIMEOUT));
        let connection = builder.serve_connection(TokioIo::new(stream.clone()), service);
        let connection = async {
            let mut connection = pin!(connection);
            tokio::select! {
                biased;
                () = until_quiet(state.stop.cancelled()) => connection.as_mut().graceful_shutdown(),
                ended = connection.as_mut() => return ended,
            }
            connection.await
        };
        tokio::select! {
            biased;
            ended = task.run(connection, stream) => {
                if let Err(error) = ended {
                    tracing::debug!(%error, "connection closed with an error");
                }
            }
            () = until_quiet(state.stalled(STALL_TIMEOUT)) => tracing::debug!("closing a connection that does not read its responses"),
        }
        drop((self.open, self.permit));
    }
}

fn common_name(certificate: &CertificateDer<'_>) -> Option<String> {
    let (_, certificate) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let name = certificate.subject().iter_common_name().next()?;
    name.as_str().ok().map(str::to_owned)
}

fn builder(executor: ConnectionExecutor) -> Builder<ConnectionExecutor> {
    let mut builder = Builder::new(executor);
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADERS_TIMEOUT)
        .max_buf_size(HTTP1_BUFFER_BYTES);
    builder
        .http2()
        .timer(TokioTimer::new())
        .initial_stream_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .max_send_buf_size(SEND_BUFFER_BYTES)
        .max_header_list_size(REQUEST_HEADER_BYTES_MAX as u32)
        .max_concurrent_streams(CONNECTION_REQUESTS_MAX)
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    builder
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::net::preface::HTTP2_PREFACE;

    const SHORT: Duration = Duration::from_millis(50);
    const LONG: Duration = Duration::from_secs(60);

    /// Returns whether a connection that sends only `bytes` is closed within `within`.
    async fn closes(bytes: &[u8], limit: Duration, within: Duration) -> bool {
        let (mut client, server) = tokio::io::duplex(1 << 10);
        client.write_all(bytes).await.unwrap();
        let (_, executor, task) = connection::open(CancellationToken::new());
        let router = axum::Router::new();
        let service = service_fn(|request: Request<Incoming>| router.clone().oneshot(request));
        let stream = Coalescing::new(PrefaceTimeout::new(server, limit));
        let builder = builder(executor);
        let connection = builder.serve_connection(TokioIo::new(stream.clone()), service);
        let served = task.run(connection, stream);
        tokio::time::timeout(within, served).await.is_ok()
    }

    #[tokio::test]
    async fn a_connection_without_a_preface_times_out() {
        for bytes in [&b""[..], b"PRI * HTTP/2.0\r\n"] {
            assert!(closes(bytes, SHORT, LONG).await, "{bytes:?}");
        }
    }

    #[tokio::test]
    async fn the_preface_timeout_ends_once_the_version_is_known() {
        for bytes in [&b"GET / HT"[..], HTTP2_PREFACE] {
            assert!(!closes(bytes, SHORT, 4 * SHORT).await, "{bytes:?}");
        }
    }
}
