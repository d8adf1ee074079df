//! Tests that a log is replayed by the rules of the feature level at which it was written.
//!
//! Commit b3aae4e5 wrote the archive, at level 9. Its only member got these requests, and was killed without a
//! snapshot:
//!
//! 1. A workflow's step in the queue `mail` was dead-lettered.
//! 2. The queue's dead letters were cancelled by filter. Level 9 leaves the step as it is, and level 10 cancels it.
//! 3. The queue's dead letters were retried, so the step was available again.
//! 4. The tasks `t0` to `t199` were created.
//! 5. The step and `t0` to `t98` were claimed and completed, one by one.
//!
//! A claim's log entry names no task. So by the rules of level 10, each claim would take the task after the one that
//! its worker got, and each complete would be rejected.

use taskstore_api::v1;

use super::archive;
use crate::support::{get, stats};

#[tokio::test(flavor = "multi_thread")]
async fn a_log_of_level_9_keeps_its_acknowledged_completes() {
    let mut cluster = archive::volume("level-9-completes");
    cluster.start(0);
    cluster.until_ready(0).await;

    // Completed tasks expire, so they can only be counted.
    let client = cluster.client(&[0]);
    let stats = stats(&client).await;
    assert_eq!(
        (stats.completed_total, stats.running, stats.available),
        (100, 0, 101)
    );
    for number in 99..200 {
        let task = client.get(get(&format!("t{number}"))).await.unwrap();
        assert_eq!(task.state(), v1::TaskState::Available, "{task:?}");
    }
}
