//! Condition types and reasons. Whenever the operator waits, a condition has one of these reasons, and its message
//! gives the details. All condition strings are defined here.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};

/// Longest message, in characters: the CRD refuses longer ones, so [`set`] truncates them.
pub const MESSAGE_CHARS_MAX: usize = 4096;

/// Defines a closed list of words and their spelling in the API.
macro_rules! words {
    ($(#[$outer:meta])* $name:ident { $($(#[$inner:meta])* $variant:ident,)* }) => {
        $(#[$outer])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name { $($(#[$inner])* $variant,)* }

        impl $name {
            pub const ALL: &'static [Self] = &[$(Self::$variant,)*];

            pub fn as_str(self) -> &'static str {
                match self { $(Self::$variant => stringify!($variant),)* }
            }

            pub fn parse(word: &str) -> Option<Self> {
                Self::ALL.iter().copied().find(|known| known.as_str() == word)
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.as_str())
            }
        }
    };
}

words! {
    /// Type of a condition. `True` is the good value, except for Progressing, Degraded, Paused, Reconciling and
    /// Stalled.
    ConditionType {
        /// The store serves reads and writes. Absent while `spec.paused` or `spec.hibernated` is set. A TaskStoreBackup
        /// is Ready when it can be restored, a TaskStoreRestore when its cluster serves.
        Ready,
        /// A quorum of voters is alive and has a leader.
        Quorate,
        /// The operator is changing something, or is waiting to.
        Progressing,
        /// The cluster has less redundancy than requested, or needs a person's attention.
        Degraded,
        /// The committed configuration is uniform, and no change of it is in progress.
        MembershipStable,
        /// Every certificate exists and is loaded.
        TLSReady,
        /// `spec.paused` is set.
        Paused,
        /// The rules of `spec.access` count. Present only with `spec.access`, and until a store without it is open.
        AccessReady,
        /// Backups can be made, and the log is shipped if the spec asks for it. Present only with `spec.backup`.
        BackupReady,
        /// A recent drill has restored the contents of the bucket.
        BackupVerified,
        /// The operator is still working towards the spec. Present only while `True`, as kstatus requires.
        Reconciling,
        /// The operator cannot continue until a person changes something. Present only while `True`, as kstatus
        /// requires.
        Stalled,
    }
}

words! {
    /// Reason of a condition. New reasons are appended; none is ever renamed.
    Reason {
        // Ready.
        /// Reads and writes are served.
        Serving,
        /// The store was never initialized.
        NotInitialized,
        /// Members are alive, but none of them leads yet.
        NoLeader,
        /// There is a leader, but too few pods are Ready for the Service.
        MembersNotReady,
        /// The spec is refused. Until it is corrected, the members are kept as the last good one asked.
        InvalidSpec,
        /// The object is being deleted.
        Deleting,
        /// `spec.hibernated` is set: no member runs, and every volume is kept.
        Hibernated,

        // Quorate.
        /// A quorum of voters answers.
        QuorumAlive,
        /// Fewer voters than a quorum answer.
        QuorumLost,
        /// No member could be asked. Unknown is never treated as dead.
        NotObserved,

        // Progressing, while the operator works.
        /// Nothing to do.
        Settled,
        /// The first members are created and the store is initialized.
        Bootstrapping,
        /// Existing volumes are adopted.
        Adopting,
        /// Members are being added.
        ScalingOut,
        /// Members are being removed.
        ScalingIn,
        /// A member that is lost, or that shares its node with another, is being replaced.
        Replacing,
        /// The members' pods are being deleted, because `spec.hibernated` is set.
        Hibernating,
        /// A changed image or pod setting is being applied to running members, one at a time.
        RollingOut,
        /// The cluster continues from a survivor of a lost majority, as the user has acknowledged.
        Recovering,
        /// The first volume is being filled from a bucket.
        Restoring,
        /// An object that was lost or has drifted is being recreated.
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
        /// The only voter that can lead is to be fenced: another one must become able to lead first.
        WaitingForSuccessor,
        /// Leadership has not moved to another member yet.
        WaitingForHandOver,
        /// The disruption budget's status does not match the current pods yet.
        WaitingForBudget,
        /// Evictions that were granted before the budget closed have not finished yet.
        WaitingForEvictions,
        /// Certificates are not issued yet, or the Secret that the spec names is missing.
        WaitingForCertificates,
        /// The API server refuses a write (quota, missing rights, a terminating namespace).
        WaitingForApiServer,
        /// A lost member gets time to come back before it is replaced.
        WaitingForReplacement,
        /// The number of replacements that the spec allows within an hour has been reached.
        ReplacementLimit,
        /// The only voter is lost: there is no other voter to replicate from.
        NothingToReplaceFrom,
        /// A majority is lost; the user may acknowledge the nonce of `status.recovery`.
        WaitingForAcknowledgement,
        /// The TaskStoreRestore that the spec names does not exist yet.
        WaitingForRestore,
        /// The bucket does not hold what was requested, or its data is damaged.
        RestoreRefused,
        /// Volumes have not grown to their new size yet.
        WaitingForVolumes,
        /// An operation has passed its deadline; the operator keeps trying.
        OperationOverdue,
        /// Too few undamaged volumes of the last configuration exist to continue safely.
        AdoptionBlocked,
        /// An object with a name that the operator needs belongs to someone else.
        NameTaken,
        /// `spec.fenced` names an id that no member has. Nothing waits for it, and nobody is fenced by it.
        UnknownMember,
        /// Nothing waits: something in the spec works only partly on the nodes' version of Kubernetes.
        KubernetesTooOld,

        // Degraded.
        /// All voters are alive and caught up.
        AllMembersHealthy,
        /// The cluster has one replica: it survives no failure, and no disruption budget protects it.
        SingleReplica,
        /// A voter does not answer.
        MemberDown,
        /// A voter neither serves clients nor leads, because `spec.fenced` names it.
        MemberFenced,
        /// A voter lags behind.
        MemberLagging,
        /// A member refuses its own disk.
        MemberDamaged,
        /// A member's image is too old for the feature level that the store runs at.
        MemberTooOld,
        /// A volume is missing, or is not the one that the member was bound to.
        VolumeLost,
        /// A volume cannot grow to the size that the spec asks for.
        VolumeGrowthRefused,
        /// A volume is labelled retired while its member still belongs to the store.
        VolumeRetired,
        /// A member's pod cannot be scheduled, often because the node of its local volume is drained.
        MemberUnschedulable,
        /// Two voters run on one node.
        VotersShareNode,
        /// A drain would evict another voter; the eviction waits until the others are back.
        DrainWaiting,
        /// A voter's disk is nearly full, so creates are refused.
        DiskHighWater,

        // MembershipStable.
        /// There is one uniform configuration of the requested size.
        Uniform,
        /// A configuration change is in progress.
        Changing,
        /// Two configurations are in force until a joint change is finished.
        Joint,

        // TLSReady.
        /// All certificates are issued and loaded.
        CertificatesLoaded,
        /// Certificates are being issued or loaded.
        CertificatesPending,
        /// The cluster's own CA is being replaced; certificates of the old and of the new CA are accepted.
        RotatingAuthority,
        /// The Secret that `spec.tls` or `spec.access` names does not exist.
        SecretMissing,
        /// The Secret that `spec.tls` or `spec.access` names does not hold what it should.
        SecretInvalid,

        // Paused; a Progressing condition that stands still because of the pause has the same reason.
        /// `spec.paused` is set.
        PausedBySpec,
        /// `spec.paused` is not set.
        NotPaused,

        // BackupReady.
        /// A member has checked the destination, and the log is shipped if the spec asks for it.
        DestinationAccepted,
        /// No member has checked the destination yet.
        DestinationUnchecked,
        /// Members lack a right at the destination, or the destination is invalid.
        DestinationRefused,
        /// The destination does not answer, so its state is unknown.
        DestinationUnavailable,
        /// The log should be shipped, but is not.
        LogNotShipped,

        // BackupVerified.
        /// The last drill restored the contents of the bucket.
        DrillPassed,
        /// The last drill could not restore the contents of the bucket.
        DrillFailed,
        /// No drill has finished yet.
        NotDrilled,
        /// The last successful drill is older than twice the time between drills.
        DrillOverdue,

        // Ready of a TaskStoreBackup or TaskStoreRestore: its phase. The reason Restoring is listed above.
        /// The backup or restore has not started.
        Pending,
        /// A member uploads the backup.
        Running,
        /// A member reads every part of the backup back.
        Verifying,
        /// The cluster is backed up before it is restored in place.
        BackingUp,
        /// The old pods of the cluster are stopped before it is restored in place.
        Stopping,
        /// The cluster starts with the restored data.
        Starting,
        /// The backup or restore is complete.
        Completed,
        /// The backup or restore has failed.
        Failed,
        /// An earlier object of this name ordered the backup, which is still in the bucket. No new one was made.
        FoundInBucket,

        // AccessReady. The reasons SecretMissing and SecretInvalid are listed above.
        /// The store follows the rules.
        RulesCount,
        /// The store is at a feature level without rules of access, so everybody may still do everything.
        RulesTooEarly,
        /// The rules have a mistake. The last good ones count.
        RulesRefused,
        /// The API server does not show who signs the tokens of ServiceAccounts.
        KeysUnread,
        /// Containers beside members have no token yet, so the store keeps its last rules.
        RulesWaitForPods,
    }
}

impl Reason {
    /// Whether the operator cannot continue until a person changes something.
    pub fn needs_a_person(self) -> bool {
        matches!(
            self,
            Self::InvalidSpec
                | Self::NameTaken
                | Self::AdoptionBlocked
                | Self::RestoreRefused
                | Self::NothingToReplaceFrom
                | Self::WaitingForAcknowledgement
                | Self::MemberTooOld
                | Self::VolumeRetired
                | Self::VolumeGrowthRefused
        )
    }
}

/// The three values of a condition. The operator reports `Unknown` when it does not know.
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

/// Sets a condition. The transition time changes only when the state flips, so an unchanged world gives an
/// unchanged status.
pub fn set(
    conditions: &mut Vec<Condition>,
    kind: ConditionType,
    state: State,
    reason: Reason,
    message: impl Into<String>,
    generation: Option<i64>,
    now: &Time,
) {
    let message = shortened(message.into());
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
        None => {
            // A condition that comes back gets its old place, so that the same state is always written the same way.
            let is_later = |known: &Condition| {
                ConditionType::parse(&known.type_).is_some_and(|known| known > kind)
            };
            let at = conditions.iter().position(is_later);
            conditions.insert(at.unwrap_or(conditions.len()), wanted);
        }
    }
}

/// Progress of an object as kstatus defines it. Flux, Helm, Argo CD and other tools read it without knowing our
/// conditions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Course {
    UnderWay,
    Stalled,
    Done,
}

/// Sets the conditions Reconciling and Stalled according to the progress of an object.
pub fn set_course(
    conditions: &mut Vec<Condition>,
    course: Course,
    reason: Reason,
    message: &str,
    generation: Option<i64>,
    now: &Time,
) {
    let of = [
        (ConditionType::Reconciling, Course::UnderWay),
        (ConditionType::Stalled, Course::Stalled),
    ];
    for (kind, meant) in of {
        match course == meant {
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

/// Sets all conditions of a TaskStoreBackup or TaskStoreRestore, which is carried out only once.
pub fn set_order(
    conditions: &mut Vec<Condition>,
    course: Course,
    reason: Reason,
    message: &str,
    generation: Option<i64>,
    now: &Time,
) {
    let ready = State::from(course == Course::Done);
    set(
        conditions,
        ConditionType::Ready,
        ready,
        reason,
        message,
        generation,
        now,
    );
    set_course(conditions, course, reason, message, generation, now);
}

/// Removes a condition that does not apply now.
pub fn remove(conditions: &mut Vec<Condition>, kind: ConditionType) {
    conditions.retain(|known| known.type_ != kind.as_str());
}

/// Truncates a message to [`MESSAGE_CHARS_MAX`], the limit for conditions and for status fields.
pub fn shortened(mut message: String) -> String {
    if let Some((end, _)) = message.char_indices().nth(MESSAGE_CHARS_MAX) {
        message.truncate(end);
    }
    message
}

/// Returns the condition of a type, if it was ever set.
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
    fn the_transition_time_moves_only_when_the_state_flips() {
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
    fn a_message_is_cut_where_the_crd_would_refuse_it() {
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
    fn an_order_is_under_way_until_it_is_ready_or_stalled() {
        let mut conditions = Vec::new();
        let mut told = |course, reason| {
            let message = "in words";
            set_order(&mut conditions, course, reason, message, Some(1), &at(1));
            let all = conditions.iter();
            all.map(|one| format!("{} {} {}", one.type_, one.status, one.reason))
                .collect::<Vec<_>>()
        };
        assert_eq!(
            told(Course::UnderWay, Reason::Running),
            ["Ready False Running", "Reconciling True Running"]
        );
        assert_eq!(
            told(Course::Stalled, Reason::Failed),
            ["Ready False Failed", "Stalled True Failed"]
        );
        assert_eq!(
            told(Course::Done, Reason::Completed),
            ["Ready True Completed"]
        );
    }

    #[test]
    fn every_word_is_read_back_and_fits_the_api() {
        for reason in Reason::ALL {
            assert_eq!(Reason::parse(reason.as_str()), Some(*reason));
            assert!(reason.as_str().chars().all(|c| c.is_ascii_alphanumeric()));
        }
        for kind in ConditionType::ALL {
            assert_eq!(ConditionType::parse(kind.as_str()), Some(*kind));
        }
    }
}
