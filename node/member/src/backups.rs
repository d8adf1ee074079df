//! Backs up this member's state. A backup contains everything that was acknowledged before it was requested. One backup
//! runs at a time, on threads that Raft does not wait for.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt, stream};
use taskstore_proto::v1;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::log_id;
use super::running::Running;
use super::target::Target;
use super::usage;
use backup::error::Error;
use backup::manifest::Manifest;
use backup::progress::ProgressReporter;
use backup::write::{BackupSpec, find, write};
use service::clock::now_ms;

/// Minimum interval between progress reports.
const REPORT_INTERVAL: Duration = Duration::from_millis(500);
/// How long a backup waits for this member to catch up before it fails, so that another member can be tried.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(30);

/// Allows one backup at a time, which limits their memory use.
#[derive(Debug, Clone)]
pub struct Backups(Arc<Semaphore>);

impl Default for Backups {
    fn default() -> Backups {
        Backups(Arc::new(Semaphore::new(1)))
    }
}

impl Backups {
    /// Waits until no other backup runs. `None` would mean that the semaphore is closed, which never happens.
    pub async fn permit(&self) -> Option<OwnedSemaphorePermit> {
        self.0.clone().acquire_owned().await.ok()
    }

    /// Starts a backup and streams its progress, or returns `None` if another backup is running. The first report is
    /// immediate, and the last has the result or an error. Dropping the stream cancels the backup.
    pub fn start(
        &self,
        running: Arc<Running>,
        target: Target,
        spec: BackupSpec,
    ) -> Option<impl Stream<Item = Result<v1::BackupProgress, Error>> + use<>> {
        let permit = self.0.clone().try_acquire_owned().ok()?;
        let reporter = ProgressReporter::default();
        let progress = reporter.watch();
        let first = progress.borrow().clone();
        let work = tokio::spawn(back_up(permit, running, target, spec, reporter));
        let in_progress = Some((AbortOnDropHandle::new(work), progress));
        let later = stream::unfold(in_progress, |in_progress| async move {
            let (mut work, mut progress) = in_progress?;
            let moved = async {
                tokio::time::sleep(REPORT_INTERVAL).await;
                progress.changed().await
            };
            tokio::select! {
                biased;
                result = &mut work => {
                    let result = result.unwrap_or_else(|error| Err(io::Error::other(error).into()));
                    Some((result.map(last_report), None))
                }
                // `moved` fails when the work ends, which the branch above reports.
                Ok(()) = moved => {
                    let report = progress.borrow_and_update().clone();
                    Some((Ok(report), Some((work, progress))))
                }
            }
        });
        Some(stream::iter([Ok(first)]).chain(later))
    }
}

async fn back_up(
    _permit: OwnedSemaphorePermit,
    running: Arc<Running>,
    target: Target,
    mut spec: BackupSpec,
    reporter: ProgressReporter,
) -> Result<Manifest, Error> {
    let archive = target.archive(&running.store_dir.stamp().identity).await?;
    if let Some(manifest) = find(&archive, &spec.name, spec.asked_by.as_ref()).await? {
        running.service.record_backup(manifest.created_at_ms);
        return Ok(manifest);
    }
    // The bucket may have been slow to respond. The backup will contain everything acknowledged up to now.
    spec.created_at_ms = now_ms();
    // A member that has just started has the whole log long before it has applied it.
    let caught_up = running.service.catch_up(Instant::now() + CATCH_UP_TIMEOUT);
    caught_up
        .await
        .map_err(|reason| Error::Behind(reason.to_string()))?;
    let snapshot = running.snapshots.take_now().await;
    // The file stays open until the upload ends, so it can be read even after newer snapshots have replaced
    // it.
    let snapshot = snapshot.map_err(io::Error::other)?;
    usage::record(&running, &target, None).await;
    let manifest = write(&archive, &snapshot, &spec, &reporter).await?;
    running.service.record_backup(manifest.created_at_ms);
    tracing::info!(
        name = %manifest.name,
        index = manifest.log_id.index,
        bytes = manifest.snapshot.bytes,
        "backup complete"
    );
    Ok(manifest)
}

fn last_report(manifest: Manifest) -> v1::BackupProgress {
    let bytes = manifest.snapshot.bytes;
    let facts = v1::BackupFacts {
        r#ref: Some(v1::BackupRef {
            name: manifest.name.to_string(),
            checksum: manifest.checksum,
        }),
        cluster_id: manifest.lineage.cluster_id,
        incarnation: manifest.lineage.incarnation.into(),
        log_id: Some(log_id(manifest.log_id)),
        // Under load the snapshot is taken a little after the backup is requested.
        created_at_ms: manifest.created_at_ms.max(manifest.wall_time_ms),
        member_id: manifest.created_by.member_id.0,
        bytes,
        parts: manifest.parts.len() as u32,
        state_hash: manifest.snapshot.state_hash,
        tasks: manifest.counts.tasks,
    };
    v1::BackupProgress {
        phase: v1::BackupPhase::Done.into(),
        bytes_done: bytes,
        bytes_total: bytes,
        facts: Some(facts),
    }
}
