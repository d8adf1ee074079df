//! Records how much data a store has held, so that a restore or a standby can be sized before it loads any. A restore
//! replays the log, so it passes through every peak since its backup.
//!
//! The record is only advice: a missing or damaged one counts as empty. A small store never writes one.

use serde::{Deserialize, Serialize};
use taskstore_proto::v1::DataUsage;

use crate::error::Error;
use crate::layout::Archive;
use limits::scaled;

const SAMPLES_MAX: usize = 256;
const OBJECT_BYTES_MAX: u64 = 64 << 10;
/// Smaller changes are not worth a write.
const CHANGE_BYTES_MIN: u64 = scaled(scaled(8 << 20)) as u64;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UsageHistory {
    /// Oldest first.
    samples: Vec<Sample>,
}

/// The usage from a log index until the next sample.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Sample {
    index: u64,
    memory_bytes: u64,
    storage_bytes: u64,
    history_bytes: u64,
}

impl Sample {
    fn sizes(self) -> [u64; 3] {
        [self.memory_bytes, self.storage_bytes, self.history_bytes]
    }

    /// Covers this sample and the next.
    fn merge(self, next: Sample) -> Sample {
        // History takes the place of tasks as they finish, so the two peaks do not add up.
        let data_bytes = |it: Sample| it.memory_bytes.saturating_add(it.history_bytes);
        let memory_bytes = self.memory_bytes.max(next.memory_bytes);
        Sample {
            index: self.index,
            memory_bytes,
            storage_bytes: self.storage_bytes.max(next.storage_bytes),
            history_bytes: data_bytes(self).max(data_bytes(next)) - memory_bytes,
        }
    }
}

impl UsageHistory {
    pub async fn read(archive: &Archive) -> Result<UsageHistory, Error> {
        let content = match archive
            .bucket
            .find(&archive.usage(), OBJECT_BYTES_MAX)
            .await
        {
            Err(Error::Damaged { .. }) => None,
            content => content?,
        };
        let parsed = content.and_then(|content| serde_json::from_slice(&content).ok());
        Ok(parsed.unwrap_or_default())
    }

    pub async fn write(&self, archive: &Archive) -> Result<(), Error> {
        let json = serde_json::to_vec(self).expect("samples are valid JSON");
        archive.bucket.put(&archive.usage(), json.into()).await
    }

    /// Adds a sample if some size has risen by an eighth or fallen by half. Returns whether it did.
    pub fn add(&mut self, index: u64, usage: DataUsage) -> bool {
        let last = self.samples.last().copied().unwrap_or_default();
        let sample = Sample {
            index,
            memory_bytes: usage.memory_bytes,
            storage_bytes: usage.storage_bytes,
            history_bytes: usage.history_bytes,
        };
        let has_changed = |(before, now): (u64, u64)| {
            now.saturating_sub(before) > before / 8 + CHANGE_BYTES_MIN
                || now + CHANGE_BYTES_MIN < before / 2
        };
        // A member that lags must not end a peak that another has recorded.
        if index <= last.index
            || !last
                .sizes()
                .into_iter()
                .zip(sample.sizes())
                .any(has_changed)
        {
            return false;
        }
        self.samples.push(sample);
        if self.samples.len() > SAMPLES_MAX {
            let second = self.samples.remove(1);
            self.samples[0] = self.samples[0].merge(second);
        }
        true
    }

    /// Returns the highest usage from a log index on.
    pub fn peak_since(&self, index: u64) -> Option<DataUsage> {
        let first = self.samples.iter().rposition(|it| it.index <= index);
        let since = self.samples[first.unwrap_or(0)..].iter().copied();
        since.reduce(Sample::merge).map(|peak| DataUsage {
            memory_bytes: peak.memory_bytes,
            storage_bytes: peak.storage_bytes,
            history_bytes: peak.history_bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(memory_mib: u64, history_mib: u64) -> DataUsage {
        DataUsage {
            memory_bytes: memory_mib << 20,
            storage_bytes: memory_mib << 21,
            history_bytes: history_mib << 20,
        }
    }

    #[test]
    fn a_restore_must_fit_every_peak_after_its_backup() {
        let mut history = UsageHistory::default();
        assert!(!history.add(5, usage(3, 2)));
        assert_eq!(history.peak_since(0), None);
        for (index, now, is_added) in [
            (10, usage(100, 0), true),
            (20, usage(110, 0), false),
            (30, usage(400, 0), true),
            (25, usage(0, 0), false),
            (40, usage(20, 430), true),
            (50, usage(20, 0), true),
        ] {
            assert_eq!(history.add(index, now), is_added, "at {index}");
        }
        let peaks = [1, 39, 40, 99].map(|index| history.peak_since(index).unwrap());
        assert_eq!(
            peaks,
            [usage(400, 50), usage(400, 50), usage(20, 430), usage(20, 0)]
        );
    }

    #[test]
    fn a_long_history_keeps_its_peak_and_fits_its_object() {
        let mut history = UsageHistory::default();
        history.add(1, usage(1 << 20, 0));
        for index in 2..1_000 {
            assert!(history.add(
                u64::MAX / 2 + index,
                usage(30_000 + index % 2 * 90_000, 9_000)
            ));
        }
        assert_eq!(history.peak_since(1), Some(usage(1 << 20, 0)));
        assert!((serde_json::to_vec(&history).unwrap().len() as u64) < OBJECT_BYTES_MAX);
    }
}
