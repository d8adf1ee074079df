//! TLS for the client port. The server certificate and the client CAs are reloaded independently when their files
//! change. Connections stay open unless a CA was removed: then all are closed, and clients that are still trusted
//! reconnect.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::{Arc, PoisonError, RwLock};

use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{RootCertStore, ServerConfig};
use tokio_util::sync::CancellationToken;

use raft::transport::tls::{CLIENT_CERTIFICATE_FILE, CLIENT_KEY_FILE};

#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    #[error("{}: {cause}", path.display())]
    File {
        path: PathBuf,
        cause: Box<dyn Error + Send + Sync>,
    },
    #[error("certificate: {0}")]
    Certificate(pem::Error),
    #[error("key: {0}")]
    Key(pem::Error),
    #[error(transparent)]
    Verifier(#[from] VerifierBuilderError),
    #[error(transparent)]
    Config(#[from] rustls::Error),
}

fn in_file<E: Error + Send + Sync + 'static>(path: &Path) -> impl Fn(E) -> TlsError {
    move |cause| TlsError::File {
        path: path.to_owned(),
        cause: cause.into(),
    }
}

pub struct ClientTls {
    dir: PathBuf,
    /// Without it, no client certificate is required.
    clients_ca_file: Option<PathBuf>,
    current: RwLock<Current>,
}

struct Current {
    pair: KeyPair,
    clients: ClientCas,
    config: Arc<ServerConfig>,
    /// Used when the store has access rules, which make a client certificate optional.
    optional_auth_config: Arc<ServerConfig>,
    /// Cancelled when the access rules are removed, because a certificate is then required again.
    has_rules: CancellationToken,
}

#[derive(PartialEq, Eq)]
struct KeyPair {
    certificate: Vec<u8>,
    key: Vec<u8>,
}

struct ClientCas {
    cas: Vec<CertificateDer<'static>>,
    verifier: Arc<dyn ClientCertVerifier>,
    optional_verifier: Arc<dyn ClientCertVerifier>,
    /// Cancelled when a CA in `cas` is removed.
    trust: CancellationToken,
}

impl ClientTls {
    pub fn load(dir: &Path, clients_ca_file: Option<&Path>) -> Result<ClientTls, TlsError> {
        let (pair, clients) = (KeyPair::read(dir)?, ClientCas::read(clients_ca_file)?);
        let [config, optional_auth_config] = pair.configs(&clients)?;
        Ok(ClientTls {
            dir: dir.to_path_buf(),
            clients_ca_file: clients_ca_file.map(Path::to_path_buf),
            current: RwLock::new(Current {
                pair,
                clients,
                config,
                optional_auth_config,
                has_rules: CancellationToken::new(),
            }),
        })
    }

    /// Returns the configuration for the next handshake, and the token that closes the connections accepted with it.
    pub fn current(&self, has_rules: bool) -> (Arc<ServerConfig>, CancellationToken) {
        let current = self.current.read().unwrap_or_else(PoisonError::into_inner);
        let ClientCas { cas, trust, .. } = &current.clients;
        match has_rules && !cas.is_empty() {
            true => (
                current.optional_auth_config.clone(),
                current.has_rules.clone(),
            ),
            false => (current.config.clone(), trust.clone()),
        }
    }

    /// Closes the connections that were accepted while client certificates were optional.
    pub fn close_optional_auth_connections(&self) {
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        std::mem::take(&mut current.has_rules).cancel();
    }

    /// Reloads the files. If one is invalid or half written, its previous content stays in use and the first error is
    /// returned.
    pub fn reload(&self) -> Result<(), TlsError> {
        let clients = ClientCas::read(self.clients_ca_file.as_deref());
        let pair = KeyPair::read(&self.dir);
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        let clients = clients.and_then(|fresh| current.replace_cas(fresh));
        let pair = pair.and_then(|fresh| current.replace_key_pair(fresh));
        clients.and(pair)
    }
}

impl Current {
    fn replace_cas(&mut self, fresh: ClientCas) -> Result<(), TlsError> {
        if fresh.cas == self.clients.cas {
            return Ok(());
        }
        [self.config, self.optional_auth_config] = self.pair.configs(&fresh)?;
        let before = std::mem::replace(&mut self.clients, fresh);
        let is_kept = |ca| self.clients.cas.contains(ca);
        match before.cas.iter().all(is_kept) {
            true => self.clients.trust = before.trust,
            false => {
                before.trust.cancel();
                std::mem::take(&mut self.has_rules).cancel();
            }
        }
        Ok(())
    }

    fn replace_key_pair(&mut self, fresh: KeyPair) -> Result<(), TlsError> {
        if fresh != self.pair {
            [self.config, self.optional_auth_config] = fresh.configs(&self.clients)?;
            self.pair = fresh;
        }
        Ok(())
    }
}

impl KeyPair {
    fn read(dir: &Path) -> Result<KeyPair, TlsError> {
        Ok(KeyPair {
            certificate: read(&dir.join(CLIENT_CERTIFICATE_FILE))?,
            key: read(&dir.join(CLIENT_KEY_FILE))?,
        })
    }

    fn configs(&self, clients: &ClientCas) -> Result<[Arc<ServerConfig>; 2], TlsError> {
        let config = |verifier| client_port_tls(&self.certificate, &self.key, verifier);
        let required = config(clients.verifier.clone())?;
        let optional = config(clients.optional_verifier.clone())?;
        Ok([required, optional].map(Arc::new))
    }
}

impl ClientCas {
    fn read(file: Option<&Path>) -> Result<ClientCas, TlsError> {
        let Some(file) = file else {
            return Ok(ClientCas {
                cas: Vec::new(),
                verifier: WebPkiClientVerifier::no_client_auth(),
                optional_verifier: WebPkiClientVerifier::no_client_auth(),
                trust: CancellationToken::new(),
            });
        };
        let cas: Vec<_> = CertificateDer::pem_slice_iter(&read(file)?)
            .collect::<Result<_, _>>()
            .map_err(in_file(file))?;
        let mut roots = RootCertStore::empty();
        for ca in &cas {
            roots.add(ca.clone()).map_err(in_file(file))?;
        }
        let provider = taskstore_wire::tls::crypto_provider();
        let roots = Arc::new(roots);
        let builder =
            || WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        // Fails if there is no CA.
        let verifier = builder().build().map_err(in_file(file))?;
        let optional_verifier = builder().allow_unauthenticated().build();
        let optional_verifier = optional_verifier.map_err(in_file(file))?;
        Ok(ClientCas {
            cas,
            verifier,
            optional_verifier,
            trust: CancellationToken::new(),
        })
    }
}

pub fn client_port_tls(
    cert_pem: &[u8],
    key_pem: &[u8],
    clients: Arc<dyn ClientCertVerifier>,
) -> Result<ServerConfig, TlsError> {
    let chain = CertificateDer::pem_slice_iter(cert_pem)
        .collect::<Result<Vec<_>, _>>()
        .map_err(TlsError::Certificate)?;
    let key = PrivateKeyDer::from_pem_slice(key_pem).map_err(TlsError::Key)?;
    let provider = taskstore_wire::tls::crypto_provider();
    let has_client_auth = clients.offer_client_auth();
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(clients)
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    if has_client_auth {
        // A resumed session could outlive its client certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
    }
    Ok(config)
}

fn read(file: &Path) -> Result<Vec<u8>, TlsError> {
    std::fs::read(file).map_err(in_file(file))
}
