//! The progress of a backup. Watchers see only the latest value.

use taskstore_proto::v1::{BackupPhase, BackupProgress};
use tokio::sync::watch;

#[derive(Debug, Clone)]
pub struct ProgressReporter(watch::Sender<BackupProgress>);

impl Default for ProgressReporter {
    fn default() -> ProgressReporter {
        let reporter = ProgressReporter(watch::Sender::default());
        reporter.enter(BackupPhase::Uploading, 0);
        reporter
    }
}

impl ProgressReporter {
    pub fn watch(&self) -> watch::Receiver<BackupProgress> {
        self.0.subscribe()
    }

    pub(super) fn enter(&self, phase: BackupPhase, bytes_total: u64) {
        self.0.send_replace(BackupProgress {
            phase: phase.into(),
            bytes_total,
            ..BackupProgress::default()
        });
    }

    pub(super) fn add(&self, bytes: u64) {
        self.0.send_modify(|progress| progress.bytes_done += bytes);
    }
}
