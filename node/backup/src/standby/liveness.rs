//! Tells a lost store from a live one by whether it still writes to the bucket. No clocks are compared.

use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use tokio::time::{sleep, timeout};

use super::markers::{self, Successors};
use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::Archive;
use crate::list::incarnations;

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

/// Writes a heartbeat, and returns the cluster id of the store that has replaced this one, if any.
pub async fn beat(archive: &Archive, known: &mut Successors) -> Result<Option<String>, Error> {
    let unique = host::random_uuid().to_string();
    archive
        .bucket
        .put(&archive.heartbeat(), unique.into())
        .await?;
    markers::list_successors(&archive.bucket, &archive.lineage.cluster_id, known).await?;
    let whole = known.values().find(|it| it.namespaces.is_all());
    Ok(whole.map(|it| it.successor.clone()))
}

/// What changes whenever an incarnation writes.
#[derive(Clone, PartialEq)]
struct Writes {
    incarnation: u16,
    last_segment: Option<Path>,
    heartbeat: Option<Bytes>,
}

/// Calls `report` after each poll, until the store is seen to write.
pub async fn watch(
    connect: impl AsyncFn() -> Result<Bucket, Error>,
    cluster_id: &str,
    report: impl Fn(Liveness),
) {
    let (mut first, mut silent_polls) = (None::<Vec<Writes>>, 0);
    loop {
        let poll = async {
            poll(
                &connect().await?,
                cluster_id,
                first.as_deref().unwrap_or_default(),
            )
            .await
        };
        // The first poll lists the whole log.
        let limit = first.as_ref().map_or(Duration::MAX, |_| POLL_TIMEOUT);
        let writes = timeout(limit, poll).await.ok().and_then(Result::ok);
        // A directory that is not mounted looks empty.
        match writes.filter(|writes| !writes.is_empty()) {
            Some(writes) if *first.get_or_insert_with(|| writes.clone()) != writes => {
                return report(Liveness::Alive);
            }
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

/// Covers every incarnation, because the latest may be an abandoned in-place restore.
async fn poll(bucket: &Bucket, cluster_id: &str, before: &[Writes]) -> Result<Vec<Writes>, Error> {
    let mut all = Vec::new();
    for archive in incarnations(bucket, cluster_id).await? {
        let incarnation = archive.lineage.incarnation;
        let before = before.iter().find(|it| it.incarnation == incarnation);
        let known = before.and_then(|it| it.last_segment.as_ref());
        let (log, mut last_segment) = (archive.log(), known.cloned());
        let listed = bucket.each(&log, known, usize::MAX, |object| {
            last_segment = last_segment.take().max(Some(object.path));
        });
        listed.await?;
        let heartbeat = markers::get(bucket, &archive.heartbeat()).await?;
        all.push(Writes {
            incarnation,
            last_segment,
            heartbeat,
        });
    }
    Ok(all)
}
