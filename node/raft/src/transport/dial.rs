//! Dials a member: DNS lookup, TCP connect, TLS with the synthetic name, and handshake.

use std::io;
use std::sync::{Arc, Mutex};

use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::handshake::{self, HandshakeError};
use super::peers::{Local, Peers};
use super::tls::{self, TlsError};
use super::wire::Lane;
use super::{Conn, lock, prepare};
use storage::types::{MemberId, MemberName};

#[derive(Debug, thiserror::Error)]
pub enum DialError {
    /// Nothing listens at the address, so the process is gone.
    #[error("{name}: connection refused")]
    ConnectionRefused { name: MemberName },
    #[error("{name}: {source}")]
    Io { name: MemberName, source: io::Error },
    #[error("{name}: connection timed out after {timeout_ms} ms")]
    Timeout { name: MemberName, timeout_ms: u128 },
    #[error("{name}: {source}")]
    Handshake {
        name: MemberName,
        source: HandshakeError,
    },
    #[error(transparent)]
    Name(#[from] TlsError),
}

/// Everything that is needed to connect to one member.
#[derive(Clone)]
pub(crate) struct Link {
    pub(super) local: Arc<Local>,
    pub to: MemberId,
    pub name: MemberName,
    /// The last logged error, so that an unreachable peer does not flood the log.
    last_error: Arc<Mutex<String>>,
}

impl Link {
    pub fn new(peers: &Peers, to: MemberId, name: &MemberName) -> Link {
        Link {
            local: Arc::clone(&peers.local),
            to,
            name: name.clone(),
            last_error: Arc::default(),
        }
    }

    /// Logs a failure unless it repeats the previous one.
    pub async fn dial(&self, lane: Lane) -> Result<Conn, DialError> {
        let conn = dial(self, lane)
            .await
            .inspect_err(|error| self.report(error))?;
        lock(&self.last_error).clear();
        Ok(conn)
    }

    fn report(&self, error: &DialError) {
        let text = error.to_string();
        let mut last_error = lock(&self.last_error);
        if *last_error == text {
            return;
        }
        match error {
            DialError::Handshake {
                source: HandshakeError::RejectedByPeer(_) | HandshakeError::RejectedPeer(_),
                ..
            } => tracing::warn!(peer = self.to.0, %error, "peer handshake rejected"),
            _ => tracing::info!(peer = self.to.0, %error, "peer unreachable"),
        }
        *last_error = text;
    }
}

async fn dial(link: &Link, lane: Lane) -> Result<Conn, DialError> {
    let (local, to, name) = (&*link.local, link.to, &link.name);
    let (member, options, addresses) = (&local.member, &local.options, &local.addresses);
    let io = |source: io::Error| match source.kind() {
        io::ErrorKind::ConnectionRefused => DialError::ConnectionRefused { name: name.clone() },
        _ => DialError::Io {
            name: name.clone(),
            source,
        },
    };
    let attempt = async {
        let server_name = tls::server_name(&tls::member_name(&member.cluster_id, to))?;
        let tcp = addresses.connect(to, name).await.map_err(io)?;
        prepare(&tcp, options).map_err(io)?;
        let at = tcp.peer_addr().map_err(io)?;
        let stream = TlsConnector::from(Arc::clone(&local.tls.current().client))
            .connect(server_name, tcp)
            .await
            .map_err(io)?;
        let mut conn = Conn::new(stream.into());
        handshake::dial(&mut conn, member, to, lane)
            .await
            .map_err(|source| DialError::Handshake {
                name: name.clone(),
                source,
            })?;
        addresses.record_address(to, at);
        Ok(conn)
    };
    timeout(options.connect_timeout, attempt)
        .await
        .unwrap_or_else(|_| {
            Err(DialError::Timeout {
                name: name.clone(),
                timeout_ms: options.connect_timeout.as_millis(),
            })
        })
}
