//! `taskstore restore --follow`: a standby in a local data directory.

use std::fs;
use std::path::Path;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::{Context, bail};
use clap::{Args, ValueEnum};
use taskstore_api::v1;
use tokio::sync::watch;

use super::{RestoreArgs, blank_volume};
use crate::backup::{BucketArgs, matching_archives, restored};
use crate::dev;
use app::args::restore::namespaces;
use app::{disk, standby};
use backup::error::Error;
use backup::layout::lineage;
use backup::log::replay::RecoveryTarget;
use backup::restore::RestoreSource;
use limits::DRAIN_MS_MAX;
use member::config::{RestoreRequest, SHARED_CLUSTER_ID};
use settings::duration;
use state::model::Namespaces;
use storage::files::if_exists;
use storage::log::Geometry;

const NAMESPACES_FILE: &str = "namespaces";
/// Stands in for the cluster id until the promotion. No successor record names it.
const UNPROMOTED: &str = "unpromoted";

#[derive(Debug, Clone, Args)]
pub struct FollowArgs {
    /// Run a standby: keep applying the store's shipped log until interrupted or promoted. Run it again with the same
    /// data directory to continue.
    #[arg(long, conflicts_with_all = ["backup", "target_index", "target_time", "incarnation"])]
    pub follow: bool,
    /// Split the store: take over only these comma-separated namespaces, such as `billing,eu-*`.
    #[arg(
        long,
        requires = "follow",
        value_delimiter = ',',
        value_name = "PATTERN"
    )]
    namespaces: Vec<String>,
    /// Take over from the store, which must allow takeover, and then exit. This cannot be undone.
    #[arg(long, requires = "follow", value_name = "HOW")]
    promote: Option<Promotion>,
    /// How long a switchover lets running tasks finish. At most 1h.
    #[arg(long, requires = "promote", default_value = "30s", value_parser = parse_drain, value_name = "DURATION")]
    drain: Duration,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Promotion {
    /// Wait until the store is sealed, so that no write is lost.
    Switchover,
    /// Wait 30 s for the seal, then take what the bucket has.
    Failover,
    /// Fail over even if part of the log cannot be read. The writes in that part are lost.
    ForcedFailover,
}

fn parse_drain(text: &str) -> anyhow::Result<Duration> {
    let drain = duration::parse(text)?;
    if duration::ms(drain) > DRAIN_MS_MAX {
        bail!("must be at most {}", duration::format(DRAIN_MS_MAX));
    }
    Ok(drain)
}

pub async fn run(args: RestoreArgs) -> anyhow::Result<ExitCode> {
    let location = &args.bucket_args.location;
    let request = RestoreRequest {
        namespaces: namespaces(&args.standby.namespaces)?,
        from: location.destination()?,
        credentials: location.credentials(),
        wanted: RestoreSource {
            lineage: lineage(&primary(&args.bucket_args).await?, 1)?,
            backup: None,
            upto: RecoveryTarget::Latest,
        },
        claims_incarnation: true,
        is_closed: false,
        follows: true,
        allow_takeover: None,
    };
    let promotion = match args.standby.promote {
        None => v1::Promotion::Unspecified,
        Some(Promotion::Switchover) => v1::Promotion::Switchover,
        Some(Promotion::Failover) => v1::Promotion::Failover,
        Some(Promotion::ForcedFailover) => v1::Promotion::ForcedFailover,
    };
    let (_, promotion) = watch::channel(v1::PromoteRequest {
        promotion: promotion.into(),
        drain_ms: duration::ms(args.standby.drain),
    });
    let volume = blank_volume(&args.data_dir)?;
    // The id is drawn only now, so that a copy of a standby is another candidate in the bucket's election.
    if args.standby.promote.is_some() {
        dev::ensure_cluster_id(&args.data_dir)?;
    }
    remember(&args.data_dir, &request.namespaces)?;
    let mut printed = String::new();
    let mut report = |status| {
        if let Some(line) = describe(status).filter(|line| *line != printed) {
            eprintln!("{line}");
            printed = line;
        }
    };
    let mut incarnation = 2;
    let facts = loop {
        let mut config = dev::config(&args.data_dir, incarnation);
        if config.member.cluster_id == SHARED_CLUSTER_ID {
            config.member.cluster_id = UNPROMOTED.into();
        }
        let budget = config.log_budget_bytes;
        let successor = disk::successor(&config, Geometry::for_budget(budget));
        match standby::fill(
            &volume,
            successor,
            &request,
            budget,
            Default::default(),
            promotion.clone(),
            &mut report,
        )
        .await
        {
            Err(Error::Outlived { highest, .. }) => {
                let next = highest.checked_add(1);
                incarnation = next.context("the store has reached the maximum incarnation")?;
            }
            filled => break filled?,
        }
    };
    standby::remove_files(&volume)?;
    if !args.json {
        match facts.lossless {
            true if request.namespaces.is_all() => {
                println!("promoted: the old store is sealed, and no write was lost")
            }
            true => println!(
                "promoted: the old store has sealed these namespaces, and no write was lost"
            ),
            false => {
                println!("promoted without a seal: writes that the old store did not ship are lost")
            }
        }
    }
    restored(args.json, &facts, &args.data_dir);
    Ok(ExitCode::SUCCESS)
}

/// Keeps a forgotten flag from turning a split into a takeover of the whole store.
fn remember(data_dir: &Path, namespaces: &Namespaces) -> anyhow::Result<()> {
    let path = data_dir.join(NAMESPACES_FILE);
    if !namespaces.is_all() {
        fs::write(path, namespaces.texts().join(","))?;
    } else if let Some(before) = if_exists(fs::read_to_string(path))? {
        let dir = data_dir.display();
        bail!("{dir} is the standby of a split; repeat --namespaces '{before}'");
    }
    Ok(())
}

/// Returns the cluster id of the only store that matches the arguments.
async fn primary(bucket_args: &BucketArgs) -> anyhow::Result<String> {
    let archives = matching_archives(bucket_args).await?.into_iter();
    let mut ids: Vec<String> = archives.map(|archive| archive.lineage.cluster_id).collect();
    ids.dedup();
    if ids.len() > 1 {
        bail!(
            "several stores have backups: {}; select one with --cluster-id",
            ids.join(", ")
        );
    }
    ids.pop()
        .context("the bucket does not contain backups of this store")
}

/// Returns `None` while there is nothing to report.
fn describe(status: v1::RestoreStatus) -> Option<String> {
    use v1::StandbyBlocker::*;
    let standby = status.standby?;
    let wait_ms = standby.failover_wait_ms.next_multiple_of(1_000);
    let phase = match standby.phase() {
        v1::StandbyPhase::Unspecified | v1::StandbyPhase::Following => "following".into(),
        v1::StandbyPhase::Promoting if wait_ms > 0 => {
            format!("waiting up to {} for the seal", duration::format(wait_ms))
        }
        v1::StandbyPhase::Promoting => "waiting for the seal".into(),
        v1::StandbyPhase::Finishing => "writing the store".into(),
    };
    let may_force = wait_ms > 0 && standby.requested() == v1::Promotion::Failover;
    let position = standby
        .log_id
        .map(|last| format!("{phase} at index {}", last.index));
    match (standby.blocker(), position) {
        // The command fails with this error.
        (AnotherSuccessor | NamespaceMoved | TooManySplits | NamespaceDeleted, _) => None,
        (Unspecified, position) => position,
        (Unreadable | BucketUnavailable, Some(position)) if may_force => Some(format!(
            "{position}; {}; to give up the log that cannot be read, use --promote forced-failover",
            status.problem
        )),
        (_, Some(position)) => Some(format!("{position}; {}", status.problem)),
        (_, None) => Some(status.problem),
    }
}
