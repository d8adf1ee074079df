//! Connects to one member's admin port over mutual TLS 1.3. The name in the member's certificate is synthetic
//! (`m<n>.i<incarnation>.<cluster id>.taskstore`) and independent of the dialed address.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::body::Incoming;
use hyper::client::conn::http2::{self, SendRequest};
use hyper::{Request, Response, Uri};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use rustls::client::Resumption;
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::body::Body;
use tower::Service;

use crate::dial::{TlsDialer, unreachable, with_dial_timeout};
use crate::tls::client_config;
pub use crate::tls::{ClientTls, ConnectError};
use crate::v1::admin_client::AdminClient;

/// The status stream of a dead member fails within the sum of these two.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(5);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
const WINDOW_BYTES: u32 = 1 << 20;

/// A client on a single connection. It does not reconnect: once the connection is lost, every call fails.
pub type Client = AdminClient<Connection>;

/// Connects to `address`, given as `host:port`.
pub async fn connect(
    address: &str,
    server_name: &str,
    tls: ClientTls,
) -> Result<Client, ConnectError> {
    let stream = dialer(server_name, &tls)?.dial(address).await?;
    start_http2(stream, address).await
}

/// Connects over an existing stream, such as a port-forward. `address` is used only in errors.
pub async fn connect_over<S>(
    stream: S,
    address: &str,
    server_name: &str,
    tls: ClientTls,
) -> Result<Client, ConnectError>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let tls_handshake = dialer(server_name, &tls)?.handshake(stream, address);
    start_http2(with_dial_timeout(address, tls_handshake).await?, address).await
}

async fn start_http2<S>(stream: S, address: &str) -> Result<Client, ConnectError>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let handshake = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .handshake(TokioIo::new(stream))
        .await;
    let (sender, connection) = handshake.map_err(|error| unreachable(address, error))?;
    // The task ends when the last client is dropped. Connection errors surface through the calls.
    tokio::spawn(async move { connection.await.is_ok() });
    // The scheme is http because the stream itself is already encrypted.
    let origin = Uri::from_static("http://admin.taskstore");
    Ok(AdminClient::with_origin(Connection(sender), origin))
}

/// An HTTP/2 connection to one member. The operator holds one per cluster, and tonic's `Channel`, which buffers and
/// reconnects, uses a third more memory.
#[derive(Clone, Debug)]
pub struct Connection(SendRequest<Body>);

impl Service<Request<Body>> for Connection {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Incoming>, hyper::Error>> + Send>>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), hyper::Error>> {
        self.0.poll_ready(cx)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.0.send_request(request))
    }
}

fn dialer(server_name: &str, tls: &ClientTls) -> Result<TlsDialer, ConnectError> {
    let mut config = client_config(
        &tls.ca_pem,
        Some((&tls.cert_pem, &tls.key_pem)),
        &[&rustls::version::TLS13],
    )?;
    // Each connection lives as long as its member, so session tickets would never be used.
    config.resumption = Resumption::disabled();
    TlsDialer::new(server_name, Arc::new(config))
}
