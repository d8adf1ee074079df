//! Finds the gaps between the chains of the shipped log. It reads only the bucket, because any member may have started a
//! chain. Only a restore test finds a segment that is missing within one.

use std::ops::Range;

use super::ship::{End, each_segment, read, starts_chain};
use crate::error::Error;
use crate::layout::Archive;
use crate::list::complete;
use crate::manifest::Manifest;

/// Times are by the store's clock.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Gaps {
    /// Nothing is known about earlier times, even if an older backup completes later. 0 without a backup.
    pub oldest_backup_ms: u64,
    /// From the end of one chain to the start of the next, oldest first.
    pub spans_ms: Vec<Range<u64>>,
}

/// Returns the gaps before `end`. It lists the log only if a chain starts after the oldest backup.
pub async fn find(archive: &Archive, end: &End) -> Result<Gaps, Error> {
    let mut backups = complete(archive).await?;
    backups.retain(|it| it.log_id.index <= end.last.index);
    let Some((oldest, later)) = backups.split_first() else {
        return Ok(Gaps::default());
    };
    // The first backup of each chain, and the first index of the last segment before it.
    let mut chains: Vec<(&Manifest, Option<u64>)> = Vec::new();
    for backup in later {
        let is_new_chain = end.begins_chain() && end.last.index == backup.log_id.index;
        if is_new_chain || starts_chain(archive, backup.log_id.index + 1).await? {
            chains.push((backup, None));
        }
    }
    if !chains.is_empty() {
        each_segment(archive, 0, |first_index, _| {
            for (backup, before) in &mut chains {
                if first_index <= backup.log_id.index {
                    *before = Some(first_index).max(*before);
                }
            }
        })
        .await?;
    }
    let mut spans_ms = Vec::new();
    for (backup, before) in chains {
        // After a repair, nobody knows how far back the damage goes.
        let from_ms = match before.filter(|_| !backup.name.is_repair()) {
            Some(first_index) => reached_ms(archive, first_index, backup, &backups).await?,
            None => oldest.wall_time_ms,
        };
        spans_ms.push(from_ms.max(oldest.wall_time_ms)..backup.wall_time_ms);
    }
    spans_ms.retain(|span| !span.is_empty());
    Ok(Gaps {
        oldest_backup_ms: oldest.wall_time_ms,
        spans_ms,
    })
}

/// How far this segment takes a restore towards the backup `next`.
async fn reached_ms(
    archive: &Archive,
    first_index: u64,
    next: &Manifest,
    backups: &[Manifest],
) -> Result<u64, Error> {
    match read(archive, first_index).await {
        Ok(segment) if segment.head.last.index >= next.log_id.index => Ok(next.wall_time_ms),
        Ok(segment) => Ok(segment.head.wall_time_ms),
        // Earlier segments may be unreadable too, so only the time of a backup is certain.
        Err(error) if error.is_final_or_forbidden() => {
            let before = backups.iter().rfind(|it| it.log_id.index < first_index);
            Ok(before.map_or(0, |it| it.wall_time_ms))
        }
        Err(error) => Err(error),
    }
}
