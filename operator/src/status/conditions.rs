//! Computes the status conditions. Every wait in the plan is reported in one of them.

use crds::conditions::{Course, State, is_true, remove, set, set_course};
use crds::job::{Fields, Job};
use crds::status::{LogId, Role, TaskStoreClusterStatus};
use crds::{ConditionType, MemberId, Reason, TaskStoreCluster, Violation};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::view::{View, asleep, not_initialized};
use super::{backups, degraded, gaps};
use crate::error::Error;
use crate::plan::reports::{Ruled, Said, no, unknown, yes};
use crate::plan::{Waiting, outdated};
use crate::resources::{pod, rejected_field};
use crate::world::{ClientSecret, list, quorum, short};

type Told = (ConditionType, Said);

pub fn set_all(status: &mut TaskStoreClusterStatus, view: &View<'_>) {
    let (cluster, plan) = (view.cluster, view.plan);
    let is_asleep = view.is_asleep();
    let mut told = vec![
        (ConditionType::Ready, ready(view, status)),
        (ConditionType::Quorate, quorate(view)),
        (ConditionType::Progressing, progressing(view, status)),
        (ConditionType::Degraded, degraded::degraded(view, status)),
        (ConditionType::MembershipStable, stable(view)),
        (ConditionType::TLSReady, tls(view, status)),
        (ConditionType::Paused, paused(cluster)),
    ];
    // These conditions exist only for some specs, and stay unchanged while the plan has nothing to report.
    let mut of_some = Vec::new();
    if let Some(policy) = &cluster.spec.backup {
        let gaps = gaps::words(status.backup.as_ref().map_or(&[], |known| &known.gaps));
        let known = plan.backup_ready.as_ref();
        let ready = known.map(|known| backups::ready(policy, known, &gaps));
        let verified = known.map(|known| known.verified.clone());
        of_some.push((ConditionType::BackupReady, ready));
        of_some.push((ConditionType::BackupVerified, verified));
    } else {
        remove(&mut status.conditions, ConditionType::BackupReady);
        remove(&mut status.conditions, ConditionType::BackupVerified);
    }
    if cluster.spec.access.is_some() {
        let ruled = plan.ruled.as_ref().map(|known| {
            let (reason, words) = known.told();
            (State::from(*known == Ruled::Counts), reason, words)
        });
        of_some.push((ConditionType::AccessReady, ruled));
    }
    if plan.ruled == Some(Ruled::Open) {
        remove(&mut status.conditions, ConditionType::AccessReady);
    }
    let (_, reason, words) = asleep();
    let unseen = is_asleep.then(|| unknown(reason, words));
    let unseen = cluster.spec.paused.then(unwatched).or(unseen);
    for (kind, said) in of_some {
        told.extend(unseen.clone().or(said).map(|said| (kind, said)));
    }
    if cluster.spec.paused {
        // A paused cluster is not observed, so its conditions would go stale.
        let of_store = told.iter_mut().filter(|(kind, _)| is_of_store(*kind));
        of_store.for_each(|(_, said)| *said = unwatched());
    }
    write(status, cluster, told, view.now);
    if cluster.spec.paused || is_asleep {
        // GitOps tools wait while Ready is present but not True, and this cluster is already in its desired state.
        remove(&mut status.conditions, ConditionType::Ready);
    }
}

/// Writes conditions, and translates Progressing for tools that use kstatus.
pub fn write(
    status: &mut TaskStoreClusterStatus,
    cluster: &TaskStoreCluster,
    told: impl IntoIterator<Item = Told>,
    now: Timestamp,
) {
    let (generation, now) = (cluster.metadata.generation, Time(now));
    let conditions = &mut status.conditions;
    for (kind, (state, reason, words)) in told {
        if kind == ConditionType::Progressing {
            let course = match state {
                _ if reason.needs_a_person() => Course::Stalled,
                State::True => Course::UnderWay,
                State::False | State::Unknown => Course::Done,
            };
            set_course(conditions, course, reason, &words, generation, &now);
        }
        set(conditions, kind, state, reason, words, generation, &now);
    }
}

/// Whether a condition describes the store itself, and so is Unknown while the store is not observed.
pub fn is_of_store(kind: ConditionType) -> bool {
    use ConditionType::{Paused, Progressing, Reconciling, Stalled};
    !matches!(kind, Progressing | Paused | Reconciling | Stalled)
}

fn unwatched() -> Said {
    let words = "the cluster is not observed while spec.paused is set";
    unknown(Reason::PausedBySpec, words)
}

fn ready(view: &View<'_>, status: &TaskStoreClusterStatus) -> Said {
    if view.cluster.metadata.deletion_timestamp.is_some() {
        return no(Reason::Deleting, "the cluster is being deleted");
    }
    if !view.is_initialized() {
        return not_initialized();
    }
    if view.leader.is_none() {
        return no(Reason::NoLeader, "no leader is known");
    }
    let counts = [status.ready_replicas, status.replicas];
    let [ready, voters] = counts.map(|count| usize::try_from(count).unwrap_or(0));
    match quorum::is_reached(ready, voters) {
        true => yes(Reason::Serving, "serving reads and writes"),
        false => no(
            Reason::MembersNotReady,
            format!("{ready} of {voters} voter pods are Ready"),
        ),
    }
}

fn quorate(view: &View<'_>) -> Said {
    if view.leader.is_some() {
        return yes(Reason::QuorumAlive, "the leader has a quorum");
    }
    if !view.is_initialized() {
        return not_initialized();
    }
    if view.is_asleep() {
        return asleep();
    }
    let progress = &view.plan.progress;
    let voters = progress.membership.iter().flat_map(|known| &known.voters);
    let answers = |voter: &&MemberId| view.observed.report_of(**voter).is_some();
    let (count, answering) = (voters.clone().count(), voters.filter(answers).count());
    if answering == 0 {
        return unknown(Reason::NotObserved, "no voter is reachable");
    }
    if quorum::is_reached(answering, count) {
        let words = "a quorum of voters is reachable, but no leader has been elected yet";
        return no(Reason::NoLeader, words);
    }
    let mut words = format!("{answering} of {count} voters are reachable");
    if let Some(offer) = &progress.recovery {
        for survivor in &offer.survivors {
            let LogId { term, index } = survivor.last_log;
            words += &format!("; the log of {} ends at {term}.{index}", short(survivor.id));
        }
        if let Some(bound) = &offer.loss_bound {
            words += &format!("; a forced recovery would lose {bound}");
        }
    }
    no(Reason::QuorumLost, words)
}

pub fn refusal(violations: &[Violation]) -> String {
    Vec::from_iter(violations.iter().map(Violation::to_string)).join("; ")
}

fn progressing(view: &View<'_>, status: &TaskStoreClusterStatus) -> Said {
    let (cluster, observed, plan) = (view.cluster, view.observed, view.plan);
    if cluster.spec.paused {
        let mut words = Waiting::Paused.words();
        let outdated = outdated(cluster, observed);
        if !outdated.is_empty() {
            let members = list(&outdated);
            words += &format!("; a rolling update is pending for {members}");
        }
        return no(Reason::PausedBySpec, words);
    }
    if !observed.refused_spec.is_empty() {
        let words = format!(
            "{}; the last valid spec stays in effect until this is fixed",
            refusal(&observed.refused_spec)
        );
        return no(Reason::InvalidSpec, words);
    }
    if let Some((error, reason)) = view.failure.zip(view.failure.and_then(Error::reason)) {
        let words = error.to_string();
        let advice = pod::advice(cluster, &words);
        let field = rejected_field::field(cluster, &words).filter(|_| error.is_refusal());
        let field = field.map_or(String::new(), |field| format!("{field}: "));
        return yes(reason, format!("{field}{words}{advice}"));
    }
    // A rejected restore takes precedence over an overdue operation, because this reason fails the TaskStoreRestore.
    let mut waiting = plan.waiting.iter();
    if let Some(refused) = waiting.find(|wait| wait.reason() == Reason::RestoreRefused) {
        return refused.told().said;
    }
    let waits: Vec<String> = plan.waiting.iter().map(Waiting::words).collect();
    let operation = plan.progress.operation.as_ref();
    if let Some(operation) = operation
        && let Some(deadline) = &operation.deadline
        && deadline.0 <= view.now
    {
        let Fields { kind, step, .. } = operation.job.fields();
        let words = format!("{kind:?} is overdue at step {step:?}: {}", waits.join("; "));
        return yes(Reason::OperationOverdue, words);
    }
    if let Some(first) = plan.waiting.first() {
        return yes(first.reason(), waits.join("; "));
    }
    if let Some(operation) = operation {
        return under_way(&operation.job);
    }
    if view.is_asleep() {
        let words = "stopping all members, because spec.hibernated is set";
        return match observed.pods.is_empty() {
            true => asleep(),
            false => yes(Reason::Hibernating, words),
        };
    }
    if let Some(action) = plan.actions.iter().find(|action| action.row().heals) {
        return yes(Reason::Healing, action.to_string());
    }
    match remark(view, status) {
        Some((reason, words)) => no(reason, format!("nothing to do; {words}")),
        None => no(Reason::Settled, "nothing to do"),
    }
}

fn under_way(job: &Job) -> Said {
    let (reason, how) = match job {
        Job::Bootstrap(_) => (Reason::Bootstrapping, ""),
        Job::Adopt(_) => (Reason::Adopting, ""),
        Job::ScaleOut(_) => (Reason::ScalingOut, ""),
        Job::ScaleIn(_) => (Reason::ScalingIn, ""),
        Job::Replace(..) => (Reason::Replacing, "replacing"),
        Job::Rollout(_) => (Reason::RollingOut, ""),
        Job::Recover(_) | Job::RecoverClaims(_) => (Reason::Recovering, "from the volume of"),
        Job::Restore(_) | Job::RestoreInPlace(_) => (Reason::Restoring, "replacing"),
    };
    let job = job.fields();
    let earlier = job.replaces.map(|it| format!(" {how} {}", short(it)));
    let (step, members, earlier) = (job.step, list(&job.members), earlier.unwrap_or_default());
    yes(reason, format!("{step:?}: {members}{earlier}"))
}

/// Returns a note about an otherwise settled cluster.
fn remark(view: &View<'_>, status: &TaskStoreClusterStatus) -> Option<(Reason, String)> {
    let (spec, observed) = (&view.cluster.spec, view.observed);
    let is_member = |id: &MemberId| status.members.iter().any(|member| member.id == *id);
    if let Some(stranger) = spec.fenced.iter().find(|id| !is_member(id)) {
        // Echo the raw value: giving a member's number instead of its ID is an easy mistake.
        let words = format!(
            "spec.fenced lists {}, which is not a member ID; see status.members",
            stranger.0
        );
        return Some((Reason::UnknownMember, words));
    }
    let mut named = spec.recovery.from_claims.iter();
    if let Some(claim) = named.find(|claim| !observed.volumes.contains_key(*claim)) {
        let words = format!(
            "spec.recovery.fromClaims lists {claim}, which is not a PVC of this store; the field only applies before \
             a store is initialized"
        );
        return Some((Reason::Settled, words));
    }
    if spec.template.is_some() && !observed.old_nodes.is_empty() {
        let nodes: Vec<&str> = observed.old_nodes.iter().map(String::as_str).collect();
        let words = format!(
            "changing the image of a member or sidecar recreates the whole pod on {}, because restarting only that \
             container needs Kubernetes 1.32 or later",
            nodes.join(", ")
        );
        return Some((Reason::KubernetesTooOld, words));
    }
    let aside = observed.set_aside(view.plan.progress.identity.as_ref()?);
    let aside: Vec<&str> = aside.map(|volume| volume.name.as_str()).collect();
    let words = format!(
        "PVCs {} were skipped during bootstrap because they contain other data; they are unchanged and you can delete \
         them",
        aside.join(", ")
    );
    (!aside.is_empty()).then_some((Reason::Settled, words))
}

fn stable(view: &View<'_>) -> Said {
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
            let words = format!("voters are {}", list(&membership.voters));
            yes(Reason::Uniform, words)
        }
    }
}

/// Computes the condition TLSReady. While this process has not checked all certificates, a True condition
/// stays True, so that a new operator does not flip it.
fn tls(view: &View<'_>, status: &TaskStoreClusterStatus) -> Said {
    let (known, named) = (&view.observed.credentials, &view.cluster.spec.tls);
    if let Some((name, state)) = known.useless_secret() {
        let reason = match state {
            ClientSecret::Missing => Reason::SecretMissing,
            _ => Reason::SecretInvalid,
        };
        return no(reason, Waiting::ClientSecret(name, state).words());
    }
    let has_client = named.secret_name.is_some() || known.client_expires.is_some();
    // A leaving member's certificate is deleted even if its pod lingers on a lost node.
    let staying = status.members.iter();
    let mut staying = staying.filter(|member| member.role != Role::Leaving);
    let has_members = staying.all(|member| known.member_expires.contains_key(&member.id));
    let is_issued =
        known.authority.is_some() && has_client && has_members && !status.members.is_empty();
    // A hibernated cluster had all its certificates, and expired ones are reissued on resume.
    let is_known = is_issued || view.is_asleep();
    if !is_known && !is_true(&status.conditions, ConditionType::TLSReady) {
        let words = "certificates are being issued";
        return no(Reason::CertificatesPending, words);
    }
    // Certificates stay valid throughout a CA rotation.
    match &view.plan.rotation {
        Some(rotation) => yes(Reason::RotatingAuthority, rotation.words()),
        None => yes(Reason::CertificatesLoaded, "all certificates are issued"),
    }
}

fn paused(cluster: &TaskStoreCluster) -> Said {
    let words = "spec.paused is set; status is not updated until it is unset";
    match cluster.spec.paused {
        true => yes(Reason::PausedBySpec, words),
        false => no(Reason::NotPaused, "spec.paused is not set"),
    }
}
