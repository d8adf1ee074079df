//! Generates keys and certificates: the cluster's CA, member certificates with synthetic names, and the client port's
//! certificate.
//!
//! The peer and admin ports trust only this CA. A user's certificate cannot carry the synthetic names, so the spec can
//! replace only the client port's.

use std::collections::BTreeSet;
use std::net::IpAddr;

use crds::{TaskStoreCluster, names};
use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, Certificate, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use x509_parser::extensions::GeneralName;

use crate::world::{CA_LIFETIME, cluster_name, namespace};

/// Certificates are backdated by this much.
const CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(10);
/// The names that an app uses to reach its sidecar.
const LOCAL_NAMES: [&str; 3] = ["localhost", "127.0.0.1", "::1"];

#[derive(Clone, PartialEq, Eq)]
pub struct CertPair {
    pub certificate_pem: String,
    pub key_pem: String,
}

impl CertPair {
    fn signed(sign: impl FnOnce(&KeyPair) -> Result<Certificate, rcgen::Error>) -> Result<Self> {
        // rcgen's default is P-384, which is many times slower in ring.
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        Ok(Self {
            certificate_pem: sign(&key)?.pem(),
            key_pem: key.serialize_pem(),
        })
    }
}

impl std::fmt::Debug for CertPair {
    /// Prints no contents, so that keys never reach a log.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("CertPair")
    }
}

type Result<T, E = CertificateError> = std::result::Result<T, E>;

#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    #[error("failed to generate certificate")]
    Make(#[from] rcgen::Error),
    #[error("failed to parse certificate: {0}")]
    Read(String),
}

/// Why a member would not start with a certificate and key.
#[derive(Debug, thiserror::Error)]
pub enum PairError {
    #[error("the certificate chain is not valid PEM")]
    Chain,
    #[error("the key is not an unencrypted private key in PEM")]
    Key,
    #[error("the private key does not match the first certificate")]
    Mismatch,
    #[error("the certificate or key is not supported: {0}")]
    Unsupported(rustls::Error),
}

/// Loads a certificate chain and its key the way a member does.
pub fn check_pair(chain_pem: &[u8], key_pem: &[u8]) -> Result<(), PairError> {
    let chain: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(chain_pem).collect();
    let chain = chain.map_err(|_| PairError::Chain)?;
    let key = PrivateKeyDer::from_pem_slice(key_pem).map_err(|_| PairError::Key)?;
    match CertifiedKey::from_der(chain, key, &taskstore_wire::tls::crypto_provider()) {
        Ok(_) => Ok(()),
        Err(rustls::Error::InconsistentKeys(_)) => Err(PairError::Mismatch),
        Err(error) => Err(PairError::Unsupported(error)),
    }
}

pub fn authority(cluster_id: &str, now: Timestamp) -> Result<CertPair> {
    let mut params = params(Vec::new(), now, CA_LIFETIME)?;
    let name = format!("taskstore {cluster_id}");
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    CertPair::signed(|key| params.self_signed(key))
}

/// Returns the client port's names: every form of the Service name, each member, localhost for sidecar mode, and
/// `spec.tls.hostNames`.
pub fn client_names(cluster: &TaskStoreCluster) -> Vec<String> {
    let (name, namespace) = (cluster_name(cluster), namespace(cluster));
    let service = names::client_service(name);
    let peers = names::peer_service(name);
    let ours = [
        format!("{service}.{namespace}.svc"),
        format!("{service}.{namespace}.svc.cluster.local"),
        format!("{service}.{namespace}"),
        service,
        format!("*.{peers}.{namespace}.svc"),
        format!("*.{peers}.{namespace}.svc.cluster.local"),
    ];
    let local = LOCAL_NAMES.map(str::to_owned);
    let configured = cluster.spec.tls.host_names.iter().cloned();
    ours.into_iter().chain(local).chain(configured).collect()
}

/// Returns the names whose absence forces a reissue. Others are added at the next renewal.
pub fn needed_names(cluster: &TaskStoreCluster) -> BTreeSet<String> {
    // An app in a member's pod may call it by name or by address.
    let local = cluster.spec.template.as_ref().map(|_| LOCAL_NAMES);
    let local = local.into_iter().flatten().map(str::to_owned);
    let configured = cluster.spec.tls.host_names.iter();
    local
        .chain(configured.map(|name| comparable(name)))
        .collect()
}

/// Normalizes a name the way [`names_of`] does.
fn comparable(name: &str) -> String {
    let address = name.parse::<IpAddr>();
    address.map_or_else(|_| name.to_lowercase(), |address| address.to_string())
}

pub fn names_of(certificate_pem: &[u8]) -> BTreeSet<String> {
    let names = || {
        let (_, pem) = x509_parser::pem::parse_x509_pem(certificate_pem).ok()?;
        let certificate = pem.parse_x509().ok()?;
        let names = certificate.subject_alternative_name().ok()??.value;
        let names = names.general_names.iter().filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(name.to_lowercase()),
            GeneralName::IPAddress(bytes) => {
                let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
                let address = v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from));
                address.ok().map(|address| address.to_string())
            }
            _ => None,
        });
        Some(names.collect())
    };
    names().unwrap_or_default()
}

pub fn expires(certificate_pem: &[u8]) -> Result<Timestamp> {
    let read = || -> Result<_, Box<dyn std::error::Error>> {
        let (_, pem) = x509_parser::pem::parse_x509_pem(certificate_pem)?;
        let seconds = pem.parse_x509()?.validity().not_after.timestamp();
        Ok(Timestamp::from_second(seconds)?)
    };
    read().map_err(|error| CertificateError::Read(error.to_string()))
}

/// Issues a certificate for both server and client authentication.
pub fn leaf(
    authority: &CertPair,
    names: Vec<String>,
    now: Timestamp,
    ttl: SignedDuration,
) -> Result<CertPair> {
    let key = KeyPair::from_pem(&authority.key_pem)?;
    let issuer = Issuer::from_ca_cert_pem(&authority.certificate_pem, key)?;
    let mut params = params(names, now, ttl)?;
    params.use_authority_key_identifier_extension = true;
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages = vec![
        ExtendedKeyUsagePurpose::ServerAuth,
        ExtendedKeyUsagePurpose::ClientAuth,
    ];
    CertPair::signed(|key| params.signed_by(key, &issuer))
}

fn params(names: Vec<String>, now: Timestamp, ttl: SignedDuration) -> Result<CertificateParams> {
    let mut params = CertificateParams::new(names)?;
    let at = |moment: Timestamp| {
        let seconds = u64::try_from(moment.as_second()).unwrap_or(0);
        rcgen::date_time_ymd(1970, 1, 1) + std::time::Duration::from_secs(seconds)
    };
    params.not_before = at(now.checked_sub(CLOCK_SKEW).unwrap_or(now));
    params.not_after = at(now.checked_add(ttl).unwrap_or(now));
    params.distinguished_name = rcgen::DistinguishedName::new();
    Ok(params)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use serde_json::json;

    const HOUR: SignedDuration = SignedDuration::from_hours(1);

    #[test]
    fn a_member_certificate_has_its_synthetic_name_and_lifetime() {
        let now = Timestamp::from_second(1_790_000_000).unwrap();
        let ca = authority("uid", now).unwrap();
        let name = names::member_tls_name("uid", crds::MemberId::new(1, 3));
        let pair = leaf(&ca, vec![name], now, HOUR).unwrap();
        let pem = pair.certificate_pem.as_bytes();
        assert_eq!(names_of(pem), ["m3.i1.uid.taskstore".to_owned()].into());
        assert_eq!(expires(pem).unwrap(), now + HOUR);
    }

    #[test]
    fn the_client_certificate_covers_extra_host_names_and_localhost() {
        let now = Timestamp::from_second(1_790_000_000).unwrap();
        let ca = authority("uid", now).unwrap();
        let cluster = fixtures::cluster(json!({
            "tls": {"hostNames": ["Tasks.Example.org", "203.0.113.7", "2001:DB8:0::1"]},
            "template": {"spec": {"containers": []}},
        }));
        let pair = leaf(&ca, client_names(&cluster), now, HOUR).unwrap();
        let names = names_of(pair.certificate_pem.as_bytes());
        let needed = needed_names(&cluster);
        assert!(needed.is_subset(&names), "{names:?}");
        for name in [
            "demo.shop.svc",
            "localhost",
            "::1",
            "tasks.example.org",
            "2001:db8::1",
        ] {
            assert!(names.contains(name), "{name}: {names:?}");
        }
        assert_eq!(needed.len(), 6);
        let earlier = vec!["demo.shop.svc".into(), "localhost".into()];
        let earlier = leaf(&ca, earlier, now, HOUR).unwrap();
        assert!(!needed.is_subset(&names_of(earlier.certificate_pem.as_bytes())));
        assert_eq!(names_of(b"no certificate"), BTreeSet::new());
    }

    #[test]
    fn a_key_never_shows_in_debug_output() {
        let ca = authority("uid", Timestamp::UNIX_EPOCH + 1000 * HOUR).unwrap();
        assert_eq!(format!("{ca:?}"), "CertPair");
    }
}
