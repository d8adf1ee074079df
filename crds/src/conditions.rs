//! Condition types and reasons. Their doc comments are published in `docs/crds.md`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

/// The CRD rejects longer messages, so [`set`] truncates them.
pub const MESSAGE_CHARS_MAX: usize = 4096;

/// Defines an enum whose variant names are its API strings, and whose doc comments are its descriptions.
macro_rules! string_enum {
    ($(#[$outer:meta])* $name:ident { $($(#[doc = $doc:literal])+ $variant:ident,)* }) => {
        $(#[$outer])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[doc = $doc])+ $variant,)* }

        impl $name {
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)* }
            }

            pub fn description(self) -> &'static str {
                match self { $(Self::$variant => concat!($($doc),+).trim_start(),)* }
            }

            pub fn parse(name: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|known| known.as_str() == name)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

string_enum! {
    ConditionType {
        /// The store serves reads and writes. Absent while `spec.paused` or `spec.hibernated` is set. A TaskStoreBackup
        /// is Ready when it can be restored, a TaskStoreRestore when its cluster is serving, and a TaskStoreNamespace when
        /// it is applied or its store takes no changes.
        Ready,
        /// A quorum of voters is alive and has a leader.
        Quorate,
        /// Members have different states at the same log index. It blocks nothing. Present only while `True`.
        Diverged,
        /// The operator is making a change, or waiting to make one.
        Progressing,
        /// The cluster has less redundancy than requested, or needs manual intervention.
        Degraded,
        /// The committed Raft configuration is not joint, and no membership change is in progress.
        MembershipStable,
        /// All certificates are issued and loaded.
        TLSReady,
        /// `spec.paused` is set.
        Paused,
        /// The rules in `spec.access` are in effect. Present only while `spec.access` is set.
        AccessReady,
        /// The default access is in effect. Present only without `spec.access`, and while authorization is enabled.
        // Not AccessReady, because an earlier operator disables authorization if it finds that without `spec.access`.
        DefaultAccessReady,
        /// The quotas in `spec.quotas` are in effect. Present only while `spec.quotas` is set or being removed.
        QuotasReady,
        /// No store namespace is at its memory or storage limit.
        CapacityAvailable,
        /// The store needs more memory or storage than autoscaling can give it. Present only with `spec.autoscaling`, or
        /// while the memory is above the spec's.
        ScalingLimited,
        /// Backups can be taken, and log shipping works if enabled. Present only with `spec.backup`.
        BackupReady,
        /// A recent restore test passed.
        BackupVerified,
        /// A standby could take over now. Present only on a standby and its TaskStoreRestore, and on a store that has
        /// `spec.backup.allowTakeover` or is sealed.
        TakeoverReady,
        /// A restored store lacks the backups that its source had. Present only while `True`.
        Unprotected,
        /// The bucket has another store with this name and namespace. Present only while `True`.
        BackupConflict,
        /// One zone holds a quorum of the voters, although a free node in another zone allows a better spread. Present
        /// only while `True`.
        ZonesSkewed,
        /// An upgrade can still be reverted, and its new features are off. Present only while `True`.
        FeatureLevelHeld,
        /// The operator is still working towards the spec. Present only while `True`, as kstatus requires.
        Reconciling,
        /// The operator cannot continue without manual intervention. Present only while `True`, as kstatus requires.
        Stalled,
    }
}

string_enum! {
    /// Reasons are part of the API: never rename one.
    Reason {
        // Ready.
        /// The store serves reads and writes.
        Serving,
        /// The store has not been initialized yet.
        NotInitialized,
        /// There is no leader. The message of `Ready` says what brings the store back.
        NoLeader,
        /// The store takes no writes: disks hang and the other voters are no quorum, or the leader has committed nothing
        /// for 30 s.
        CannotCommit,
        /// There is a leader, but too few pods are Ready for the Service.
        MembersNotReady,
        /// In sidecar mode, app containers are not Ready, or their rolling update has stopped.
        AppNotReady,
        /// Kubernetes cannot create app pods, for example because of a quota.
        AppPodsRejected,
        /// An earlier version created this store without authorization. Its rolling update to this version closes it.
        StillOpen,
        /// The operator may not read or write the Deployment of the app pods.
        DeploymentRejected,
        /// The spec is invalid. The members keep running with the last valid spec.
        InvalidSpec,
        /// The object is being deleted.
        Deleting,
        /// `spec.hibernated` is set: no pods run, and all volumes are retained.
        Hibernated,

        // Quorate.
        /// A quorum of voters is reachable.
        QuorumAlive,
        /// Too few voters are reachable to form a quorum.
        QuorumLost,
        /// The operator cannot reach any member. An unknown state is never treated as a failure.
        NotObserved,

        // Progressing, while the operator works.
        /// The cluster matches its spec.
        Settled,
        /// The first members are being created and initialized.
        Bootstrapping,
        /// Existing volumes are being adopted.
        Adopting,
        /// Members are being added.
        ScalingOut,
        /// Members are being removed.
        ScalingIn,
        /// A member that is lost or badly placed is being replaced.
        Replacing,
        /// The pods are being deleted because `spec.hibernated` is set.
        Hibernating,
        /// A rolling update is in progress.
        RollingOut,
        /// A confirmed recovery from quorum loss is in progress.
        Recovering,
        /// The first volume is being restored from a backup.
        Restoring,
        /// The members' memory is being resized in place.
        Resizing,
        /// An object that is missing or has drifted is being recreated.
        Healing,

        // Progressing, while the operator waits.
        /// Pods are not scheduled or started yet.
        WaitingForPods,
        /// A pod is still terminating.
        WaitingForPodDeletion,
        /// Members have not reported the state of their disks yet.
        WaitingForMembers,
        /// There is no leader.
        WaitingForLeader,
        /// There is no quorum.
        WaitingForQuorum,
        /// New members have not caught up yet.
        WaitingForCatchUp,
        /// A configuration change has not committed yet.
        WaitingForMembership,
        /// The only voter that can lead is about to be fenced, and no other voter can take over yet.
        WaitingForSuccessor,
        /// A leadership transfer has not finished yet.
        WaitingForHandOver,
        /// The PodDisruptionBudget's status does not reflect the current pods yet.
        WaitingForBudget,
        /// Evictions granted before the PodDisruptionBudget was tightened have not finished yet.
        WaitingForEvictions,
        /// Certificates are not issued yet, or a Secret referenced by the spec is missing.
        WaitingForCertificates,
        /// The API server rejects a write, for example because of a quota, RBAC or a terminating namespace.
        WaitingForApiServer,
        /// A lost member has until `replacement.after` to come back.
        WaitingForReplacement,
        /// `replacement.maxPerHour` has been reached.
        ReplacementLimit,
        /// The only voter is lost, or no voter has a usable volume, so there is nothing to replicate from.
        NothingToReplaceFrom,
        /// Quorum is lost. Recovery needs the code from `status.recovery.nonce`.
        WaitingForAcknowledgement,
        /// The TaskStoreRestore in `spec.restoredBy` does not exist yet.
        WaitingForRestore,
        /// A member is searching the bucket for a predecessor, before the store starts.
        SearchingBucket,
        /// The bucket has several predecessors. List all but one in `backup.ignorePredecessors`.
        PredecessorAmbiguous,
        /// The only predecessor has no usable backup, or its name is unknown.
        PredecessorUnusable,
        /// The predecessor was seen writing, so this cluster never starts.
        PredecessorAlive,
        /// The requested backup is missing or corrupt.
        RestoreRefused,
        /// Volume expansion has not finished yet.
        WaitingForVolumes,
        /// An operation has passed its deadline. The operator keeps trying.
        OperationOverdue,
        /// A member's image cannot be pulled.
        ImageUnavailable,
        /// Too few intact volumes of the last configuration remain to adopt them safely.
        AdoptionBlocked,
        /// The PVCs were recreated, for example by Velero, so the members cannot restart. Use `recovery.fromClaims`.
        VolumesRecreated,
        /// A restore, a standby or the members of a store without a leader keep crashing on the log entry in
        /// `status.replayCrash`.
        ReplayCrashes,
        /// There is no leader, because the members are still applying the log entry in the message.
        SlowEntry,
        /// The recovery cannot stop before the entry in `recovery.stopBefore`. The volumes are unchanged.
        StopBeforeRejected,
        /// The data would not fit the lowered memory limit, so the rolling update waits.
        MemoryLimitTooLow,
        /// An object with a name that the operator needs has another owner.
        NameTaken,
        /// `spec.fenced` lists an ID that no member has. It is ignored.
        UnknownMember,
        /// A setting is only partly supported by the nodes' Kubernetes version. This blocks nothing.
        KubernetesTooOld,

        // Diverged.
        /// Two comparisons in a row found different state hashes. See `status.divergence`.
        StatesDiffer,

        // Degraded.
        /// All voters are alive and caught up.
        AllMembersHealthy,
        /// The cluster has one replica, so it tolerates no failure and has no PodDisruptionBudget.
        SingleReplica,
        /// A voter is unreachable.
        MemberDown,
        /// A voter is listed in `spec.fenced`.
        MemberFenced,
        /// A voter is lagging behind the leader.
        MemberLagging,
        /// A member's disk hangs, or a voter's has recently taken over 2 s for a call.
        DiskStalled,
        /// A member found its data corrupt or unusable.
        MemberDamaged,
        /// A member's image does not support the store's feature level.
        MemberTooOld,
        /// The store is below feature level 10, so a rolling update cannot change its image.
        UpgradeBlocked,
        /// A volume is missing, or is not the one that the member was bound to.
        VolumeLost,
        /// A volume cannot be expanded to `storage.size`.
        VolumeGrowthRefused,
        /// A volume is labelled retired, but its member still belongs to the cluster.
        VolumeRetired,
        /// A member's pod is unschedulable, often because its local volume is on a drained node.
        MemberUnschedulable,
        /// Two voters run on one node.
        VotersShareNode,
        /// A drain is blocked from evicting another voter until the others are back.
        DrainWaiting,
        /// A voter's disk is nearly full, so new tasks are rejected.
        DiskHighWater,

        // MembershipStable.
        /// There is a single configuration of the requested size.
        Uniform,
        /// A membership change is in progress.
        Changing,
        /// The cluster is in joint consensus between two configurations.
        Joint,

        // TLSReady.
        /// All certificates are issued and loaded.
        CertificatesLoaded,
        /// Certificates are being issued or loaded.
        CertificatesPending,
        /// The cluster's own CA is being rotated. Certificates from both CAs are accepted.
        RotatingAuthority,
        /// A Secret referenced by `spec.tls` or `spec.access` does not exist.
        SecretMissing,
        /// A Secret referenced by `spec.tls` or `spec.access`, or the Secret NAME-credentials, cannot be used.
        SecretInvalid,

        // Paused. Progressing also uses PausedBySpec.
        /// `spec.paused` is set.
        PausedBySpec,
        /// `spec.paused` is not set.
        NotPaused,

        // BackupReady.
        /// A member has verified access to the destination, and log shipping works if enabled.
        DestinationAccepted,
        /// No member has checked the destination yet.
        DestinationUnchecked,
        /// The destination is invalid, or the members lack a permission on it.
        DestinationRefused,
        /// The destination is unreachable.
        DestinationUnavailable,
        /// Log shipping is enabled but failing.
        LogNotShipped,
        /// A recovery from the bucket would fail.
        NotRecoverable,
        /// The store cannot write its heartbeat, so a recovery could take it for lost.
        HeartbeatFailing,
        /// A recovered store serves, but could not be recovered again yet.
        WaitingForBackup,

        // BackupVerified.
        /// The last restore test passed.
        DrillPassed,
        /// The last restore test failed.
        DrillFailed,
        /// No restore test has finished yet.
        NotDrilled,
        /// No restore test has passed for twice `backup.drillEvery`.
        DrillOverdue,

        // Ready of a TaskStoreBackup or TaskStoreRestore. Restoring is listed above.
        /// The backup or restore has not started.
        Pending,
        /// A member is uploading the backup.
        Running,
        /// A member is reading the backup back to verify it.
        Verifying,
        /// A safety backup is being taken before an in-place restore.
        BackingUp,
        /// The old pods are being stopped for an in-place restore.
        Stopping,
        /// The cluster is starting with the restored data.
        Starting,
        /// The backup or restore is complete.
        Completed,
        /// The backup or restore has failed.
        Failed,
        /// The object adopted a backup that an earlier object of the same name created. No new backup was taken.
        FoundInBucket,

        // Ready of a TaskStoreNamespace, which also uses reasons of its cluster.
        /// The store has the declared queues and schedules.
        Applied,
        /// The store has rejected the items in `status.errors`. They are retried every minute.
        ItemsRejected,
        /// The items in `status.errors` have to wait, usually for a queue to drain. All others are applied.
        ItemsWaiting,
        /// The TaskStoreCluster does not exist, or the operator does not watch its namespace.
        ClusterNotFound,
        /// The store namespace belongs to another Kubernetes namespace. See `spec.grants` of the cluster.
        NotGranted,
        /// A split has given the store namespace to another store.
        ServedElsewhere,

        // AccessReady and DefaultAccessReady. SecretMissing and SecretInvalid are listed above.
        /// The access rules are in effect.
        RulesCount,
        /// The store's feature level does not support some of the grants, so only the others are in effect.
        RulesTooEarly,
        /// The access rules are invalid. The last valid rules stay in effect.
        RulesRefused,
        /// The API server's signing keys (JWKS) for ServiceAccount tokens cannot be fetched.
        KeysUnread,
        /// Pods must be recreated first, so the previous rules stay in effect.
        RulesWaitForPods,
        /// A new store serves nobody until its access rules are in effect.
        RulesPending,

        // QuotasReady.
        /// The quotas are in effect.
        QuotasApplied,
        /// The store's feature level does not support quotas yet, so they are not in effect.
        QuotasPending,
        /// The store rejected the quotas. The previous ones stay in effect.
        QuotasRejected,

        // CapacityAvailable.
        /// Every store namespace is below its limits.
        WithinLimits,
        /// A store namespace is at its quota or at its share of a budget, and rejects creates.
        NamespaceFull,

        // ScalingLimited.
        /// The store needs no more memory or storage.
        WithinRange,
        /// Memory or volumes are growing.
        Growing,
        /// The store should grow, but has reached the maximum in `spec.autoscaling`, or the largest budget.
        AtMaximum,
        /// A larger pod or volume cannot be had. Running members keep serving, and the operator tries again.
        GrowthFailed,
        /// The data needs a size that the spec no longer allows. A store recovered from this manifest would be too small.
        AboveMaximum,
        /// A pod has a lower memory limit than the operator has set, so autoscaling starts too late.
        LimitOverridden,

        // TakeoverReady. A standby also uses reasons of Degraded and BackupReady.
        /// The primary allows a standby to take over.
        TakeoverAllowed,
        /// `spec.backup.allowTakeover` is set, but not in effect yet.
        TakeoverPending,
        /// A standby is taking over the store or some namespaces, and the primary waits for their running tasks.
        Draining,
        /// A standby has taken over. The store is frozen and rejects all clients.
        Sealed,
        /// The store does not serve, because it cannot check in the bucket whether a standby has taken over.
        SuccessorUnknown,
        /// The cluster is a standby, which does not serve until it is promoted.
        Standby,
        /// The standby is applying the primary's log.
        Following,
        /// The standby is being promoted.
        Promoting,
        /// The bucket has no backup of the cluster that the standby should follow.
        PrimaryNotFound,
        /// The primary has not set `spec.backup.allowTakeover`.
        TakeoverNotAllowed,
        /// A switchover is waiting, because the primary has shipped nothing for a minute.
        PrimarySilent,
        /// The primary admits clients without a token, and the standby would reject them.
        PrimaryOpen,
        /// An object in the bucket is missing, corrupt or encrypted with an unknown key.
        LogUnreadable,
        /// Another standby has taken over the whole primary.
        AnotherSuccessor,
        /// An entry of `source.follow.namespaces` matches no namespace of the primary.
        NamespaceNotFound,
        /// An entry of `source.follow.namespaces` names only namespaces that belong to another store.
        NamespaceMoved,
        /// The primary deleted a namespace of the split before the standby had read all of it.
        NamespaceDeleted,
        /// The primary has reached the limit on splits.
        TooManySplits,

        // Unprotected.
        /// The spec has no `backup`.
        BackupsDropped,

        // BackupConflict.
        /// The bucket has a predecessor whose data this store lacks. A new store is Stalled until you recover or ignore it.
        PredecessorFound,
        /// `backup.ignorePredecessors` lists this store, so a recovery would not choose it.
        OwnIdIgnored,
        /// A recreated cluster has recovered this store's data, and both are serving.
        Superseded,

        // ZonesSkewed.
        /// The store would not survive an outage of the zone that the message names.
        ZoneHoldsQuorum,

        // FeatureLevelHeld.
        /// `spec.featureLevel` holds the level.
        HeldBySpec,
        /// The level rises at `status.upgrade.finalizeAt`.
        FinalizationScheduled,
    }
}

impl ConditionType {
    pub fn is_healthy_when_true(self) -> bool {
        use ConditionType::*;
        match self {
            Ready | Quorate | MembershipStable | TLSReady | AccessReady | DefaultAccessReady
            | QuotasReady | CapacityAvailable | BackupReady | BackupVerified | TakeoverReady => {
                true
            }
            Progressing | Degraded | Paused | ScalingLimited | Unprotected | BackupConflict
            | Diverged | ZonesSkewed | FeatureLevelHeld | Reconciling | Stalled => false,
        }
    }
}

impl Reason {
    /// Whether this reason, by itself, means that the operator is stalled until someone intervenes. GitOps tools block
    /// the fix for any other reason, so the match has no wildcard.
    #[rustfmt::skip]
    pub fn needs_intervention(self) -> bool {
        use Reason::*;
        match self {
            InvalidSpec | NameTaken | AdoptionBlocked | VolumesRecreated | MemoryLimitTooLow
            | RestoreRefused | PredecessorAmbiguous | PredecessorUnusable | PredecessorAlive
            | Superseded | LogUnreadable | AnotherSuccessor | AppNotReady | NothingToReplaceFrom
            | WaitingForAcknowledgement | MemberTooOld | VolumeRetired | VolumeGrowthRefused
            | OperationOverdue | ImageUnavailable | ItemsRejected | ReplayCrashes | StopBeforeRejected
            | DeploymentRejected | UpgradeBlocked | PredecessorFound => true,
            Serving | NotInitialized | NoLeader | SlowEntry | MembersNotReady | Deleting | Hibernated | QuorumAlive
            | QuorumLost | NotObserved | Settled | Bootstrapping | Adopting | ScalingOut | ScalingIn
            | Replacing | Hibernating | RollingOut | Recovering | Restoring | Resizing | Healing
            | WaitingForPods | WaitingForPodDeletion | WaitingForMembers | WaitingForLeader
            | WaitingForQuorum | WaitingForCatchUp | WaitingForMembership | WaitingForSuccessor
            | WaitingForHandOver | WaitingForBudget | WaitingForEvictions | WaitingForCertificates
            | WaitingForApiServer | WaitingForReplacement | ReplacementLimit | WaitingForRestore
            | SearchingBucket | WaitingForVolumes | UnknownMember | KubernetesTooOld | AllMembersHealthy
            | SingleReplica | MemberDown | MemberFenced | MemberLagging | DiskStalled | MemberDamaged | VolumeLost
            | MemberUnschedulable | VotersShareNode | DrainWaiting | DiskHighWater | Uniform | Changing
            | Joint | CertificatesLoaded | CertificatesPending | RotatingAuthority | SecretMissing
            | SecretInvalid | PausedBySpec | NotPaused | DestinationAccepted | DestinationUnchecked
            | DestinationRefused | DestinationUnavailable | LogNotShipped | NotRecoverable | DrillPassed
            | DrillFailed | NotDrilled | DrillOverdue | Pending | Running | Verifying | BackingUp
            | Stopping | Starting | Completed | Failed | FoundInBucket | Applied | ClusterNotFound
            | NotGranted | ServedElsewhere | RulesCount | RulesTooEarly | RulesRefused
            | KeysUnread | RulesWaitForPods | QuotasApplied | QuotasPending | QuotasRejected
            | WithinLimits | NamespaceFull | WithinRange | Growing | AtMaximum | GrowthFailed
            | AboveMaximum | LimitOverridden | HeartbeatFailing | WaitingForBackup | ItemsWaiting | OwnIdIgnored
            | TakeoverAllowed | TakeoverPending | Draining | Sealed | SuccessorUnknown | Standby
            | Following | Promoting | PrimaryNotFound | TakeoverNotAllowed | PrimarySilent
            | NamespaceNotFound | NamespaceMoved | NamespaceDeleted | TooManySplits | RulesPending | StillOpen | PrimaryOpen
            | BackupsDropped | HeldBySpec | FinalizationScheduled | StatesDiffer
            | CannotCommit | ZoneHoldsQuorum | AppPodsRejected => false,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    True,
    False,
    Unknown,
}

impl State {
    pub fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<bool> for State {
    fn from(value: bool) -> Self {
        if value { Self::True } else { Self::False }
    }
}

/// Sets a condition. The transition time changes only when the state does, so that reconciling an unchanged cluster
/// produces an identical status.
pub fn set(
    conditions: &mut Vec<Condition>,
    kind: ConditionType,
    state: State,
    reason: Reason,
    message: impl Into<String>,
    generation: Option<i64>,
    now: &Time,
) {
    let message = truncate_message(message.into());
    let mut wanted = Condition {
        type_: kind.as_str().into(),
        status: state.as_str().into(),
        reason: reason.as_str().into(),
        message,
        observed_generation: generation,
        last_transition_time: now.clone(),
    };
    match conditions
        .iter_mut()
        .find(|known| known.type_ == wanted.type_)
    {
        Some(known) => {
            if known.status == wanted.status {
                wanted.last_transition_time = known.last_transition_time.clone();
            }
            *known = wanted;
        }
        None => insert(conditions, kind, wanted),
    }
}

/// Adds a condition of a type that is not present. They stay sorted by type, so that equal states serialize identically.
pub fn insert(conditions: &mut Vec<Condition>, kind: ConditionType, condition: Condition) {
    let is_later =
        |known: &Condition| ConditionType::parse(&known.type_).is_some_and(|known| known > kind);
    let at = conditions.iter().position(is_later);
    conditions.insert(at.unwrap_or(conditions.len()), condition);
}

/// Progress as kstatus defines it, which Flux, Helm and Argo CD understand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kstatus {
    InProgress,
    Stalled,
    Current,
}

/// Sets the Reconciling and Stalled conditions.
pub fn set_kstatus(
    conditions: &mut Vec<Condition>,
    kstatus: Kstatus,
    reason: Reason,
    message: &str,
    generation: Option<i64>,
    now: &Time,
) {
    let of = [
        (ConditionType::Reconciling, Kstatus::InProgress),
        (ConditionType::Stalled, Kstatus::Stalled),
    ];
    for (kind, meant) in of {
        match kstatus == meant {
            true => set(
                conditions,
                kind,
                State::True,
                reason,
                message,
                generation,
                now,
            ),
            false => remove(conditions, kind),
        }
    }
}

/// Sets Ready, Reconciling and Stalled on any kind but TaskStoreCluster.
pub fn set_phase(
    conditions: &mut Vec<Condition>,
    kstatus: Kstatus,
    reason: Reason,
    message: &str,
    generation: Option<i64>,
    now: &Time,
) {
    let ready = State::from(kstatus == Kstatus::Current);
    set(
        conditions,
        ConditionType::Ready,
        ready,
        reason,
        message,
        generation,
        now,
    );
    set_kstatus(conditions, kstatus, reason, message, generation, now);
}

pub fn remove(conditions: &mut Vec<Condition>, kind: ConditionType) {
    conditions.retain(|known| known.type_ != kind.as_str());
}

/// Truncates a message to [`MESSAGE_CHARS_MAX`], the limit for conditions and for status fields.
pub fn truncate_message(mut message: String) -> String {
    if let Some((end, _)) = message.char_indices().nth(MESSAGE_CHARS_MAX) {
        message.truncate(end);
    }
    message
}

pub fn get(conditions: &[Condition], kind: ConditionType) -> Option<&Condition> {
    conditions.iter().find(|known| known.type_ == kind.as_str())
}

/// Returns the message of a condition, if the condition has this reason.
pub fn message(conditions: &[Condition], kind: ConditionType, reason: Reason) -> Option<&str> {
    let known = get(conditions, kind).filter(|known| known.reason == reason.as_str())?;
    Some(&known.message)
}

/// Whether a condition exists and is `True`.
pub fn is_true(conditions: &[Condition], kind: ConditionType) -> bool {
    get(conditions, kind).is_some_and(|known| known.status == State::True.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Time {
        Time(k8s_openapi::jiff::Timestamp::from_second(second).unwrap())
    }

    #[test]
    fn transition_time_changes_only_with_the_state() {
        let mut conditions = Vec::new();
        set(
            &mut conditions,
            ConditionType::Ready,
            State::False,
            Reason::NoLeader,
            "a",
            Some(1),
            &at(1),
        );
        set(
            &mut conditions,
            ConditionType::Ready,
            State::False,
            Reason::MembersNotReady,
            "b",
            Some(2),
            &at(2),
        );
        let known = get(&conditions, ConditionType::Ready).unwrap().clone();
        assert_eq!(
            (known.last_transition_time, known.message.as_str()),
            (at(1), "b")
        );
        set(
            &mut conditions,
            ConditionType::Ready,
            State::True,
            Reason::Serving,
            "c",
            Some(2),
            &at(3),
        );
        assert_eq!(conditions.len(), 1);
        assert_eq!(conditions[0].last_transition_time, at(3));
        assert!(is_true(&conditions, ConditionType::Ready));
    }

    #[test]
    fn long_messages_are_truncated() {
        let mut conditions = Vec::new();
        let long = "ü".repeat(MESSAGE_CHARS_MAX + 10);
        set(
            &mut conditions,
            ConditionType::Degraded,
            State::True,
            Reason::MemberDown,
            long,
            None,
            &at(1),
        );
        assert_eq!(conditions[0].message.chars().count(), MESSAGE_CHARS_MAX);
    }

    #[test]
    fn phases_map_to_ready_reconciling_and_stalled() {
        let mut conditions = Vec::new();
        let mut after = |kstatus, reason| {
            let message = "in words";
            set_phase(&mut conditions, kstatus, reason, message, Some(1), &at(1));
            let all = conditions.iter();
            all.map(|one| format!("{} {} {}", one.type_, one.status, one.reason))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            after(Kstatus::InProgress, Reason::Running),
            ["Ready False Running", "Reconciling True Running"]
        );
        assert_eq!(
            after(Kstatus::Stalled, Reason::Failed),
            ["Ready False Failed", "Stalled True Failed"]
        );
        assert_eq!(
            after(Kstatus::Current, Reason::Completed),
            ["Ready True Completed"]
        );
    }

    #[test]
    fn types_and_reasons_round_trip() {
        for reason in Reason::ALL {
            assert_eq!(Reason::parse(reason.as_str()), Some(*reason));
            assert!(reason.as_str().chars().all(|c| c.is_ascii_alphanumeric()));
        }
        for kind in ConditionType::ALL {
            assert_eq!(ConditionType::parse(kind.as_str()), Some(*kind));
        }
    }
}
