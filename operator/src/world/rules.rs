//! The rules of access of one store, and who signs the tokens of ServiceAccounts that they speak of.

use std::collections::BTreeMap;

use crds::names::client_host;
use crds::{MemberId, TaskStoreCluster};
use jiff::{SignedDuration, Timestamp};

use super::cluster::{cluster_name, namespace};
use super::member::Member;

/// How often the API server is asked who signs tokens.
const READ_EVERY: SignedDuration = SignedDuration::from_hours(1);
/// How often it is asked while a member meets a key that it has not shown, or while it does not answer.
const READ_OFTEN: SignedDuration = SignedDuration::from_mins(1);

/// The API server's last answer about the issuer of the ServiceAccounts' tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Signer {
    /// The API server was never asked, because no store has rules.
    #[default]
    NotAsked,
    Known {
        issuer: Issuer,
        asked: Timestamp,
    },
    /// An earlier answer is forgotten, because a key in it may have leaked since. Stores keep the issuer that they know.
    Unread {
        why: String,
        asked: Timestamp,
    },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Issuer {
    pub url: String,
    /// A JSON Web Key Set.
    pub keys: String,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Told {
    pub incarnation: u16,
    /// Hash of the rules. None: the store is open.
    pub rules: Option<String>,
    /// Why the store keeps its last rules instead.
    pub refused: Option<String>,
}

impl Signer {
    pub fn issuer(&self) -> Option<&Issuer> {
        match self {
            Self::Known { issuer, .. } => Some(issuer),
            Self::NotAsked | Self::Unread { .. } => None,
        }
    }

    /// Returns when the API server is to be asked again. `unknown` are the ids of keys that members did not know.
    pub fn next<'a>(&self, unknown: impl IntoIterator<Item = &'a str>) -> Option<Timestamp> {
        let (asked, wait) = match self {
            Self::NotAsked => return None,
            Self::Unread { asked, .. } => (asked, READ_OFTEN),
            Self::Known { issuer, asked } => {
                let is_shown = |id| issuer.keys.contains(&format!("\"{id}\""));
                match unknown.into_iter().all(is_shown) {
                    true => (asked, READ_EVERY),
                    false => (asked, READ_OFTEN),
                }
            }
        };
        asked.checked_add(wait).ok()
    }
}

/// Returns the audiences of which a token must have one, or none without rules. Containers beside a member get a token
/// for the first.
pub fn audiences(cluster: &TaskStoreCluster) -> Vec<String> {
    let host = || client_host(cluster_name(cluster), namespace(cluster));
    match &cluster.spec.access {
        None => Vec::new(),
        Some(access) if access.audiences.is_empty() => vec![format!("https://{}", host())],
        Some(access) => access.audiences.clone(),
    }
}

/// Returns the ids of keys that have signed tokens, and that these members did not know.
pub fn unknown_keys(members: &BTreeMap<MemberId, Member>) -> impl Iterator<Item = &str> {
    let reports = members.values().filter_map(|known| known.report.as_ref());
    let keys = reports.map(|report| report.unknown_key.as_str());
    keys.filter(|key| !key.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_read_each_hour_and_each_minute_while_one_is_missing() {
        let asked = Timestamp::from_second(1_795_000_000).unwrap();
        let signer = Signer::Known {
            issuer: Issuer {
                url: "https://kubernetes.default.svc".into(),
                keys: r#"{"keys": [{"kid": "one"}]}"#.into(),
            },
            asked,
        };
        let minutes = |signer: &Signer, unknown: &[&str]| {
            let next = signer.next(unknown.iter().copied()).unwrap();
            next.duration_since(asked).as_mins()
        };
        assert_eq!(minutes(&signer, &[]), 60);
        assert_eq!(minutes(&signer, &["one"]), 60);
        assert_eq!(minutes(&signer, &["one", "on"]), 1);
        let why = "forbidden".into();
        assert_eq!(minutes(&Signer::Unread { why, asked }, &[]), 1);
        assert_eq!(Signer::default().next([]), None);
    }
}
