//! The replicated row that holds the access rules and the keys for verifying tokens.

use serde::{Deserialize, Serialize};

use crate::model::AccessPolicy;
use limits::ISSUER_REPLACED_MS;

/// How many previous issuers remain valid.
const REPLACED_MAX: usize = 8;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredRow", into = "StoredRow")]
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
    pub oidc: Option<OidcProvider>,
}

/// Persisted as postcard. Its signing keys are not replicated: each member fetches them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcProvider {
    pub issuer: String,
    pub audience: String,
    /// `StoredIssuers` stores these, so that the encoding of feature level 9 stays the same.
    #[serde(skip)]
    pub extra_audiences: Vec<String>,
    pub ca_bundle: Option<String>,
    pub username_claim: String,
    pub groups_claim: String,
}

/// Persisted as postcard.
#[derive(Serialize, Deserialize)]
struct StoredRow {
    access: AccessPolicy,
    audiences: Vec<String>,
    issuers: StoredIssuers,
    replaced: Vec<(Issuer, u64)>,
    revoked: String,
}

/// The first two variants are encoded like the `Option` of feature levels 5 to 8.
#[derive(Serialize, Deserialize)]
enum StoredIssuers {
    None,
    Kubernetes(Issuer),
    WithOidc(Option<Issuer>, OidcProvider),
    WithExtraAudiences(Option<Issuer>, OidcProvider, Vec<String>),
}

impl From<AccessRow> for StoredRow {
    fn from(row: AccessRow) -> StoredRow {
        StoredRow {
            access: row.access,
            audiences: row.audiences,
            issuers: match (row.issuer, row.oidc) {
                (None, None) => StoredIssuers::None,
                (Some(issuer), None) => StoredIssuers::Kubernetes(issuer),
                (issuer, Some(mut oidc)) => match std::mem::take(&mut oidc.extra_audiences) {
                    extra if extra.is_empty() => StoredIssuers::WithOidc(issuer, oidc),
                    extra => StoredIssuers::WithExtraAudiences(issuer, oidc, extra),
                },
            },
            replaced: row.replaced,
            revoked: row.revoked,
        }
    }
}

impl From<StoredRow> for AccessRow {
    fn from(row: StoredRow) -> AccessRow {
        let (issuer, oidc) = match row.issuers {
            StoredIssuers::None => (None, None),
            StoredIssuers::Kubernetes(issuer) => (Some(issuer), None),
            StoredIssuers::WithOidc(issuer, oidc) => (issuer, Some(oidc)),
            StoredIssuers::WithExtraAudiences(issuer, mut oidc, extra) => {
                oidc.extra_audiences = extra;
                (issuer, Some(oidc))
            }
        };
        AccessRow {
            access: row.access,
            audiences: row.audiences,
            issuer,
            replaced: row.replaced,
            revoked: row.revoked,
            oidc,
        }
    }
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
