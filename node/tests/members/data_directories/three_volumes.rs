//! Tests that the volumes of a stopped three-member store open as one store.
//!
//! Commit b3aae4e5 wrote the archive, at level 9. The first member led, and wrote the usual `content`. Then the third
//! member was killed, the tasks `late-0` to `late-9` were created, and the other two members were killed.

use std::net::{Ipv4Addr, TcpListener};

use cluster::{POLL_INTERVAL, member_id};
use state::model::Level;

use super::{archive, content};
use crate::support::{Cluster, Hashes, create, get};

/// The members' addresses are part of their stored membership. No other test uses these.
const ADDRESSES: [Ipv4Addr; 3] = [
    Ipv4Addr::new(127, 127, 9, 1),
    Ipv4Addr::new(127, 127, 9, 2),
    Ipv4Addr::new(127, 127, 9, 3),
];
const LOCK_PORT: u16 = 7409;

/// Keeps the other tests on this machine off the addresses, until the result is dropped.
async fn lock_addresses() -> TcpListener {
    loop {
        match TcpListener::bind((ADDRESSES[0], LOCK_PORT)) {
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            bound => return bound.unwrap(),
        }
    }
}

/// The members are not running.
fn unpack() -> Cluster {
    let mut cluster = Cluster::blank(3);
    for (index, address) in ADDRESSES.into_iter().enumerate() {
        cluster.kill(index);
        cluster.members[index].ip = address.into();
    }
    archive::extract("level-9-three-volumes", cluster.dir.path());
    cluster
}

/// Each of these members leads in turn, because a leader serves reads from its own files.
async fn each_has_everything(cluster: &Cluster, members: &[usize]) {
    for &index in members {
        let raft = cluster.until_ready(index).await.raft.unwrap();
        assert_eq!(raft.feature_level, Level::FIRST_SERVED.0);
    }
    for &index in members {
        cluster.make_leader(index).await;
        let client = cluster.client(&[index]);
        content::check(cluster, index, Level(9)).await;
        for number in 0..10 {
            client.get(get(&format!("late-{number}"))).await.unwrap();
        }
        client.create(create(&format!("{index}"))).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn three_volumes_of_level_9_open_as_one_store() {
    let _lock = lock_addresses().await;
    let mut cluster = unpack();
    (0..3).for_each(|index| cluster.start(index));
    each_has_everything(&cluster, &[0, 1, 2]).await;
    Hashes::default().compare_idle(&cluster).await.unwrap();
}

/// Only one of the two has the last writes.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn two_volumes_of_level_9_open_and_the_lost_leader_is_replaced() {
    let _lock = lock_addresses().await;
    let mut cluster = unpack();
    std::fs::remove_dir_all(cluster.data_dir(0)).unwrap();
    (1..3).for_each(|index| cluster.start(index));
    each_has_everything(&cluster, &[1, 2]).await;

    cluster.start_as(0, member_id(1, 4), &[]);
    cluster.format(0).await.unwrap();
    let leader = cluster.leader().await;
    cluster.add_learners(leader, &[0]).await.unwrap();
    let applied = cluster.raft(leader).await.applied_index;
    cluster
        .until_raft(0, |raft| raft.applied_index >= applied)
        .await;
    cluster.set_voters(leader, &[0, 1, 2]).await.unwrap();
    each_has_everything(&cluster, &[0]).await;
    Hashes::default().compare_idle(&cluster).await.unwrap();
}
