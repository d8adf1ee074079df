//! Tests that a standby takes over from a running store of the baseline, without losing a write.

use taskstore_api::v1::Promotion;

use super::baseline;
use crate::support::{Cluster, create, get, new_bucket};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_BASELINE names"]
async fn a_store_of_the_baseline_switches_over_to_a_standby() {
    let bucket = new_bucket();
    let mut primary = Cluster::blank(1);
    primary.start_binary(0, &baseline());
    primary.bootstrap().await.unwrap();
    let ids = ["in-backup", "in-log"];
    for id in ids {
        primary.client(&[0]).create(create(id)).await.unwrap();
        primary.allow_takeover(bucket.destination()).await;
    }

    let mut standby = Cluster::standby("new", &bucket, &[]);
    standby.until_following().await;
    assert!(standby.take_over(Promotion::Switchover).await.lossless);
    primary.until_sealed(0).await;
    for id in ids {
        standby.client(&[0]).get(get(id)).await.unwrap();
    }
}
