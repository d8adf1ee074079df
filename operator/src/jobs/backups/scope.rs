//! The destination of backups, the members that can be asked, and when an order is tried again.

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::backup_policy::BackupPolicy;
use crds::conditions::shortened;
use crds::destination::Lineage;
use crds::status::Identity;
use crds::{MemberId, TaskStoreCluster};
use jiff::SignedDuration;

use crate::actions::BackupAction;
use crate::jobs::draft::Draft;
use crate::world::backups::{About, Ask, Backup, Failure, Order, Shipped, Tries};
use crate::world::{Access, Observed, Start, digest};

/// An object may be applied shortly before the one that it names.
pub const GRACE: SignedDuration = SignedDuration::from_mins(1);
const RETRY_MIN: SignedDuration = SignedDuration::from_secs(5);
const RETRY_MAX: SignedDuration = SignedDuration::from_mins(5);
/// Time after which the failure of an order counts as the first one again.
const IN_A_ROW: SignedDuration = SignedDuration::from_mins(10);

/// The policy and the destination that every part reads.
pub struct Scope<'a> {
    pub policy: &'a BackupPolicy,
    /// The folder that this cluster writes to.
    pub lineage: Lineage,
    /// Text that differs for each destination and each folder there.
    pub place: String,
}

impl<'a> Scope<'a> {
    /// Returns none if the spec asks for no backups.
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

    /// Returns the news of the member that ships the log to this destination.
    pub fn shipped<'o>(&self, observed: &'o Observed) -> Option<&'o Shipped> {
        let order = observed.backups.orders.shipping.as_ref()?;
        order.news().filter(|_| order.is_to(&self.place))
    }

    /// Returns the complete backups in the folder that this cluster writes to.
    pub fn here<'o>(&self, observed: &'o Observed) -> Vec<&'o Backup> {
        let objects = observed.backups.objects.values();
        objects.filter(|backup| self.is_here(backup)).collect()
    }

    /// Whether a backup is in the bucket and the folder that this cluster writes to.
    pub fn is_here(&self, backup: &Backup) -> bool {
        let status = &backup.status;
        status.phase == BackupPhase::Completed
            && self.is_meant(backup)
            && status.lineage.as_ref() == Some(&self.lineage)
    }

    /// Whether a backup was written to this bucket, or should have been.
    pub fn is_meant(&self, backup: &Backup) -> bool {
        let theirs = backup.status.destination.as_ref();
        theirs.is_some_and(|theirs| theirs.is_place_of(&self.policy.destination))
    }

    /// Returns the members that can use the bucket: they are caught up and were started with what the spec names. The
    /// leader comes last, because it has the most to do.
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

    /// Returns an order for the next member that can carry it out: another one after each failure, and none of those
    /// that have refused it.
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

/// Returns the number of failures in a row, including this one.
pub fn failures<T>(order: &Order<T>, failure: &Failure) -> u32 {
    match failure.at.duration_since(order.given) > IN_A_ROW {
        true => 1,
        false => order.ask.tries.failures.saturating_add(1),
    }
}

/// Returns the tries so far if the next one is due. If not, the plan wakes then.
pub fn retry<T>(draft: &mut Draft<'_>, order: &Order<T>, failure: &Failure) -> Option<Tries> {
    let (failures, refused) = (failures(order, failure), order.ask.tries.refused.clone());
    let doubled = RETRY_MIN.saturating_mul(1 << failures.saturating_sub(1).min(16));
    let next = failure.at + doubled.min(RETRY_MAX);
    draft.has_come(next).then_some(Tries { failures, refused })
}
