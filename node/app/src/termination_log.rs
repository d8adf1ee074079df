//! Names the entry that is being replayed in the container's termination message, which survives even an OOM kill.
//!
//! Write errors are ignored, because the message is only a diagnosis.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use settings::entry_name::EntryName;
use storage::identity::Lineage;

pub struct TerminationLog {
    file: Option<File>,
    lineage: Lineage,
}

impl TerminationLog {
    /// Only the kubelet creates the file, so nothing is written outside Kubernetes.
    pub fn open(path: Option<&Path>, lineage: Lineage) -> TerminationLog {
        let open = |path| File::options().write(true).truncate(true).open(path).ok();
        let file = path.and_then(open);
        TerminationLog { file, lineage }
    }

    /// Indexes only grow, so each message covers the previous one.
    pub fn name(&self, index: u64) {
        let Some(file) = &self.file else { return };
        let name = EntryName {
            cluster_id: self.lineage.cluster_id.clone(),
            incarnation: self.lineage.incarnation,
            index,
        };
        let _ = file.write_all_at(name.termination_message().as_bytes(), 0);
    }

    /// Otherwise a later crash would blame an entry that was applied.
    pub fn clear(&self) {
        if let Some(file) = &self.file {
            let _ = file.set_len(0);
        }
    }
}
