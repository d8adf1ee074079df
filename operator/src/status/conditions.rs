//! Computes the status conditions. Every wait in the plan is reported in one of them.

use crds::conditions::{Kstatus, State, is_true, remove, set, set_kstatus};
use crds::job::{FlatJob, Job};
use crds::status::{LogId, Role, TaskStoreClusterStatus};
use crds::{ConditionType, MemberId, Reason, TaskStoreCluster, Violation};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::view::{View, hibernated, not_initialized};
use super::{access, backups, capacity, degraded, gaps, notices, outage, stalled, standby};
use crate::error::Error;
use crate::plan::reports::{Condition, QuotaState, Scaling, no, unknown, yes};
use crate::plan::{Waiting, outdated};
use crate::resources::{pod, rejected_field};
use crate::world::sizes::Resource;
use crate::world::{Pod, PublishedBy, SecretState, quorum};

type TypedCondition = (ConditionType, Condition);

pub fn set_all(status: &mut TaskStoreClusterStatus, view: &View<'_>) {
    let (cluster, plan) = (view.cluster, view.plan);
    let is_hibernated = view.is_hibernated();
    let mut updates = vec![
        (ConditionType::Ready, ready(view, status)),
        (ConditionType::Quorate, quorate(view)),
        (ConditionType::Progressing, progressing(view, status)),
        (ConditionType::Degraded, degraded(view, status)),
        (ConditionType::MembershipStable, stable(view)),
        (ConditionType::TLSReady, tls(view, status)),
        (ConditionType::Paused, paused(cluster)),
    ];
    // These conditions exist only for some specs, and stay unchanged while the plan has nothing to report.
    let mut optional = Vec::new();
    if let Some(policy) = &cluster.spec.backup {
        let gaps = gaps::message(status.backup.as_ref().map_or(&[], |known| &known.gaps));
        let known = plan.backup_ready.as_ref();
        let ready = known.map(|known| backups::ready(policy, known, &gaps));
        let verified = known.map(|known| known.verified.clone());
        optional.push((ConditionType::BackupReady, ready));
        optional.push((ConditionType::BackupVerified, verified));
    } else {
        remove(&mut status.conditions, ConditionType::BackupReady);
        remove(&mut status.conditions, ConditionType::BackupVerified);
    }
    optional.extend(access::update(view, status));
    let quotas = plan.quota_state.as_ref().and_then(QuotaState::condition);
    if plan.quota_state == Some(QuotaState::Unset) {
        remove(&mut status.conditions, ConditionType::QuotasReady);
    } else if !cluster.spec.quotas.is_empty() || quotas.is_some() {
        optional.push((ConditionType::QuotasReady, quotas));
    }
    match status.capacity {
        Some(_) => optional.push((ConditionType::CapacityAvailable, capacity::available(view))),
        None => remove(&mut status.conditions, ConditionType::CapacityAvailable),
    }
    let scaling = plan.scaling.iter().map(|it| it.condition(view.names));
    let scaling = scaling.reduce(|worst, it| (worst.0, worst.1, format!("{}; {}", worst.2, it.2)));
    let was_limited = is_true(&status.conditions, ConditionType::ScalingLimited);
    let is_limited = scaling
        .as_ref()
        .map_or(was_limited, |it| it.0 == State::True);
    let is_grown = Resource::Memory.size(cluster).is_automatic();
    match cluster.spec.autoscaling.is_some() || is_grown || is_limited {
        true => optional.push((ConditionType::ScalingLimited, scaling)),
        false => remove(&mut status.conditions, ConditionType::ScalingLimited),
    }
    let (_, reason, message) = hibernated();
    let unseen = is_hibernated.then(|| unknown(reason, message));
    let unseen = cluster.spec.paused.then(not_observed).or(unseen);
    for (kind, condition) in optional {
        updates.extend(
            unseen
                .clone()
                .or(condition)
                .map(|condition| (kind, condition)),
        );
    }
    standby::adjust(view, status, &mut updates);
    for (kind, condition) in notices::all(view, status) {
        match condition {
            Some(condition) => updates.push((kind, condition)),
            None => remove(&mut status.conditions, kind),
        }
    }
    if cluster.spec.paused {
        // A paused cluster is not observed, so its conditions would go stale.
        let of_store = updates.iter_mut().filter(|(kind, _)| is_of_store(*kind));
        of_store.for_each(|(_, condition)| *condition = not_observed());
    }
    write(
        status,
        cluster,
        updates,
        |it| stalled::is_stalled(view, it),
        view.now,
    );
    if cluster.spec.paused || is_hibernated {
        // GitOps tools wait while Ready is present but not True, and this cluster is already in its desired state.
        remove(&mut status.conditions, ConditionType::Ready);
    }
}

/// Writes conditions, and translates Progressing for tools that use kstatus.
pub fn write(
    status: &mut TaskStoreClusterStatus,
    cluster: &TaskStoreCluster,
    updates: impl IntoIterator<Item = TypedCondition>,
    is_stalled: impl Fn(&Condition) -> bool,
    now: Timestamp,
) {
    let (generation, now) = (cluster.metadata.generation, Time(now));
    let conditions = &mut status.conditions;
    for (kind, condition) in updates {
        let is_stalled = kind == ConditionType::Progressing && is_stalled(&condition);
        let (state, reason, message) = condition;
        if kind == ConditionType::Progressing {
            let course = match state {
                _ if is_stalled => Kstatus::Stalled,
                State::True => Kstatus::InProgress,
                State::False | State::Unknown => Kstatus::Current,
            };
            set_kstatus(conditions, course, reason, &message, generation, &now);
        }
        set(conditions, kind, state, reason, message, generation, &now);
    }
}

/// Whether a condition describes the store itself, and so is Unknown while the store is not observed.
pub fn is_of_store(kind: ConditionType) -> bool {
    kind.is_healthy_when_true() || kind == ConditionType::Degraded
}

fn not_observed() -> Condition {
    let message = "the cluster is not observed while spec.paused is set";
    unknown(Reason::PausedBySpec, message)
}

fn ready(view: &View<'_>, status: &TaskStoreClusterStatus) -> Condition {
    if view.cluster.metadata.deletion_timestamp.is_some() {
        return no(Reason::Deleting, "the cluster is being deleted");
    }
    if !view.is_initialized() {
        let Some(predecessor) = &status.predecessor else {
            return not_initialized();
        };
        let message = format!(
            "the store is recovering cluster {} from the bucket; see the Progressing condition",
            predecessor.cluster_id
        );
        return no(Reason::NotInitialized, message);
    }
    if let Some(stall) = view.plan.health.commit_stall {
        return no(
            Reason::CannotCommit,
            outage::cannot_commit(view, status, stall),
        );
    }
    if let Some(message) = outage::slow_entry(view) {
        return no(Reason::SlowEntry, message);
    }
    if view.leader.is_none() {
        let remedy = outage::remedy(view).map_or(String::new(), |it| format!(": {}", it.message));
        return no(Reason::NoLeader, format!("no leader is known{remedy}"));
    }
    let counts = [status.ready_replicas, status.replicas];
    let [ready, voters] = counts.map(|count| usize::try_from(count).unwrap_or(0));
    match quorum::is_reached(ready, voters) {
        true if !view.observed.pods.values().any(Pod::is_endpoint) => no(
            Reason::AppNotReady,
            match view.observed.unready_published_by {
                PublishedBy::Nobody => {
                    "the Service has no endpoints, because no pod's app containers are Ready"
                }
                _ => {
                    "no member's app containers are Ready; the Service still sends clients to the store"
                }
            },
        ),
        true if status
            .predecessor
            .as_ref()
            .is_some_and(|it| it.awaits_backup) =>
        {
            no(
                Reason::WaitingForBackup,
                "the recovered store serves, but could not be recovered again before its first backup; see BackupReady",
            )
        }
        true => access::pending(view, status)
            .unwrap_or_else(|| yes(Reason::Serving, "serving reads and writes")),
        false => no(
            Reason::MembersNotReady,
            format!("{ready} of {voters} voter pods are Ready"),
        ),
    }
}

/// Adds the problems that no single member shows: those that a restart would turn into an outage, and a missing leader.
fn degraded(view: &View<'_>, status: &TaskStoreClusterStatus) -> Condition {
    let of_members = degraded::degraded(view, status);
    match (outage_remedy(view), unusable_secret(view), of_members.1) {
        (Some(stalled @ (_, Reason::VolumesRecreated, _)), ..) => stalled,
        (_, Some((reason, message)), Reason::AllMembersHealthy | Reason::SingleReplica) => {
            yes(reason, message)
        }
        (_, _, Reason::AllMembersHealthy) if view.leader.is_none() => {
            yes(Reason::NoLeader, "no leader reports on the voters")
        }
        (_, _, Reason::AllMembersHealthy | Reason::SingleReplica) => {
            let failure = view
                .observed
                .app_pods
                .deployment()
                .and_then(|it| it.failure.as_ref());
            let rejected = failure.map(|it| {
                yes(
                    Reason::AppPodsRejected,
                    format!("cannot create app pods: {it}"),
                )
            });
            rejected
                .or_else(|| access::degraded(view))
                .unwrap_or(of_members)
        }
        _ => of_members,
    }
}

/// Returns the Progressing condition of a store that only the user can bring back.
fn outage_remedy(view: &View<'_>) -> Option<Condition> {
    let remedy = outage::remedy(view)?;
    Some(yes(remedy.stalls?, remedy.message))
}

fn unusable_secret(view: &View<'_>) -> Option<(Reason, String)> {
    let (name, state) = view.observed.credentials.unusable_secret()?;
    let reason = match state {
        SecretState::Missing => Reason::SecretMissing,
        _ => Reason::SecretInvalid,
    };
    Some((reason, Waiting::TlsSecret(name, state).message(view.names)))
}

fn quorate(view: &View<'_>) -> Condition {
    if view.leader.is_some() {
        return yes(Reason::QuorumAlive, "the leader has a quorum");
    }
    if !view.is_initialized() {
        return not_initialized();
    }
    if view.is_hibernated() {
        return hibernated();
    }
    let progress = &view.plan.progress;
    let voters = progress.membership.iter().flat_map(|known| &known.voters);
    let responds = |voter: &&MemberId| view.observed.report_of(**voter).is_some();
    let (count, reachable) = (voters.clone().count(), voters.filter(responds).count());
    if reachable == 0 {
        return unknown(Reason::NotObserved, "no voter is reachable");
    }
    if quorum::is_reached(reachable, count) {
        let message = "a quorum of voters is reachable, but no leader has been elected yet";
        return no(Reason::NoLeader, message);
    }
    let mut message = format!("{reachable} of {count} voters are reachable");
    if let Some(offer) = &progress.recovery {
        for survivor in &offer.survivors {
            let LogId { term, index } = survivor.last_log;
            message += &format!(
                "; the log of {} ends at {term}.{index}",
                view.names.of(survivor.id)
            );
        }
        if let Some(bound) = &offer.loss_bound {
            message += &format!("; a forced recovery would lose {bound}");
        }
    }
    no(Reason::QuorumLost, message)
}

pub fn format_violations(violations: &[Violation]) -> String {
    Vec::from_iter(violations.iter().map(Violation::to_string)).join("; ")
}

fn progressing(view: &View<'_>, status: &TaskStoreClusterStatus) -> Condition {
    let (cluster, observed, plan) = (view.cluster, view.observed, view.plan);
    if cluster.spec.paused {
        let mut message = Waiting::Paused.message(view.names);
        let outdated = outdated(cluster, observed, view.now);
        if !outdated.is_empty() {
            let members = view.names.list(&outdated);
            message += &format!("; a rolling update is pending for {members}");
        }
        return no(Reason::PausedBySpec, message);
    }
    if !observed.spec_violations.is_empty() {
        let message = format!(
            "{}; the last valid spec stays in effect until this is fixed",
            format_violations(&observed.spec_violations)
        );
        return no(Reason::InvalidSpec, message);
    }
    if let Some((error, reason)) = view.failure.zip(view.failure.and_then(Error::reason)) {
        let message = error.to_string();
        let advice = pod::advice(cluster, &message);
        let field = rejected_field::find(cluster, &message).filter(|_| error.is_rejection());
        let field = field.map_or(String::new(), |field| format!("{field}: "));
        let source = match plan.scaling.first() {
            Some(Scaling::CannotStart(..)) => {
                "; autoscaling chose this size, see the ScalingLimited condition"
            }
            _ => "",
        };
        return yes(reason, format!("{field}{message}{advice}{source}"));
    }
    // A rejected restore takes precedence over an overdue operation, because this reason fails the TaskStoreRestore.
    let mut waiting = plan.waiting.iter();
    if let Some(rejected) = waiting.find(|wait| wait.reason() == Reason::RestoreRefused) {
        return rejected.info(view.names).condition;
    }
    let superseded = || notices::superseded(status).filter(|_| !view.is_hibernated());
    if let Some(stalled) = outage_remedy(view).or_else(superseded) {
        return stalled;
    }
    let mut waits = Vec::from_iter(&plan.waiting);
    waits.sort_by_key(|it| it.quotes_kubernetes());
    let waits = Vec::from_iter(waits.iter().map(|it| it.message(view.names)));
    if let Some(wait) = stalled::wait(view) {
        return yes(wait.reason(), waits.join("; "));
    }
    let operation = plan.progress.operation.as_ref();
    if let Some(operation) = operation
        && let Some(deadline) = &operation.deadline
        && deadline.0 <= view.now
    {
        let FlatJob { kind, step, .. } = operation.job.fields();
        let message = format!("{kind:?} is overdue at step {step:?}: {}", waits.join("; "));
        return yes(Reason::OperationOverdue, message);
    }
    if let Some(first) = plan.waiting.first() {
        return yes(first.reason(), waits.join("; "));
    }
    if let Some(operation) = operation {
        return in_progress(view, &operation.job);
    }
    if view.is_hibernated() {
        let message = "stopping all members, because spec.hibernated is set";
        return match observed.pods.is_empty() {
            true => hibernated(),
            false => yes(Reason::Hibernating, message),
        };
    }
    if let Some(action) = plan.actions.iter().find(|it| it.info(view.names).heals) {
        return yes(Reason::Healing, action.info(view.names).message);
    }
    // A blocked rolling update ends its operation, and only the next plan says what it waits for.
    let outdated = outdated(cluster, observed, view.now);
    if !outdated.is_empty() {
        return Waiting::PendingUpdates(outdated).info(view.names).condition;
    }
    if let Some(state) = &plan.app_pods {
        return state.condition(view.names);
    }
    match settled_note(view, status) {
        Some((reason, message)) => no(reason, format!("nothing to do; {message}")),
        None => no(Reason::Settled, "nothing to do"),
    }
}

fn in_progress(view: &View<'_>, job: &Job) -> Condition {
    let (reason, what) = match job {
        Job::Bootstrap(_) => (Reason::Bootstrapping, "creating the store"),
        Job::Adopt(_) => (Reason::Adopting, "adopting existing volumes"),
        Job::ScaleOut(_) => (Reason::ScalingOut, "adding members"),
        Job::ScaleIn(_) => (Reason::ScalingIn, "removing members"),
        Job::Replace(old, _) => (
            Reason::Replacing,
            &*format!("replacing {}", view.names.of(*old)),
        ),
        Job::Rollout(_) => (Reason::RollingOut, "updating members"),
        Job::Recover(_) | Job::RecoverClaims(_) => {
            (Reason::Recovering, "recovering from a surviving volume")
        }
        Job::Restore(_) | Job::RestoreInPlace(_) => {
            (Reason::Restoring, "restoring from the bucket")
        }
    };
    let FlatJob { step, members, .. } = job.fields();
    yes(
        reason,
        match members.is_empty() {
            true => format!("{what}, at step {step:?}"),
            false => format!("{what}, at step {step:?} for {}", view.names.list(&members)),
        },
    )
}

/// Returns a note about an otherwise settled cluster.
fn settled_note(view: &View<'_>, status: &TaskStoreClusterStatus) -> Option<(Reason, String)> {
    let (spec, observed) = (&view.cluster.spec, view.observed);
    let is_member = |id: &MemberId| status.members.iter().any(|member| member.id == *id);
    if let Some(stranger) = spec.fenced.iter().find(|id| !is_member(id)) {
        // Echo the raw value: giving a member's number instead of its ID is an easy mistake.
        let message = format!(
            "spec.fenced lists {}, which is not a member ID; see status.members",
            stranger.0
        );
        return Some((Reason::UnknownMember, message));
    }
    let entry = spec.recovery.stop_entry();
    if entry
        .zip(status.identity.as_ref())
        .is_some_and(|(entry, own)| entry.cluster_id == own.cluster_id)
    {
        let message = "remove spec.recovery.stopBefore: it names an entry of this store, so recreating the cluster \
                       would drop all later writes";
        return Some((Reason::Settled, message.to_owned()));
    }
    let mut named = spec.recovery.from_claims.iter();
    if let Some(claim) = named.find(|claim| !observed.volumes.contains_key(*claim)) {
        let message = format!(
            "spec.recovery.fromClaims lists {claim}, which is not a PVC of this store; the field only applies before \
             a store is initialized"
        );
        return Some((Reason::Settled, message));
    }
    if spec.template.is_some() && !observed.old_nodes.is_empty() {
        let nodes: Vec<&str> = observed.old_nodes.iter().map(String::as_str).collect();
        let message = format!(
            "changing the image of a member or sidecar recreates the whole pod on {}, because restarting only that \
             container needs Kubernetes 1.32 or later",
            nodes.join(", ")
        );
        return Some((Reason::KubernetesTooOld, message));
    }
    let aside = observed.skipped_volumes(view.plan.progress.identity.as_ref()?);
    let aside: Vec<&str> = aside.map(|volume| volume.name.as_str()).collect();
    let message = format!(
        "PVCs {} were skipped during bootstrap because they contain other data; they are unchanged and you can delete \
         them",
        aside.join(", ")
    );
    (!aside.is_empty()).then_some((Reason::Settled, message))
}

fn stable(view: &View<'_>) -> Condition {
    let membership = view.plan.progress.membership.as_ref();
    let Some(membership) = membership.filter(|_| view.is_initialized()) else {
        return not_initialized();
    };
    if membership.is_joint() {
        return no(
            Reason::Joint,
            "a joint consensus membership change is in progress",
        );
    }
    match &view.plan.progress.operation {
        Some(known) => no(
            Reason::Changing,
            format!("{:?} is in progress", known.job.kind()),
        ),
        None => {
            let message = format!("voters are {}", view.names.list(&membership.voters));
            yes(Reason::Uniform, message)
        }
    }
}

/// Computes the condition TLSReady. While this process has not checked all certificates, a True condition
/// stays True, so that a new operator does not flip it.
fn tls(view: &View<'_>, status: &TaskStoreClusterStatus) -> Condition {
    let (known, named) = (&view.observed.credentials, &view.cluster.spec.tls);
    if let Some((reason, message)) = unusable_secret(view) {
        return no(reason, message);
    }
    let has_client = named.secret_name.is_some() || known.client_expires.is_some();
    // A leaving member's certificate is deleted even if its pod lingers on a lost node.
    let staying = status.members.iter();
    let mut staying = staying.filter(|member| member.role != Role::Leaving);
    let has_members = staying.all(|member| known.member_expires.contains_key(&member.id));
    let is_issued =
        known.authority.is_some() && has_client && has_members && !status.members.is_empty();
    // A hibernated cluster had all its certificates, and expired ones are reissued on resume.
    let is_known = is_issued || view.is_hibernated();
    if !is_known && !is_true(&status.conditions, ConditionType::TLSReady) {
        let message = "certificates are being issued";
        return no(Reason::CertificatesPending, message);
    }
    // Certificates stay valid throughout a CA rotation.
    match &view.plan.rotation {
        Some(rotation) => yes(Reason::RotatingAuthority, rotation.message(view.names)),
        None => yes(Reason::CertificatesLoaded, "all certificates are issued"),
    }
}

fn paused(cluster: &TaskStoreCluster) -> Condition {
    let message = "spec.paused is set; status is not updated until it is unset";
    match cluster.spec.paused {
        true => yes(Reason::PausedBySpec, message),
        false => no(Reason::NotPaused, "spec.paused is not set"),
    }
}
