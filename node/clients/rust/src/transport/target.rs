//! Dials one address, and holds the HTTP/2 settings of client connections.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use taskstore_wire::dial::{TlsDialer, dial_tcp, with_dial_timeout};
use tokio::io::{AsyncRead, AsyncWrite};
use tonic::transport::{Channel, Endpoint, Uri};

use crate::endpoints::{Endpoints, Trust, host_and_port};
use crate::tls::ConnectError;

/// Fits a page of tasks with payloads, or the largest claim.
pub(super) const RESPONSE_BYTES_MAX: usize = 64 << 20;
pub(super) const WINDOW_BYTES: u32 = 2 << 20;
pub(super) const CONNECTION_WINDOW_BYTES: u32 = 8 << 20;
/// Keepalive pings are sent only during calls. They are frequent so that calls fail over soon after a machine dies.
pub(super) const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
pub(super) const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A TCP or TLS stream.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// An address with its TLS settings.
#[derive(Clone)]
pub(super) struct Target {
    pub address: String,
    pub tls: Option<(TlsDialer, Trust)>,
}

pub(super) fn targets(endpoints: &Endpoints) -> Result<Vec<Target>, ConnectError> {
    let trust = &endpoints.trust;
    let config = trust.client_config()?.map(Arc::new);
    let target = |address: &String| {
        let tls = config.clone().map(|config| {
            let dialer = TlsDialer::new(trust.server_name(address), config)?;
            Ok((dialer, trust.clone()))
        });
        Ok(Target {
            address: address.clone(),
            tls: tls.transpose()?,
        })
    };
    endpoints.addresses.iter().map(target).collect()
}

pub(super) fn no_address() -> ConnectError {
    ConnectError::Settings("no address configured".to_owned())
}

impl Target {
    pub async fn dial(self) -> Result<Box<dyn Socket>, ConnectError> {
        let Some((mut dialer, trust)) = self.tls else {
            let socket = with_dial_timeout(&self.address, dial_tcp(&self.address)).await?;
            return Ok(Box::new(socket));
        };
        if trust.reads_files()
            && let Some(config) = trust.client_config()?
        {
            dialer.config = Arc::new(config);
        }
        Ok(Box::new(dialer.dial(&self.address).await?))
    }

    /// Whether traffic is encrypted or stays on loopback, so that it may carry a token.
    pub fn is_secure(&self) -> bool {
        let (host, _) = host_and_port(&self.address);
        let ip = host.parse::<IpAddr>();
        self.tls.is_some() || host == "localhost" || ip.is_ok_and(|ip| ip.is_loopback())
    }

    /// Returns the scheme and authority of requests. A gateway routes by host, and expects it to match the TLS server
    /// name.
    pub fn origin(&self) -> Uri {
        let (host, port) = host_and_port(&self.address);
        let (scheme, host, default_port) = match &self.tls {
            Some((dialer, _)) => ("https", dialer.server_name.to_str(), "443"),
            None => ("http", host.into(), "80"),
        };
        let host = match host.contains(':') {
            true => format!("[{host}]"),
            false => host.into_owned(),
        };
        let authority = match port == default_port {
            true => host,
            false => format!("{host}:{port}"),
        };
        let origin = Uri::builder().scheme(scheme).authority(authority);
        // A malformed address fails when it is dialed, with a clearer error.
        let origin = origin.path_and_query("/").build();
        origin.unwrap_or_else(|_| Uri::from_static("http://taskstore"))
    }

    /// Returns a lazily connected channel for unary calls.
    pub fn channel(&self) -> Channel {
        let target = self.clone();
        let connector = tower::service_fn(move |_: Uri| {
            let dial = target.clone().dial();
            async move { dial.await.map(TokioIo::new) }
        });
        // The connector handles TLS. With `https` here, tonic would require its own TLS settings.
        Endpoint::from_static("http://taskstore")
            .origin(self.origin())
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
            .keep_alive_timeout(KEEP_ALIVE_TIMEOUT)
            .keep_alive_while_idle(false)
            .connect_with_connector_lazy(connector)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plaintext_is_secure_only_on_loopback() {
        for (address, is_secure) in [
            ("127.0.0.1:7400", true),
            ("[::1]:7400", true),
            ("localhost:7400", true),
            ("198.18.0.1:7400", false),
            ("demo.shop.svc:7400", false),
            ("localhost.example.com:7400", false),
        ] {
            let target = Target {
                address: address.to_owned(),
                tls: None,
            };
            assert_eq!(target.is_secure(), is_secure, "{address}");
        }
    }
}
