//! The state and limits that the requests of one connection share.

use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::extract::Request;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::client::{Client, Clients, LongPollSlot, Origin};
use limits::{STREAM_CALLS_MAX, STREAMS_MAX};

/// Limits how often responses wake the check for a stalled client.
const STALL_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// Shared by the requests of a connection, through their extensions.
pub struct ConnectionState {
    /// Unique among the connections of its client.
    pub id: u64,
    pub client: Arc<Client>,
    pub is_http1: AtomicBool,
    /// Response bytes that the client has not read yet.
    pub unread_bytes: AtomicUsize,
    /// Includes chunks that were dropped unsent.
    pub chunks_sent: AtomicU64,
    pub response_queued: Notify,
    /// The common name of the client certificate.
    pub certificate: OnceLock<String>,
    /// Cancelled when the port shuts down. Cancelling it closes this connection after its last response.
    pub stop: CancellationToken,
    /// Cancelled when the connection must make room for another.
    pub evicted: CancellationToken,
    /// Unary requests in flight.
    requests: AtomicUsize,
    /// Open call streams, and their calls whose responses are not sent yet.
    streams: AtomicUsize,
    calls: AtomicUsize,
}

/// A connection of a client without limits.
impl Default for ConnectionState {
    fn default() -> ConnectionState {
        let client = Clients::unlimited().client(Ipv4Addr::UNSPECIFIED.into());
        ConnectionState::new(client, CancellationToken::new())
    }
}

impl ConnectionState {
    pub fn new(client: Arc<Client>, stop: CancellationToken) -> ConnectionState {
        ConnectionState {
            id: client.next_connection_id(),
            client,
            is_http1: AtomicBool::new(false),
            unread_bytes: AtomicUsize::new(0),
            chunks_sent: AtomicU64::new(0),
            response_queued: Notify::new(),
            certificate: OnceLock::new(),
            stop,
            evicted: CancellationToken::new(),
            requests: AtomicUsize::new(0),
            streams: AtomicUsize::new(0),
            calls: AtomicUsize::new(0),
        }
    }

    pub fn is_http1(&self) -> bool {
        self.is_http1.load(Ordering::Relaxed)
    }

    pub fn is_busy(&self) -> bool {
        let counters = [&self.requests, &self.calls, &self.unread_bytes];
        counters.iter().any(|it| it.load(Ordering::Relaxed) > 0)
    }

    /// Ends the long polls, and closes the connection after its last response.
    pub fn evict(&self) {
        self.stop.cancel();
        self.evicted.cancel();
        self.evict_long_polls();
    }

    pub fn evict_long_polls(&self) {
        self.client.evict_long_polls_of(self.id);
    }

    pub fn begin_long_poll(&self) -> LongPollSlot<'_> {
        self.client.begin_long_poll(Origin {
            connection: self.id,
            is_http1: self.is_http1(),
        })
    }

    /// Marks the connection as busy.
    pub fn begin_request(self: &Arc<Self>) -> Option<Slot> {
        self.slot(|connection| &connection.requests, usize::MAX)
    }

    pub fn of(request: &Request) -> Arc<ConnectionState> {
        let connection = request.extensions().get::<Arc<ConnectionState>>();
        connection.cloned().unwrap_or_default()
    }

    /// Returns `None` if the connection is at its limit of call streams.
    pub fn begin_stream(self: &Arc<Self>) -> Option<Slot> {
        self.slot(|connection| &connection.streams, STREAMS_MAX)
    }

    /// Returns `None` if the connection is at its limit of calls in flight.
    pub fn begin_call(self: &Arc<Self>) -> Option<Slot> {
        self.slot(|connection| &connection.calls, STREAM_CALLS_MAX)
    }

    fn slot(
        self: &Arc<Self>,
        counter: fn(&ConnectionState) -> &AtomicUsize,
        max: usize,
    ) -> Option<Slot> {
        let before = counter(self).fetch_add(1, Ordering::Relaxed);
        let slot = Slot {
            connection: self.clone(),
            counter,
        };
        (before < max).then_some(slot)
    }

    /// Resolves when the client has unread responses and has read nothing for `limit`.
    pub async fn stalled(&self, limit: Duration) {
        loop {
            self.response_queued.notified().await;
            while self.unread_bytes.load(Ordering::Relaxed) > 0 {
                let before = self.chunks_sent.load(Ordering::Relaxed);
                tokio::time::sleep(limit).await;
                // The client may have cancelled its requests meanwhile.
                let is_waiting = self.unread_bytes.load(Ordering::Relaxed) > 0;
                if is_waiting && self.chunks_sent.load(Ordering::Relaxed) == before {
                    return;
                }
            }
            tokio::time::sleep(STALL_CHECK_PAUSE).await;
        }
    }
}

/// Counts against the connection's limit of streams or calls until dropped.
pub struct Slot {
    connection: Arc<ConnectionState>,
    counter: fn(&ConnectionState) -> &AtomicUsize,
}

impl Drop for Slot {
    fn drop(&mut self) {
        (self.counter)(&self.connection).fetch_sub(1, Ordering::Relaxed);
    }
}
