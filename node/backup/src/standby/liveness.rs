//! Tells a lost store from a live one by whether it still writes to the bucket. No clocks are compared.

use std::time::Duration;

use tokio::time::{sleep, timeout};

use super::markers::{self, Successors};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::Archive;
use crate::tip;

pub const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Two minutes. Polls are counted instead of time, so that a pause of this process is no evidence.
const SILENT_POLLS: u32 = 24;
/// A slower poll may have hidden an outage, during which the store could not write.
const POLL_TIMEOUT: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Liveness {
    Unknown,
    Silent,
    Alive,
}

/// Returns the cluster id of the store that has replaced this one, if any.
pub async fn successor(archive: &Archive, known: &mut Successors) -> Result<Option<String>, Error> {
    markers::list_successors(&archive.bucket, &archive.lineage.cluster_id, known).await?;
    let whole = known.values().find(|it| it.namespaces.is_all());
    Ok(whole.map(|it| it.successor.clone()))
}

/// Calls `report` after each poll, until the store is seen to write.
pub async fn watch(
    connect: impl AsyncFn() -> Result<Bucket, Error>,
    cluster_id: &str,
    report: impl Fn(Liveness),
) {
    let (mut first, mut silent_polls) = (Vec::new(), 0);
    loop {
        let poll = async { tip::read(&connect().await?, cluster_id, &first).await };
        // The first poll reads the manifests too.
        let limit = if first.is_empty() {
            Duration::MAX
        } else {
            POLL_TIMEOUT
        };
        let tips = timeout(limit, poll).await.ok().and_then(Result::ok);
        // A directory that is not mounted looks empty.
        match tips.filter(|tips| !tips.is_empty()) {
            Some(tips) if first.is_empty() => (first, silent_polls) = (tips, 1),
            Some(tips) if tip::has_moved(&first, &tips) => return report(Liveness::Alive),
            Some(_) => silent_polls += 1,
            None => silent_polls = 0,
        }
        report(if silent_polls > SILENT_POLLS {
            Liveness::Silent
        } else {
            Liveness::Unknown
        });
        sleep(POLL_INTERVAL).await;
    }
}
