//! Dials TCP and TLS connections.

use std::sync::Arc;

use host::net::TcpStream;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use crate::tls::{ConnectError, DIAL_TIMEOUT, invalid_setting};

/// Dials with TLS and verifies `server_name`, which may differ from the dialed address.
#[derive(Clone)]
pub struct TlsDialer {
    pub server_name: ServerName<'static>,
    pub config: Arc<ClientConfig>,
}

impl TlsDialer {
    pub fn new(name: &str, config: Arc<ClientConfig>) -> Result<TlsDialer, ConnectError> {
        let server_name = ServerName::try_from(name.to_owned());
        Ok(TlsDialer {
            server_name: server_name.map_err(invalid_setting(&format!("server name {name:?}")))?,
            config,
        })
    }

    pub async fn dial(self, address: &str) -> Result<TlsStream<TcpStream>, ConnectError> {
        let open = async { self.handshake(dial_tcp(address).await?, address).await };
        with_dial_timeout(address, open).await
    }

    pub async fn handshake<S>(self, stream: S, address: &str) -> Result<TlsStream<S>, ConnectError>
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let connect = TlsConnector::from(self.config).connect(self.server_name.clone(), stream);
        connect.await.map_err(|error| ConnectError::Handshake {
            address: address.to_owned(),
            server_name: self.server_name.to_str().into_owned(),
            reason: error.to_string(),
        })
    }
}

pub async fn with_dial_timeout<T>(
    address: &str,
    open: impl Future<Output = Result<T, ConnectError>>,
) -> Result<T, ConnectError> {
    let opened = tokio::time::timeout(DIAL_TIMEOUT, open).await;
    let address = address.to_owned();
    opened.unwrap_or(Err(ConnectError::TimedOut { address }))
}

pub fn unreachable(address: &str, reason: impl ToString) -> ConnectError {
    ConnectError::Unreachable {
        address: address.to_owned(),
        reason: reason.to_string(),
    }
}

pub async fn dial_tcp(address: &str) -> Result<TcpStream, ConnectError> {
    let failed = |error| unreachable(address, error);
    let socket = TcpStream::connect(address).await.map_err(failed)?;
    socket.set_nodelay(true).map_err(failed)?;
    Ok(socket)
}
