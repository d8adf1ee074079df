//! TLS for the admin port: TLS 1.3, with a client certificate that the cluster CA issued to the operator. Member and
//! client certificates fail the handshake.

use std::sync::Arc;

use rustls::client::danger::HandshakeSignatureValid;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::WebPkiClientVerifier;
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{
    CertificateError, DigitallySignedStruct, DistinguishedName, Error, ServerConfig,
    SignatureScheme,
};

use crate::net::tls::TlsError;
use raft::transport::tls::{TlsMaterial, operator_name, verify_name};

pub fn server_config(tls: &TlsMaterial, cluster_id: &str) -> Result<Arc<ServerConfig>, TlsError> {
    let provider = taskstore_wire::tls::crypto_provider();
    let by_ca = WebPkiClientVerifier::builder_with_provider(tls.roots().clone(), provider.clone())
        .build()?;
    let verifier = Arc::new(OperatorOnly {
        by_ca,
        name: operator_name(cluster_id),
    });
    let mut config = ServerConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13])?
        .with_client_cert_verifier(verifier)
        .with_single_cert(tls.certificates().to_vec(), tls.key())?;
    config.alpn_protocols = vec![b"h2".to_vec()];
    Ok(Arc::new(config))
}

#[derive(Debug)]
struct OperatorOnly {
    by_ca: Arc<dyn ClientCertVerifier>,
    name: String,
}

impl ClientCertVerifier for OperatorOnly {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.by_ca.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let verified = self
            .by_ca
            .verify_client_cert(end_entity, intermediates, now)?;
        verify_name(Some(std::slice::from_ref(end_entity)), &self.name)
            .map_err(|_| Error::InvalidCertificate(CertificateError::NotValidForName))?;
        Ok(verified)
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.by_ca.verify_tls12_signature(message, cert, dss)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.by_ca.verify_tls13_signature(message, cert, dss)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.by_ca.supported_verify_schemes()
    }
}
