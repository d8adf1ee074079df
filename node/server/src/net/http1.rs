//! Serves an HTTP/1 connection.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::FutureExt;
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use taskstore_wire::quiet::until_quiet;
use tokio::io::{AsyncRead, AsyncWrite};

use super::coalesce::Coalescing;
use super::connection::ConnectionState;
use super::handler::Handler;
use limits::REQUEST_HEADER_BYTES_MAX;

const IDLE_TIMEOUT: Duration = Duration::from_secs(75);

/// Serves until the client disconnects, or until the last response after `state.stop`.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin + Send + 'static>(
    stream: Coalescing<S>,
    handler: Handler,
    state: &Arc<ConnectionState>,
) -> Result<(), hyper::Error> {
    state.is_http1.store(true, Ordering::Relaxed);
    let service = service_fn(|mut request: Request<Incoming>| {
        request.extensions_mut().insert(state.clone());
        let stream = stream.clone();
        stream.set_serving(true);
        let response = handler.handle(request);
        response.inspect(move |_| stream.set_serving(false))
    });
    let connection = Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(IDLE_TIMEOUT)
        .max_buf_size(REQUEST_HEADER_BYTES_MAX)
        .serve_connection(TokioIo::new(stream.clone()), service);
    let mut connection = pin!(connection);
    let mut stopped = pin!(until_quiet(state.stop.cancelled()).fuse());
    until_quiet(poll_fn(|cx| {
        if stopped.as_mut().poll(cx).is_ready() {
            connection.as_mut().graceful_shutdown();
        }
        let ended = connection.as_mut().poll(cx);
        // The connection sees a write error on its next read.
        let _ = stream.poll_send(cx);
        ended
    }))
    .await
}
