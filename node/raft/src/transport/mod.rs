//! The peer transport: length-prefixed frames over TCP with mutual TLS.
//!
//! ```text
//! dialer                                        acceptor
//!   network.rs ─▶ peers ─┬─ mux: control ─────▶ server ─▶ calls  ─▶ heartbeats, votes, leadership transfer
//!                        ├─ append stream ────▶        ─▶ append ─▶ pipelined, in order
//!                        ├─ snapshot ─────────▶        ─▶ inbox  ─▶ delta or whole, resumable
//!   service ─────────────┴─ mux: forward ─────▶        ─▶ calls  ─▶ the leader's service
//! ```
//!
//! This is not gRPC because every commit and every forwarded request pays for a round trip: 12 µs with these frames on
//! loopback, against 90 µs for a unary gRPC call. Owning the sockets also shows whether a failed call can have reached
//! the peer, which decides whether a forwarded request is safe to retry.
//!
//! Each direction has four connections, so that heartbeats never queue behind entries or a snapshot. The control
//! connection stays open as long as both sides are members. A member's new connection for a lane replaces its old one.
//! A malformed, partial or oversized frame closes only its own connection.

pub mod addresses;
pub mod append;
pub(crate) mod append_stream;
pub mod checkpoints;
pub mod dial;
pub mod frame;
pub mod handshake;
pub(crate) mod in_flight;
pub mod inbox;
pub mod lagging;
pub mod mux;
pub mod peers;
mod serve_append;
mod serve_calls;
mod serve_snapshot;
pub mod server;
pub mod snapshot;
pub mod tls;
pub mod wire;

#[cfg(test)]
mod tests;

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use host::net::TcpStream;
use tokio::time::Instant;

use self::addresses::Resolver;
use crate::config::Timings;
use storage::identity::Identity;
use storage::types::{MemberId, MemberName};

/// How long a leader sends immediate commit notifications after a follower asks for them.
const COMMIT_WANTED_FOR: Duration = Duration::from_secs(2);
/// TCP keep-alive: the probe interval, and the number of lost probes after which a connection is dead.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEP_ALIVES_LOST_MAX: u32 = 3;

pub const PEER_PORT: u16 = 7402;

/// The identity of this member, as its disk and its certificate state it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalMember {
    pub cluster_id: String,
    pub incarnation: u32,
    /// incarnation · 2³² + n
    pub member_id: MemberId,
    pub name: MemberName,
}

impl LocalMember {
    pub fn new(identity: &Identity, name: MemberName) -> LocalMember {
        LocalMember {
            cluster_id: identity.cluster_id.clone(),
            incarnation: identity.incarnation.into(),
            member_id: identity.member_id,
            name,
        }
    }
}

#[derive(Debug, Clone)]
pub struct Options {
    /// The leader's heartbeat interval.
    pub heartbeat: Duration,
    /// Covers TCP, TLS and the handshake together.
    pub connect_timeout: Duration,
    /// How long an accepted connection has to identify itself.
    pub handshake_timeout: Duration,
    /// How long a leader may delay a commit notification to send it with the next entries.
    pub commit_delay: Duration,
    /// A connection is considered dead if an append gets no reply for this long.
    pub append_timeout: Duration,
    /// Applies to each chunk of a snapshot, not to the whole transfer.
    pub chunk_timeout: Duration,
    /// Idle time after which a multiplexed connection sends a ping. After three lost pings in a row it is dead.
    pub keep_alive: Duration,
    /// Initial and maximum backoff between connection attempts.
    pub retry_first: Duration,
    pub retry_longest: Duration,
    pub names: Resolver,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            heartbeat: Duration::from_millis(Timings::default().heartbeat_ms),
            connect_timeout: Duration::from_secs(2),
            handshake_timeout: Duration::from_secs(5),
            commit_delay: Duration::from_millis(10),
            append_timeout: Duration::from_secs(3),
            chunk_timeout: Duration::from_secs(10),
            keep_alive: Duration::from_secs(2),
            retry_first: Duration::from_millis(20),
            retry_longest: Duration::from_millis(250),
            names: Resolver::System,
        }
    }
}

/// Enables TCP keep-alive. A peer whose machine died sends nothing, so without it the next use of an idle connection
/// would hang instead of failing.
fn prepare(socket: &TcpStream, options: &Options) -> io::Result<()> {
    socket.set_nodelay(true)?;
    let (idle, interval) = (options.keep_alive, KEEP_ALIVE_INTERVAL);
    host::net::set_keepalive(socket, idle, interval, KEEP_ALIVES_LOST_MAX)
}

/// Exponential backoff with jitter, so that members started together do not retry together.
pub fn backoff_delays(options: &Options) -> impl Iterator<Item = Duration> + Send + Sync + 'static {
    let (mut next, longest) = (options.retry_first, options.retry_longest);
    std::iter::from_fn(move || {
        let pause = next.mul_f64(0.5 + fastrand::f64());
        next = (next * 2).min(longest);
        Some(pause)
    })
}

fn lock<T>(what: &Mutex<T>) -> MutexGuard<'_, T> {
    what.lock().unwrap_or_else(PoisonError::into_inner)
}

type Stream = tokio_rustls::TlsStream<TcpStream>;
type Reader = frame::FrameReader<tokio::io::ReadHalf<Stream>>;
type Writer = frame::FrameWriter<tokio::io::WriteHalf<Stream>>;

/// A connection after its handshake.
pub struct Conn {
    reader: Reader,
    writer: Writer,
    /// Until when the follower wants immediate commit notifications.
    commit_wanted_until: Instant,
    /// The last append session that was started on this connection.
    session: u64,
}

impl Conn {
    fn new(stream: Stream) -> Conn {
        let (read, write) = tokio::io::split(stream);
        Conn {
            reader: frame::FrameReader::new(read, limits::HELLO_BYTES_MAX),
            writer: frame::FrameWriter::new(write, limits::FRAME_BYTES_MAX),
            commit_wanted_until: Instant::now(),
            session: 0,
        }
    }

    /// Whether the follower needs immediate commit notifications.
    fn wants_commits(&self) -> bool {
        Instant::now() < self.commit_wanted_until
    }
}
