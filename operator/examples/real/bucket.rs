//! What simulated members report about their backups, shipped log and restore tests. All succeed, and nothing is stored.

use std::time::Duration;

use crds::MemberId;
use jiff::Timestamp;
use operator::resources::restore_test::CONTAINER;
use serde_json::{Value, json};
use taskstore_wire::v1;

pub const SHIP_EVERY: Duration = Duration::from_secs(5);
const STATE_HASH: &str = "0123456789abcdef0123456789abcdef";

/// Returns the time, and a log position that grows with it, as in a store that is always written to.
fn now() -> (u64, v1::LogId) {
    let ms = Timestamp::now().as_millisecond().unsigned_abs();
    (ms, v1::LogId { term: 1, index: ms })
}

pub fn completed(name: String, cluster_id: &str, member: MemberId) -> v1::BackupProgress {
    let ((created_at_ms, log_id), checksum) = (now(), STATE_HASH.into());
    v1::BackupProgress {
        phase: v1::BackupPhase::Done.into(),
        facts: Some(v1::BackupFacts {
            r#ref: Some(v1::BackupRef { name, checksum }),
            cluster_id: cluster_id.into(),
            incarnation: member.incarnation().into(),
            log_id: Some(log_id),
            created_at_ms,
            member_id: member.0,
            state_hash: STATE_HASH.into(),
            ..v1::BackupFacts::default()
        }),
        ..v1::BackupProgress::default()
    }
}

pub fn shipped() -> v1::LogShipped {
    let (wall_time_ms, log_id) = now();
    v1::LogShipped {
        shipped_to: Some(log_id),
        wall_time_ms,
        ..v1::LogShipped::default()
    }
}

/// Returns the status of a restore test's pod that has passed.
pub fn passed(cluster_id: &str) -> Value {
    let (ms, log_id) = now();
    let report = json!({"drilled": {"restorable": {
        "lineage": {"cluster_id": cluster_id, "incarnation": 1},
        "backup": "newest",
        "log_id": {"term": log_id.term, "index": log_id.index},
        "wall_time_ms": ms,
        "state_hash": STATE_HASH,
        "tasks": 0,
    }}});
    let finished_at = crds::time::whole_seconds(Timestamp::now().as_millisecond());
    let end = json!({"exitCode": 0, "finishedAt": finished_at, "message": report.to_string()});
    json!({
        "phase": "Succeeded",
        "containerStatuses": [{
            "name": CONTAINER, "image": "taskstore:1", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"terminated": end},
        }],
    })
}

/// Returns as many state hashes as a member keeps.
pub fn recent_hashes() -> Vec<v1::StateHash> {
    let hash = |index| v1::StateHash {
        index,
        hash: STATE_HASH.into(),
    };
    (1..=16).map(hash).collect()
}
