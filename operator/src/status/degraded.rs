//! Computes the Degraded condition, which reports the most severe problem.

use crds::status::{Health, MemberStatus, Role, TaskStoreClusterStatus};
use crds::{MemberId, Reason};

use super::view::{View, asleep, not_initialized};
use crate::plan::reports::{Said, no, yes};
use crate::plan::{Waiting, spread_paused_until};
use crate::world::{Trouble, clock, list, short};

pub fn degraded(view: &View<'_>, status: &TaskStoreClusterStatus) -> Said {
    let (observed, plan) = (view.observed, view.plan);
    let those = |is: &dyn Fn(&MemberStatus) -> bool| {
        let voters = voters(status).filter(|member| is(member));
        let voters: Vec<MemberId> = voters.map(|member| member.id).collect();
        (!voters.is_empty()).then_some(voters)
    };
    if let Some(told) = plan
        .waiting
        .iter()
        .map(Waiting::told)
        .find(|it| it.degrades)
    {
        return told.said;
    }
    if let Some(damaged) = those(&|member| member.health == Health::Damaged) {
        let report = observed.report_of(damaged[0]);
        let what = report.map_or(String::new(), |report| report.damage.clone());
        return Waiting::Damaged(damaged[0], what).told().said;
    }
    if let Some(going) = those(&|member| observed.is_volume_going(member.id)) {
        return Waiting::VolumesGoing(going).told().said;
    }
    if !view.is_initialized() {
        return not_initialized();
    }
    if view.is_asleep() {
        return asleep();
    }
    if let Some(words) = drain(view, status) {
        return yes(Reason::DrainWaiting, words);
    }
    for pod in voters(status).filter_map(|member| observed.pod_of(member.id)) {
        if let Some(Trouble::Unschedulable(words)) = &pod.trouble {
            let words = format!("{} cannot be scheduled: {words}", short(pod.member));
            return yes(Reason::MemberUnschedulable, words);
        }
    }
    let missing = plan.progress.recovery.as_ref().map(|offer| &offer.missing);
    if let Some(missing) = missing.filter(|missing| !missing.is_empty()) {
        let words = format!("members are unreachable: {}", list(missing));
        return yes(Reason::MemberDown, words);
    }
    let is_alive = |id: MemberId| view.leader.is_none_or(|leader| leader.is_alive(id));
    let is_down =
        |member: &MemberStatus| !is_alive(member.id) || observed.pod_of(member.id).is_none();
    if let Some(down) = those(&is_down) {
        let words = format!("voters are unreachable: {}", list(&down));
        return yes(Reason::MemberDown, words);
    }
    let is_full = |member: &&MemberId| {
        let report = observed.report_of(**member);
        report.is_some_and(|report| report.is_disk_high_water)
    };
    if let Some(member) = observed.members.keys().find(is_full) {
        let member = short(*member);
        let words = format!("the disk of {member} is nearly full; creates are rejected");
        return yes(Reason::DiskHighWater, words);
    }
    if let Some(fenced) = those(&|member| observed.was_fenced(member.id)) {
        let members = list(&fenced);
        let words = format!(
            "fenced by spec.fenced, so not serving clients or eligible as leader: {members}"
        );
        return yes(Reason::MemberFenced, words);
    }
    if let Some(lagging) = those(&|member| member.health == Health::Lagging) {
        let words = format!("voters are lagging: {}", list(&lagging));
        return yes(Reason::MemberLagging, words);
    }
    if let Some(words) = shared_node(status) {
        let words = format!("{words}; {}", outlook(view));
        return yes(Reason::VotersShareNode, words);
    }
    if status.replicas == 1 {
        let words = "a single replica is not highly available and has no PodDisruptionBudget";
        return yes(Reason::SingleReplica, words);
    }
    no(Reason::AllMembersHealthy, "all voters are healthy")
}

fn voters(status: &TaskStoreClusterStatus) -> impl Iterator<Item = &MemberStatus> + Clone {
    let members = status.members.iter();
    members.filter(|member| member.role == Role::Voter)
}

/// Detects a blocked drain: an evicted voter is pinned to the node by its volume, and another voter on that node cannot
/// be evicted until the first is back.
fn drain(view: &View<'_>, status: &TaskStoreClusterStatus) -> Option<String> {
    let observed = view.observed;
    let waiting = voters(status).find(|member| observed.is_without_node(member.id))?;
    let node = waiting.node.as_ref()?;
    let mut others = voters(status).filter(|member| member.id != waiting.id);
    let there = others.find(|member| observed.node_of(member.id) == Some(node))?;
    Some(format!(
        "{} was evicted from node {node}, where its volume is; eviction of {} from the same node is blocked until it \
         is back",
        short(waiting.id),
        short(there.id)
    ))
}

fn shared_node(status: &TaskStoreClusterStatus) -> Option<String> {
    let mut voters = voters(status);
    while let Some(one) = voters.next() {
        let other = voters.clone().find(|other| other.node == one.node);
        if let (Some(node), Some(other)) = (&one.node, other) {
            let (one, other) = (short(one.id), short(other.id));
            return Some(format!("{one} and {other} run on node {node}"));
        }
    }
    None
}

/// Describes what happens next to voters that share a node.
fn outlook(view: &View<'_>) -> String {
    let paused_until = spread_paused_until(&view.plan.progress);
    let paused_until = paused_until.filter(|until| *until > view.now);
    match (&view.observed.free_node, paused_until) {
        (None, _) => "no other eligible node is known".to_owned(),
        (Some(_), Some(until)) => {
            let at = clock(until);
            format!("the last attempt to move one found no better node; retrying at {at}")
        }
        (Some(_), None) => {
            "one of them will be replaced by a new member on another node".to_owned()
        }
    }
}
