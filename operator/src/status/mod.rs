//! Computes a cluster's status as a pure function of the cluster, the observed state and the plan.
//!
//! Status holds only values that rarely change, and a transition time changes only with its condition. So an
//! unchanged cluster gives an unchanged status, and nothing is written.

mod access;
mod backups;
mod capacity;
mod conditions;
mod debounce;
mod degraded;
mod divergence;
pub mod gaps;
mod members;
mod notices;
mod outage;
mod protection;
mod replay_crash;
mod stalled;
mod standby;
pub mod transitions;
mod view;
mod zones;

use crds::conditions::{State, get, is_true};
use crds::status::{MemberStatus, Role, Summary, Template};
use crds::{ConditionType, Reason, TaskStoreCluster, TaskStoreClusterStatus, Violation, names};
use jiff::Timestamp;

use crate::error::Error;
use crate::plan::Plan;
use crate::plan::reports::{no, unknown};
use crate::world::{Names, Observed, StartMode, cluster_name, encryption, recorded};
use view::View;

pub use debounce::Debounce;

pub fn next(
    cluster: &TaskStoreCluster,
    observed: &Observed,
    plan: &Plan,
    failure: Option<&Error>,
    now: Timestamp,
) -> TaskStoreClusterStatus {
    let old = recorded(cluster);
    let is_seen = old.observed_generation == cluster.metadata.generation;
    if cluster.spec.paused && is_seen && is_true(&old.conditions, ConditionType::Paused) {
        return old.clone();
    }
    let progress = &plan.progress;
    let leader = observed.leader(progress);
    let replay_crash = replay_crash::next(old.replay_crash.as_ref(), observed);
    let view = View {
        cluster,
        observed,
        plan,
        leader,
        failure,
        replay_crash: replay_crash.as_ref(),
        names: Names(cluster_name(cluster)),
        now,
    };
    let members = members::members(&view);
    let voters = progress.membership.iter().flat_map(|known| &known.voters);
    let pods = voters.clone().filter_map(|voter| observed.pod_of(*voter));
    let (voters, ready) = (voters.count(), pods.filter(|pod| pod.ready).count());
    let level = leader.map(|leader| leader.raft.feature_level.0);
    let mut status = TaskStoreClusterStatus {
        observed_generation: old.observed_generation,
        leader: leader.map(|leader| names::pod(cluster_name(cluster), leader.id)),
        feature_level: level.or(old.feature_level),
        capacity: capacity::next(&view),
        volume_size: capacity::largest_volume(&view),
        backup: backups::next(cluster, observed, plan),
        encryption_keys: encryption::keys(cluster, observed),
        divergence: divergence::next(progress, &observed.verdict, now),
        replay_crash: replay_crash.clone(),
        template: template(observed).or(old.template.clone()),
        summary: Some(summary(&view, &members, voters)),
        selector: Some(names::pod_selector(cluster_name(cluster))),
        replicas: i32::try_from(voters).unwrap_or(i32::MAX),
        // The Service sends clients to these.
        ready_replicas: i32::try_from(ready).unwrap_or(i32::MAX),
        app_pods: None,
        members,
        ..progress.clone()
    };
    conditions::set_all(&mut status, &view);
    add_app_pods(&mut status, cluster, observed);
    summarize_degraded(&mut status);
    // GitOps tools ignore the conditions of an earlier generation.
    if failure.is_none() || is_true(&status.conditions, ConditionType::Stalled) {
        status.observed_generation = cluster.metadata.generation;
    }
    status
}

/// Returns the status of a cluster with an invalid spec and no accepted one to fall back on. It is not observed, so its
/// conditions become Unknown.
pub fn invalid(
    cluster: &TaskStoreCluster,
    violations: &[Violation],
    now: Timestamp,
) -> TaskStoreClusterStatus {
    let mut status = recorded(cluster).clone();
    let message = "the cluster is not observed while its spec is invalid";
    let known = ConditionType::ALL.iter().copied();
    let known = known.filter(|kind| get(&status.conditions, *kind).is_some());
    let of_store = known.filter(|kind| conditions::is_of_store(*kind));
    let mut updates: Vec<_> = of_store
        .map(|kind| (kind, unknown(Reason::InvalidSpec, message)))
        .collect();
    let rejection = no(
        Reason::InvalidSpec,
        conditions::format_violations(violations),
    );
    updates.push((ConditionType::Progressing, rejection));
    conditions::write(&mut status, cluster, updates, |_| true, now);
    summarize_degraded(&mut status);
    status.observed_generation = cluster.metadata.generation;
    status
}

/// Lets the scale subresource count every pod of the app. The conditions have to count only voters, so they come first.
fn add_app_pods(
    status: &mut TaskStoreClusterStatus,
    cluster: &TaskStoreCluster,
    observed: &Observed,
) {
    if cluster.spec.members.is_some() {
        let pods = observed
            .app_pods
            .deployment()
            .map(|it| it.pods)
            .unwrap_or_default();
        status.replicas += pods.replicas;
        status.ready_replicas += pods.ready_replicas;
        status.app_pods = Some(pods);
        status.selector = Some(names::all_pods_selector(cluster_name(cluster)));
    }
}

/// A printer column cannot select a condition by both its type and its status.
fn summarize_degraded(status: &mut TaskStoreClusterStatus) {
    let degraded = get(&status.conditions, ConditionType::Degraded)
        .filter(|it| it.status == State::True.as_str());
    if let Some(summary) = &mut status.summary {
        summary.degraded = degraded.map(|it| it.reason.clone());
    }
}

fn app_summary(view: &View<'_>) -> Option<String> {
    let (spec, observed) = (&view.cluster.spec, view.observed);
    spec.template.as_ref()?;
    let beside_members = observed
        .present_pods()
        .filter(|pod| pod.app.is_some() && pod.is_endpoint());
    let app_pods = observed
        .app_pods
        .deployment()
        .map_or(0, |it| it.pods.ready_replicas);
    let ready = beside_members.count() as i64 + i64::from(app_pods);
    Some(format!("{ready}/{}", spec.replicas.max(spec.voters())))
}

fn template(observed: &Observed) -> Option<Template> {
    let mut pods = observed.pods.values();
    let first = pods.find(|pod| pod.start == StartMode::Serve)?;
    Some(Template {
        renderer_revision: first.renderer_revision,
        hash: first.template_hash.clone(),
        image: first.image.clone(),
    })
}

fn summary(view: &View<'_>, members: &[MemberStatus], voters: usize) -> Summary {
    let is_healthy = |member: &&MemberStatus| {
        member.role == Role::Voter && view.plan.health.member(member.id).is_healthy()
    };
    let healthy = members.iter().filter(is_healthy).count();
    let versions = members.iter().filter_map(|member| member.version.as_ref());
    let version = versions.clone().min().zip(versions.max());
    Summary {
        app: app_summary(view),
        degraded: None,
        used: capacity::used(view),
        members: Some(format!("{healthy}/{voters}")),
        version: version.map(|(first, last)| match first == last {
            true => first.clone(),
            false => format!("{first}-{last}"),
        }),
    }
}
