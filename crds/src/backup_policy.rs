//! `spec.backup` of a TaskStoreCluster: destination, schedule and retention.

use jiff::SignedDuration;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::destination::Destination;
use crate::duration;
use crate::predecessor::{PREDECESSORS_MAX, WhenRecreated};
use crate::schedule::{Schedule, ScheduleError};

/// The chart's alert allows a nightly backup to be 12 hours late.
const JITTER_MAX: SignedDuration = SignedDuration::from_hours(12);
const KEEP_COUNT_DEFAULT: i32 = 14;

/// Destination, schedule and retention of a cluster's backups.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupPolicy {
    /// Object storage for this cluster's backups, which get their own directory in it. A member checks access before
    /// the first backup, and the BackupReady condition reports what is missing.
    pub destination: Destination,

    /// Backup schedule in cron format: minute, hour, day of month, month, day of week. The first backup starts
    /// immediately. Runs missed during an outage are coalesced into one, and no run starts while another backup is in
    /// progress. Defaults to `0 3 * * *`. Mutable.
    #[serde(default = "default_schedule")]
    #[schemars(length(min = 1, max = 128))]
    pub schedule: String,

    /// IANA time zone of the schedule, such as `Europe/Berlin`. A local time that daylight saving skips runs right
    /// after the change, and one that it repeats runs once, as in task schedules. Defaults to UTC. Mutable.
    #[serde(default = "default_time_zone")]
    #[schemars(length(min = 1, max = 64))]
    pub time_zone: String,

    /// Spreads the load of many stores. Each scheduled backup is delayed by a fixed part of this duration, which depends
    /// on the cluster's namespace and name, but never until the next run. Backup names keep the scheduled time. It also
    /// shortens `drillEvery` by up to 10%. At most 12h, such as `30m` or `2h`. Defaults to none. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 16))]
    pub jitter: Option<String>,

    /// Suspends scheduled backups. On-demand backups and log shipping continue, and the bucket keeps the log since the
    /// oldest backup. On resume, one run catches up on the missed ones. Defaults to false. Mutable.
    #[serde(default)]
    pub suspend: bool,

    /// Retention policy. Expired backups are deleted after the next backup. These are always kept: the newest backup,
    /// the last one verified by a restore test, any that a restore is reading, and one at which log shipping restarted
    /// while an older backup exists. Defaults to the newest 14.
    #[serde(default)]
    pub keep: Keep,

    /// Ships committed log entries to the bucket every few seconds. This cuts the recovery point objective (RPO) to
    /// seconds and enables point-in-time restore back to the oldest backup. Defaults to true. Mutable.
    #[serde(default = "default_log_shipping")]
    pub log_shipping: bool,

    /// Allows a standby that follows this bucket to seal this store and take over. Requires `logShipping`, and locks
    /// `destination.url`. After a restart or a leader outage, the store then serves only once it has reached the
    /// bucket. Defaults to false. Mutable.
    #[serde(default)]
    pub allow_takeover: bool,

    /// What a new cluster does if the bucket has a predecessor: a store with the same name and namespace. Wait is
    /// Stalled until you choose. Restore recovers the predecessor's data once it has written nothing for two minutes,
    /// and requires `logShipping`. With either, a cluster starts only once it has searched the bucket. StartEmpty only
    /// sets the BackupConflict condition. Defaults to Wait. Mutable.
    #[serde(default)]
    pub when_recreated: WhenRecreated,

    /// Turns encryption off if `destination` has no `encryptionKeys`. Otherwise the store keeps the keys that it has
    /// used before, or that it was restored with. Defaults to false. Mutable.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub allow_unencrypted: bool,

    /// Cluster IDs of stores that do not count as predecessors, at most 64. Optional. Mutable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = PREDECESSORS_MAX), inner(length(min = 1, max = 63)))]
    pub ignore_predecessors: Vec<String>,

    /// Interval between restore tests (drills), from 1m to 8760h. A test restores the newest backup and the log after
    /// it in a temporary pod with the members' resources, and sets the BackupVerified condition. The pod needs up to
    /// `storage.size` of disk space on its node. The first test runs after the first backup. Defaults to 24h. Mutable.
    #[serde(default = "default_drill_every")]
    #[schemars(length(min = 1, max = 16))]
    pub drill_every: String,

    /// Bandwidth limit for writing a backup and reading it back, in bytes per second, at least 64Ki. It also applies to
    /// the base backup of log shipping, but not to the shipped log. A backup should finish before the store writes half
    /// of `storage.logBudget`. Otherwise the log no longer reaches back to it, and another backup is taken at full
    /// speed. Defaults to unlimited. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes_per_second_max: Option<Quantity>,
}

impl BackupPolicy {
    pub fn restores_when_recreated(&self) -> bool {
        self.when_recreated == WhenRecreated::Restore
    }

    pub fn searches_before_start(&self) -> bool {
        self.when_recreated != WhenRecreated::StartEmpty
    }

    pub fn schedule(&self) -> Result<Schedule, ScheduleError> {
        Schedule::parse(&self.schedule, &self.time_zone)
    }

    /// Returns zero if the field is not set, and `None` if it is invalid.
    pub fn jitter(&self) -> Option<SignedDuration> {
        let seconds = self.jitter.as_deref().map_or(Some(0), duration::seconds)?;
        let jitter = SignedDuration::from_secs(i64::try_from(seconds).ok()?);
        (jitter <= JITTER_MAX).then_some(jitter)
    }
}

impl Default for BackupPolicy {
    fn default() -> Self {
        Self {
            destination: Destination::default(),
            schedule: default_schedule(),
            time_zone: default_time_zone(),
            jitter: None,
            suspend: false,
            keep: Keep::default(),
            log_shipping: default_log_shipping(),
            allow_takeover: false,
            when_recreated: WhenRecreated::default(),
            allow_unencrypted: false,
            ignore_predecessors: Vec::new(),
            drill_every: default_drill_every(),
            bytes_per_second_max: None,
        }
    }
}

/// Backup retention. A backup that exceeds either limit is deleted.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Keep {
    /// Number of most recent backups to keep, 1 to 1000. Defaults to 14, or to unlimited if `days` is set. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1000))]
    pub count: Option<i32>,

    /// Maximum age of a backup in days, 1 to 3650. Defaults to unlimited. Mutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 3650))]
    pub days: Option<i32>,
}

impl Keep {
    /// Returns `None` for any number.
    pub fn max_count(&self) -> Option<i32> {
        self.count
            .or(self.days.is_none().then_some(KEEP_COUNT_DEFAULT))
    }
}

fn default_schedule() -> String {
    "0 3 * * *".into()
}

fn default_time_zone() -> String {
    "UTC".into()
}

fn default_drill_every() -> String {
    "24h".into()
}

fn default_log_shipping() -> bool {
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_alone_keeps_any_number_of_backups() {
        let max_count = |json| serde_json::from_str::<Keep>(json).unwrap().max_count();
        assert_eq!(max_count("{}"), Some(14));
        assert_eq!(max_count(r#"{"days": 90}"#), None);
        assert_eq!(max_count(r#"{"days": 90, "count": 3}"#), Some(3));
    }
}
