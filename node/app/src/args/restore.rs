//! The JSON values with which the operator restores a member's volume and allows a takeover.

use std::path::Path;
use std::str::FromStr;

use serde::Deserialize;
use taskstore_proto::v1;

use backup::bucket::credentials::{Credentials, referred};
use backup::bucket::destination::Destination;
use backup::error::Error;
use backup::layout::{BackupName, lineage};
use backup::log::replay::RecoveryTarget;
use backup::restore::RestoreSource;
use member::config::RestoreRequest;
use state::model::Namespaces;

pub fn namespaces(patterns: &[String]) -> Result<Namespaces, Error> {
    Namespaces::parse(patterns).map_err(|reason| Error::invalid("namespaces", reason.0))
}

pub fn recovery_target(index: Option<u64>, time_ms: Option<i64>) -> Result<RecoveryTarget, Error> {
    let invalid = |field, reason| Err(Error::invalid(field, reason));
    match (index, time_ms.map(u64::try_from)) {
        (None, None) => Ok(RecoveryTarget::Latest),
        (Some(index), None) => Ok(RecoveryTarget::Index(index)),
        (None, Some(Ok(time_ms))) => Ok(RecoveryTarget::WallTimeMs(time_ms)),
        (None, Some(Err(_))) => invalid("time", "must not be before 1970"),
        (Some(_), Some(_)) => invalid("upto", "must have at most one of index and time"),
    }
}

/// The value of `member --allow-takeover`. It has the same fields as the destination in a [`RestoreSpec`].
#[derive(Debug, Clone)]
pub struct DestinationSpec(pub v1::BackupDestination);

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct DestinationFields {
    url: String,
    endpoint: String,
    region: String,
    path_style: bool,
    account: String,
    ca_bundle: String,
    credentials: String,
    encryption_keys: String,
}

impl FromStr for DestinationSpec {
    type Err = serde_json::Error;

    fn from_str(json: &str) -> Result<DestinationSpec, serde_json::Error> {
        let fields: DestinationFields = serde_json::from_str(json)?;
        Ok(DestinationSpec(v1::BackupDestination {
            url: fields.url,
            endpoint: fields.endpoint,
            region: fields.region,
            path_style: fields.path_style,
            account: fields.account,
            ca_pem: fields.ca_bundle,
            credentials: fields.credentials,
            encryption_keys: fields.encryption_keys,
        }))
    }
}

/// The value of `member --restore` and `test-restore --request`.
#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreSpec {
    url: String,
    endpoint: Option<String>,
    region: Option<String>,
    #[serde(default)]
    path_style: bool,
    account: Option<String>,
    ca_bundle: Option<String>,
    /// A subdirectory of `--backup-credentials-dir`. If empty, the pod's identity is used.
    #[serde(default)]
    credentials: String,
    /// A subdirectory of `--backup-credentials-dir` with the encryption keys.
    #[serde(default)]
    encryption_keys: String,
    cluster_id: String,
    incarnation: u16,
    backup: Option<String>,
    upto_index: Option<u64>,
    upto_time_ms: Option<i64>,
    #[serde(default)]
    follow: bool,
    /// Makes the standby a split of these namespaces.
    #[serde(default)]
    namespaces: Vec<String>,
}

impl FromStr for RestoreSpec {
    type Err = serde_json::Error;

    fn from_str(json: &str) -> Result<RestoreSpec, serde_json::Error> {
        serde_json::from_str(json)
    }
}

impl RestoreSpec {
    /// `dir` is `--backup-credentials-dir`.
    pub fn validate(self, dir: Option<&Path>) -> Result<RestoreRequest, Error> {
        let has_target =
            self.backup.is_some() || self.upto_index.is_some() || self.upto_time_ms.is_some();
        if self.follow && has_target {
            return Err(Error::invalid(
                "follow",
                "must not be combined with backup or upto",
            ));
        }
        if !self.follow && !self.namespaces.is_empty() {
            return Err(Error::invalid("namespaces", "requires follow"));
        }
        Ok(RestoreRequest {
            namespaces: namespaces(&self.namespaces)?,
            credentials: Credentials::referred(dir, &self.credentials)?,
            from: Destination {
                url: self.url,
                endpoint: self.endpoint,
                region: self.region,
                path_style: self.path_style,
                account: self.account,
                ca_pem: self.ca_bundle,
                encryption_keys: referred(dir, "encryption_keys", &self.encryption_keys)?,
            },
            wanted: RestoreSource {
                lineage: lineage(&self.cluster_id, self.incarnation)?,
                backup: self.backup.as_deref().map(BackupName::parse).transpose()?,
                upto: recovery_target(self.upto_index, self.upto_time_ms)?,
            },
            claims_incarnation: true,
            is_closed: false,
            follows: self.follow,
            allow_takeover: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    #[test]
    fn a_spec_selects_the_source_and_the_target() {
        let request = r#"{"url": "s3://b/p", "pathStyle": true, "credentials": "restore",
                        "encryptionKeys": "keys", "clusterId": "c",
                        "incarnation": 3, "uptoTimeMs": 5}"#;
        let request: RestoreSpec = request.parse().unwrap();
        let request = request.validate(Some(Path::new("/credentials"))).unwrap();
        let dir = PathBuf::from("/credentials/restore");
        assert_eq!(request.credentials, Credentials::Directory(dir));
        let keys = PathBuf::from("/credentials/keys");
        assert_eq!(request.from.encryption_keys, Some(keys));
        assert_eq!(request.wanted.lineage, lineage("c", 3).unwrap());
        assert_eq!(request.wanted.upto, RecoveryTarget::WallTimeMs(5));
        assert!(request.from.path_style);
    }

    #[test]
    fn an_invalid_spec_is_rejected_with_the_field_name() {
        let rows = [
            (r#"{"url": "s3://b"}"#, "clusterId"),
            (
                r#"{"url": "s3://b", "clusterId": "c", "incarnation": 1, "secret": "s"}"#,
                "secret",
            ),
            (
                r#"{"url": "s3://b", "clusterId": "/", "incarnation": 1}"#,
                "cluster_id",
            ),
            (
                r#"{"url": "s3://b", "clusterId": "c", "incarnation": 0}"#,
                "incarnation",
            ),
            (
                r#"{"url": "s3://b", "clusterId": "c", "incarnation": 1, "uptoIndex": 1, "uptoTimeMs": 1}"#,
                "at most one",
            ),
            (
                r#"{"url": "s3://b", "clusterId": "c", "incarnation": 1, "follow": true, "uptoIndex": 1}"#,
                "follow",
            ),
            (
                r#"{"url": "s3://b", "clusterId": "c", "incarnation": 1, "namespaces": ["a"]}"#,
                "namespaces requires follow",
            ),
            (
                r#"{"url": "s3://b", "clusterId": "c", "incarnation": 1, "follow": true, "namespaces": ["*"]}"#,
                "namespaces must be namespace names",
            ),
        ];
        for (json, reason) in rows {
            let error = match json.parse::<RestoreSpec>() {
                Err(error) => error.to_string(),
                Ok(request) => request.validate(None).unwrap_err().to_string(),
            };
            assert!(error.contains(reason), "{error}");
        }
    }
}
