//! How far a store has written to a bucket. Unlike modification times, this is the same in a copy of the bucket. Reading
//! it needs no key, and takes no longer for an old log.

use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::error::Error;
use crate::heartbeat;
use crate::list::{complete, incarnations};
use crate::log::ship::each_segment;

/// More than one, because the latest may be an abandoned in-place restore.
const INCARNATIONS_MAX: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tip {
    pub incarnation: u16,
    /// The bucket has had the log up to at least this entry.
    pub index: u64,
    heartbeat: Option<String>,
}

/// Returns the tips of a store's latest incarnations, latest first. `known` is an earlier result, which saves requests.
pub async fn read(bucket: &Bucket, cluster_id: &str, known: &[Tip]) -> Result<Vec<Tip>, Error> {
    let mut tips = Vec::new();
    for archive in incarnations(bucket, cluster_id)
        .await?
        .into_iter()
        .take(INCARNATIONS_MAX)
    {
        let incarnation = archive.lineage.incarnation;
        let before = match known.iter().find(|it| it.incarnation == incarnation) {
            Some(known) => known.index,
            None => complete(&archive)
                .await?
                .last()
                .map_or(0, |it| it.log_id.index),
        };
        let heartbeat = heartbeat::read(&archive).await?;
        let mut index = before.max(heartbeat.as_ref().map_or(0, |it| it.shipped));
        each_segment(&archive, index, |first_index, _| {
            index = index.max(first_index)
        })
        .await?;
        tips.push(Tip {
            incarnation,
            index,
            heartbeat: heartbeat.map(|it| it.id),
        });
    }
    Ok(tips)
}

/// Whether the store has written since. Objects that have expired meanwhile do not count.
pub fn has_moved(before: &[Tip], now: &[Tip]) -> bool {
    let oldest = before
        .get(INCARNATIONS_MAX - 1)
        .map_or(0, |it| it.incarnation);
    now.iter()
        .filter(|now| now.incarnation >= oldest)
        .any(|now| {
            let before = before.iter().find(|it| it.incarnation == now.incarnation);
            now.index > before.map_or(0, |it| it.index)
                || now.heartbeat.is_some() && before.is_none_or(|it| it.heartbeat != now.heartbeat)
        })
}
