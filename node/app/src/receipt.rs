//! The file that records what a restore or a promoted standby has put on a volume.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use taskstore_proto::v1;

use backup::restore::RestoreSummary;
use member::log_id;
use storage::files::if_exists;
use storage::identity::{RESTORING, Volume};
use storage::watchdog::timed_write;

/// Never deleted.
const RECEIPT_FILE: &str = "facts.json";

#[derive(Serialize, Deserialize)]
pub struct Receipt {
    #[serde(flatten)]
    facts: RestoreSummary,
    #[serde(default)]
    is_claimed: bool,
}

pub fn restore_dir(volume: &Volume) -> PathBuf {
    volume.root().join(RESTORING)
}

pub fn write_receipt(volume: &Volume, facts: RestoreSummary, is_claimed: bool) -> io::Result<()> {
    let dir = restore_dir(volume);
    timed_write(&dir, || {
        let mut file = File::create(dir.join(RECEIPT_FILE))?;
        file.write_all(&serde_json::to_vec_pretty(&Receipt { facts, is_claimed })?)?;
        file.sync_all()?;
        File::open(&dir)?.sync_all()
    })
}

/// Returns `None` if the receipt is lost, which does not affect the member.
pub fn read_receipt(dir: &Path) -> io::Result<Option<Receipt>> {
    let bytes = if_exists(fs::read(dir.join(RECEIPT_FILE)))?;
    Ok(bytes.and_then(|bytes| serde_json::from_slice(&bytes).ok()))
}

pub fn facts_message(Receipt { facts, is_claimed }: Receipt) -> v1::RestoredFacts {
    v1::RestoredFacts {
        backup: facts.backup.to_string(),
        log_id: Some(log_id(facts.log_id)),
        wall_time_ms: facts.wall_time_ms,
        state_hash: facts.state_hash,
        tasks: facts.tasks,
        cluster_id: facts.lineage.cluster_id,
        incarnation: facts.lineage.incarnation.into(),
        is_claimed,
        is_end: facts.is_end,
        lossless: facts.lossless,
        had_access_rules: facts.had_access_rules,
    }
}
