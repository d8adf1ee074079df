//! Builds rustls configurations from PEM.

use std::sync::Arc;
use std::time::Duration;

use rustls::crypto::{CryptoProvider, SupportedKxGroup};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, RootCertStore, SupportedProtocolVersion};

/// Timeout for opening a connection, including the TLS handshake.
pub const DIAL_TIMEOUT: Duration = Duration::from_secs(2);

/// Settings for mutual TLS: the trusted CA and the client certificate and key, as PEM.
#[derive(Clone)]
pub struct ClientTls {
    pub ca_pem: String,
    pub cert_pem: String,
    pub key_pem: String,
}

/// Never prints a key.
impl std::fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("ClientTls")
    }
}

/// Why a connection could not be opened. Nothing was sent.
#[derive(Debug, thiserror::Error)]
pub enum ConnectError {
    /// A certificate, key or name in the client's settings is invalid.
    #[error("TLS settings: {0}")]
    Settings(String),
    /// The server rejected the client, or its certificate failed verification.
    #[error("TLS handshake with {address} as {server_name} failed: {reason}")]
    Handshake {
        address: String,
        server_name: String,
        reason: String,
    },
    #[error("{address} is unreachable: {reason}")]
    Unreachable { address: String, reason: String },
    #[error("connecting to {address} timed out after {} ms", DIAL_TIMEOUT.as_millis())]
    TimedOut { address: String },
}

pub(crate) fn invalid_setting<E: std::fmt::Display>(what: &str) -> impl Fn(E) -> ConnectError {
    move |error| ConnectError::Settings(format!("{what}: {error}"))
}

/// Returns the cryptography for every TLS configuration.
#[expect(deprecated, reason = "aws-lc, which replaces ring, has a long C build")]
pub fn crypto_provider() -> Arc<CryptoProvider> {
    let mut provider = rustls::crypto::ring::default_provider();
    // rustls prefers P-384, which is many times slower in ring.
    let is_other = |group: &&dyn SupportedKxGroup| group.name() != rustls::NamedGroup::X25519;
    provider.kx_groups.sort_by_key(is_other);
    Arc::new(provider)
}

/// Makes [`crypto_provider`] the default of this process, unless it has one. reqwest and kube use the default.
pub fn install_crypto_provider() {
    let _ = Arc::unwrap_or_clone(crypto_provider()).install_default();
}

/// Returns a client configuration for HTTP/2. `identity` is the certificate and key for mutual TLS.
pub fn client_config(
    ca_pem: &str,
    identity: Option<(&str, &str)>,
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ClientConfig, ConnectError> {
    let mut roots = RootCertStore::empty();
    for certificate in CertificateDer::pem_slice_iter(ca_pem.as_bytes()) {
        let certificate = certificate.map_err(invalid_setting("CA bundle"))?;
        roots
            .add(certificate)
            .map_err(invalid_setting("CA bundle"))?;
    }
    if roots.is_empty() {
        return Err(ConnectError::Settings(
            "the CA bundle contains no certificate".to_owned(),
        ));
    }
    let invalid = |error: rustls::Error| ConnectError::Settings(error.to_string());
    let builder = ClientConfig::builder_with_provider(crypto_provider())
        .with_protocol_versions(versions)
        .map_err(invalid)?
        .with_root_certificates(roots);
    let mut config = match identity {
        None => builder.with_no_client_auth(),
        Some((cert_pem, key_pem)) => {
            let chain = CertificateDer::pem_slice_iter(cert_pem.as_bytes())
                .collect::<Result<Vec<_>, _>>()
                .map_err(invalid_setting("certificate"))?;
            let key = PrivateKeyDer::from_pem_slice(key_pem.as_bytes())
                .map_err(invalid_setting("key"))?;
            builder.with_client_auth_cert(chain, key).map_err(invalid)?
        }
    };
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(config)
}

/// Returns the SHA-256 of `bytes` in hex. Using rustls's hash avoids another dependency.
pub fn sha256_hex(bytes: &[u8]) -> String {
    let suite = rustls::crypto::ring::cipher_suite::TLS13_AES_128_GCM_SHA256;
    let hash = suite
        .tls13()
        .expect("a TLS 1.3 suite")
        .common
        .hash_provider
        .hash(bytes);
    hash.as_ref().iter().map(|b| format!("{b:02x}")).collect()
}
