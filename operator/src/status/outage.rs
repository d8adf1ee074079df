//! Names the action that brings back a store that is down, or that its next restart would take down.

use std::collections::BTreeSet;

use crds::job::{ClaimsStep, Job};
use crds::status::Role;
use crds::{MemberId, Reason, TaskStoreClusterStatus};

use super::view::View;
use crate::plan::health::{CommitStall, Disk};
use crate::plan::loss::{self, Loss};
use crate::world::{Phase, Pod, StartMode, recreate_from};

pub struct Remedy {
    pub message: String,
    /// Set if waiting cannot help, and no wait in the plan says so. Progressing and Stalled then have this reason.
    pub stalls: Option<Reason>,
}

impl Remedy {
    fn new(message: impl Into<String>) -> Self {
        let (message, stalls) = (message.into(), None);
        Self { message, stalls }
    }

    fn stalled(reason: Reason, message: String) -> Self {
        let stalls = Some(reason);
        Self { message, stalls }
    }
}

/// Always returns a remedy for an initialized store without a leader, unless it is hibernated.
pub fn remedy(view: &View<'_>) -> Option<Remedy> {
    if let Some(remedy) = crashing_restore(view) {
        return Some(remedy);
    }
    if !view.is_initialized() || view.is_hibernated() {
        return None;
    }
    let progress = &view.plan.progress;
    let is_down = view.leader.is_none();
    let job = progress.operation.as_ref().map(|operation| &operation.job);
    if let Some(crash) = view.replay_crash.filter(|it| it.repeated && is_down)
        && !matches!(job, Some(Job::RestoreInPlace(_)))
    {
        return Some(crashing(view, &crash.entry, job));
    }
    if job.is_some_and(starts_store) {
        let message = "the operator is starting the store; see the Progressing condition";
        return is_down.then(|| Remedy::new(message));
    }
    let offer = progress.recovery.as_ref().filter(|_| is_down);
    if let Some((offer, nonce)) = offer.and_then(|offer| Some((offer, offer.nonce.as_ref()?))) {
        return Some(Remedy::new(format!(
            "bring back {}, or force a recovery by setting spec.recovery.acknowledge to {nonce}",
            view.names.list(&offer.missing)
        )));
    }
    let voters = progress.membership.iter();
    let voters = voters.flat_map(|known| known.voters.union(&known.joint));
    let voters: BTreeSet<MemberId> = voters.copied().collect();
    if view.observed.is_quorum_recreated(progress) {
        return Some(recreated(view, &voters));
    }
    is_down.then(|| lost(view, &voters).unwrap_or_else(|| Remedy::new(stopped(view, &voters))))
}

/// Describes a store whose members run, but commit nothing.
pub fn cannot_commit(
    view: &View<'_>,
    status: &TaskStoreClusterStatus,
    stall: CommitStall,
) -> String {
    let mut message = "the store takes no writes".to_owned();
    if let CommitStall::ReportedBy(leader) = stall {
        message += &format!(
            ": leader {} has committed nothing for 30 seconds",
            view.names.of(leader)
        );
    }
    for (disk, label) in [(Disk::Hung, "hung"), (Disk::Stalled, "stalled")] {
        let voters = status
            .members
            .iter()
            .filter(|it| it.role == Role::Voter)
            .map(|it| &it.id);
        let voters = view
            .names
            .list(voters.filter(|it| view.plan.health.member(**it).disk == disk));
        if !voters.is_empty() {
            message += &format!("; {label} disks: {voters}");
        }
    }
    // The other remedies assume that the members' disks work.
    match status.recovery.as_ref().and_then(|_| remedy(view)) {
        Some(remedy) => format!("{message}; {}", remedy.message),
        None => message,
    }
}

/// Describes a store without a leader whose members are busy with one log entry.
pub fn slow_entry(view: &View<'_>) -> Option<String> {
    let members = view
        .observed
        .members
        .iter()
        .filter(|_| view.leader.is_none());
    let slow = members.filter_map(|(id, it)| Some((id, it.slow_entry.as_deref()?)));
    let (_, entry) = slow.clone().min_by_key(|(_, entry)| *entry)?;
    let busy = slow.filter(|(_, it)| *it == entry).map(|(id, _)| id);
    Some(format!(
        "log entry {entry} is still being applied by {}; wait, because a restart repeats the work; if it does not end, \
         set spec.image to a version with a fix, or drop it with spec.recovery.stopBefore as the runbook of \
         TaskStoreSlowEntry describes",
        view.names.list(busy)
    ))
}

/// Covers a restore or a standby whose member crashes on a shipped entry.
fn crashing_restore(view: &View<'_>) -> Option<Remedy> {
    let crash = view.replay_crash.filter(|it| it.repeated)?;
    let restoring = view
        .observed
        .pods
        .values()
        .filter(|it| it.start == StartMode::Restore);
    let mut entries = restoring.flat_map(|pod| &pod.crashes).map(|it| &it.entry);
    let entry = entries.find(|it| it.to_string() == crash.entry)?;
    let message = format!(
        "the restoring member keeps crashing on log entry {entry}; if it runs out of memory, raise \
         spec.resources.limits.memory; otherwise set spec.image to a version with a fix; as a last resort, drop this \
         entry and all later ones by restoring with upto.index set to {}",
        entry.index.saturating_sub(1)
    );
    Some(Remedy::stalled(Reason::ReplayCrashes, message))
}

fn starts_store(job: &Job) -> bool {
    use Job::{Adopt, Recover, RecoverClaims, Restore, RestoreInPlace};
    matches!(
        job,
        Adopt(_) | Recover(_) | RecoverClaims(_) | Restore(_) | RestoreInPlace(_)
    )
}

/// Covers a log entry that crashes every member that applies it. The remedies that lose nothing come first.
fn crashing(view: &View<'_>, entry: &str, job: Option<&Job>) -> Remedy {
    let how = match job {
        Some(Job::RecoverClaims(ClaimsStep::Rewrite(_))) => "set".to_owned(),
        _ => {
            let volumes = view.observed.volumes.values().filter(|it| it.is_in_use());
            let claims = Vec::from_iter(volumes.map(|volume| volume.name.clone()));
            format!("{}, and", recreate_from(view.cluster, &claims))
        }
    };
    let message = format!(
        "members keep crashing on log entry {entry}; if they run out of memory, raise spec.resources.limits.memory; \
         otherwise set spec.image to a version with a fix; as a last resort, snapshot the volumes, and restore a \
         backup or drop this entry and all later ones, which can lose acknowledged writes: {how} \
         spec.recovery.stopBefore to {entry}"
    );
    Remedy::stalled(Reason::ReplayCrashes, message)
}

fn recreated(view: &View<'_>, voters: &BTreeSet<MemberId>) -> Remedy {
    let is_recreated = |voter: &&MemberId| view.observed.is_recreated(&view.plan.progress, **voter);
    let message = format!(
        "the PVCs of {} were recreated, perhaps by a backup tool, so these members cannot restart; to recover from \
         the volumes, {}",
        view.names.list(voters.iter().filter(is_recreated)),
        recreate_from(view.cluster, &claims(view, voters))
    );
    Remedy::stalled(Reason::VolumesRecreated, message)
}

/// Covers a store without any volume that a member could start from.
fn lost(view: &View<'_>, voters: &BTreeSet<MemberId>) -> Option<Remedy> {
    let observed = view.observed;
    let is_lost = |voter: &MemberId| {
        loss::volume(observed, *voter, None) == Some(Loss::VolumeGone)
            || loss::disk(observed, *voter).is_some()
    };
    if voters.is_empty() || !voters.iter().all(is_lost) {
        return None;
    }
    let mut message =
        "no voter has a usable volume; restore a backup with a TaskStoreRestore".to_owned();
    if view
        .cluster
        .spec
        .backup
        .as_ref()
        .is_some_and(|it| it.restores_when_recreated())
    {
        message += ", or delete this cluster and its PVCs and apply its manifest again";
    }
    // A member reports a copy of its volume as damaged.
    let mut damaged = voters.clone();
    damaged.retain(|voter| observed.phase_of(*voter) == Some(Phase::Damaged));
    if !damaged.is_empty() {
        let how = recreate_from(view.cluster, &claims(view, &damaged));
        message += &format!("; if the volumes came from snapshots or a backup tool, instead {how}");
    }
    Some(Remedy::stalled(Reason::NothingToReplaceFrom, message))
}

/// Covers members whose data may be intact.
fn stopped(view: &View<'_>, voters: &BTreeSet<MemberId>) -> String {
    let observed = view.observed;
    let those = |is: &dyn Fn(MemberId) -> bool| {
        let those = view.names.list(voters.iter().filter(|voter| is(**voter)));
        (!those.is_empty()).then_some(those)
    };
    let is_retired = |it| loss::volume(observed, it, None) == Some(Loss::VolumeRetired);
    let is_too_old = |it| matches!(observed.phase_of(it), Some(Phase::TooOld { .. }));
    let is_lost =
        |it| loss::volume(observed, it, None).is_some() || loss::disk(observed, it).is_some();
    let is_stopped = |it| !is_lost(it) && !observed.pod_of(it).is_some_and(Pod::is_up);
    let is_silent = |it| !is_lost(it) && observed.report_of(it).is_none();
    if let Some((name, _)) = observed.credentials.unusable_secret() {
        format!("fix Secret {name}; see the TLSReady condition")
    } else if let Some(members) = those(&is_retired) {
        format!("remove the label taskstore.dev/retired from the PVCs of {members}")
    } else if let Some(members) = those(&is_too_old) {
        format!("set spec.image to an image that is new enough for the data of {members}")
    } else if let Some(members) = those(&is_stopped) {
        format!("get the pods of {members} running; see the Progressing condition")
    } else if let Some(members) = those(&is_silent) {
        format!("if the operator cannot reach {members} shortly, bring back their nodes or network")
    } else if let Some(members) = those(&is_lost) {
        format!(
            "the volumes of {members} are lost; if the others elect no leader, force a recovery as soon as \
             status.recovery offers one"
        )
    } else if observed.is_any_fenced() {
        "if none is elected shortly, remove members from spec.fenced".to_owned()
    } else {
        "if none is elected shortly, check the network and DNS between the members".to_owned()
    }
}

fn claims(view: &View<'_>, members: &BTreeSet<MemberId>) -> Vec<String> {
    let volumes = members.iter().filter_map(|it| view.observed.volume_of(*it));
    volumes.map(|volume| volume.name.clone()).collect()
}
