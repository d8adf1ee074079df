//! Serves an HTTP/2 connection.
//!
//! gRPC calls run in the connection's own task, because a handoff to another task costs about as much as a request. For
//! the same reason this uses h2 directly: hyper's layer on top of it would add a tenth to the cost of a call.

mod request;
mod response;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use h2::server::Builder;
use h2::{Ping, PingPong, Reason};
use http::{Response, StatusCode};
use taskstore_wire::frames;
use taskstore_wire::quiet::{Branch, until_quiet};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::{sleep_until, timeout};

use self::request::RequestBody;
pub use self::response::{ResponseWriter, streaming_response};
use super::coalesce::Coalescing;
use super::connection::ConnectionState;
use super::handler::Handler;
use crate::protocol;
use limits::{CONNECTION_REQUESTS_MAX, REQUEST_HEADER_BYTES_MAX, REQUEST_HEADERS_MAX};

/// With the default of 64 KiB, a 1 MiB payload would take sixteen round trips.
pub const STREAM_WINDOW_BYTES: u32 = 2 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// A connection keeps a buffer for its largest frame.
const FRAME_BYTES_MAX: u32 = 32 << 10;
const SEND_BUFFER_BYTES: usize = 1 << 20;

#[derive(Clone, Copy)]
pub struct KeepAlive {
    /// How long a client may be silent before it is pinged.
    interval: Duration,
    /// How long it then has to respond.
    timeout: Duration,
}

impl KeepAlive {
    pub const DEFAULT: KeepAlive = KeepAlive {
        interval: Duration::from_secs(15),
        timeout: Duration::from_secs(10),
    };
}

/// Serves until the client disconnects, or until the last response after `state.stop`.
pub async fn serve<S: AsyncRead + AsyncWrite + Unpin>(
    stream: Coalescing<S>,
    handler: Handler,
    state: &Arc<ConnectionState>,
    keep_alive: KeepAlive,
) -> Result<(), h2::Error> {
    let mut connection = builder().handshake(stream.clone()).await?;
    let pings = connection.ping_pong().expect("is taken only once");
    let mut silent = pin!(until_silent(pings, &stream, keep_alive));
    let mut stopped = pin!(state.stop.cancelled().fuse());
    let mut requests = Requests::default();
    let [mut stops, mut silence, mut socket]: [Branch; 3] = Default::default();
    until_quiet(poll_fn(|cx| {
        if stops.poll(cx, |cx| stopped.as_mut().poll(cx)).is_ready() {
            connection.graceful_shutdown();
            socket.mark_woken();
        }
        if let Poll::Ready(error) = silence.poll(cx, |cx| silent.as_mut().poll(cx)) {
            return Poll::Ready(Err(error));
        }
        let ended = socket.poll(cx, |cx| {
            stream.resume_headers();
            while let Poll::Ready(accepted) = connection.poll_accept(cx) {
                let Some((request, mut reply)) = accepted.transpose()? else {
                    return Poll::Ready(Ok(()));
                };
                if request.headers().len() > REQUEST_HEADERS_MAX {
                    let mut response = Response::new(());
                    *response.status_mut() = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
                    // Fails only if the stream was reset.
                    let _ = reply.send_response(response, true);
                    continue;
                }
                let placement = Placement::of(request.uri().path());
                let mut request = RequestBody::wrap(request);
                request.extensions_mut().insert(state.clone());
                let response = handler.handle(request);
                requests.start(placement, Box::pin(response::send(response, reply)));
            }
            // The connection sees a write error on its next read.
            let _ = stream.poll_send(cx);
            Poll::Pending
        });
        if ended.is_pending() {
            requests.poll(cx);
        }
        ended
    }))
    .await
}

fn builder() -> Builder {
    let mut builder = Builder::new();
    builder
        .initial_window_size(STREAM_WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_frame_size(FRAME_BYTES_MAX)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .max_header_list_size(REQUEST_HEADER_BYTES_MAX as u32)
        // After a stall, all of a client's calls may have expired.
        .max_pending_accept_reset_streams(CONNECTION_REQUESTS_MAX as usize)
        .max_concurrent_streams(CONNECTION_REQUESTS_MAX);
    builder
}

/// Resolves when a silent client fails to respond to a ping.
async fn until_silent<S>(
    mut pings: PingPong,
    stream: &Coalescing<S>,
    keep_alive: KeepAlive,
) -> h2::Error {
    loop {
        let heard_at = stream.last_read_at();
        sleep_until(heard_at + keep_alive.interval).await;
        if stream.last_read_at() != heard_at {
            continue;
        }
        match timeout(keep_alive.timeout, pings.ping(Ping::opaque())).await {
            Ok(Ok(_)) => {}
            Ok(Err(error)) => return error,
            Err(_) => return Reason::CANCEL.into(),
        }
    }
}

/// Where a request runs.
enum Placement {
    CallStream,
    Unary,
    /// JSON and admin requests could block the other requests of the connection.
    OwnTask,
}

impl Placement {
    fn of(path: &str) -> Placement {
        match path {
            frames::PATH => Placement::CallStream,
            _ if protocol::all_methods().iter().any(|it| it.path == path) => Placement::Unary,
            _ => Placement::OwnTask,
        }
    }
}

/// The requests that run in the connection's task.
#[derive(Default)]
struct Requests {
    /// There are few of these, and they are woken for every call.
    streams: Vec<(Branch, BoxFuture<'static, ()>)>,
    unary: FuturesUnordered<BoxFuture<'static, ()>>,
    unary_branch: Branch,
}

impl Requests {
    fn start(&mut self, placement: Placement, request: BoxFuture<'static, ()>) {
        match placement {
            Placement::CallStream => self.streams.push((Branch::default(), request)),
            Placement::Unary => {
                self.unary.push(request);
                self.unary_branch.mark_woken();
            }
            Placement::OwnTask => drop(tokio::spawn(request)),
        }
    }

    fn poll(&mut self, cx: &mut Context<'_>) {
        self.streams.retain_mut(|(branch, stream)| {
            branch.poll(cx, |cx| stream.as_mut().poll(cx)).is_pending()
        });
        let (unary, branch) = (&mut self.unary, &mut self.unary_branch);
        while !unary.is_empty() && branch.poll(cx, |cx| unary.poll_next_unpin(cx)).is_ready() {}
    }
}

#[cfg(test)]
pub mod testing;
#[cfg(test)]
mod tests;
