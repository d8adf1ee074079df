//! A store's addresses and the client's TLS settings.

use std::path::PathBuf;

use rustls::ClientConfig;

use crate::tls::{ConnectError, client_config};

/// The client port of one store.
#[derive(Debug, Clone)]
pub struct Endpoints {
    /// Addresses as `host:port`. Any member serves any request; the client fails over in this order.
    pub addresses: Vec<String>,
    pub trust: Trust,
}

/// TLS settings.
#[derive(Debug, Clone)]
pub enum Trust {
    /// No TLS, as with `taskstore dev`.
    Plain,
    Tls {
        /// The CA that must have signed the store's certificate.
        ca: Pem,
        /// The name to verify in that certificate. Defaults to the address's host.
        server_name: Option<String>,
        /// The client certificate, for mutual TLS (`spec.tls.clientCaSecretName`).
        identity: Option<Identity>,
    },
}

/// A client certificate and its private key.
#[derive(Debug, Clone)]
pub struct Identity {
    /// PEM chain with the leaf first.
    pub certificate: Pem,
    pub key: Pem,
}

#[derive(Clone)]
pub enum Pem {
    Text(String),
    /// Reloaded for every new connection, so that certificates can be rotated.
    File(PathBuf),
}

/// Never prints a key.
impl std::fmt::Debug for Pem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Text(_) => f.write_str("Text"),
            Self::File(path) => f.debug_tuple("File").field(path).finish(),
        }
    }
}

impl Pem {
    pub(crate) fn read(&self) -> Result<String, ConnectError> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::File(path) => std::fs::read_to_string(path)
                .map_err(|error| ConnectError::Settings(format!("{}: {error}", path.display()))),
        }
    }
}

impl Trust {
    /// Returns the TLS settings for a new connection, or `None` for plaintext.
    pub fn client_config(&self) -> Result<Option<ClientConfig>, ConnectError> {
        let Self::Tls { ca, identity, .. } = self else {
            return Ok(None);
        };
        let client_auth = match identity {
            None => None,
            Some(identity) => Some((identity.certificate.read()?, identity.key.read()?)),
        };
        let client_auth = client_auth.as_ref().map(|(leaf, key)| (&**leaf, &**key));
        client_config(&ca.read()?, client_auth, rustls::ALL_VERSIONS).map(Some)
    }

    /// Whether any PEM comes from a file, and so must be reloaded for each connection.
    pub(crate) fn reads_files(&self) -> bool {
        let Self::Tls { ca, identity, .. } = self else {
            return false;
        };
        let client_auth = identity.iter().flat_map(|it| [&it.certificate, &it.key]);
        std::iter::once(ca)
            .chain(client_auth)
            .any(|pem| matches!(pem, Pem::File(_)))
    }

    /// Returns the name that the certificate of `address` must carry.
    pub fn server_name<'a>(&'a self, address: &'a str) -> &'a str {
        let configured = match self {
            Self::Plain => None,
            Self::Tls { server_name, .. } => server_name.as_deref(),
        };
        configured.unwrap_or(host_and_port(address).0)
    }
}

/// Splits `host:port`, and strips the brackets from an IPv6 host.
pub(crate) fn host_and_port(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (host, port)
}
