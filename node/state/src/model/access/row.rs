//! The replicated row with the rules, and with what members check ServiceAccount tokens against.

use serde::{Deserialize, Serialize};

use super::policy::AccessPolicy;
use limits::ISSUER_REPLACED_MS;

/// Issuers that count beside the current one.
const REPLACED_MAX: usize = 8;

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRow {
    pub access: AccessPolicy,
    /// The audiences of which a ServiceAccount token must have one.
    pub audiences: Vec<String>,
    pub issuer: Option<Issuer>,
    /// Earlier issuers or keys, each with the wall time until which it still counts.
    pub replaced: Vec<(Issuer, u64)>,
    /// Any text. With a new one, nothing that was replaced counts any more. A row keeps the text before until an issuer
    /// comes with the new one.
    pub revoked: String,
}

/// The API server, which signs the tokens of ServiceAccounts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Issuer {
    pub url: String,
    /// A JSON Web Key Set, as the API server shows it.
    pub keys: String,
}

impl AccessRow {
    /// The issuers that count at a wall time, and until when.
    pub fn issuers(&self, wall_time_ms: u64) -> impl Iterator<Item = (&Issuer, u64)> {
        let current = self.issuer.iter().map(|issuer| (issuer, u64::MAX));
        let replaced = self.replaced.iter();
        let replaced = replaced.map(|(issuer, until_ms)| (issuer, *until_ms));
        current.chain(replaced.filter(move |(_, until_ms)| wall_time_ms < *until_ms))
    }

    /// Keeps the issuer of the row before for a while: tokens that it has signed are still in use. Without an issuer, which
    /// nobody could read, the last one stays.
    pub(crate) fn after(mut self, before: &AccessRow, wall_time_ms: u64) -> AccessRow {
        self.replaced.clear();
        let is_revoked = !self.revoked.is_empty() && self.revoked != before.revoked;
        if self.issuer.is_none() {
            self.issuer.clone_from(&before.issuer);
            // The last issuer may have the key that leaked, so the next one has to end it.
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
