//! Puts relays between the members of a test cluster, so that they can be partitioned.

use load::relays::Relays;
use member::config::Ports;

use crate::harness::Cluster;

pub const RELAY_PORT: u16 = 7404;

pub async fn start(cluster: &Cluster) -> Relays {
    let mut relays = Relays::default();
    for (index, member) in cluster.members.iter().enumerate() {
        let at = |port: u16| (member.address, port).into();
        relays.set_process(index, member.child.id());
        let added = relays.add(index, at(RELAY_PORT), at(Ports::default().peer));
        added.await.unwrap();
    }
    relays
}
