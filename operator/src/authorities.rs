//! The certificate authorities (CAs) of one cluster: normally one, and two during a rotation.
//!
//! ```text
//!          requested or due       all have loaded it        all have loaded it
//!  [a] ──────────────────▶ [a, b] ─────────────────▶ [b, a] ─────────────────▶ [b]
//!   a signs                 a signs                   b signs, the key of a is gone
//! ```
//!
//! Members in adjacent states trust each other's certificates; members further apart do not. So the rotation advances
//! only when no member is still in the previous state. The first CA of a bundle signs, so a member's reported bundle
//! also shows which CA signed its certificate.
//!
//! When the key of a is lost, b follows in the same way. In the state [a, b], certificates that a has signed
//! stay in use, and b signs only those that are missing or due.

use crds::status::RotationStep;
use crds::{TaskStoreCluster, names};
use jiff::{SignedDuration, Timestamp};
use taskstore_wire::tls::{ClientTls, sha256_hex};
use x509_parser::pem::Pem;

use crate::certificates::{self, CertPair, CertificateError};
use crate::world::{Authority, Owner};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authorities {
    pub signer: CertPair,
    pub other: Option<SecondCa>,
    /// Value of `spec.tls.rotate` when the newest CA was generated.
    pub made_for: Option<String>,
}

/// Trusted during a rotation, but does not sign.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecondCa {
    Next(CertPair),
    /// Certificate of the previous CA. Its key is not kept, because nothing needs it any more.
    Previous(String),
    /// Certificates of the CAs whose keys are lost. Not every member trusts the signer yet.
    Lost(String),
}

impl Authorities {
    pub fn one(signer: CertPair, made_for: Option<String>) -> Self {
        Self {
            signer,
            other: None,
            made_for,
        }
    }

    /// Returns the certificates of all trusted CAs in PEM: first the one that signs, or those whose keys are lost.
    pub fn bundle_pem(&self) -> String {
        let signer = &self.signer.certificate_pem;
        match &self.other {
            None => signer.clone(),
            Some(SecondCa::Next(next)) => format!("{signer}{}", next.certificate_pem),
            Some(SecondCa::Previous(certificate_pem)) => format!("{signer}{certificate_pem}"),
            Some(SecondCa::Lost(certificates_pem)) => format!("{certificates_pem}{signer}"),
        }
    }

    /// Issues the operator's client certificate for the members' admin ports. It is kept in memory only.
    pub fn operator_tls(
        &self,
        cluster_id: &str,
        now: Timestamp,
        lifetime: SignedDuration,
    ) -> Result<ClientTls, CertificateError> {
        let names = vec![names::operator_tls_name(cluster_id)];
        let leaf = certificates::leaf(&self.signer, names, now, lifetime)?;
        Ok(ClientTls {
            ca_pem: self.bundle_pem(),
            cert_pem: leaf.certificate_pem,
            key_pem: leaf.key_pem,
        })
    }

    /// Converts to the form that the plan reads. `own_expires` is the expiry of the operator's client certificate.
    pub fn facts(
        &self,
        cluster: &TaskStoreCluster,
        cluster_id: &str,
        owner: Owner,
        own_expires: Timestamp,
    ) -> Result<Authority, CertificateError> {
        Ok(Authority {
            cluster_id: cluster_id.to_owned(),
            owner,
            bundle: self.bundle_sha256(),
            step: self.step(),
            made_for: self.made_for.clone(),
            expires: certificates::expires(self.signer.certificate_pem.as_bytes())?,
            own_expires,
            as_of: cluster.status.as_ref().and_then(|it| it.tls.clone()),
        })
    }

    /// Whether certificates of an earlier CA stay in use while they are valid.
    pub fn keeps_certificates(&self) -> bool {
        matches!(self.other, Some(SecondCa::Lost(_)))
    }

    pub fn bundle_sha256(&self) -> Vec<String> {
        fingerprints(&self.bundle_pem())
    }

    pub fn step(&self) -> Option<RotationStep> {
        self.other.as_ref().map(|other| match other {
            SecondCa::Next(_) | SecondCa::Lost(_) => RotationStep::OldSigns,
            SecondCa::Previous(_) => RotationStep::NewSigns,
        })
    }

    /// Returns the next state of the rotation. `next` generates the new CA and is called only when a rotation starts.
    pub fn advanced<E>(
        mut self,
        next: impl FnOnce() -> Result<(CertPair, Option<String>), E>,
    ) -> Result<Self, E> {
        self.other = match self.other {
            None => {
                let (next, made_for) = next()?;
                self.made_for = made_for;
                Some(SecondCa::Next(next))
            }
            Some(SecondCa::Next(next)) => {
                let previous = std::mem::replace(&mut self.signer, next);
                Some(SecondCa::Previous(previous.certificate_pem))
            }
            Some(SecondCa::Lost(certificates_pem)) => Some(SecondCa::Previous(certificates_pem)),
            Some(SecondCa::Previous(_)) => None,
        };
        Ok(self)
    }
}

/// Returns the SHA-256 of each certificate in a bundle, in the form that members report.
pub fn fingerprints(bundle_pem: &str) -> Vec<String> {
    let certificates = Pem::iter_from_buffer(bundle_pem.as_bytes()).filter_map(Result::ok);
    certificates.map(|pem| sha256_hex(&pem.contents)).collect()
}

/// Concatenates bundles, dropping duplicates and anything that is not a certificate.
pub fn joined<'a>(bundles: impl IntoIterator<Item = &'a String>) -> String {
    const END: &str = "-----END CERTIFICATE-----";
    let mut found: Vec<&str> = Vec::new();
    for part in bundles.into_iter().flat_map(|pem| pem.split_inclusive(END)) {
        let part = part.trim();
        if certificates::expires(part.as_bytes()).is_ok() && !found.contains(&part) {
            found.push(part);
        }
    }
    found.iter().map(|part| format!("{part}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::certificates::authority;

    #[test]
    fn adjacent_rotation_states_trust_each_others_signer() {
        let now = Timestamp::from_second(1_795_000_000).unwrap();
        let mint = || Ok::<_, CertificateError>((authority("uid", now)?, Some("leaked".into())));
        let first = Authorities::one(authority("uid", now).unwrap(), None);
        let mut states = vec![first.clone()];
        for _ in 0..3 {
            let next = states.last().cloned().unwrap().advanced(mint).unwrap();
            states.push(next);
        }
        for pair in states.windows(2) {
            let [one, other] = [&pair[0], &pair[1]].map(Authorities::bundle_sha256);
            assert!(one.contains(&other[0]) && other.contains(&one[0]));
        }
        let steps: Vec<_> = states.iter().map(Authorities::step).collect();
        let (old, new) = (RotationStep::OldSigns, RotationStep::NewSigns);
        assert_eq!(steps, [None, Some(old), Some(new), None]);
        let last = &states[3];
        assert_eq!(last.made_for.as_deref(), Some("leaked"));
        assert!(!last.bundle_sha256().contains(&first.bundle_sha256()[0]));
    }

    #[test]
    fn a_ca_whose_key_is_lost_is_replaced_by_the_same_steps() {
        let now = Timestamp::from_second(1_795_000_000).unwrap();
        let mint = || authority("uid", now).unwrap();
        let (lost, signer) = (mint(), mint());
        let unused = || Err(CertificateError::Read(String::new()));
        let known = joined([
            &lost.certificate_pem,
            &"rubbish".into(),
            &lost.certificate_pem,
        ]);
        assert_eq!(known, lost.certificate_pem);
        let first = Authorities {
            signer: signer.clone(),
            other: Some(SecondCa::Lost(known)),
            made_for: None,
        };
        let second = first.clone().advanced(unused).unwrap();
        let last = second.clone().advanced(unused).unwrap();
        let [a, b] = [&lost, &signer].map(|pair| fingerprints(&pair.certificate_pem).remove(0));
        assert_eq!(first.bundle_sha256(), [a.clone(), b.clone()]);
        assert_eq!(second.bundle_sha256(), [b.clone(), a]);
        assert_eq!(last.bundle_sha256(), [b]);
        let steps = [first, second, last].map(|state| (state.step(), state.keeps_certificates()));
        let (old, new) = (RotationStep::OldSigns, RotationStep::NewSigns);
        assert_eq!(
            steps,
            [(Some(old), true), (Some(new), false), (None, false)]
        );
    }
}
