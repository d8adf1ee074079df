//! `taskstore restore`, and the order with which a member does the same on its own volume.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::str::FromStr;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use jiff::Timestamp;
use serde::Deserialize;

use super::backup::{BucketArgs, only, restored};
use super::dev;
use crate::app::disk;
use crate::app::restore::fill;
use backup::claims::highest;
use backup::credentials::{Credentials, referred};
use backup::destination::Destination;
use backup::error::Error;
use backup::layout::{Archive, BackupName, lineage};
use backup::log::replay::Upto;
use backup::progress::Noted;
use backup::restore::Wanted;
use member::config::RestoreOrder;
use storage::identity::{Content, Volume};
use storage::log::Geometry;

#[derive(Debug, Clone, Args)]
pub struct RestoreArgs {
    /// The backup to begin with. Without it, the newest one that does not go beyond the requested index or time.
    pub backup: Option<String>,
    /// The last log entry to restore.
    #[arg(long, conflicts_with = "upto_time")]
    pub upto_index: Option<u64>,
    /// Restores everything that was accepted until this time, like 2026-01-31T12:00:00Z. Without an index and a
    /// time, everything in the bucket is restored.
    #[arg(long)]
    pub upto_time: Option<Timestamp>,
    /// Data folder of the new store. The folder must not hold a store yet.
    #[arg(long, default_value = "taskstore-data")]
    pub data_dir: PathBuf,
    /// Prints JSON.
    #[arg(long)]
    pub json: bool,
    #[command(flatten, next_help_heading = "Object storage options")]
    pub at: BucketArgs,
}

/// Fills the data directory of a `taskstore dev` store.
pub async fn run(args: RestoreArgs) -> anyhow::Result<ExitCode> {
    let Archive { bucket, lineage } = only(&args.at).await?;
    let highest = highest(&bucket, &lineage.cluster_id).await?;
    let incarnation = highest.max(lineage.incarnation).checked_add(1);
    let incarnation =
        incarnation.context("the store has the highest possible incarnation already")?;
    let order = RestoreOrder {
        from: args.at.destination()?,
        credentials: args.at.credentials(),
        wanted: Wanted {
            lineage,
            backup: args.backup.as_deref().map(BackupName::parse).transpose()?,
            upto: upto(
                args.upto_index,
                args.upto_time.map(Timestamp::as_millisecond),
            )?,
        },
        claims_incarnation: false,
        is_closed: false,
    };
    let volume = Arc::new(Volume::open(&dev::store_dir(&args.data_dir))?);
    let content = volume.content();
    if let Content::Stamped(_) = content.map_err(|error| anyhow!("{error}"))? {
        bail!("{} holds a store already", args.data_dir.display());
    }
    let config = dev::config(&args.data_dir, incarnation);
    let log = Geometry::for_budget(config.log_budget_bytes);
    let successor = disk::successor(&config, log);
    let facts = fill(&volume, successor, &order, &Noted::default()).await?;
    restored(args.json, &facts, &args.data_dir);
    Ok(ExitCode::SUCCESS)
}

fn upto(index: Option<u64>, time_ms: Option<i64>) -> Result<Upto, Error> {
    let invalid = |field, words| Err(Error::invalid(field, words));
    match (index, time_ms.map(u64::try_from)) {
        (None, None) => Ok(Upto::Latest),
        (Some(index), None) => Ok(Upto::Index(index)),
        (None, Some(Ok(time_ms))) => Ok(Upto::WallTimeMs(time_ms)),
        (None, Some(Err(_))) => invalid("time", "must not be before 1970"),
        (Some(_), Some(_)) => invalid("upto", "must have at most one of index and time"),
    }
}

/// The value of `taskstore member --restore`.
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
    /// A folder below the backup-credentials-dir. If it is empty, the pod's identity is used.
    #[serde(default)]
    credentials: String,
    /// A folder below the backup-credentials-dir, with the keys that encrypted the backups.
    #[serde(default)]
    encryption_keys: String,
    cluster_id: String,
    incarnation: u16,
    backup: Option<String>,
    upto_index: Option<u64>,
    upto_time_ms: Option<i64>,
}

impl FromStr for RestoreSpec {
    type Err = serde_json::Error;

    fn from_str(json: &str) -> Result<RestoreSpec, serde_json::Error> {
        serde_json::from_str(json)
    }
}

impl RestoreSpec {
    pub fn checked(self, credentials_dir: Option<&Path>) -> Result<RestoreOrder, Error> {
        Ok(RestoreOrder {
            credentials: Credentials::referred(credentials_dir, &self.credentials)?,
            from: Destination {
                url: self.url,
                endpoint: self.endpoint,
                region: self.region,
                path_style: self.path_style,
                account: self.account,
                ca_pem: self.ca_bundle,
                encryption_keys: referred(
                    credentials_dir,
                    "encryption_keys",
                    &self.encryption_keys,
                )?,
            },
            wanted: Wanted {
                lineage: lineage(&self.cluster_id, self.incarnation)?,
                backup: self.backup.as_deref().map(BackupName::parse).transpose()?,
                upto: upto(self.upto_index, self.upto_time_ms)?,
            },
            claims_incarnation: true,
            is_closed: false,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_says_what_is_restored_and_from_where() {
        let order = r#"{"url": "s3://b/p", "pathStyle": true, "credentials": "restore",
                        "encryptionKeys": "keys", "clusterId": "c",
                        "incarnation": 3, "uptoTimeMs": 5}"#;
        let order: RestoreSpec = order.parse().unwrap();
        let order = order.checked(Some(Path::new("/credentials"))).unwrap();
        let folder = PathBuf::from("/credentials/restore");
        assert_eq!(order.credentials, Credentials::Folder(folder));
        let keys = PathBuf::from("/credentials/keys");
        assert_eq!(order.from.encryption_keys, Some(keys));
        assert_eq!(order.wanted.lineage, lineage("c", 3).unwrap());
        assert_eq!(order.wanted.upto, Upto::WallTimeMs(5));
        assert!(order.from.path_style);
    }

    #[test]
    fn what_cannot_be_ordered_is_refused_by_name() {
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
        ];
        for (json, words) in rows {
            let refused = match json.parse::<RestoreSpec>() {
                Err(error) => error.to_string(),
                Ok(order) => order.checked(None).unwrap_err().to_string(),
            };
            assert!(refused.contains(words), "{refused}");
        }
    }
}
