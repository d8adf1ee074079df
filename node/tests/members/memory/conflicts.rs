//! Tests blocked transactions on large records, which every member applies, and applies again after a restart.

use overload::conflicts::{blocked_batches, contention, put_large_records};

use super::limited::LIMIT_BYTES;
use super::{restart, run};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn eight_batches_of_blocked_transactions_and_a_restart_after_them() {
    run(LIMIT_BYTES, async |limited, tenant, _| {
        put_large_records(tenant).await;
        blocked_batches(tenant).await;
        // The leader encodes these outcomes for the follower.
        let follower = limited.cluster.follower().await.unwrap();
        blocked_batches(&tenant.connect(&limited.cluster.endpoints(&[follower]))).await;

        for index in 0..3 {
            assert_eq!(limited.cluster.raft(index).await.snapshot_index, 0);
        }
        (0..3).for_each(|index| limited.cluster.kill(index));
        (0..3).for_each(|index| limited.start(index));
        for index in 0..3 {
            limited.cluster.until_ready(index).await;
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify memory runs this as root"]
async fn a_follower_restarts_after_contention_for_a_large_record() {
    run(LIMIT_BYTES, async |limited, tenant, _| {
        put_large_records(tenant).await;
        contention(tenant).await;
        let follower = limited.cluster.follower().await.unwrap();
        assert_eq!(limited.cluster.raft(follower).await.snapshot_index, 0);
        limited.cluster.kill(follower);
        restart(limited, follower).await;
    })
    .await;
}
