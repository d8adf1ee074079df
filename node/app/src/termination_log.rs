//! Names the entry that is being replayed in the container's termination message, which survives even an OOM kill.
//!
//! Write errors are ignored, because the message is only a diagnosis.

use std::fs::File;
use std::os::unix::fs::FileExt;

use backup::progress::ReplayObserver;
use member::config::Config;
use settings::entry_name::EntryName;
use storage::identity::Lineage;

#[derive(Debug)]
pub struct TerminationLog(Option<File>);

impl TerminationLog {
    /// Only the kubelet creates the file, so nothing is written outside Kubernetes.
    pub fn open(config: &Config) -> TerminationLog {
        let open = |path| File::options().write(true).truncate(true).open(path).ok();
        TerminationLog(config.termination_log.as_deref().and_then(open))
    }

    /// Indexes only grow, so each message covers the previous one.
    pub fn name(&self, lineage: &Lineage, index: u64) {
        if let Some(file) = &self.0 {
            let message = entry_name(lineage, index).termination_message();
            let _ = file.write_all_at(message.as_bytes(), 0);
        }
    }

    /// Otherwise a later crash would blame an entry that was applied.
    pub fn clear(&self) {
        if let Some(file) = &self.0 {
            let _ = file.set_len(0);
        }
    }
}

impl ReplayObserver for TerminationLog {
    fn applying(&self, lineage: &Lineage, index: u64) {
        self.name(lineage, index);
    }

    fn idle(&self) {
        self.clear();
    }
}

pub fn entry_name(lineage: &Lineage, index: u64) -> EntryName {
    EntryName {
        cluster_id: lineage.cluster_id.clone(),
        incarnation: lineage.incarnation,
        index,
    }
}
