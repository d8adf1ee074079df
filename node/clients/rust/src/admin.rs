//! Connects to one member's admin port over mutual TLS 1.3. The name in the member's certificate is synthetic
//! (`m<n>.i<incarnation>.<cluster id>.taskstore`) and independent of the dialled address.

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

pub use crate::tls::{ClientTls, ConnectError};
use crate::tls::{Dialler, client_config, in_time, unreachable};
use crate::v1::admin_client::AdminClient;

/// Silence after which a peer is pinged, and the time it has to answer. A status stream of a vanished member
/// ends within their sum.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(5);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
const WINDOW_BYTES: u32 = 1 << 20;

/// A client that uses one connection. Once the connection is lost, every call fails and the caller must connect
/// again.
pub type Client = AdminClient<Connection>;

/// Connects to `address`, given as `host:port`.
pub async fn connect(
    address: &str,
    server_name: &str,
    tls: ClientTls,
) -> Result<Client, ConnectError> {
    let stream = dialler(server_name, &tls)?.dial(address).await?;
    speak(stream, address).await
}

/// Connects over a stream that already leads to the port, such as a forwarded one. `address` is used in errors
/// only.
pub async fn connect_over<S>(
    stream: S,
    address: &str,
    server_name: &str,
    tls: ClientTls,
) -> Result<Client, ConnectError>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let shaken = dialler(server_name, &tls)?.over(stream, address);
    speak(in_time(address, shaken).await?, address).await
}

async fn speak<S>(stream: S, address: &str) -> Result<Client, ConnectError>
where
    S: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let begun = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEP_ALIVE_EVERY)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
        .keep_alive_while_idle(true)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .handshake(TokioIo::new(stream))
        .await;
    let (sender, connection) = begun.map_err(|error| unreachable(address, error))?;
    // The task ends with the last client. A call on a broken connection reports the error itself.
    tokio::spawn(async move { connection.await.is_ok() });
    // The scheme is http because the stream itself is already encrypted.
    let origin = Uri::from_static("http://admin.taskstore");
    Ok(AdminClient::with_origin(Connection(sender), origin))
}

/// An HTTP/2 connection to one member. An operator holds one for each cluster, and tonic's own channel, which
/// queues and reconnects, takes a third more memory.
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

fn dialler(server_name: &str, tls: &ClientTls) -> Result<Dialler, ConnectError> {
    let mut config = client_config(
        &tls.ca_pem,
        Some((&tls.cert_pem, &tls.key_pem)),
        &[&rustls::version::TLS13],
    )?;
    // Each connection lives as long as its member, so session tickets would never be used.
    config.resumption = Resumption::disabled();
    Dialler::new(server_name, Arc::new(config))
}
