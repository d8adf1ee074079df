//! Tests that members catch up, and when their leader says so.

use bytes::Bytes;
use cluster::{Network, member_id};
use limits::LOG_BUDGET_BYTES_MIN;
use load::queue::Queue;
use taskstore_api::{Records, v1};

use crate::support::{CLUSTER, Cluster, TASKSTORE, Tmpfs, claim, create};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_learner_is_caught_up_only_once_it_has_the_few_large_entries() {
    let mut cluster = Cluster::serving(1).await;
    let client = cluster.client(&[0]);
    for number in 0..60 {
        let mut request = create(&format!("t{number}"));
        request.task.as_mut().unwrap().payload = vec![number; 1 << 20].into();
        client.create(request).await.unwrap();
    }
    let written = cluster.raft(0).await.last_log_index;
    // A follower may lack the last second of a term, but nothing from before it.
    cluster.kill(0);
    cluster.start(0);
    cluster.until_ready(0).await;

    let learner = cluster.add(member_id(1, 2)).unwrap();
    cluster.start(learner);
    cluster.format(learner).await.unwrap();
    cluster.add_learners(0, &[learner]).await.unwrap();
    let is_caught_up = |peer: &v1::PeerStatus| peer.health() == v1::PeerHealth::CaughtUp;
    cluster
        .until_raft(0, |raft| raft.peers.iter().any(is_caught_up))
        .await;
    let received = cluster.raft(learner).await.last_log_index;
    assert!(
        received >= written,
        "it has {received} of {written} entries"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn creates_are_throttled_for_a_learner_whose_link_is_slower_than_the_writes() {
    let mut cluster = Cluster::with_small_logs(TASKSTORE, 1).await;
    let queue = Queue {
        client: cluster.client(&[0]),
        namespace: "ns".into(),
        name: "q".into(),
    };
    let task = v1::NewTask {
        payload: vec![1; 24 << 10].into(),
        ..Default::default()
    };
    for _ in 0..32 {
        queue.create(vec![task.clone()]).await.unwrap();
    }
    cluster.network = Network::Proxied;
    let learner = cluster.add(member_id(1, 2)).unwrap();
    cluster.link(learner).limit(Some(256 << 10));
    cluster.format(learner).await.unwrap();
    cluster.add_learners(0, &[learner]).await.unwrap();

    // The whole backlog turns over during each snapshot, so no round is shorter than the last.
    let load = async {
        loop {
            queue.create(vec![task.clone()]).await.unwrap();
            let oldest = queue
                .claim(v1::ClaimRequest {
                    max_tasks: 1,
                    ..claim(0)
                })
                .await
                .unwrap();
            queue.complete(oldest, |_| Bytes::new()).await.unwrap();
        }
    };
    let caught_up = async {
        let is_throttling = async || {
            cluster
                .probe(0, "/metrics")
                .await
                .unwrap()
                .contains("state=\"throttling\"} 1")
        };
        let id = cluster.members[learner].id;
        let names_learner =
            |raft: &v1::RaftStatus| raft.catching_up.iter().map(|it| it.member_id).eq([id]);
        cluster.until_raft(0, names_learner).await;
        cluster.until_true("throttling", is_throttling).await;
        cluster
            .until_raft(0, |raft| raft.peers[0].health() == v1::PeerHealth::CaughtUp)
            .await;
    };
    tokio::select! {
        () = load => {}
        () = caught_up => {}
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_returning_member_is_sent_neither_its_own_payloads_nor_those_of_finished_tasks() {
    const MIB: u64 = 1 << 20;
    let mut cluster = Cluster::without_members(CLUSTER);
    cluster.arguments = vec![format!("--log-budget-bytes={}", 128 * MIB)];
    cluster.add_founders(3).unwrap();
    cluster.bootstrap().await.unwrap();
    let (leader, follower) = (cluster.leader().await, cluster.follower().await.unwrap());
    let queue = |name: &str| Queue {
        client: cluster.client(&[leader]),
        namespace: "ns".into(),
        name: name.into(),
    };
    let (waiting, busy) = (queue("waiting"), queue("q"));
    let task = v1::NewTask {
        payload: vec![1; MIB as usize].into(),
        ..Default::default()
    };
    let churn = async |tasks| {
        for _ in 0..tasks {
            busy.create(vec![task.clone()]).await.unwrap();
            let claimed = busy.claim(claim(0)).await.unwrap();
            busy.complete(claimed, |_| Bytes::new()).await.unwrap();
        }
    };
    // Less than makes a checkpoint due, here and below.
    for _ in 0..20 {
        waiting.create(vec![task.clone()]).await.unwrap();
    }
    let written = cluster.raft(leader).await.last_log_index;
    cluster
        .until_raft(follower, |raft| raft.applied_index >= written)
        .await;
    cluster.kill(follower);
    churn(128).await;
    cluster.snapshot(leader).await.unwrap();
    churn(20).await;

    let written = cluster.raft(leader).await.last_log_index;
    cluster.start(follower);
    cluster
        .until_raft(follower, |raft| raft.applied_index >= written)
        .await;
    let log = cluster.log(leader);
    let sent = log.lines().find(|it| it.contains("sending a snapshot"));
    let (_, bytes) = sent
        .expect("the log is purged")
        .split_once("bytes")
        .unwrap();
    let number = |text: &str| {
        let mut numbers = text.split(|c: char| !c.is_ascii_digit());
        numbers.find_map(|it| it.parse::<u64>().ok()).unwrap()
    };
    assert!(number(bytes) < MIB, "{sent:?}");
    let installed = log.lines().find(|it| it.contains("has installed"));
    let (_, index) = installed.unwrap().split_once("index").unwrap();
    assert!(number(index) >= written, "{installed:?}, not {written}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn the_log_grows_with_the_state_and_keeps_its_size_after_a_restart() {
    let mut cluster = Cluster::without_members(CLUSTER);
    cluster.add(member_id(1, 1)).unwrap();
    cluster.kill(0);
    // A log grows only while a sixth of its volume stays free.
    let volume = Tmpfs::mount(&cluster.data_dir(0), 4 << 30);
    cluster.start_within(0, &mut volume.enter());
    cluster.bootstrap().await.unwrap();
    let records = Records::new(cluster.client(&[0]), "ns");
    let value = "x".repeat(1_000_000);
    for number in 0..48 {
        records.put(&number.to_string(), &value).await.unwrap();
    }
    let doubled = format!("taskstore_log_bytes {}\n", 2 * LOG_BUDGET_BYTES_MIN);
    for _ in 0..2 {
        let has_grown = async || {
            cluster
                .probe(0, "/metrics")
                .await
                .unwrap()
                .contains(&doubled)
        };
        cluster.until_true("the log has grown", has_grown).await;
        cluster.start_within(0, &mut volume.enter());
        cluster.until_ready(0).await;
    }
}
