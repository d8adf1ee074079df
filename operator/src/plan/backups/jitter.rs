//! Spreads the scheduled backups and restore tests of many stores (`spec.backup.jitter`). A store's offset comes from
//! its namespace and name, so every operator process computes the same times.

use crds::TaskStoreCluster;
use crds::schedule::Schedule;
use jiff::{SignedDuration, Timestamp};

use crate::world::{cluster_name, namespace};

#[derive(Clone, Copy, Debug)]
pub struct Jitter {
    max: SignedDuration,
    /// This store's place in any window, from 0 to just below 1.
    fraction: f64,
}

impl Jitter {
    /// Returns `None` if the field is invalid.
    pub fn of(cluster: &TaskStoreCluster) -> Option<Self> {
        let max = cluster.spec.backup.as_ref()?.jitter()?;
        let name = format!("{}/{}", namespace(cluster), cluster_name(cluster));
        let [high, low, ..] = *blake3::hash(name.as_bytes()).as_bytes();
        let fraction = f64::from(u16::from_be_bytes([high, low])) / 65_536.0;
        Some(Self { max, fraction })
    }

    /// Returns when a scheduled run starts. That is always before the next run's scheduled time, so no change of the
    /// jitter skips a run.
    pub fn start(self, schedule: &Schedule, run: Timestamp) -> Timestamp {
        let period = schedule.next_after(run);
        let period = period.map_or(self.max, |next| next.duration_since(run));
        run + self.part_of(self.max.min(period))
    }

    /// Shortens an interval by up to a tenth, so that stores that were created together drift apart.
    pub fn shorten(self, interval: SignedDuration) -> SignedDuration {
        match self.max.is_zero() {
            true => interval,
            false => interval - self.part_of(interval / 10),
        }
    }

    fn part_of(self, window: SignedDuration) -> SignedDuration {
        SignedDuration::from_secs(window.mul_f64(self.fraction).as_secs())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use serde_json::json;

    fn jitter(namespace: &str, name: &str) -> Jitter {
        let backup = json!({"destination": {"url": "s3://bucket"}, "jitter": "2h"});
        let mut cluster = fixtures::cluster(json!({ "backup": backup }));
        cluster.metadata.namespace = Some(namespace.into());
        cluster.metadata.name = Some(name.into());
        Jitter::of(&cluster).unwrap()
    }

    #[test]
    fn stores_spread_evenly_over_the_jitter_or_a_shorter_period() {
        let run = Timestamp::UNIX_EPOCH;
        for (fields, window_seconds) in [("0 0 * * *", 7_200), ("*/10 * * * *", 600)] {
            let schedule = Schedule::parse(fields, "UTC").unwrap();
            let mut tenths = [0; 10];
            for store in 0..1_000 {
                let (namespace, name) = (store / 10, store % 10);
                let jitter = jitter(&format!("team-{namespace}"), &format!("store-{name}"));
                let delay = jitter.start(&schedule, run).as_second();
                tenths[usize::try_from(delay * 10 / window_seconds).unwrap()] += 1;
            }
            let is_even = tenths.iter().all(|stores| (70..130).contains(stores));
            assert!(is_even, "{fields}: {tenths:?}");
        }
    }
}
