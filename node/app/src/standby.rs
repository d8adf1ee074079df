//! A restore that follows the bucket, and fills the volume when it is promoted. Until then the volume counts as blank.

use std::path::PathBuf;
use std::sync::Arc;
use std::{fs, io};

use taskstore_proto::v1;
use tokio::sync::watch;

use super::receipt::{restore_dir, write_receipt};
use backup::error::Error;
use backup::progress::ProgressReporter;
use backup::restore::RestoreSummary;
use backup::standby::{Promoted, Standby, StandbySpec, StatusReporter};
use member::config::RestoreRequest;
use storage::files::if_exists;
use storage::identity::Volume;
use storage::log::end_process;
use storage::rewrite::{Successor, rewrite};
use storage::watchdog::timed_write;

/// Calls `report` whenever the status may have changed. After an error, another call continues from the same files.
pub async fn fill(
    volume: &Arc<Volume>,
    successor: Successor,
    request: &RestoreRequest,
    log_budget_bytes: u64,
    download: ProgressReporter,
    mut promotion: watch::Receiver<v1::PromoteRequest>,
    mut report: impl FnMut(v1::RestoreStatus),
) -> Result<RestoreSummary, Error> {
    let status = StatusReporter::default();
    let (mut statuses, mut downloads) = (status.watch(), download.watch());
    let spec = StandbySpec {
        primary: request.wanted.lineage.cluster_id.clone(),
        own: successor.identity.lineage(),
        namespaces: request.namespaces.clone(),
        dir: dir(volume),
        log_budget_bytes,
    };
    let connect = async || request.from.connect(&request.credentials).await;
    let promoted =
        Standby::new(spec, status.clone(), download.clone()).run(connect, promotion.clone());
    let mut filled = std::pin::pin!(async {
        let settled = settle(volume, successor, request, promoted.await?).await;
        settled.map_err(|error| {
            status.set_blocker(v1::StandbyBlocker::Volume, error.to_string());
            Error::Local(error)
        })
    });
    let mut result = None;
    loop {
        let mut current = statuses.borrow_and_update().clone();
        let download = downloads.borrow_and_update().clone();
        if download.bytes_done < download.bytes_total {
            (current.bytes_done, current.bytes_total) = (download.bytes_done, download.bytes_total);
        }
        let standby = current.standby.get_or_insert_default();
        standby.requested = standby
            .requested
            .max(promotion.borrow_and_update().promotion);
        report(current);
        if let Some(result) = result {
            return result;
        }
        tokio::select! {
            filled = &mut filled => result = Some(filled),
            Ok(()) = statuses.changed() => {}
            Ok(()) = downloads.changed() => {}
            Ok(()) = promotion.changed() => {}
        }
    }
}

async fn settle(
    volume: &Arc<Volume>,
    successor: Successor,
    request: &RestoreRequest,
    promoted: Promoted,
) -> io::Result<RestoreSummary> {
    let Promoted {
        facts,
        mut recovered,
        payloads,
    } = promoted;
    tracing::info!(?facts, "promoting the standby");
    request.configure(&mut recovered.state);
    recovered.state.await_access();
    write_receipt(volume, facts.clone(), true)?;
    rewrite(volume, successor, recovered, payloads, end_process()).await?;
    Ok(facts)
}

/// Frees the standby's disk space once the volume is filled.
pub fn remove_files(volume: &Volume) -> io::Result<()> {
    let dir = dir(volume);
    if_exists(timed_write(&dir, || fs::remove_dir_all(&dir))).map(drop)
}

/// Whether a blank volume holds a standby.
pub fn exists(volume: &Volume) -> bool {
    dir(volume).exists()
}

fn dir(volume: &Volume) -> PathBuf {
    restore_dir(volume).join("standby")
}
