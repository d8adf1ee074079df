//! `--restore`: restores a blank volume from a bucket and reports its contents, without voting or serving. The member
//! belongs to a later incarnation and becomes the only voter.
//!
//! | Volume | Action |
//! |---|---|
//! | blank | restore and report; a failure leaves it blank, and is retried unless permanent |
//! | this member's | report; the restore has already finished |
//! | anything else, or damaged | report without changing it |
//!
//! A `standby` differs only in how it gets the state.
//!
//! The restore is safe to interrupt and repeat: the volume stays blank until the final rename.

use std::fs;
use std::sync::Arc;
use std::time::Duration;

use taskstore_proto::v1;

use super::receipt::{facts_message, read_receipt, restore_dir, write_receipt};
use super::termination_log::TerminationLog;
use super::{disk, inspect, source_usage, standby};
use backup::error::Error;
use backup::layout::lineage;
use backup::log::replay::RecoveryTarget;
use backup::progress::ProgressReporter;
use backup::restore::reservations::{begin_reading, has_read, reserve};
use backup::restore::{RestoreSummary, restore};
use backup::standby::markers::add_splits;
use member::config::RestoreRequest;
use member::{Member, Phase};
use storage::files::if_exists;
use storage::identity::Volume;
use storage::log::Geometry;
use storage::rewrite::Successor;
use storage::start::StartError;
use storage::watchdog::timed_write;

const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(60);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// An error is not a verdict on the disk, so a restart may succeed.
pub async fn run(member: &Arc<Member>, request: &RestoreRequest) -> anyhow::Result<()> {
    inspect::report(member, restore_and_inspect(member, request).await)
}

async fn restore_and_inspect(
    member: &Member,
    request: &RestoreRequest,
) -> Result<Phase, StartError> {
    let volume = &disk::open_volume(member).await?;
    let mut backoff = BACKOFF_MIN;
    while disk::stamped(volume).await?.is_none() {
        member.health.enter(Phase::Blank);
        let log = Geometry::for_budget(member.config.log_budget_bytes);
        let successor = disk::successor(&member.config, log);
        let reporter = ProgressReporter::with_observer(TerminationLog::open(&member.config));
        let fill = async {
            match request.follows {
                true => {
                    let report = |status| member.restore.set_status(status);
                    standby::fill(
                        volume,
                        successor,
                        request,
                        member.config.log_budget_bytes,
                        reporter,
                        member.restore.watch_promotion(),
                        report,
                    )
                    .await
                }
                false => fill_with_progress(member, volume, successor, request, reporter).await,
            }
        };
        // These futures are too large for a thread's stack.
        let fill = Box::pin(source_usage::report_during(member, request, Box::pin(fill)));
        let Err(error) = fill.await else {
            break;
        };
        let is_permanent = error.is_final();
        tracing::warn!(%error, is_permanent, "restore failed");
        let outlived_by = match &error {
            Error::Outlived { highest, .. } => (*highest).into(),
            _ => 0,
        };
        member.restore.set_status(v1::RestoreStatus {
            problem: error.to_string(),
            refused: is_permanent,
            outlived_by,
            standby: member.restore.status().and_then(|status| status.standby),
            ..v1::RestoreStatus::default()
        });
        if is_permanent {
            return Ok(Phase::Blank);
        }
        tokio::time::sleep(backoff).await;
        backoff = BACKOFF_MAX.min(2 * backoff);
    }
    standby::remove_files(volume)?;
    let receipt = read_receipt(&restore_dir(volume))?;
    let phase = inspect::inspect_volume(member, volume).await?;
    member.restore.set_status(v1::RestoreStatus {
        facts: receipt.map(facts_message),
        ..v1::RestoreStatus::default()
    });
    Ok(phase)
}

/// Runs `fill` and publishes its progress in the member's status.
async fn fill_with_progress(
    member: &Member,
    volume: &Arc<Volume>,
    successor: Successor,
    request: &RestoreRequest,
    reporter: ProgressReporter,
) -> Result<RestoreSummary, Error> {
    let mut progress = reporter.watch();
    let report = async {
        loop {
            let now = progress.borrow_and_update().clone();
            member.restore.set_status(v1::RestoreStatus {
                bytes_done: now.bytes_done,
                bytes_total: now.bytes_total,
                ..v1::RestoreStatus::default()
            });
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            // The wait cannot fail, because `reporter` outlives this loop.
            let _ = progress.changed().await;
        }
    };
    tokio::select! {
        filled = fill(volume, successor, request, &reporter) => filled,
        never = report => never,
    }
}

/// Restores a blank volume for its new owner. The volume stays blank until this returns.
pub async fn fill(
    volume: &Arc<Volume>,
    successor: Successor,
    request: &RestoreRequest,
    reporter: &ProgressReporter,
) -> Result<RestoreSummary, Error> {
    let dir = restore_dir(volume);
    // An earlier attempt may have left files.
    if_exists(timed_write(&dir, || fs::remove_dir_all(&dir)))?;
    timed_write(&dir, || fs::create_dir(&dir))?;
    let bucket = request.from.connect(&request.credentials).await?;
    let store = &request.wanted.lineage.cluster_id;
    let identity = &successor.identity;
    let new_lineage = lineage(&identity.cluster_id, identity.incarnation)?;
    let is_claimed = request.claims_incarnation && reserve(&bucket, store, &new_lineage).await?;
    // A copy for inspection is another store, even under the same cluster id.
    let is_in_place = request.claims_incarnation && identity.cluster_id == *store;
    let reading = match request.claims_incarnation {
        true => None,
        false => begin_reading(&bucket, store).await,
    };
    let filled = async {
        let mut restored = restore(&bucket, &request.wanted, &dir, reporter).await?;
        let state = &mut restored.rescued.state;
        // A failover leaves no seal in the log, so only the bucket shows which namespaces have moved.
        let is_latest = request.wanted.upto == RecoveryTarget::Latest || restored.facts.is_end;
        if is_in_place || is_latest {
            add_splits(&bucket, store, state).await?;
        } else if let RecoveryTarget::Index(index) = request.wanted.upto {
            state.undo_split_at(index);
        }
        if !is_in_place {
            state.reset_successor_records();
        }
        request.configure(state);
        tracing::info!(facts = ?restored.facts, is_claimed, "downloaded the backup");
        let facts = restored.facts.clone();
        write_receipt(volume, facts.clone(), is_claimed)?;
        restored.settle(volume, successor).await?;
        Ok::<_, Error>(facts)
    };
    let filled = filled.await;
    let will_retry = filled.as_ref().is_err_and(|error| !error.is_final());
    if is_claimed
        && !will_retry
        && let Err(error) = has_read(&bucket, store, &new_lineage).await
    {
        tracing::warn!(%error, "cannot release the retention hold; it expires within a day");
    }
    if let Some(reading) = reading
        && let Err(error) = bucket.delete(&reading).await
    {
        tracing::warn!(%error, "cannot release the retention hold; it expires within a day");
    }
    filled
}
