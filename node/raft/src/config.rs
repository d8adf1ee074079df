//! openraft's settings. Several of its defaults silently break guarantees of the store, so every setting here is
//! required.

use std::sync::Arc;

use openraft::{Config, ConfigError, SnapshotPolicy};

/// How many apply batches may be queued before the engine blocks on the state machine.
const APPLIES_WAITING_MAX: u64 = 65_536;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timings {
    pub heartbeat_ms: u64,
    pub election_ms_min: u64,
    pub election_ms_max: u64,
}

impl Default for Timings {
    fn default() -> Timings {
        Timings {
            heartbeat_ms: 100,
            election_ms_min: 400,
            election_ms_max: 700,
        }
    }
}

pub fn openraft(cluster_id: &str, timings: Timings) -> Result<Arc<Config>, ConfigError> {
    let config = Config {
        cluster_name: cluster_id.to_owned(),
        heartbeat_interval: timings.heartbeat_ms,
        election_timeout_min: timings.election_ms_min,
        election_timeout_max: timings.election_ms_max,
        // By default a restarted leader campaigns at once, even if it is fenced or has a long log to replay.
        enable_leader_restore: Some(false),
        // A partitioned member must not depose a healthy leader when it rejoins.
        enable_pre_vote: Some(true),
        // A follower whose log shrank has lost its disk, and the leader must not continue replicating to it.
        allow_log_reversion: Some(false),
        // The store decides when to snapshot and purge, because a snapshot is only usable once its file is verified.
        snapshot_policy: SnapshotPolicy::Never,
        max_in_snapshot_log_to_keep: u64::MAX,
        // The log reader limits a batch by its bytes. This only limits the number of entries.
        max_payload_entries: 1_024,
        // A deep queue lets a member with a slow or full disk keep voting and appending.
        state_machine_channel_size: Some(APPLIES_WAITING_MAX),
        ..Config::default()
    };
    config.validate().map(Arc::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_required_settings_are_set() {
        let config = openraft("c", Timings::default()).unwrap();
        assert_eq!(config.enable_leader_restore, Some(false));
        assert_eq!(config.enable_pre_vote, Some(true));
        assert_ne!(config.allow_log_reversion, Some(true));
        assert_eq!(config.snapshot_policy, SnapshotPolicy::Never);
        assert_eq!(config.max_in_snapshot_log_to_keep, u64::MAX);
        assert_eq!(config.state_machine_channel_size, Some(65_536));
        let times = (
            config.heartbeat_interval,
            config.election_timeout_min,
            config.election_timeout_max,
        );
        assert_eq!(times, (100, 400, 700));
    }

    #[test]
    fn invalid_timings_are_rejected() {
        let slow_heart = Timings {
            heartbeat_ms: 500,
            ..Timings::default()
        };
        assert!(openraft("c", slow_heart).is_err());
    }
}
