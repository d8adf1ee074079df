//! Mutual TLS 1.3 with the cluster's own CA, and the synthetic names in its certificates.
//!
//! A name is bound to the member, never to an address: `m<n>.i<incarnation>.<cluster-id>.taskstore`. So a
//! certificate of another cluster or of an old incarnation matches no name that a member expects.

use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock};

use rustls::client::Resumption;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use storage::types::MemberId;
pub use taskstore_wire::tls::sha256_hex;
use tokio_util::sync::CancellationToken;

pub const CA_FILE: &str = "ca.crt";
pub const CERTIFICATE_FILE: &str = "peer.crt";
pub const KEY_FILE: &str = "peer.key";
/// For the client port, in the same directory.
pub const CLIENT_CERTIFICATE_FILE: &str = "client.crt";
pub const CLIENT_KEY_FILE: &str = "client.key";

pub fn member_name(cluster_id: &str, member_id: impl Into<MemberId>) -> String {
    let member_id = member_id.into();
    let (incarnation, number) = (member_id.incarnation(), member_id.number());
    format!("m{number}.i{incarnation}.{cluster_id}.taskstore")
}

pub fn operator_name(cluster_id: &str) -> String {
    format!("operator.{cluster_id}.taskstore")
}

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{file}: {reason}")]
    File { file: &'static str, reason: String },
    #[error("invalid certificate or key: {0}")]
    Rejected(String),
    #[error("the certificate is not valid for {name}: {reason}")]
    WrongName { name: String, reason: String },
}

fn in_file(file: &'static str, reason: impl ToString) -> TlsError {
    let reason = reason.to_string();
    TlsError::File { file, reason }
}

fn rejected(reason: impl ToString) -> TlsError {
    TlsError::Rejected(reason.to_string())
}

fn wrong_name(name: &str, reason: impl ToString) -> TlsError {
    let (name, reason) = (name.to_owned(), reason.to_string());
    TlsError::WrongName { name, reason }
}

/// One loaded set of CA bundle, certificate and key.
pub struct TlsMaterial {
    /// Accepts every certificate that a CA of the bundle has signed. `verify_name` checks the name.
    pub server: Arc<ServerConfig>,
    pub client: Arc<ClientConfig>,
    /// SHA-256 of the leaf, in hex.
    pub certificate_sha256: String,
    /// SHA-256 of each CA certificate of the bundle, in hex.
    pub bundle_sha256: Vec<String>,
    /// Cancelled once a CA of this set is no longer trusted. Connections that were accepted with the set then
    /// end.
    pub trust: CancellationToken,
    certificates: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
    files: [Vec<u8>; 3],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reloaded {
    Unchanged,
    Changed,
}

/// The certificates in use. A reload replaces the whole set. Open connections keep the old set, unless a CA was removed
/// from the bundle: then inbound connections are closed, and peers that are still trusted reconnect.
pub struct TlsStore {
    current: RwLock<Arc<TlsMaterial>>,
}

impl TlsStore {
    pub fn load(dir: &Path) -> Result<TlsStore, TlsError> {
        let current = RwLock::new(Arc::new(TlsMaterial::from_files(read_files(dir)?)?));
        Ok(TlsStore { current })
    }

    pub fn current(&self) -> Arc<TlsMaterial> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Re-reads the files. An inconsistent set (partly written, or from another CA) is an error, and the current set
    /// stays in use.
    pub fn reload(&self, dir: &Path) -> Result<Reloaded, TlsError> {
        let files = read_files(dir)?;
        if files == self.current().files {
            return Ok(Reloaded::Unchanged);
        }
        let mut fresh = TlsMaterial::from_files(files)?;
        let before = self.current();
        let is_kept = |ca| fresh.bundle_sha256.contains(ca);
        match before.bundle_sha256.iter().all(is_kept) {
            true => fresh.trust = before.trust.clone(),
            false => before.trust.cancel(),
        }
        let fresh = Arc::new(fresh);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = fresh;
        Ok(Reloaded::Changed)
    }
}

fn read_files(dir: &Path) -> Result<[Vec<u8>; 3], TlsError> {
    let read = |file: &'static str| std::fs::read(dir.join(file)).map_err(|e| in_file(file, e));
    // Read the bundle first, so that the leaf is never older than the bundle if the files are rotated meanwhile. The
    // operator relies on this to know which CA signs while a bundle is in use.
    Ok([read(CA_FILE)?, read(CERTIFICATE_FILE)?, read(KEY_FILE)?])
}

fn certificates(file: &'static str, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .collect::<Result<_, _>>()
        .map_err(|e| in_file(file, e))?;
    if certificates.is_empty() {
        return Err(in_file(file, "contains no certificate"));
    }
    Ok(certificates)
}

impl TlsMaterial {
    fn from_files(files: [Vec<u8>; 3]) -> Result<TlsMaterial, TlsError> {
        let [ca_pem, certificate_pem, key_pem] = &files;
        let bundle = certificates(CA_FILE, ca_pem)?;
        let chain = certificates(CERTIFICATE_FILE, certificate_pem)?;
        let key = PrivateKeyDer::from_pem_slice(key_pem).map_err(|e| in_file(KEY_FILE, e))?;

        let mut roots = RootCertStore::empty();
        for ca in &bundle {
            roots.add(ca.clone()).map_err(|e| in_file(CA_FILE, e))?;
        }
        let roots = Arc::new(roots);

        let provider = taskstore_wire::tls::crypto_provider();
        let verifier =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider))
                .build()
                .map_err(rejected)?;
        verifier
            .verify_client_cert(&chain[0], &chain[1..], rustls::pki_types::UnixTime::now())
            .map_err(|e| {
                rejected(format!(
                    "the certificate is not valid for the CA bundle: {e}"
                ))
            })?;

        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(rejected)?
            .with_client_cert_verifier(verifier)
            .with_single_cert(chain.clone(), key.clone_key())
            .map_err(rejected)?;
        // A resumed session would outlive the CA that signed the peer's certificate.
        server.send_tls13_tickets = 0;
        let mut client = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(rejected)?
            .with_root_certificates(Arc::clone(&roots))
            .with_client_auth_cert(chain.clone(), key)
            .map_err(rejected)?;
        client.resumption = Resumption::disabled();

        Ok(TlsMaterial {
            server: Arc::new(server),
            client: Arc::new(client),
            certificate_sha256: sha256_hex(&chain[0]),
            bundle_sha256: bundle.iter().map(|ca| sha256_hex(ca)).collect(),
            trust: CancellationToken::new(),
            certificates: chain,
            roots,
            files,
        })
    }

    /// Returns the certificate chain, leaf first.
    pub fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Returns the key of the leaf, for listeners that build their own TLS configuration.
    pub fn key(&self) -> PrivateKeyDer<'static> {
        PrivateKeyDer::from_pem_slice(&self.files[2])
            .expect("it was parsed when the set was loaded")
    }

    /// Returns the CA certificates as a root store, for listeners that build their own TLS configuration.
    pub fn roots(&self) -> &Arc<RootCertStore> {
        &self.roots
    }
}

/// Checks that a peer's leaf is valid for exactly this name. The handshake has already checked the chain.
pub fn verify_name(presented: Option<&[CertificateDer<'_>]>, name: &str) -> Result<(), TlsError> {
    let leaf = presented
        .and_then(|chain| chain.first())
        .ok_or_else(|| wrong_name(name, "no certificate was presented"))?;
    let leaf = webpki::EndEntityCert::try_from(leaf).map_err(|e| wrong_name(name, e))?;
    leaf.verify_is_valid_for_subject_name(&server_name(name)?)
        .map_err(|e| wrong_name(name, e))
}

pub fn server_name(name: &str) -> Result<ServerName<'static>, TlsError> {
    ServerName::try_from(name.to_owned()).map_err(|e| wrong_name(name, e))
}
