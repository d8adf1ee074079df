//! The replicated row that holds the access rules and the keys for verifying ServiceAccount tokens.

use serde::{Deserialize, Serialize};

use super::policy::AccessPolicy;
use limits::ISSUER_REPLACED_MS;

/// How many previous issuers remain valid.
const REPLACED_MAX: usize = 8;

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRow {
    pub access: AccessPolicy,
    /// A ServiceAccount token must have one of these audiences.
    pub audiences: Vec<String>,
    pub issuer: Option<Issuer>,
    /// Previous issuers or keys, each with the wall time until which it remains valid.
    pub replaced: Vec<(Issuer, u64)>,
    /// An opaque value. Changing it revokes all previous issuers. The row keeps the old value until an update also
    /// provides an issuer.
    pub revoked: String,
}

/// The Kubernetes API server that signs ServiceAccount tokens.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuer {
    pub url: String,
    /// A JSON Web Key Set, as the API server publishes it.
    pub keys: String,
}

impl AccessRow {
    /// The issuers that are valid at a wall time, and until when.
    pub fn issuers(&self, wall_time_ms: u64) -> impl Iterator<Item = (&Issuer, u64)> {
        let current = self.issuer.iter().map(|issuer| (issuer, u64::MAX));
        let replaced = self.replaced.iter();
        let replaced = replaced.map(|(issuer, until_ms)| (issuer, *until_ms));
        current.chain(replaced.filter(move |(_, until_ms)| wall_time_ms < *until_ms))
    }

    /// Keeps the previous row's issuer valid for a while, because its tokens are still in use. If this row has no
    /// issuer because it could not be fetched, the previous one stays current.
    pub(crate) fn after(mut self, before: &AccessRow, wall_time_ms: u64) -> AccessRow {
        self.replaced.clear();
        let is_revoked = !self.revoked.is_empty() && self.revoked != before.revoked;
        if self.issuer.is_none() {
            self.issuer.clone_from(&before.issuer);
            // The previous issuer may have the leaked key, so the next update must still revoke it.
            self.revoked.clone_from(&before.revoked);
        }
        if is_revoked {
            return self;
        }
        let until_ms = wall_time_ms.saturating_add(ISSUER_REPLACED_MS);
        let last = before
            .issuer
            .iter()
            .map(|issuer| (issuer.clone(), until_ms));
        let all = last.chain(before.replaced.iter().cloned());
        for (issuer, until_ms) in all {
            let is_known = self.issuer.as_ref() == Some(&issuer)
                || self.replaced.iter().any(|(known, _)| *known == issuer);
            if !is_known && until_ms > wall_time_ms && self.replaced.len() < REPLACED_MAX {
                self.replaced.push((issuer, until_ms));
            }
        }
        self
    }
}
