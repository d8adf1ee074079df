//! What the operator knows about a cluster's Secrets.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;
use crds::status::{RotationStep, Tls};
use jiff::Timestamp;

use super::object::Owner;
use super::secret_poll::SecretPoll;

/// Secrets are never listed or watched, so this holds only what the operator has written or read by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    pub authority: Option<Authority>,
    /// Expiry of the client port's certificate. `None` until it has been checked.
    pub client_expires: Option<Timestamp>,
    /// Host names and IP addresses in that certificate.
    pub client_names: BTreeSet<String>,
    pub member_expires: BTreeMap<MemberId, Timestamp>,
    /// Members whose certificate is known to be deleted.
    pub withdrawn: BTreeSet<MemberId>,
    /// Name and state of the Secret in `spec.tls.secretName`.
    pub client_secret: Option<(String, SecretState)>,
    /// Name and state of the Secret with the CA for client certificates.
    pub clients_ca: Option<(String, SecretState)>,
    /// Name and state of the Secret with static tokens.
    pub tokens: Option<(String, SecretState)>,
    /// Why the Secret with the default tokens cannot be used.
    pub default_secret: Option<DefaultSecretProblem>,
    /// `None` if the Secrets have not been read since this process became leader.
    pub read: Option<SecretPoll>,
    /// The Secrets may have changed and must be read again.
    pub is_stale: bool,
}

impl Credentials {
    /// Returns the first user-provided Secret that would keep members from starting.
    pub fn unusable_secret(&self) -> Option<(String, SecretState)> {
        let mut named = self.client_secret.iter().chain(&self.clients_ca);
        named.find(|(_, it)| *it != SecretState::Valid).cloned()
    }

    pub fn is_default_secret_foreign(&self) -> bool {
        self.default_secret == Some(DefaultSecretProblem::Foreign)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DefaultSecretProblem {
    #[error("belongs to something else, so it grants no access; rename it")]
    Foreign,
    #[error("cannot be written: {0}")]
    Rejected(String),
    #[error("has a {0} that is too short; remove that key to get a new one")]
    ShortToken(&'static str),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SecretState {
    Valid,
    Missing,
    Invalid(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Authority {
    pub cluster_id: String,
    /// Whether the CA is deleted with the cluster or stays with retained volumes.
    pub owner: Owner,
    /// SHA-256 of the certificate of each trusted CA. The first CA signs.
    pub bundle: Vec<String>,
    /// Step of the CA rotation. None if no rotation is running.
    pub step: Option<RotationStep>,
    /// Value of `spec.tls.rotate` when the newest CA was generated.
    pub made_for: Option<String>,
    pub expires: Timestamp,
    /// Expiry of the operator's own client certificate.
    pub own_expires: Timestamp,
    /// `status.tls` when the CA was read. If it has changed since, another operator may have advanced the rotation.
    pub as_of: Option<Tls>,
}
