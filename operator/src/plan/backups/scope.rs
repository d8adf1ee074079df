//! Shared by the backup planners: the destination, the eligible members and the retry backoff.

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::backup_policy::BackupPolicy;
use crds::conditions::truncate_message;
use crds::destination::Lineage;
use crds::status::Identity;
use crds::{MemberId, TaskStoreCluster};
use jiff::SignedDuration;

use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::{Attempts, Backup, Call, Failure, Request, Shipping, Subject};
use crate::world::{BackupAccess, Observed, StartMode, digest};

/// A backup may be applied shortly before its cluster or `spec.backup`.
pub const GRACE_PERIOD: SignedDuration = SignedDuration::from_mins(1);
const RETRY_MIN: SignedDuration = SignedDuration::from_secs(5);
const RETRY_MAX: SignedDuration = SignedDuration::from_mins(5);
/// A request that ran this long before failing resets the backoff.
const BACKOFF_RESET: SignedDuration = SignedDuration::from_mins(10);

pub struct BackupScope<'a> {
    pub policy: &'a BackupPolicy,
    /// The cluster's prefix in the bucket.
    pub lineage: Lineage,
    /// Hash of the destination and the prefix.
    pub location: String,
}

impl<'a> BackupScope<'a> {
    /// Returns `None` without `spec.backup`.
    pub fn of(cluster: &'a TaskStoreCluster, identity: &Identity) -> Option<Self> {
        let policy = cluster.spec.backup.as_ref()?;
        let lineage = identity.lineage();
        let location = digest(&(&policy.destination, &lineage));
        Some(Self {
            policy,
            lineage,
            location,
        })
    }

    /// Returns the shipping status, if the log is shipped to this destination.
    pub fn shipped<'o>(&self, observed: &'o Observed) -> Option<&'o Shipping> {
        let request = observed.backups.requests.shipping.as_ref()?;
        request.reported().filter(|_| request.is_to(&self.location))
    }

    pub fn completed<'o>(&self, observed: &'o Observed) -> Vec<&'o Backup> {
        let objects = observed.backups.objects.values();
        objects.filter(|backup| self.contains(backup)).collect()
    }

    /// Whether a backup is complete and in this cluster's bucket and prefix.
    pub fn contains(&self, backup: &Backup) -> bool {
        let status = &backup.status;
        status.phase == BackupPhase::Completed
            && self.is_target_of(backup)
            && status.lineage.as_ref() == Some(&self.lineage)
    }

    /// Whether a backup targeted this bucket, even if it failed.
    pub fn is_target_of(&self, backup: &Backup) -> bool {
        let theirs = backup.status.destination.as_ref();
        theirs.is_some_and(|theirs| theirs.has_same_location(&self.policy.destination))
    }

    /// Returns the members that are caught up and have the destination's credentials mounted. The leader comes last,
    /// because it is the busiest.
    pub fn eligible(&self, draft: &Draft<'_>) -> Vec<MemberId> {
        let Some(leader) = draft.leader else {
            return Vec::new();
        };
        let mut eligible: Vec<_> = leader.voters().iter().copied().collect();
        eligible.retain(|voter| leader.is_caught_up(*voter) && self.has_access(draft, *voter));
        eligible.sort_by_key(|member| *member == leader.id);
        eligible
    }

    pub fn has_access(&self, draft: &Draft<'_>, member: MemberId) -> bool {
        let wanted = BackupAccess::of(&self.policy.destination);
        let pod = draft.observed.pod_of(member);
        let pod = pod.filter(|pod| pod.is_up() && pod.start == StartMode::Serve);
        pod.is_some_and(|pod| pod.backup_access.suffices(&wanted))
    }

    /// Picks a member for a request: a different one after each failure, and never one that has failed it permanently.
    pub fn assign(&self, draft: &Draft<'_>, subject: Subject, attempts: Attempts) -> Option<Call> {
        let mut eligible = self.eligible(draft);
        eligible.retain(|member| !attempts.rejected.contains(member));
        let turn = usize::try_from(attempts.failures).unwrap_or(0);
        let member = eligible[turn.checked_rem(eligible.len())?];
        Some(Call {
            subject,
            member,
            attempts,
        })
    }
}

pub fn update_status(draft: &mut Draft<'_>, backup: &Backup, mut status: TaskStoreBackupStatus) {
    status.message = status.message.map(truncate_message);
    let status = status.with_conditions(backup.generation, draft.now);
    if status != backup.status {
        draft.act(BackupAction::UpdateStatus {
            name: backup.name.clone(),
            version: backup.version.clone(),
            status: Box::new(status),
        });
    }
}

pub fn waiting(backup: &Backup, message: impl Into<String>) -> TaskStoreBackupStatus {
    TaskStoreBackupStatus {
        phase: BackupPhase::Pending,
        message: Some(message.into()),
        progress_percent: None,
        ..backup.status.clone()
    }
}

pub fn failed(backup: &Backup, message: impl Into<String>) -> TaskStoreBackupStatus {
    TaskStoreBackupStatus {
        phase: BackupPhase::Failed,
        ..waiting(backup, message)
    }
}

pub fn no_member(draft: &Draft<'_>) -> &'static str {
    match draft.leader {
        None => "waiting for a leader",
        Some(_) => {
            "waiting for a member that is caught up and was started with access to the destination"
        }
    }
}

/// Returns the number of consecutive failures, including this one.
pub fn failures<T>(request: &Request<T>, failure: &Failure) -> u32 {
    match failure.at.duration_since(request.sent_at) > BACKOFF_RESET {
        true => 1,
        false => request.call.attempts.failures.saturating_add(1),
    }
}

/// Returns the attempts so far if a retry is due. Otherwise schedules a requeue for it.
pub fn retry<T>(
    draft: &mut Draft<'_>,
    request: &Request<T>,
    failure: &Failure,
) -> Option<Attempts> {
    let (failures, rejected) = (
        failures(request, failure),
        request.call.attempts.rejected.clone(),
    );
    let doubled = RETRY_MIN.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let next = failure.at + doubled.min(RETRY_MAX);
    draft
        .is_due_at(next)
        .then_some(Attempts { failures, rejected })
}
