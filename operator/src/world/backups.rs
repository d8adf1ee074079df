//! The backups of a cluster, the members' answers to bucket orders, and restore drills.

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
    /// Names of backups that a restore reads.
    pub in_use: BTreeSet<String>,
    /// Whether a restore reads a backup without naming it. That may be any backup, so none may be deleted.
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

/// The bucket orders of this process, at most one of each kind. If they are lost, they are given again.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Orders {
    pub check: Option<Order<Verdict>>,
    pub backup: Option<Order<Writing>>,
    pub prune: Option<Order<Pruned>>,
    pub shipping: Option<Order<Shipped>>,
}

/// An order to one member, and its outcome so far.
#[derive(Clone, Debug, PartialEq)]
pub struct Order<T> {
    pub ask: Ask,
    pub given: Timestamp,
    pub heard: Heard<T>,
}

/// The subject of an order, the member that gets it, and its earlier tries.
#[derive(Clone, Debug, PartialEq)]
pub struct Ask {
    /// The outcome of an order says nothing about any other one.
    pub about: About,
    pub member: MemberId,
    pub tries: Tries,
}

/// The outcome of the same order before. The default stands for an order that was never given.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Tries {
    /// Number of failures in a row.
    pub failures: u32,
    /// Members that have refused the same order for good, or could not carry it out, in the order of their answers.
    pub refused: Vec<MemberId>,
}

/// The subject of an order. A place stands for a destination and the folder of the cluster there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum About {
    /// Whether members can write backups to this place.
    Rights(String),
    /// Which incarnations the bucket knows of, after one loss of a majority.
    Incarnations { place: String, nonce: String },
    /// The TaskStoreBackup with this UID.
    Backup { place: String, uid: String },
    /// Backups that need not be kept. `known` are the UIDs of all that were complete.
    Prune {
        place: String,
        keep: Keep,
        known: BTreeSet<String>,
    },
    /// The log, and the speed limit of the backup that it follows.
    Log {
        place: String,
        bytes_per_second_max: Option<String>,
    },
    /// No log is shipped any more.
    NoLog,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Heard<T> {
    Nothing,
    News(T),
    /// The order has ended without an answer.
    Failed(Failure),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    pub words: String,
    /// Whether a retry is pointless as long as the destination stays as it is.
    pub is_final: bool,
    pub at: Timestamp,
}

/// The result of a member's check of a destination.
#[derive(Clone, Debug, PartialEq)]
pub struct Verdict {
    /// The missing right, and the object store's message. None if the destination is good.
    pub lacks: Option<(String, String)>,
    /// Highest incarnation that the bucket has of this cluster or of a cluster restored from it. 0 if it has
    /// none.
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
    /// The status holds the facts of the backup's manifest, and nothing else.
    Done(Box<TaskStoreBackupStatus>),
    /// The bucket already has a backup of this name, which an earlier object ordered.
    Found(Box<TaskStoreBackupStatus>),
    /// The name is taken in the bucket, but not by a backup of this store.
    Taken(String),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Pruned {
    pub deleted: BTreeSet<String>,
    /// All backups that are still in the bucket.
    pub kept: BTreeSet<String>,
    /// Whether more backups may be deleted after a restore that is reading from the bucket.
    pub is_put_off: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shipped {
    /// The store's time at the last log entry in the bucket. It is updated at most once a minute.
    pub to: Option<Timestamp>,
    /// Whether shipping is still starting: no waiting entry is in the bucket yet, and a full backup may have
    /// to be written first.
    pub is_starting: bool,
    /// Why nothing is shipped now. Empty if shipping works or is starting.
    pub problem: String,
    /// When shipping last changed between starting, working and having a problem.
    pub since: Timestamp,
    /// Period for which the log is missing in the bucket.
    pub gap: Option<(Timestamp, Timestamp)>,
    /// How far the bucket was behind the store when the last entries arrived there. Zero if it was less than
    /// a minute.
    pub behind: Duration,
    /// The time at which the log in the bucket begins, if this member began it.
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
    /// Returns the last news of the member that was told to ship the log.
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
    /// Returns an order that was not given before.
    pub fn first(about: About, member: MemberId) -> Self {
        Self {
            about,
            member,
            tries: Tries::default(),
        }
    }
}

impl Order<Shipped> {
    /// Whether the log goes to this place.
    pub fn is_to(&self, here: &str) -> bool {
        matches!(&self.ask.about, About::Log { place, .. } if place == here)
    }
}

/// Returns the last order of a kind, if it has this subject.
pub fn given<'a, T>(last: &'a Option<Order<T>>, about: &About) -> Option<&'a Order<T>> {
    last.as_ref().filter(|order| order.ask.about == *about)
}

impl<T> Order<T> {
    /// Returns the tries of an order that its member has refused for good.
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
    /// Identifies what the drill reads; see `Drill::about`.
    pub about: String,
    /// The time up to which the log was in the bucket when the drill was created.
    pub shipped_to: Option<Timestamp>,
    /// Why the drill has not started. Absent once it has.
    pub pending: Option<String>,
    /// How the drill has ended. Absent while it runs.
    pub end: Option<Drill>,
}

/// Returns the result of a drill that has shown nothing.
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
