//! Shared by the backup planners: the destination, the eligible members and the retry backoff.

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::backup_policy::BackupPolicy;
use crds::conditions::shortened;
use crds::destination::Lineage;
use crds::status::Identity;
use crds::{MemberId, TaskStoreCluster};
use jiff::SignedDuration;

use crate::actions::BackupAction;
use crate::plan::draft::Draft;
use crate::world::backups::{About, Ask, Backup, Failure, Order, Shipped, Tries};
use crate::world::{Access, Observed, Start, digest};

/// A backup may be applied shortly before its cluster or `spec.backup`.
pub const GRACE: SignedDuration = SignedDuration::from_mins(1);
const RETRY_MIN: SignedDuration = SignedDuration::from_secs(5);
const RETRY_MAX: SignedDuration = SignedDuration::from_mins(5);
/// A request that ran this long before failing resets the backoff.
const IN_A_ROW: SignedDuration = SignedDuration::from_mins(10);

pub struct Scope<'a> {
    pub policy: &'a BackupPolicy,
    /// The cluster's prefix in the bucket.
    pub lineage: Lineage,
    /// Hash of the destination and the prefix.
    pub place: String,
}

impl<'a> Scope<'a> {
    /// Returns `None` without `spec.backup`.
    pub fn of(cluster: &'a TaskStoreCluster, identity: &Identity) -> Option<Self> {
        let policy = cluster.spec.backup.as_ref()?;
        let lineage = identity.lineage();
        let place = digest(&(&policy.destination, &lineage));
        Some(Self {
            policy,
            lineage,
            place,
        })
    }

    /// Returns the shipping status, if the log is shipped to this destination.
    pub fn shipped<'o>(&self, observed: &'o Observed) -> Option<&'o Shipped> {
        let order = observed.backups.orders.shipping.as_ref()?;
        order.news().filter(|_| order.is_to(&self.place))
    }

    pub fn here<'o>(&self, observed: &'o Observed) -> Vec<&'o Backup> {
        let objects = observed.backups.objects.values();
        objects.filter(|backup| self.is_here(backup)).collect()
    }

    /// Whether a backup is complete and in this cluster's bucket and prefix.
    pub fn is_here(&self, backup: &Backup) -> bool {
        let status = &backup.status;
        status.phase == BackupPhase::Completed
            && self.is_meant(backup)
            && status.lineage.as_ref() == Some(&self.lineage)
    }

    /// Whether a backup targeted this bucket, even if it failed.
    pub fn is_meant(&self, backup: &Backup) -> bool {
        let theirs = backup.status.destination.as_ref();
        theirs.is_some_and(|theirs| theirs.is_place_of(&self.policy.destination))
    }

    /// Returns the members that are caught up and have the destination's credentials mounted. The leader comes last,
    /// because it is the busiest.
    pub fn able(&self, draft: &Draft<'_>) -> Vec<MemberId> {
        let Some(leader) = draft.leader else {
            return Vec::new();
        };
        let mut able: Vec<_> = leader.voters().iter().copied().collect();
        able.retain(|voter| leader.is_caught_up(*voter) && self.has_access(draft, *voter));
        able.sort_by_key(|member| *member == leader.id);
        able
    }

    pub fn has_access(&self, draft: &Draft<'_>, member: MemberId) -> bool {
        let wanted = Access::of(&self.policy.destination);
        let pod = draft.observed.pod_of(member);
        let pod = pod.filter(|pod| pod.is_up() && pod.start == Start::Serve);
        pod.is_some_and(|pod| pod.backup_access.suffices(&wanted))
    }

    /// Picks a member for a request: a different one after each failure, and never one that has failed it permanently.
    pub fn ask(&self, draft: &Draft<'_>, about: About, tries: Tries) -> Option<Ask> {
        let mut able = self.able(draft);
        able.retain(|member| !tries.refused.contains(member));
        let turn = usize::try_from(tries.failures).unwrap_or(0);
        let member = able[turn.checked_rem(able.len())?];
        Some(Ask {
            about,
            member,
            tries,
        })
    }
}

pub fn note(draft: &mut Draft<'_>, backup: &Backup, mut status: TaskStoreBackupStatus) {
    status.message = status.message.map(shortened);
    let status = status.told(backup.generation, draft.now);
    if status != backup.status {
        draft.act(BackupAction::Note {
            name: backup.name.clone(),
            version: backup.version.clone(),
            status: Box::new(status),
        });
    }
}

pub fn waiting(backup: &Backup, words: impl Into<String>) -> TaskStoreBackupStatus {
    TaskStoreBackupStatus {
        phase: BackupPhase::Pending,
        message: Some(words.into()),
        progress_percent: None,
        ..backup.status.clone()
    }
}

pub fn failed(backup: &Backup, words: impl Into<String>) -> TaskStoreBackupStatus {
    TaskStoreBackupStatus {
        phase: BackupPhase::Failed,
        ..waiting(backup, words)
    }
}

pub fn nobody(draft: &Draft<'_>) -> &'static str {
    match draft.leader {
        None => "waiting for a leader",
        Some(_) => {
            "waiting for a member that is caught up and was started with access to the destination"
        }
    }
}

/// Returns the number of consecutive failures, including this one.
pub fn failures<T>(order: &Order<T>, failure: &Failure) -> u32 {
    match failure.at.duration_since(order.given) > IN_A_ROW {
        true => 1,
        false => order.ask.tries.failures.saturating_add(1),
    }
}

/// Returns the attempts so far if a retry is due. Otherwise schedules a requeue for it.
pub fn retry<T>(draft: &mut Draft<'_>, order: &Order<T>, failure: &Failure) -> Option<Tries> {
    let (failures, refused) = (failures(order, failure), order.ask.tries.refused.clone());
    let doubled = RETRY_MIN.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let next = failure.at + doubled.min(RETRY_MAX);
    draft.has_come(next).then_some(Tries { failures, refused })
}
