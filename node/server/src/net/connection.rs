//! The state and limits that the requests of one connection share.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use axum::extract::Request;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use limits::{STREAM_CALLS_MAX, STREAMS_MAX};

/// Limits how often responses wake the check for a stalled client.
const STALL_CHECK_PAUSE: Duration = Duration::from_secs(1);

/// Shared by the requests of a connection, through their extensions.
#[derive(Default)]
pub struct ConnectionState {
    /// Response bytes that the client has not read yet.
    pub unread_bytes: AtomicUsize,
    /// Includes chunks that were dropped unsent.
    pub chunks_sent: AtomicU64,
    pub response_queued: Notify,
    /// The common name of the client certificate.
    pub certificate: Option<String>,
    /// Cancelled when the port shuts down. Cancelling it closes this connection after its last response.
    pub stop: CancellationToken,
    /// Open call streams, and their calls whose responses are not sent yet.
    streams: AtomicUsize,
    calls: AtomicUsize,
}

impl ConnectionState {
    pub fn new(stop: CancellationToken, certificate: Option<String>) -> ConnectionState {
        ConnectionState {
            stop,
            certificate,
            ..ConnectionState::default()
        }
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
