//! Access rules, and the issuer of the ServiceAccount tokens that they refer to.

use std::collections::BTreeMap;

use crds::names::client_host;
use crds::{MemberId, TaskStoreCluster};
use jiff::{SignedDuration, Timestamp};

use super::cluster::{cluster_name, namespace};
use super::default_access;
use super::member::Member;

const REFRESH_INTERVAL: SignedDuration = SignedDuration::from_hours(1);
/// Poll interval while a member reports an unknown signing key, or after discovery has failed.
const FAST_REFRESH_INTERVAL: SignedDuration = SignedDuration::from_mins(1);

/// Result of the last OIDC discovery of the ServiceAccount token issuer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum IssuerState {
    /// No rule names a ServiceAccount, so discovery has not run.
    #[default]
    NotFetched,
    Known {
        issuer: Issuer,
        fetched: Timestamp,
    },
    /// Any earlier result is dropped, because one of its keys may have been revoked. Stores keep the issuer they have.
    Failed {
        why: String,
        fetched: Timestamp,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    pub url: String,
    /// A JSON Web Key Set.
    pub keys: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AppliedRules {
    pub incarnation: u16,
    /// Hash of the rules. `None` disables authorization.
    pub rules: Option<String>,
    /// Why the store rejected the rules and kept its previous ones.
    pub rejected: Option<String>,
}

impl IssuerState {
    pub fn issuer(&self) -> Option<&Issuer> {
        match self {
            Self::Known { issuer, .. } => Some(issuer),
            Self::NotFetched | Self::Failed { .. } => None,
        }
    }

    /// Returns when discovery is due again. `unknown` holds the key IDs that members did not recognize.
    pub fn next<'a>(&self, unknown: impl IntoIterator<Item = &'a str>) -> Option<Timestamp> {
        let (fetched, wait) = match self {
            Self::NotFetched => return None,
            Self::Failed { fetched, .. } => (fetched, FAST_REFRESH_INTERVAL),
            Self::Known { issuer, fetched } => {
                let is_known = |id| issuer.keys.contains(&format!("\"{id}\""));
                match unknown.into_iter().all(is_known) {
                    true => (fetched, REFRESH_INTERVAL),
                    false => (fetched, FAST_REFRESH_INTERVAL),
                }
            }
        };
        fetched.checked_add(wait).ok()
    }
}

/// Returns the accepted token audiences, or nothing without access rules. In sidecar mode, app containers get a token
/// for the first.
pub fn audiences(cluster: &TaskStoreCluster) -> Vec<String> {
    let host = || client_host(cluster_name(cluster), namespace(cluster));
    match &cluster.spec.access {
        _ if !default_access::has_rules(cluster) => Vec::new(),
        Some(access) if !access.audiences.is_empty() => access.audiences.clone(),
        _ => vec![format!("https://{}", host())],
    }
}

/// Returns the audience for which running app containers must be recreated if they lack it.
pub fn needed_audience(cluster: &TaskStoreCluster) -> Option<String> {
    let first = audiences(cluster).into_iter().next();
    first.filter(|_| !default_access::is_still_open(cluster))
}

/// Returns the IDs of signing keys that members have seen in tokens but do not know.
pub fn unknown_keys(members: &BTreeMap<MemberId, Member>) -> impl Iterator<Item = &str> {
    let reports = members.values().filter_map(|known| known.report.as_ref());
    let keys = reports.map(|report| report.unknown_key.as_str());
    keys.filter(|key| !key.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_refreshed_hourly_and_every_minute_while_one_is_unknown() {
        let fetched = Timestamp::from_second(1_795_000_000).unwrap();
        let signer = IssuerState::Known {
            issuer: Issuer {
                url: "https://kubernetes.default.svc".into(),
                keys: r#"{"keys": [{"kid": "one"}]}"#.into(),
            },
            fetched,
        };
        let minutes = |signer: &IssuerState, unknown: &[&str]| {
            let next = signer.next(unknown.iter().copied()).unwrap();
            next.duration_since(fetched).as_mins()
        };
        assert_eq!(minutes(&signer, &[]), 60);
        assert_eq!(minutes(&signer, &["one"]), 60);
        assert_eq!(minutes(&signer, &["one", "on"]), 1);
        let why = "forbidden".into();
        assert_eq!(minutes(&IssuerState::Failed { why, fetched }, &[]), 1);
        assert_eq!(IssuerState::default().next([]), None);
    }
}
