//! Builds the TLS configuration for libpq's `sslmode`, `sslrootcert`, `sslcert` and `sslkey`.

use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
pub use verifier::Verify;
use verifier::{Verifier, public_key};

use crate::error::UrlError;

#[derive(Debug, Default)]
pub struct Tls {
    pub verify: Verify,
    pub root: Option<PathBuf>,
    pub certificate: Option<PathBuf>,
    pub key: Option<PathBuf>,
}

impl Tls {
    /// Returns `None` if the public CAs apply.
    pub fn root_file(&self) -> Option<&Path> {
        let root = self.root.as_deref();
        root.filter(|path| *path != Path::new("system"))
    }

    pub fn client_config(&self) -> Result<ClientConfig, UrlError> {
        let provider = taskstore_api::tls::crypto_provider();
        let trusted = self
            .root_file()
            .map(|file| certificates("sslrootcert", file));
        let trusted = trusted.transpose()?.unwrap_or_default();
        let verifier = Verifier {
            verify: self.verify,
            roots: roots(&trusted)?,
            trusted,
            algorithms: provider.signature_verification_algorithms,
        };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .expect("ring supports the default versions")
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let mut config = match (&self.certificate, &self.key) {
            (None, None) => builder.with_no_client_auth(),
            (Some(certificate), Some(key)) => {
                builder.with_client_cert_resolver(Arc::new(identity(certificate, key)?))
            }
            _ => {
                let reason = "sslcert and sslkey must be used together";
                return Err(UrlError::Invalid(reason.into()));
            }
        };
        // Servers require this with `sslnegotiation=direct`.
        config.alpn_protocols = vec![b"postgresql".into()];
        Ok(config)
    }
}

fn roots(trusted: &[CertificateDer<'static>]) -> Result<RootCertStore, UrlError> {
    if trusted.is_empty() {
        return Ok(webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect());
    }
    let mut roots = RootCertStore::empty();
    for root in trusted {
        roots.add(root.clone()).map_err(unusable("sslrootcert"))?;
    }
    Ok(roots)
}

/// rustls's own loader rejects X.509 version 1.
fn identity(certificate: &Path, key: &Path) -> Result<SingleCertAndKey, UrlError> {
    let chain = certificates("sslcert", certificate)?;
    let key = PrivateKeyDer::from_pem_file(key).map_err(unusable("sslkey"))?;
    let keys = taskstore_api::tls::crypto_provider().key_provider;
    let key = keys.load_private_key(key).map_err(unusable("sslkey"))?;
    if key.public_key() != Some(public_key(&chain[0]).map_err(unusable("sslcert"))?) {
        return Err(unusable("sslkey")("it does not match sslcert"));
    }
    Ok(CertifiedKey::new(chain, key).into())
}

fn certificates(
    parameter: &'static str,
    file: &Path,
) -> Result<Vec<CertificateDer<'static>>, UrlError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_file_iter(file).and_then(Iterator::collect);
    match all.map_err(unusable(parameter))? {
        all if all.is_empty() => Err(unusable(parameter)("the file has no PEM certificate")),
        all => Ok(all),
    }
}

fn unusable<E: Display>(parameter: &'static str) -> impl Fn(E) -> UrlError {
    move |cause| UrlError::Certificate {
        parameter,
        cause: cause.to_string(),
    }
}
