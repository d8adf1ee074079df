//! Tests a rolling update of a store that the baseline holds below the first served level.

use std::process::Command;

use state::model::Level;

use crate::support::{Cluster, Hashes, complete_one, create, totals};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "cargo verify upgrade runs this with the binary that TASKSTORE_BASELINE names"]
async fn a_new_member_of_a_held_store_serves_nothing_until_it_leads_and_raises_the_level() {
    let baseline = super::baseline();
    for level in [6, 9] {
        let mut cluster = Cluster::blank(3);
        let hold = [format!("--feature-level={level}")];
        for index in 0..3 {
            let command = &mut Command::new(&baseline);
            (*cluster).start_with(index, command, &hold).unwrap();
        }
        cluster.bootstrap().await.unwrap();
        cluster.make_leader(0).await;
        let (old, new) = (cluster.client(&[0, 1]), cluster.client(&[2]));
        old.create(create("before")).await.unwrap();

        cluster.kill(2);
        cluster.start(2);
        let reason = format!("feature level {level} is too low");
        cluster.until_logged(2, &reason).await;
        let probe = cluster.probe(2, "/ready").await.unwrap_err().to_string();
        assert!(probe.contains(&reason), "{probe}");
        old.create(create("held")).await.unwrap();
        complete_one(&old).await;
        let mut hashes = Hashes::default();
        hashes.compare_idle(&cluster).await.unwrap();
        assert_eq!(cluster.raft(2).await.feature_level, level);

        cluster.make_leader(2).await;
        let raft = cluster.until_ready(2).await.raft.unwrap();
        assert_eq!(raft.feature_level, Level::FIRST_SERVED.0);
        for (client, id) in [(&old, "through-old"), (&new, "through-new")] {
            client.create(create(id)).await.unwrap();
            complete_one(client).await;
        }
        assert_eq!(totals(&new).await, (4, 3));
        hashes.compare_idle(&cluster).await.unwrap();
    }
}
