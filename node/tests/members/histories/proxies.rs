//! Puts proxies between the members of a test cluster, so that they can be partitioned.

use load::proxies::Proxies;
use member::config::Ports;

use crate::harness::Cluster;

pub const PROXY_PORT: u16 = 7404;

pub async fn start(cluster: &Cluster) -> Proxies {
    let mut proxies = Proxies::default();
    for (index, member) in cluster.members.iter().enumerate() {
        let at = |port: u16| (member.address, port).into();
        proxies.set_process(index, member.child.id());
        let added = proxies.add(index, at(PROXY_PORT), at(Ports::default().peer));
        added.await.unwrap();
    }
    proxies
}
