//! A cluster's backups, the backup requests sent to its members, and restore tests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crds::MemberId;
use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::backup_policy::Keep;
use crds::status::{Drill, DrillOutcome, whole_seconds};
use jiff::Timestamp;

use super::object::Life;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Backups {
    /// The TaskStoreBackups of this cluster, by name.
    pub objects: BTreeMap<String, Backup>,
    /// Backups that a running restore reads.
    pub in_use: BTreeSet<String>,
    /// A restore is reading the bucket without naming a backup, so none may be deleted.
    pub is_any_in_use: bool,
    pub orders: Orders,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Backup {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub created: Timestamp,
    pub generation: Option<i64>,
    pub life: Life,
    pub status: TaskStoreBackupStatus,
}

/// The latest request of each kind. Kept in memory only: a new operator sends them again.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Orders {
    pub check: Option<Order<Verdict>>,
    pub backup: Option<Order<Writing>>,
    pub prune: Option<Order<Pruned>>,
    pub shipping: Option<Order<Shipped>>,
}

/// A request to one member, and its outcome so far.
#[derive(Clone, Debug, PartialEq)]
pub struct Order<T> {
    pub ask: Ask,
    pub given: Timestamp,
    pub heard: Heard<T>,
}

/// What a request is for, which member gets it, and its earlier attempts.
#[derive(Clone, Debug, PartialEq)]
pub struct Ask {
    /// An outcome is valid only for this subject.
    pub about: About,
    pub member: MemberId,
    pub tries: Tries,
}

/// Earlier attempts of the same request. The default means that this is the first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tries {
    /// Consecutive failures.
    pub failures: u32,
    /// Members that failed the request permanently, oldest first.
    pub refused: Vec<MemberId>,
}

/// What a request is for. `location` is a hash of the destination and the cluster's prefix in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum About {
    /// Whether members can write backups to this location.
    Rights(String),
    /// Which incarnations the bucket contains. `nonce` identifies one quorum loss.
    Incarnations { place: String, nonce: String },
    /// The TaskStoreBackup with this UID.
    Backup { place: String, uid: String },
    /// Applies the retention policy. `known` holds the UIDs of the backups that were complete at the time.
    Prune {
        place: String,
        keep: Keep,
        known: BTreeSet<String>,
    },
    /// Ships the log. The rate limit applies to its base backup.
    Log {
        place: String,
        bytes_per_second_max: Option<String>,
    },
    /// Stops log shipping.
    NoLog,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Heard<T> {
    Nothing,
    News(T),
    Failed(Failure),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    pub words: String,
    /// Retrying cannot help until the destination changes.
    pub is_final: bool,
    pub at: Timestamp,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    /// The missing permission and the object store's error. `None` if the check passed.
    pub lacks: Option<(String, String)>,
    /// Highest incarnation in the bucket, of this cluster or of one restored from it. 0 if there is none.
    pub incarnation_max: u16,
    pub at: Timestamp,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Writing {
    /// `Running` or `Verifying`.
    UnderWay {
        phase: BackupPhase,
        /// Progress in steps of ten percent.
        percent: u8,
    },
    /// Only the fields that come from the backup's manifest are set.
    Done(Box<TaskStoreBackupStatus>),
    /// An earlier TaskStoreBackup with this name already created the backup.
    Found(Box<TaskStoreBackupStatus>),
    /// The name is in use in the bucket, but not by a backup of this store.
    Taken(String),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pruned {
    pub deleted: BTreeSet<String>,
    /// All backups that are still in the bucket.
    pub kept: BTreeSet<String>,
    /// Pruning was postponed because a restore is reading the bucket.
    pub is_put_off: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shipped {
    /// Store time of the last log entry in the bucket. Updated at most once a minute.
    pub to: Option<Timestamp>,
    /// No pending entry has been uploaded yet. A base backup may have to be written first.
    pub is_starting: bool,
    /// Empty while shipping works or is starting.
    pub problem: String,
    /// Time of the last transition between starting, working and failing.
    pub since: Timestamp,
    /// Period for which the log is missing in the bucket.
    pub gap: Option<(Timestamp, Timestamp)>,
    /// Shipping lag at the last upload. Zero if under a minute.
    pub behind: Duration,
    /// Start of the log in the bucket, if this member started it.
    pub from: Option<Timestamp>,
}

impl Backups {
    /// Returns the backups that have neither completed nor failed, oldest first.
    pub fn open(&self) -> Vec<&Backup> {
        let mut open = Vec::from_iter(self.objects.values().filter(|one| one.is_open()));
        open.sort_by_key(|one| (one.created, &one.name));
        open
    }
}

impl Orders {
    pub fn shipped(&self) -> Option<&Shipped> {
        self.shipping.as_ref()?.news()
    }
}

impl Backup {
    pub fn is_open(&self) -> bool {
        self.life == Life::Present && !self.status.phase.is_final()
    }
}

impl Ask {
    pub fn first(about: About, member: MemberId) -> Self {
        Self {
            about,
            member,
            tries: Tries::default(),
        }
    }
}

impl Order<Shipped> {
    pub fn is_to(&self, here: &str) -> bool {
        matches!(&self.ask.about, About::Log { place, .. } if place == here)
    }
}

/// Returns the latest request of a kind if it has this subject.
pub fn given<'a, T>(last: &'a Option<Order<T>>, about: &About) -> Option<&'a Order<T>> {
    last.as_ref().filter(|order| order.ask.about == *about)
}

impl<T> Order<T> {
    /// Returns the attempts to carry over after this member failed the request permanently.
    pub fn refused(&self) -> Tries {
        let mut refused = self.ask.tries.refused.clone();
        refused.retain(|member| *member != self.ask.member);
        refused.push(self.ask.member);
        Tries {
            failures: 0,
            refused,
        }
    }

    pub fn news(&self) -> Option<&T> {
        match &self.heard {
            Heard::News(news) => Some(news),
            Heard::Nothing | Heard::Failed(_) => None,
        }
    }

    pub fn failure(&self) -> Option<&Failure> {
        match &self.heard {
            Heard::Failed(failure) => Some(failure),
            Heard::Nothing | Heard::News(_) => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct DrillPod {
    pub uid: String,
    pub created: Timestamp,
    pub life: Life,
    /// The location that the test reads; see `Drill::about`.
    pub about: String,
    /// How far the log had been shipped when the test was created.
    pub shipped_to: Option<Timestamp>,
    /// Why the pod has not started yet.
    pub pending: Option<String>,
    /// `None` while the test runs.
    pub end: Option<Drill>,
}

/// Returns the result of an inconclusive restore test.
pub fn interrupted(at: Timestamp, about: &str, message: Option<String>) -> Drill {
    Drill {
        ended_at: whole_seconds(at.as_millisecond()),
        about: about.to_owned(),
        outcome: DrillOutcome::Interrupted,
        message,
        restorable: None,
        compared: None,
        gap: None,
    }
}
