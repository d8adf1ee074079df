//! Real failures that the soak test must detect. Neither needs a change to the member.

use std::fs;
use std::time::Duration;

use anyhow::{Result, ensure};
use clap::ValueEnum;
use derive_more::Display;
use tokio::process::Command;

use crate::journal::{Counter, Journal};
use crate::members::Cluster;
use crate::schedule::SLOTS;
use crate::wait::eventually;
use crate::workload::Workload;
use crate::workload::records::{put, transaction};

/// 150 MiB in all: about half of the namespace's share of memory, so that the workload is not rejected.
const LEAKED_RECORDS: u32 = 600;
const LEAKED_RECORD_BYTES: usize = 256 << 10;

#[derive(Clone, Copy, Debug, Display, PartialEq, Eq, ValueEnum)]
pub enum Plant {
    /// Write records that are never deleted, so that the members' memory grows. Needs 10 minutes.
    #[display("leak")]
    Leak,
    /// Roll all data directories back to an earlier copy.
    #[display("lost-write")]
    LostWrite,
}

/// Leaks evenly over the run.
pub async fn leak(workload: Workload<'_>, run: Duration) -> Result<()> {
    let value = vec![0; LEAKED_RECORD_BYTES];
    for number in 0..LEAKED_RECORDS {
        let due = (run / LEAKED_RECORDS * number).saturating_sub(workload.journal.elapsed());
        if !workload.rest(due).await {
            break;
        }
        let leaked = put(&format!("leak/{number}"), value.clone(), 0);
        workload.store.call(transaction([leaked])).await?;
    }
    Ok(())
}

/// Copies every volume, lets the store acknowledge more writes, and then puts the copies back.
pub async fn lose_writes(cluster: &mut Cluster, journal: &Journal) -> Result<()> {
    let volumes = cluster.volumes.borrow().clone();
    let transactions = || journal.history.borrow().count(Counter::Transactions);
    kill_all(cluster)?;
    for volume in &volumes {
        let mut copy = Command::new("cp");
        copy.arg("-a").arg(volume).arg(volume.with_extension("old"));
        ensure!(copy.status().await?.success(), "cannot copy a volume");
    }
    let before = transactions();
    start_all(cluster).await?;
    let acknowledged = async || {
        // The first may have been in flight, and so be in the copy.
        ensure!(transactions() > before + 1, "none was acknowledged");
        Ok(())
    };
    eventually("more transactions", acknowledged).await?;
    kill_all(cluster)?;
    for volume in &volumes {
        fs::remove_dir_all(volume)?;
        fs::rename(volume.with_extension("old"), volume)?;
    }
    journal.say("rolled all volumes back");
    start_all(cluster).await
}

fn kill_all(cluster: &mut Cluster) -> Result<()> {
    SLOTS.into_iter().try_for_each(|slot| cluster.kill(slot))
}

async fn start_all(cluster: &mut Cluster) -> Result<()> {
    SLOTS.into_iter().try_for_each(|slot| cluster.start(slot))?;
    cluster.until_ready().await
}
