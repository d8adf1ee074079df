//! Every reason the operator can wait for, with its condition reason, its message, and whether it needs a person.

use std::collections::BTreeSet;

use crds::catch_up::CatchUp;
use crds::conditions::{State, get};
use crds::destination::Lineage;
use crds::predecessor::Predecessor;
use crds::validate::REPLACEMENTS_PER_HOUR_MAX;
use crds::{ConditionType, MemberId, Reason, TaskStoreCluster};
use jiff::{SignedDuration, Timestamp};
use settings::entry_name::EntryName;
use taskstore_proto::level::Level;

use super::reports::{Condition, yes};
use crate::described_enum::described_enum;
use crate::world::sizes::{Resource, describe};
use crate::world::{Names, RestoreProgress, SecretState, predecessors, recorded, rfc3339};

const PATIENCE: SignedDuration = SignedDuration::from_mins(5);

pub struct WaitInfo {
    pub condition: Condition,
    pub ends: Ends,
    /// Members or their data are at risk, so the Degraded condition reports this too.
    pub degrades: bool,
}

/// What ends a wait. This decides between the Reconciling and Stalled conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ends {
    /// An operation that takes too long is stalled all the same.
    ByItself,
    /// It is a mistake if it lasts. See [`patience_ends`].
    Usually,
    ByIntervention,
}

/// Returns when a problem that usually goes away, such as a Secret that is synced after its store, has lasted too long.
pub fn patience_ends(cluster: &TaskStoreCluster) -> Option<Timestamp> {
    Some(busy_since(cluster)? + PATIENCE)
}

/// Returns when the operator began to work towards the spec.
pub fn busy_since(cluster: &TaskStoreCluster) -> Option<Timestamp> {
    let known = get(&recorded(cluster).conditions, ConditionType::Progressing);
    let known = known.filter(|it| it.status == State::True.as_str())?;
    Some(known.last_transition_time.0)
}

fn info(ends: Ends, degrades: bool, reason: Reason, message: impl Into<String>) -> WaitInfo {
    let condition = yes(reason, message);
    WaitInfo {
        condition,
        ends,
        degrades,
    }
}

fn wait(reason: Reason, message: impl Into<String>) -> WaitInfo {
    info(Ends::ByItself, false, reason, message)
}

fn degraded(reason: Reason, message: String) -> WaitInfo {
    info(Ends::ByItself, true, reason, message)
}

fn suspect(reason: Reason, message: String) -> WaitInfo {
    info(Ends::Usually, false, reason, message)
}

fn stall(reason: Reason, message: impl Into<String>) -> WaitInfo {
    info(Ends::ByIntervention, false, reason, message)
}

fn degraded_stall(reason: Reason, message: String) -> WaitInfo {
    info(Ends::ByIntervention, true, reason, message)
}

described_enum! {
    #[derive(Clone, Debug, PartialEq, Eq)]
    Waiting, info(names) -> WaitInfo {
        Paused =>
            wait(Reason::PausedBySpec, "spec.paused is set; reconciliation is suspended until it is unset");

        EarlierObjects(names: Vec<String>) => wait(Reason::WaitingForPodDeletion, format!(
            "waiting for objects of a previous cluster with this name to be deleted: {}", names.join(", "),
        ));

        VolumesOfSeveralClusters(ids: Vec<String>) => stall(Reason::AdoptionBlocked, format!(
            "found PVCs of several clusters with this name ({}); label the unwanted ones taskstore.dev/retired=true \
             or delete them", ids.join(", "),
        ));

        VolumesBeforeRestore(names: Vec<String>) => stall(Reason::AdoptionBlocked, format!(
            "found PVCs of a previous cluster with this name ({}), which may have newer data than the bucket; to \
             start from them, delete this cluster and its TaskStoreRestore, and apply a plain TaskStoreCluster with \
             this name; to restore instead, label them taskstore.dev/retired=true, which keeps them", names.join(", "),
        ));

        UnlistedVolumes(names: Vec<String>) => stall(Reason::AdoptionBlocked, format!(
            "found PVCs of a previous cluster with this name that are not in spec.recovery.fromClaims ({}); they \
             have not been inspected, and are empty after a restore without volume data; if the field is left over \
             from an earlier recovery, remove it: they are then adopted if they have data; otherwise add them to it, \
             or label them taskstore.dev/retired=true",
            names.join(", "),
        ));

        PvcUnusable { claim: String, what: String } => stall(Reason::AdoptionBlocked, format!(
            "cannot recover from PVC {claim}: {what}; remove it from spec.recovery.fromClaims to continue without it",
        ));

        PvcsOfSeveralStores(ids: Vec<String>) => stall(Reason::AdoptionBlocked, format!(
            "the PVCs in spec.recovery.fromClaims belong to several stores ({}): list the PVCs of only one", ids.join(", "),
        ));

        StopInAnotherStore(entry: EntryName, found: Lineage) => stall(Reason::StopBeforeRejected, format!(
            "cannot stop before entry {entry}: the PVCs belong to cluster {}, incarnation {}; correct or remove \
             spec.recovery.stopBefore", found.cluster_id, found.incarnation,
        ));

        /// `what` is the member's own message.
        StopRejected { claim: String, what: String } => stall(Reason::StopBeforeRejected, format!(
            "cannot recover from PVC {claim}: {what}; correct or remove spec.recovery.stopBefore; to try the other \
             PVCs, delete this TaskStoreCluster with spec.storage.whenDeleted set to Retain, label this PVC \
             taskstore.dev/retired=true, and create the cluster again without it in spec.recovery.fromClaims",
        ));

        /// Adoption lacks a quorum, but these PVCs could be used for a recovery.
        RecoverablePvcs(claims: Vec<String>) => stall(Reason::AdoptionBlocked, format!(
            "if no other PVC can be recovered, set spec.recovery.fromClaims to [{}]: a new incarnation then starts \
             from the volume with the most recent log, and writes that only other volumes had are lost", claims.join(", "),
        ));

        /// `how` describes the recovery.
        RestoredPods(how: String) => degraded_stall(Reason::VolumesRecreated, format!(
            "the pods were restored with new PVCs, perhaps by a backup tool, so they cannot restart and are not \
             managed or backed up; to restart the store from the volume with the most recent log, {how}",
        ));

        LostStatusWithoutLeader => stall(Reason::AdoptionBlocked,
            "the status was lost and the running members have no leader; waiting for a leader to report the \
             membership; if none can be elected, delete the pods so that the volumes are inspected instead",
        );

        Inspection(members: Vec<MemberId>) => wait(Reason::WaitingForMembers, format!(
            "inspecting existing volumes: {}; to skip a permanently lost volume, delete its PVC or label it \
             taskstore.dev/retired=true", names.list(members),
        ));

        AdoptionQuorum(voters: BTreeSet<MemberId>, present: usize, needed: usize) =>
            stall(Reason::AdoptionBlocked, format!(
                "only {present} intact volumes of the last membership ({}) were found, and quorum needs {needed}",
                names.list(voters),
            ));

        NothingToAdopt => stall(Reason::AdoptionBlocked,
            "the existing volumes are formatted but were never initialized, and some are missing; delete their PVCs \
             to start over",
        );

        PodsGone(members: Vec<MemberId>) => wait(Reason::WaitingForPodDeletion, format!(
            "waiting for old pods to terminate: {}", names.list(members),
        ));

        AppPodsGone =>
            wait(Reason::Hibernating, "waiting for the app pods to terminate, before the members stop".to_owned());

        PodsStarting(members: Vec<MemberId>, problem: Option<String>) => {
            let problem = problem.as_ref().map_or(String::new(), |problem| format!(": {problem}"));
            wait(Reason::WaitingForPods, format!("waiting for pods to start: {}{problem}", names.list(members)))
        };

        ImageUnavailable(members: Vec<MemberId>, problem: String) => stall(Reason::ImageUnavailable, format!(
            "cannot pull the image of {}: {problem}; fix or revert spec.image, or check spec.imagePullSecrets",
            names.list(members),
        ));

        /// `problem` is the scheduler's message.
        Unschedulable { member: MemberId, hint: Option<String>, problem: String } => {
            let hint = hint.as_ref().map_or(String::new(), |it| format!("; {it}; the scheduler reports"));
            wait(Reason::WaitingForPods, format!("pods cannot be scheduled: {}{hint}: {problem}", names.of(*member)))
        };

        FailedPodPause(member: MemberId) => wait(Reason::WaitingForPods, format!(
            "the pod of {} terminated right after starting; recreating it shortly", names.of(*member),
        ));

        Reports(members: Vec<MemberId>) => wait(Reason::WaitingForMembers, format!(
            "waiting for members to report: {}", names.list(members),
        ));

        VolumeLost(member: MemberId) => degraded(Reason::VolumeLost, format!(
            "the volume of {} is missing, empty or was replaced; a member ID is never reused with a new volume", names.of(*member),
        ));

        /// The PVCs were recreated, perhaps by a backup tool, and there is no leader.
        VolumesRecreated(members: Vec<MemberId>) => degraded_stall(Reason::VolumeLost, format!(
            "the PVCs of {} were recreated, and members do not start on them automatically; to recover from these \
             volumes, delete this cluster with spec.storage.whenDeleted set to Retain, then recreate it with the PVCs \
             in spec.recovery.fromClaims", names.list(members),
        ));

        VolumesTerminating(members: Vec<MemberId>) => stall(Reason::VolumeLost, format!(
            "the PVCs of {} are terminating and will be lost when their pods stop, so the operator will not stop \
             them; with three or more members, delete one pod at a time and wait for its replacement to catch up; \
             otherwise scale out first", names.list(members),
        ));

        HibernationBlocked(members: Vec<MemberId>) => degraded_stall(Reason::VolumeLost, format!(
            "cannot hibernate: the PVCs of {} are terminating and would be lost when their pods stop; unset \
             spec.hibernated so that these members can be replaced", names.list(members),
        ));

        Damaged(member: MemberId, what: String) =>
            degraded(Reason::MemberDamaged, format!("{} cannot use its disk: {what}", names.of(*member)));

        TooOld(members: Vec<MemberId>, known: u32, needed: u32) => degraded_stall(Reason::MemberTooOld, format!(
            "{} cannot start: the image supports feature levels up to {known}, but the store is at {needed}; the \
             volume is intact, so use a newer image", names.list(members),
        ));

        VolumeRetired(member: MemberId) => degraded_stall(Reason::VolumeRetired, format!(
            "the PVC of {} is labelled taskstore.dev/retired, but {0} is still a member; its pod is not recreated \
             until the label is removed", names.of(*member),
        ));

        TlsSecret(name: String, state: SecretState) => suspect(Reason::WaitingForCertificates, match state {
            SecretState::Missing => {
                format!("Secret {name} referenced by spec.tls was not found; members cannot start without it")
            }
            SecretState::Invalid(what) => format!("Secret {name} referenced by spec.tls is invalid: {what}"),
            SecretState::Valid => format!("Secret {name} is valid"),
        });

        Leader => wait(Reason::WaitingForLeader, "waiting for a leader");

        Initialized => wait(Reason::WaitingForLeader, "initialized; waiting for the first leader election");

        CatchUp(members: Vec<MemberId>) => wait(Reason::WaitingForCatchUp, format!(
            "waiting for new members to catch up: {}", names.list(members),
        ));

        Behind(member: MemberId, progress: CatchUp) => wait(Reason::WaitingForCatchUp, format!(
            "{} {progress}", names.of(*member),
        ));

        HandOver { from: MemberId, to: MemberId } => wait(Reason::WaitingForHandOver, format!(
            "transferring leadership from {} to {} before it stops", names.of(*from), names.of(*to),
        ));

        NoSuccessor(leader: MemberId) => wait(Reason::WaitingForHandOver, format!(
            "leader {} is about to stop, but no remaining voter is caught up enough to take over", names.of(*leader),
        ));

        Rejoin(member: MemberId) => wait(Reason::WaitingForCatchUp, format!(
            "waiting for {} to be Ready and caught up after its update", names.of(*member),
        ));

        App(member: MemberId, problem: String) => wait(Reason::WaitingForPods, format!(
            "waiting for the app containers of {} to be Ready after their update: {problem}", names.of(*member),
        ));

        AppStalled(member: MemberId, problem: String) => stall(Reason::AppNotReady, format!(
            "the rolling update has stopped at {}: {problem}; fix or revert spec.template", names.of(*member),
        ));

        UpdateBlocked { next: MemberId, by: Vec<MemberId> } => wait(Reason::WaitingForMembers, format!(
            "{} will be updated once all other voters are reachable, caught up and Ready; waiting for {}",
            names.of(*next), names.list(by),
        ));

        PendingUpdates(members: Vec<MemberId>) => wait(Reason::RollingOut, format!(
            "still to be updated, one at a time: {}", names.list(members),
        ));

        Finalization => suspect(Reason::WaitingForMembers, format!(
            "the store must reach feature level {served} before its image changes, which needs every member to \
             be reachable",
            served = Level::FIRST_SERVED,
        ));

        /// `image` is the one that the store runs.
        LevelHeld { image: String } => stall(Reason::UpgradeBlocked, format!(
            "the store must reach feature level {served} before its image changes, and spec.featureLevel holds \
             it lower; set spec.featureLevel to {served}, which cannot be reverted, or set spec.image to \
             {image}",
            served = Level::FIRST_SERVED,
        ));

        NoRollingUpdate { image: String, available: Level } => stall(Reason::UpgradeBlocked, format!(
            "the members support only feature level {available}, so no rolling update can change their image; take a \
             backup, set spec.hibernated, wait until the pods are gone, set spec.image, and unset spec.hibernated, \
             which cannot be reverted; or set spec.image to {image}",
        ));

        /// `needed_mib` is `None` if no limit has a budget that fits the data.
        MemoryLimitTooLow { limit: String, data_mib: u64, needed_mib: Option<u64> } => {
            let raise = match needed_mib {
                Some(mib) => format!("set spec.resources.limits.memory to at least {mib}Mi"),
                None => "revert spec.resources.limits.memory".to_owned(),
            };
            stall(Reason::MemoryLimitTooLow, format!(
                "the rolling update waits, because the store's {data_mib} MiB of data, including history, would not \
                 fit a memory limit of {limit}; {raise}, or shrink the data: shorten retention, or settle or delete \
                 tasks and records",
            ))
        };

        Snapshot(member: MemberId) => wait(Reason::RollingOut, format!(
            "waiting for {} to take a snapshot before it restarts with a lower memory limit", names.of(*member),
        ));

        /// `class` is set if some of the members need another storage class.
        Migration { members: Vec<MemberId>, class: Option<String> } => {
            let target = match class {
                Some(class) => format!("storage class {class}"),
                None => "nodes that match the spec".to_owned(),
            };
            wait(Reason::Replacing, format!(
                "migrating {} to {target}, one at a time; each serves until its replacement has caught up", names.list(members),
            ))
        };

        MigrationBlocked { next: MemberId, by: Vec<MemberId> } => wait(Reason::WaitingForMembers, format!(
            "{} will be migrated once no voter is lost or fenced; waiting for {}", names.of(*next), names.list(by),
        ));

        /// There is no leader, and these members cannot return to their nodes.
        Stranded(members: Vec<MemberId>) => degraded_stall(Reason::MemberUnschedulable, format!(
            "{} last ran on nodes that the spec now excludes, and cannot be migrated without a leader; revert the node \
             selector or affinity, and change it again once the store is Ready", names.list(members),
        ));

        Queued { behind: &'static str, changes: Vec<String> } => wait(Reason::WaitingForMembers, format!(
            "queued behind this {behind}: {}", changes.join(", "),
        ));

        QuorumForRemoval { alive: usize, needed: usize } => wait(Reason::WaitingForQuorum, format!(
            "only {alive} of the remaining members are reachable, and quorum needs {needed}",
        ));

        VotersDown(members: Vec<MemberId>) => wait(Reason::WaitingForMembers, format!(
            "voters are down, lagging or not Ready: {}; evictions are blocked until they recover", names.list(members),
        ));

        ReplacementPause { member: MemberId, at: Timestamp } => wait(Reason::WaitingForReplacement, format!(
            "{} will be replaced at {} unless it recovers first", names.of(*member), rfc3339(*at),
        ));

        /// `needed` is the limit that would allow the replacement now.
        ReplacementLimit { member: MemberId, max: i32, needed: usize, at: Timestamp } => {
            let raise = match i32::try_from(*needed).is_ok_and(|it| it <= REPLACEMENTS_PER_HOUR_MAX) {
                true => format!("raise it to {needed}, or "),
                false => String::new(),
            };
            wait(Reason::ReplacementLimit, format!(
                "{} needs to be replaced, but spec.replacement.maxPerHour ({max}) has been reached; {raise}the member \
                 will be replaced at {} unless it recovers first", names.of(*member), rfc3339(*at),
            ))
        };

        ReplacementsHeld =>
            wait(Reason::WaitingForQuorum, "no member is replaced while the store cannot commit");

        DisksHung(members: Vec<MemberId>) => degraded(Reason::DiskStalled, format!(
            "disks have hung for over 30 seconds: {}", names.list(members),
        ));

        /// The member may only be restarting.
        NothingToReplaceFrom(member: MemberId) => suspect(Reason::NothingToReplaceFrom, format!(
            "{} is the only voter, so there is no replica to rebuild it from", names.of(*member),
        ));

        /// `void` is the outdated nonce in the spec, if any.
        Acknowledgement(source: MemberId, nonce: String, void: Option<String>) => {
            let given = void.as_ref().map_or(String::new(), |void| {
                format!("; the current value ({void}) does not match")
            });
            stall(Reason::WaitingForAcknowledgement, format!(
                "quorum is lost; to force a recovery, set spec.recovery.acknowledge to {nonce}: the store then \
                 restarts from {} alone and may lose the writes described in status.recovery.lossBound{given}",
                names.of(*source),
            ))
        };

        Incarnations(member: MemberId) => wait(Reason::Recovering, format!(
            "{} is checking the bucket for incarnations already in use", names.of(*member),
        ));

        /// Pods of the old incarnation that are stuck terminating.
        Unconfirmed { members: Vec<MemberId>, source: MemberId } => {
            let ids = members.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            suspect(Reason::WaitingForPodDeletion, match members.contains(source) {
                true => format!(
                    "the store will recover from {}, but its pod has not terminated; unset spec.recovery.acknowledge \
                     to choose again", names.of(*source),
                ),
                false => format!(
                    "cannot confirm that the pods of {} have terminated: delete their nodes, or list {ids} in \
                     spec.recovery.acceptUnconfirmed; they may still be serving clients that can reach them", names.list(members),
                ),
            })
        };

        Rewrite(from: MemberId) =>
            wait(Reason::Recovering, format!("rewriting the volume of {} for the new incarnation", names.of(*from)));

        RestoreRequest { name: String, has_ended: bool } => match has_ended {
            false => wait(Reason::WaitingForRestore, format!(
                "waiting for TaskStoreRestore {name}, which provides the cluster's initial data",
            )),
            true => stall(Reason::WaitingForRestore, format!(
                "TaskStoreRestore {name} failed or belongs to another cluster; delete this cluster and create a new \
                 restore",
            )),
        };

        Restore(member: MemberId, filled: Option<RestoreProgress>) => {
            let member = names.of(*member);
            let message = match filled {
                Some(RestoreProgress::Rejected(message)) => format!("nothing was restored: {message}"),
                Some(RestoreProgress::Reading { percent: 100 }) =>
                    format!("{member} has restored the backup and is replaying the log"),
                Some(RestoreProgress::Reading { percent }) =>
                    format!("{member} is restoring from the bucket: {percent}%"),
                Some(RestoreProgress::Failing(message)) => format!("{member} is retrying to read the bucket: {message}"),
                Some(RestoreProgress::IncarnationTaken(highest)) =>
                    format!("the bucket already has incarnation {highest}; replacing {member} with a member of a \
                        higher one"),
                Some(RestoreProgress::Done { .. } | RestoreProgress::Standby(_)) | None => format!("{member} is restoring from the bucket"),
            };
            match filled {
                Some(RestoreProgress::Rejected(_)) => stall(Reason::RestoreRefused, message),
                _ => wait(Reason::Restoring, message),
            }
        };

        Search(problem: Option<String>) => match problem {
            None => wait(Reason::SearchingBucket, "searching the bucket for a predecessor"),
            Some(problem) => suspect(Reason::SearchingBucket, format!(
                "the store starts once the bucket can be searched for a predecessor: {problem}",
            )),
        };

        PredecessorFound(found: Vec<Predecessor>) => stall(Reason::PredecessorFound, format!(
            "the bucket has data of a store with this name and namespace: {}; to recover it, set \
             spec.backup.whenRecreated to Restore; to start empty, list it in spec.backup.ignorePredecessors",
            predecessors(found),
        ));
        Predecessors(found: Vec<Predecessor>) => stall(Reason::PredecessorAmbiguous, format!(
            "the bucket has several stores with this name and namespace: {}; list all but the one to recover in \
             spec.backup.ignorePredecessors", predecessors(found),
        ));

        UnusablePredecessor(found: Predecessor) => stall(Reason::PredecessorUnusable, format!(
            "cannot recover cluster {}; to start without it, list it in spec.backup.ignorePredecessors; to start from \
             older data, delete this cluster and create a TaskStoreRestore",
            predecessors(std::slice::from_ref(found)),
        ));
        OwnPredecessor(claims: Vec<String>) => stall(Reason::AdoptionBlocked, format!(
            "the bucket has a store with this cluster's own ID, but none of its data volumes is left; to recover it, \
             delete this cluster, label its PVCs ({}) taskstore.dev/retired=true, and apply the manifest again",
            claims.join(", "),
        ));
        /// With `is_own`, a store with the cluster's own ID may have served on them.
        BlankVolumes { claims: Vec<String>, is_own: bool } => stall(Reason::AdoptionBlocked, format!(
            "the PVCs of a store with this name ({}) are empty, as after a restore without volume data; to get its \
             data, delete this cluster and create a TaskStoreRestore; to start empty, {}label the PVCs \
             taskstore.dev/retired=true",
            claims.join(", "), if *is_own { "recreate this cluster and " } else { "" },
        ));
        VolumesBehindBucket { claims: Vec<String>, newer: Vec<Predecessor> } => stall(Reason::AdoptionBlocked, format!(
            "the bucket has data that the PVCs lack, of {}; to recover from the bucket, label the PVCs \
             taskstore.dev/retired=true; to start from the PVCs, set spec.recovery.fromClaims to [{}]; a rehearsal \
             belongs in spec.backup.ignorePredecessors",
            predecessors(newer), claims.join(", "),
        ));
        PredecessorAlive(cluster_id: String) => stall(Reason::PredecessorAlive, format!(
            "cluster {cluster_id} has this name and namespace, and was seen writing to the bucket, so this cluster \
             will not start; once that store is gone, delete this cluster and apply it again",
        ));

        StandbyPinned(member: MemberId, at: Timestamp) => degraded(Reason::MemberUnschedulable, format!(
            "the volume of {} is on an unavailable node; the standby starts over on a new volume at {}",
            names.of(*member), rfc3339(*at),
        ));

        /// Why a standby is not simply following.
        Standby(reason: Reason, message: String) => match reason.needs_intervention() {
            true => stall(*reason, message),
            false => wait(*reason, message),
        };

        /// A member is to be fenced, and no other voter could lead.
        Successor(member: MemberId) => wait(Reason::WaitingForSuccessor, format!(
            "{} will be fenced once another voter that is not in spec.fenced is reachable and caught up", names.of(*member),
        ));

        Resizing(members: Vec<MemberId>) => wait(Reason::Resizing, format!(
            "waiting for the memory of {} to be resized in place", names.list(members),
        ));

        Growth { members: Vec<MemberId>, sizes: Vec<(Resource, u64)> } => wait(Reason::Replacing, format!(
            "replacing {} with members that have {}, one at a time; each serves until its replacement has caught up",
            names.list(members), describe(sizes),
        ));

        VolumesExpanding(members: Vec<MemberId>, status: Option<String>) => wait(Reason::WaitingForVolumes, format!(
            "waiting for the PVCs of {} to expand{}", names.list(members),
            status.as_ref().map(|it| format!(" ({it})")).unwrap_or_default(),
        ));

        ExpansionFailed(members: Vec<MemberId>, message: String) => stall(Reason::VolumeGrowthRefused, format!(
            "cannot expand the PVCs of {}: {message}; if the driver expands only unused or newly mounted volumes, run \
             kubectl taskstore restart, or else revert spec.storage.size", names.list(members),
        ));

        ExpansionRejected { members: Vec<MemberId>, message: String, advice: Advice } => {
            let otherwise = advice.message();
            degraded_stall(Reason::VolumeGrowthRefused, format!(
                "cannot expand the PVCs of {}: {message}; enable allowVolumeExpansion on the storage class, or \
                 {otherwise}", names.list(members),
            ))
        };

        Budget => wait(Reason::WaitingForBudget,
            "waiting for the PodDisruptionBudget status to reflect the current pods",
        );

        Evictions => wait(Reason::WaitingForEvictions,
            "waiting for evictions that were admitted before the PodDisruptionBudget blocked them",
        );

        JointConfiguration =>
            wait(Reason::WaitingForMembership, "completing an interrupted membership change");
    }
}

described_enum! {
    /// How to get larger volumes when the storage class cannot expand them.
    #[derive(Clone, Copy, Debug, PartialEq, Eq)]
    Advice, message -> &'static str {
        /// Each member can be rebuilt from the others.
        Successors =>
            "migrate to another class with spec.storage.className, or delete the PVC and pod of one member at a time \
             and wait for its replacement to catch up: replacements get volumes of the new size";
        ScaleOut => "migrate to another class with spec.storage.className, or scale out to 3 first, because this is \
             the only copy of the data";
        /// The volume holds nothing that is not in the bucket.
        RestoreAgain => "delete the cluster and restore again with a larger storage.size";
    }
}

impl Waiting {
    pub fn reason(&self) -> Reason {
        self.info(Names::default()).condition.1
    }

    /// Whether the message ends with a long text from Kubernetes.
    pub fn quotes_kubernetes(&self) -> bool {
        matches!(
            self,
            Self::Unschedulable { .. } | Self::PodsStarting(_, Some(_))
        )
    }

    pub fn message(&self, names: Names<'_>) -> String {
        self.info(names).condition.2
    }
}
