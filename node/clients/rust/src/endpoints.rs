//! Where the store is, and which certificates its clients trust and show.

use std::path::PathBuf;

use rustls::ClientConfig;

use crate::tls::{ConnectError, client_config};

/// The client port of one store.
#[derive(Debug, Clone)]
pub struct Endpoints {
    /// Addresses as `host:port`. The first is used while it answers; all members serve alike.
    pub addresses: Vec<String>,
    pub trust: Trust,
}

#[derive(Debug, Clone)]
pub enum Trust {
    /// No TLS, as with `taskstore dev` on a laptop.
    Plain,
    Tls {
        /// The CA that must have signed the store's certificate.
        ca: Pem,
        /// The name in that certificate, if it is not the address's host.
        server_name: Option<String>,
        /// The client's own certificate, for a store that asks for one (`spec.tls.clientCaSecretName`).
        identity: Option<Identity>,
    },
}

/// A client's certificate and its key.
#[derive(Debug, Clone)]
pub struct Identity {
    /// PEM chain with the leaf first.
    pub certificate: Pem,
    pub key: Pem,
}

#[derive(Clone)]
pub enum Pem {
    Text(String),
    /// A file that is read again for every connection, because a mounted file may be replaced at any time.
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
    fn read(&self) -> Result<String, ConnectError> {
        match self {
            Self::Text(text) => Ok(text.clone()),
            Self::File(path) => std::fs::read_to_string(path)
                .map_err(|error| ConnectError::Settings(format!("{}: {error}", path.display()))),
        }
    }
}

impl Trust {
    /// Returns the TLS settings for a new connection, or none without TLS.
    pub fn client_config(&self) -> Result<Option<ClientConfig>, ConnectError> {
        let Self::Tls { ca, identity, .. } = self else {
            return Ok(None);
        };
        let shown = match identity {
            None => None,
            Some(identity) => Some((identity.certificate.read()?, identity.key.read()?)),
        };
        let shown = shown.as_ref().map(|(leaf, key)| (&**leaf, &**key));
        client_config(&ca.read()?, shown, rustls::ALL_VERSIONS).map(Some)
    }

    /// Whether the next connection may need other settings than this one, because they come from files.
    pub(crate) fn is_renewed(&self) -> bool {
        let Self::Tls { ca, identity, .. } = self else {
            return false;
        };
        let shown = identity.iter().flat_map(|one| [&one.certificate, &one.key]);
        std::iter::once(ca)
            .chain(shown)
            .any(|pem| matches!(pem, Pem::File(_)))
    }

    /// Returns the name that the certificate of `address` must carry.
    pub fn server_name<'a>(&'a self, address: &'a str) -> &'a str {
        let given = match self {
            Self::Plain => None,
            Self::Tls { server_name, .. } => server_name.as_deref(),
        };
        given.unwrap_or(host_and_port(address).0)
    }
}

/// Splits an address. An IPv6 host comes without its brackets.
pub(crate) fn host_and_port(address: &str) -> (&str, &str) {
    let (host, port) = address.rsplit_once(':').unwrap_or((address, ""));
    let host = host.trim_start_matches('[').trim_end_matches(']');
    (host, port)
}
