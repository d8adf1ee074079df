//! Secrets of a cluster, as far as the operator knows them.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;
use crds::status::{RotationStep, Tls};
use jiff::Timestamp;

use super::object::Owner;
use super::reading::Reading;

/// Facts about Secrets that the operator has made or checked. Secrets are never listed or watched.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Credentials {
    pub authority: Option<Authority>,
    /// When the certificate of the client port expires. Absent until the certificate was checked.
    pub client_expires: Option<Timestamp>,
    /// The host names and IP addresses that the certificate is valid for.
    pub client_names: BTreeSet<String>,
    pub member_expires: BTreeMap<MemberId, Timestamp>,
    /// Members whose certificate is known to be deleted.
    pub withdrawn: BTreeSet<MemberId>,
    /// Name and state of the Secret that the spec names for the client port. Absent if it names none.
    pub client_secret: Option<(String, ClientSecret)>,
    /// Name and state of the Secret with the CA of client certificates.
    pub clients_ca: Option<(String, ClientSecret)>,
    /// Name and state of the Secret with the tokens of callers.
    pub tokens: Option<(String, ClientSecret)>,
    /// When all of these Secrets were read last. None: not since this process became leader.
    pub read: Option<Reading>,
    /// Whether all of them must be read again, because somebody may have changed or deleted one.
    pub is_stale: bool,
}

impl Credentials {
    /// Returns the first of the named Secrets that is known to keep members from starting.
    pub fn useless_secret(&self) -> Option<(String, ClientSecret)> {
        let mut named = self.client_secret.iter().chain(&self.clients_ca);
        named.find(|(_, it)| *it != ClientSecret::Good).cloned()
    }
}

/// Whether a user's Secret is fit for the purpose that the spec names it for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientSecret {
    Good,
    Missing,
    /// The Secret is unfit, for this reason.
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
    /// Value of `spec.tls.rotate` that the newest CA was made for.
    pub made_for: Option<String>,
    /// When the signing CA expires.
    pub expires: Timestamp,
    /// When the certificate expires that the operator shows to members.
    pub own_expires: Timestamp,
    /// `status.tls` when the CA was read. If it has changed since, another operator may have advanced the
    /// rotation.
    pub as_of: Option<Tls>,
}
