//! `taskstore restore`: restores a backup into a local data directory.

mod follow;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use anyhow::{Context, anyhow, bail};
use clap::Args;
use jiff::Timestamp;

use super::backup::{BucketArgs, restored, single_archive};
use super::dev;
use app::args::restore::recovery_target;
use app::disk;
use app::restore_volume::fill;
use backup::layout::{Archive, BackupName};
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
    #[arg(long, value_name = "INDEX", conflicts_with = "target_time")]
    pub target_index: Option<u64>,
    /// Point-in-time restore up to this time, such as 2026-01-31T12:00:00Z. Without a target, everything in the bucket
    /// is restored.
    #[arg(long, value_name = "TIME")]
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
