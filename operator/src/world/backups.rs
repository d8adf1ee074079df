//! A cluster's backups, the backup requests sent to its members, and restore tests.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crds::MemberId;
use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::backup_policy::Keep;
use crds::predecessor::Predecessor;
use crds::status::{Drill, DrillOutcome};
use crds::time::whole_seconds;
use jiff::Timestamp;

use super::object::Lifecycle;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Backups {
    pub objects: BTreeMap<String, Backup>,
    /// Backups that a running restore reads.
    pub in_use: BTreeSet<String>,
    /// A restore is reading the bucket without naming a backup, so none may be deleted.
    pub is_any_in_use: bool,
    pub requests: Requests,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Backup {
    pub name: String,
    pub uid: String,
    pub version: String,
    pub created: Timestamp,
    pub generation: Option<i64>,
    pub lifecycle: Lifecycle,
    pub status: TaskStoreBackupStatus,
}

/// The latest request of each kind. Kept in memory only: a new operator sends them again.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Requests {
    pub check: Option<Request<DestinationCheck>>,
    pub backup: Option<Request<BackupProgress>>,
    pub search: Option<Request<Found>>,
    pub prune: Option<Request<PruneResult>>,
    pub shipping: Option<Request<Shipping>>,
    pub at_stop: Option<Request<()>>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Request<T> {
    pub call: Call,
    pub sent_at: Timestamp,
    pub reply: Reply<T>,
}

/// What a request is for, which member gets it, and its earlier attempts.
#[derive(Clone, Debug, PartialEq)]
pub struct Call {
    /// An outcome is valid only for this subject.
    pub subject: Subject,
    pub member: MemberId,
    pub attempts: Attempts,
}

/// Earlier attempts of the same request. The default means that this is the first.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Attempts {
    pub failures: u32,
    /// Members that failed the request permanently, oldest first.
    pub rejected: Vec<MemberId>,
}

/// What a request is for. `location` is a hash of the destination and the cluster's prefix in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// Whether members can write backups to this location.
    Permissions(String),
    /// Which incarnations the bucket contains. `nonce` identifies one quorum loss.
    Incarnations {
        location: String,
        nonce: String,
    },
    /// Which predecessors the bucket contains. The value is a hash of the settings that the result depends on.
    Predecessors(String),
    /// The same search, which also writes the record of a store that is about to start empty.
    Record(String),
    Backup {
        location: String,
        uid: String,
    },
    /// Applies the retention policy. `known` holds the UIDs of the backups that were complete at the time.
    Prune {
        location: String,
        keep: Keep,
        known: BTreeSet<String>,
    },
    /// Ships the log. The rate limit applies to its base backup.
    Log {
        location: String,
        bytes_per_second_max: Option<String>,
        has_heartbeat: bool,
    },
    /// Where members ship the rest of their log when they stop. A member forgets that when it restarts, so `pods` is a
    /// hash of the containers.
    LogAtStop {
        location: String,
        pods: String,
    },
    NoLog,
}

#[derive(Clone, Debug, PartialEq)]
pub enum Reply<T> {
    Pending,
    Received(T),
    Failed(Failure),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Failure {
    pub message: String,
    /// Retrying cannot help until the destination changes.
    pub is_final: bool,
    pub at: Timestamp,
}

#[derive(Clone, Debug, PartialEq)]
pub struct DestinationCheck {
    /// The missing permission and the object store's error. `None` if the check passed.
    pub missing_permission: Option<(String, String)>,
    /// Highest incarnation in the bucket, of this cluster or of one restored from it. 0 if there is none.
    pub incarnation_max: u16,
    pub at: Timestamp,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Found {
    pub predecessors: Vec<Predecessor>,
    /// The member has written its store's record.
    pub is_recorded: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub enum BackupProgress {
    /// `Running` or `Verifying`.
    InProgress {
        phase: BackupPhase,
        /// Progress in steps of ten percent.
        percent: u8,
    },
    /// Only the fields that come from the backup's manifest are set.
    Done(Box<TaskStoreBackupStatus>),
    /// An earlier TaskStoreBackup with this name already created the backup.
    Found(Box<TaskStoreBackupStatus>),
    /// The name is in use in the bucket, but not by a backup of this store.
    NameTaken(String),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct PruneResult {
    pub deleted: BTreeSet<String>,
    pub kept: BTreeSet<String>,
    /// Pruning was postponed because a restore is reading the bucket.
    pub is_postponed: bool,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Shipping {
    /// Store time of the last log entry in the bucket. Updated at most once a minute.
    pub to: Option<Timestamp>,
    /// Index of that entry, or 0.
    pub to_index: u64,
    /// No pending entry has been uploaded yet. A base backup may have to be written first.
    pub is_starting: bool,
    /// Empty while shipping works or is starting.
    pub problem: String,
    /// Time of the last transition between starting, working and failing.
    pub since: Timestamp,
    /// Complete from `oldest_backup` up to `to`.
    pub gaps: Vec<(Timestamp, Timestamp)>,
    pub oldest_backup: Option<Timestamp>,
    /// Shipping lag at the last upload. Zero if under a minute.
    pub behind: Duration,
    /// Start of the log in the bucket, if this member started it.
    pub from: Option<Timestamp>,
    /// The cluster that the bucket names as this store's successor. Known only with heartbeats.
    pub successor: Option<String>,
    /// Why a restore from the bucket would fail.
    pub unrecoverable: Option<String>,
    pub heartbeat_problem: Option<String>,
}

impl Backups {
    /// Returns the backups that have neither completed nor failed, oldest first.
    pub fn open(&self) -> Vec<&Backup> {
        let mut open = Vec::from_iter(self.objects.values().filter(|one| one.is_open()));
        open.sort_by_key(|one| (one.created, &one.name));
        open
    }
}

impl Requests {
    pub fn shipped(&self) -> Option<&Shipping> {
        self.shipping.as_ref()?.reported()
    }
}

impl Backup {
    pub fn is_open(&self) -> bool {
        self.lifecycle == Lifecycle::Present && !self.status.phase.is_final()
    }
}

impl Call {
    pub fn first(subject: Subject, member: MemberId) -> Self {
        Self {
            subject,
            member,
            attempts: Attempts::default(),
        }
    }
}

impl Request<Shipping> {
    pub fn is_to(&self, here: &str) -> bool {
        matches!(&self.call.subject, Subject::Log { location, .. } if location == here)
    }
}

/// Returns the latest request of a kind if it has this subject.
pub fn latest<'a, T>(last: &'a Option<Request<T>>, subject: &Subject) -> Option<&'a Request<T>> {
    last.as_ref()
        .filter(|request| request.call.subject == *subject)
}

impl<T> Request<T> {
    /// Returns the attempts to carry over after this member failed the request permanently.
    pub fn rejected(&self) -> Attempts {
        let mut rejected = self.call.attempts.rejected.clone();
        rejected.retain(|member| *member != self.call.member);
        rejected.push(self.call.member);
        Attempts {
            failures: 0,
            rejected,
        }
    }

    pub fn reported(&self) -> Option<&T> {
        match &self.reply {
            Reply::Received(value) => Some(value),
            Reply::Pending | Reply::Failed(_) => None,
        }
    }

    pub fn failure(&self) -> Option<&Failure> {
        match &self.reply {
            Reply::Failed(failure) => Some(failure),
            Reply::Pending | Reply::Received(_) => None,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct RestoreTestPod {
    pub uid: String,
    pub created: Timestamp,
    pub lifecycle: Lifecycle,
    /// The location that the test reads; see `Drill::about`.
    pub location: String,
    /// How far the log had been shipped when the test was created.
    pub shipped_to: Option<Timestamp>,
    /// Why the pod has not started yet.
    pub pending: Option<String>,
    /// `None` while the test runs.
    pub end: Option<Drill>,
}

pub fn interrupted(at: Timestamp, location: &str, message: Option<String>) -> Drill {
    Drill {
        ended_at: whole_seconds(at.as_millisecond()),
        about: location.to_owned(),
        outcome: DrillOutcome::Interrupted,
        message,
        restorable: None,
        compared: None,
        gap: None,
    }
}
