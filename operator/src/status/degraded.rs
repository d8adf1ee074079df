//! Computes the Degraded condition, which reports the most severe problem.

use crds::status::{Health, MemberStatus, Role, TaskStoreClusterStatus};
use crds::{MemberId, Reason};

use super::view::{View, hibernated, not_initialized};
use crate::plan::reports::{Condition, no, yes};
use crate::plan::{Waiting, spread_paused_until};
use crate::world::{PodProblem, PublishedBy, rfc3339};

pub fn degraded(view: &View<'_>, status: &TaskStoreClusterStatus) -> Condition {
    let (observed, plan) = (view.observed, view.plan);
    let voters_where = |is: &dyn Fn(&MemberStatus) -> bool| {
        let voters = voters(status).filter(|member| is(member));
        let voters: Vec<MemberId> = voters.map(|member| member.id).collect();
        (!voters.is_empty()).then_some(voters)
    };
    if let Some(info) = plan
        .waiting
        .iter()
        .map(|it| it.info(view.names))
        .find(|it| it.degrades)
    {
        return info.condition;
    }
    if let Some(damaged) = voters_where(&|member| member.health == Health::Damaged) {
        let report = observed.report_of(damaged[0]);
        let what = report.map_or(String::new(), |report| report.damage.clone());
        return Waiting::Damaged(damaged[0], what)
            .info(view.names)
            .condition;
    }
    if let Some(terminating) = voters_where(&|member| observed.is_volume_terminating(member.id)) {
        return Waiting::VolumesTerminating(terminating)
            .info(view.names)
            .condition;
    }
    if !view.is_initialized() {
        return not_initialized();
    }
    if view.is_hibernated() {
        return hibernated();
    }
    if let Some(message) = drain(view, status) {
        return yes(Reason::DrainWaiting, message);
    }
    for pod in voters(status).filter_map(|member| observed.pod_of(member.id)) {
        if let Some(problem @ PodProblem::Unschedulable(_)) = &pod.problem {
            let message = format!(
                "{} cannot be scheduled: {}",
                view.names.of(pod.member),
                problem.summary()
            );
            return yes(Reason::MemberUnschedulable, message);
        }
    }
    for pod in voters(status).filter_map(|member| observed.pod_of(member.id)) {
        if let Some(PodProblem::Container(message)) = &pod.problem {
            let message = format!("{} is not running: {message}", view.names.of(pod.member));
            return yes(Reason::MemberDown, message);
        }
    }
    if let Some(stalled) = voters_where(&|member| member.disk_stalled) {
        let message = format!("voters have a stalled disk: {}", view.names.list(&stalled));
        return yes(Reason::DiskStalled, message);
    }
    let missing = plan.progress.recovery.as_ref().map(|offer| &offer.missing);
    if let Some(missing) = missing.filter(|missing| !missing.is_empty()) {
        let message = format!("members are unreachable: {}", view.names.list(missing));
        return yes(Reason::MemberDown, message);
    }
    let is_alive = |id: MemberId| view.leader.is_none_or(|leader| leader.is_alive(id));
    let is_down =
        |member: &MemberStatus| !is_alive(member.id) || observed.pod_of(member.id).is_none();
    if let Some(down) = voters_where(&is_down) {
        let message = format!("voters are unreachable: {}", view.names.list(&down));
        return yes(Reason::MemberDown, message);
    }
    let is_full = |member: &&MemberId| {
        let report = observed.report_of(**member);
        report.is_some_and(|report| report.is_disk_high_water)
    };
    if let Some(member) = observed.members.keys().find(is_full) {
        let member = view.names.of(*member);
        let message = format!("the disk of {member} is nearly full; creates are rejected");
        return yes(Reason::DiskHighWater, message);
    }
    if let Some(fenced) = voters_where(&|member| observed.was_fenced(member.id)) {
        let members = view.names.list(&fenced);
        let message = format!(
            "fenced by spec.fenced, so not serving clients or eligible as leader: {members}"
        );
        return yes(Reason::MemberFenced, message);
    }
    if let Some(lagging) = voters_where(&|member| member.health == Health::Lagging) {
        let message = format!("voters are lagging: {}", view.names.list(&lagging));
        return yes(Reason::MemberLagging, message);
    }
    let app_problems = voters(status).filter_map(|member| {
        let problem = observed.pod_of(member.id)?.app_problem()?;
        let member = view.names.of(member.id);
        Some(match observed.unready_published_by {
            PublishedBy::Nobody => format!("the Service sends no clients to {member}: {problem}"),
            _ => format!("the app of {member} is not Ready: {problem}"),
        })
    });
    let app_problems = Vec::from_iter(app_problems);
    if !app_problems.is_empty() {
        return yes(Reason::AppNotReady, app_problems.join("; "));
    }
    if let Some(message) = shared_node(status) {
        let message = format!("{message}; {}", rebalance_note(view));
        return yes(Reason::VotersShareNode, message);
    }
    let wanted = view.cluster.spec.voters();
    if status.replicas == 1 && wanted > 1 {
        let message = format!(
            "only 1 of {wanted} members votes so far, so the store is not highly available yet"
        );
        return yes(Reason::SingleReplica, message);
    }
    if status.replicas == 1 {
        let message = "a single replica is not highly available and has no PodDisruptionBudget";
        return yes(Reason::SingleReplica, message);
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
    let waiting = voters(status).find(|member| observed.is_unschedulable(member.id))?;
    let node = waiting.node.as_ref()?;
    // Without permission to watch nodes, only the scheduler's message shows a cordon.
    let problem = observed.pod_of(waiting.id)?.problem.as_ref()?;
    if !observed.draining_nodes.contains(node) && !problem.message().contains("were unschedulable")
    {
        return None;
    }
    let mut others = voters(status).filter(|member| member.id != waiting.id);
    let there = others.find(|member| observed.node_of(member.id) == Some(node))?;
    Some(format!(
        "{} was evicted from node {node}, where its volume is; eviction of {} from the same node is blocked until it \
         is back",
        waiting.pod, there.pod
    ))
}

fn shared_node(status: &TaskStoreClusterStatus) -> Option<String> {
    let mut voters = voters(status);
    while let Some(one) = voters.next() {
        let other = voters.clone().find(|other| other.node == one.node);
        if let (Some(node), Some(other)) = (&one.node, other) {
            let (one, other) = (&one.pod, &other.pod);
            return Some(format!("{one} and {other} run on node {node}"));
        }
    }
    None
}

fn rebalance_note(view: &View<'_>) -> String {
    if view.observed.free_node.is_none() {
        return "no other eligible node is known".to_owned();
    }
    let planned = || "one of them will be replaced by a new member on another node".to_owned();
    cooldown_note(view).unwrap_or_else(planned)
}

pub fn cooldown_note(view: &View<'_>) -> Option<String> {
    let until = spread_paused_until(&view.plan.progress).filter(|until| *until > view.now)?;
    let at = rfc3339(until);
    Some(format!(
        "the last attempt to move one found no better node; retrying at {at}"
    ))
}
