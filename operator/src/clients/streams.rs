//! Selects the members to keep status streams to: the leader, which reports on its peers, and any member that it cannot
//! report on. All members are watched during a CA rotation, with rules for ServiceAccounts and with storage
//! autoscaling, because only a member itself knows its CA bundle, the tokens it has seen and its free disk space.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use crds::job::Job;
use crds::names::{self, ADMIN_PORT};
use crds::{MemberId, TaskStoreCluster};

use crate::world::capacity::lowered_limit;
use crate::world::sizes::Resource;
use crate::world::{Observed, Pod, PodPhase, default_access, identity, job, recorded};

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// `ip:port`. A new DNS name would take longer to resolve.
    pub address: String,
    pub server_name: String,
}

/// Returns the members to watch. Without a leader, or before the cluster's identity is recorded, these are
/// all members with an address.
pub fn wanted(observed: &Observed, cluster: &TaskStoreCluster) -> BTreeMap<MemberId, Target> {
    let leader = identity(cluster).and(observed.leader(recorded(cluster)));
    let is_updating =
        |member| matches!(job(cluster), Some(Job::Rollout(step)) if step.member() == member);
    let is_wanted = |pod: &&Pod| {
        leader.is_none_or(|leader| {
            observed.is_rotating()
                // Only a member itself reports keys of tokens that it does not know.
                || default_access::names_service_account(cluster)
                // Or that its disk is filling up.
                || Resource::Storage.size(cluster).max.is_some()
                || leader.id == pod.member
                || !leader.raft.membership.contains(pod.member)
                // A member that the leader does not reach, or that lags, may report the reason itself.
                || !leader.is_alive(pod.member)
                || leader.raft.catching_up.contains_key(&pod.member)
                // Only a member itself reports whether it is fenced, and a member that is not Ready may be.
                || cluster.spec.fenced.contains(&pod.member)
                || observed.was_fenced(pod.member)
                || !pod.ready
                // The member is asked for a snapshot, over the connection of its stream.
                || (is_updating(pod.member) && lowered_limit(cluster, pod).is_some())
        })
    };
    let pods = observed.pods.values().filter(is_wanted);
    let pods = pods.filter(|pod| pod.phase != PodPhase::Ended);
    BTreeMap::from_iter(pods.filter_map(|pod| Some((pod.member, target(pod)?))))
}

/// Returns the members whose states are compared: all of the membership that run.
pub fn compared(observed: &Observed, cluster: &TaskStoreCluster) -> BTreeMap<MemberId, Target> {
    let members = recorded(cluster)
        .membership
        .iter()
        .flat_map(|it| it.members());
    let pods = members.filter_map(|member| observed.pod_of(member));
    let pods = pods.filter(|pod| pod.runs());
    BTreeMap::from_iter(pods.filter_map(|pod| Some((pod.member, target(pod)?))))
}

pub fn target(pod: &Pod) -> Option<Target> {
    let ip: IpAddr = pod.ip.as_ref()?.parse().ok()?;
    Some(Target {
        address: SocketAddr::from((ip, ADMIN_PORT)).to_string(),
        server_name: names::member_tls_name(&pod.cluster_id, pod.member),
    })
}
