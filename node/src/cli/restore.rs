//! `taskstore restore`, and the JSON spec with which the operator restores a member's volume.

mod follow;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use jiff::Timestamp;
use serde::Deserialize;
use taskstore_api::v1;

use super::backup::{BucketArgs, restored, single_archive};
use super::dev;
use crate::app::disk;
use crate::app::restore::fill;
use backup::bucket::credentials::{Credentials, referred};
use backup::bucket::destination::Destination;
use backup::error::Error;
use backup::layout::{Archive, BackupName, lineage};
use backup::log::replay::RecoveryTarget;
use backup::progress::ProgressReporter;
use backup::restore::RestoreSource;
use backup::restore::reservations::highest;
use member::config::RestoreRequest;
use state::model::Namespaces;
use storage::identity::{Content, Volume};
use storage::log::Geometry;

#[derive(Debug, Clone, Args)]
pub struct RestoreArgs {
    /// Base backup. The default is the newest one before the target.
    pub backup: Option<String>,
    /// Restore up to and including this log index.
    #[arg(
        long,
        alias = "upto-index",
        value_name = "INDEX",
        conflicts_with = "target_time"
    )]
    pub target_index: Option<u64>,
    /// Point-in-time restore up to this time, such as 2026-01-31T12:00:00Z. Without a target, everything in the bucket
    /// is restored.
    #[arg(long, alias = "upto-time", value_name = "TIME")]
    pub target_time: Option<Timestamp>,
    /// Data directory for the new store. It must not contain a store.
    #[arg(long, default_value = "taskstore-data")]
    pub data_dir: PathBuf,
    #[command(flatten)]
    pub standby: follow::FollowArgs,
    /// Print JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten, next_help_heading = "Object storage options")]
    pub bucket_args: BucketArgs,
}

pub async fn run(args: RestoreArgs) -> anyhow::Result<ExitCode> {
    if args.standby.follow {
        return follow::run(args).await;
    }
    let Archive { bucket, lineage } = single_archive(&args.bucket_args).await?;
    let highest = highest(&bucket, &lineage.cluster_id).await?;
    let incarnation = highest.max(lineage.incarnation).checked_add(1);
    let incarnation = incarnation.context("the store has reached the maximum incarnation")?;
    let time_ms = args.target_time.map(Timestamp::as_millisecond);
    let request = RestoreRequest {
        from: args.bucket_args.location.destination()?,
        credentials: args.bucket_args.location.credentials(),
        wanted: RestoreSource {
            lineage,
            backup: args.backup.as_deref().map(BackupName::parse).transpose()?,
            upto: recovery_target(args.target_index, time_ms)?,
        },
        claims_incarnation: false,
        is_closed: false,
        follows: false,
        namespaces: Namespaces::default(),
        allow_takeover: None,
    };
    let volume = blank_volume(&args.data_dir)?;
    dev::ensure_cluster_id(&args.data_dir)?;
    let config = dev::config(&args.data_dir, incarnation);
    let log = Geometry::for_budget(config.log_budget_bytes);
    let successor = disk::successor(&config, log);
    let facts = fill(&volume, successor, &request, &ProgressReporter::default()).await?;
    restored(args.json, &facts, &args.data_dir);
    Ok(ExitCode::SUCCESS)
}

fn blank_volume(data_dir: &Path) -> anyhow::Result<Arc<Volume>> {
    let volume = Arc::new(Volume::open(&dev::store_dir(data_dir))?);
    let content = volume.content();
    if let Content::Stamped(_) = content.map_err(|error| anyhow!("{error}"))? {
        bail!("{} already contains a store", data_dir.display());
    }
    Ok(volume)
}

fn namespaces(patterns: &[String]) -> Result<Namespaces, Error> {
    Namespaces::parse(patterns).map_err(|reason| Error::invalid("namespaces", reason.0))
}

fn recovery_target(index: Option<u64>, time_ms: Option<i64>) -> Result<RecoveryTarget, Error> {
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
    /// Runs a standby, which finds the primary's latest incarnation itself.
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
