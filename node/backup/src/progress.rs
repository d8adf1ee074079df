//! The progress of a backup or a restore. Watchers see only the latest value.

use std::fmt::Debug;
use std::sync::Arc;

use taskstore_proto::v1::{BackupPhase, BackupProgress};
use tokio::sync::watch;

use storage::identity::Lineage;

#[derive(Debug, Clone)]
pub struct ProgressReporter {
    progress: watch::Sender<BackupProgress>,
    observer: Option<Arc<dyn ReplayObserver>>,
}

/// Learns of each shipped entry before it is applied, in case it crashes the process.
pub trait ReplayObserver: Debug + Send + Sync {
    fn applying(&self, lineage: &Lineage, index: u64);
    /// After a run of entries, unless one has panicked.
    fn idle(&self);
}

impl Default for ProgressReporter {
    fn default() -> ProgressReporter {
        let reporter = ProgressReporter {
            progress: watch::Sender::default(),
            observer: None,
        };
        reporter.enter(BackupPhase::Uploading, 0);
        reporter
    }
}

impl ProgressReporter {
    pub fn with_observer(observer: impl ReplayObserver + 'static) -> ProgressReporter {
        ProgressReporter {
            observer: Some(Arc::new(observer)),
            ..ProgressReporter::default()
        }
    }

    pub fn watch(&self) -> watch::Receiver<BackupProgress> {
        self.progress.subscribe()
    }

    pub(super) fn enter(&self, phase: BackupPhase, bytes_total: u64) {
        self.progress.send_replace(BackupProgress {
            phase: phase.into(),
            bytes_total,
            ..BackupProgress::default()
        });
    }

    pub(super) fn add(&self, bytes: u64) {
        self.progress
            .send_modify(|progress| progress.bytes_done += bytes);
    }

    pub(super) fn applying(&self, lineage: &Lineage, index: u64) {
        self.observer
            .as_ref()
            .inspect(|it| it.applying(lineage, index));
    }

    pub(super) fn idle(&self) {
        self.observer.as_ref().inspect(|it| it.idle());
    }
}
