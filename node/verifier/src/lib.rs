//! Verifies the certificates of servers that users run: object stores, OIDC providers and PostgreSQL. Like curl and
//! libpq, and unlike rustls, it accepts what plain `openssl` commands produce: self-signed certificates, X.509 version
//! 1, and a host name in the common name.

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{self, WebPkiSupportedAlgorithms};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use webpki::RawPublicKeyEntity;
use x509_parser::certificate::X509Certificate;
use x509_parser::x509::X509Version;

/// What the client checks in the server's certificate.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Verify {
    Nothing,
    Ca,
    /// The CA and the host name.
    #[default]
    Full,
}

#[derive(Debug)]
pub struct Verifier {
    pub verify: Verify,
    pub roots: RootCertStore,
    /// The user's certificates. Without any, only the rules of rustls apply.
    pub trusted: Vec<CertificateDer<'static>>,
    pub algorithms: WebPkiSupportedAlgorithms,
}

impl Verifier {
    fn verify_issuer(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let (certificate, algorithms) = (parse(der)?, self.algorithms.all);
        let is_issuer = |root: &CertificateDer<'_>| {
            let (signed, signature) = (
                certificate.tbs_certificate.as_ref(),
                &certificate.signature_value.data,
            );
            is_unconstrained(root) && has_signed(root, algorithms, signed, signature)
        };
        let is_trusted = self.trusted.contains(der)
            || certificate.version() == X509Version::V1 && self.trusted.iter().any(is_issuer);
        if !is_trusted {
            let parsed = ParsedCertificate::try_from(der)?;
            return verify_server_cert_signed_by_trust_anchor(
                &parsed,
                &self.roots,
                intermediates,
                now,
                algorithms,
            );
        }
        let validity = certificate.validity();
        match now.as_secs().cast_signed() {
            now if now < validity.not_before.timestamp() => {
                Err(CertificateError::NotValidYet.into())
            }
            now if now > validity.not_after.timestamp() => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        }
    }

    fn verify_name(
        &self,
        der: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let certificate = parse(der)?;
        // Name constraints are checked only against alternative names.
        let uses_common_name = !self.trusted.is_empty()
            && matches!(certificate.subject_alternative_name(), Ok(None))
            && self
                .trusted
                .iter()
                .chain(intermediates)
                .all(is_unconstrained);
        if !uses_common_name {
            return verify_server_name(&ParsedCertificate::try_from(der)?, name);
        }
        let common_name = certificate.subject().iter_common_name().next();
        match common_name.and_then(|it| it.as_str().ok()) {
            Some(text) if text.eq_ignore_ascii_case(&name.to_str()) => Ok(()),
            other => Err(Error::from(CertificateError::NotValidForNameContext {
                expected: name.to_owned(),
                presented: other.iter().map(|text| format!("{text:?}")).collect(),
            })),
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.verify != Verify::Nothing {
            self.verify_issuer(certificate, intermediates, now)?;
        }
        if self.verify == Verify::Full {
            self.verify_name(certificate, intermediates, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let is_valid = self.algorithms.mapping.iter().any(|(scheme, algorithms)| {
            *scheme == signed.scheme
                && has_signed(certificate, algorithms, message, signed.signature())
        });
        match is_valid {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = public_key(certificate)?;
        crypto::verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn parse(der: &[u8]) -> Result<X509Certificate<'_>, Error> {
    let parsed = x509_parser::parse_x509_certificate(der);
    Ok(parsed.map_err(|_| CertificateError::BadEncoding)?.1)
}

pub fn public_key(der: &[u8]) -> Result<SubjectPublicKeyInfoDer<'_>, Error> {
    Ok(parse(der)?.tbs_certificate.subject_pki.raw.into())
}

fn is_unconstrained(der: &CertificateDer<'_>) -> bool {
    parse(der).is_ok_and(|certificate| matches!(certificate.name_constraints(), Ok(None)))
}

fn has_signed(
    signer: &CertificateDer<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    public_key(signer).is_ok_and(|key| {
        RawPublicKeyEntity::try_from(&key).is_ok_and(|key| {
            let mut algorithms = algorithms.iter();
            algorithms.any(|it| key.verify_signature(*it, message, signature).is_ok())
        })
    })
}
