//! Models a backup bucket, and how members execute backup requests.

use std::collections::{BTreeMap, BTreeSet};

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::destination::Lineage;
use crds::predecessor::Predecessor;
use crds::status::{Drill, DrillOutcome, LogId, Restored};
use crds::{BackupPolicy, MemberId};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::actions::{Action, BackupAction};
use operator::world::backups::{
    Backup, BackupProgress, Call, DestinationCheck, Failure, Found, PruneResult, Reply, Request,
    Shipping, Subject,
};
use operator::world::{Lifecycle, RestoreTestPod};

use super::effects::{Outcome, guarded};
use super::raft::serves;
use super::{Rejected, World};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Bucket {
    /// The backups in the bucket by name, with the index of their last entry and the time they were taken.
    pub backups: BTreeMap<String, (u64, Timestamp)>,
    /// UID of the TaskStoreBackup that each backup was made for, by name.
    asked_by: BTreeMap<String, String>,
    /// A permission that all members lack.
    pub lacks: Option<String>,
    /// Members without the permission to write, even if `lacks` is none.
    pub rejects_members: BTreeSet<MemberId>,
    pub is_down: bool,
    /// Cluster ids of other stores with this name.
    pub predecessors: Vec<String>,
    /// Whether requests to the bucket get no response.
    pub is_silent: bool,
    /// The highest incarnation that the bucket knows of. Nothing else records it.
    pub incarnation_max: u16,
    /// Whether the API server rejects the pod of a restore test.
    pub has_no_room_for_drills: bool,
    /// Why a restore test cannot restore the contents of the bucket.
    pub rot: Option<String>,
    /// Whether a restore's target time is later than everything in the bucket.
    pub is_end: bool,
    /// Whether the store that is restored had access rules.
    pub is_open: bool,
    /// Members that ship the log.
    pub shippers: BTreeSet<MemberId>,
    /// Whether any member has shipped the log.
    has_log: bool,
    /// How many backups the last request to prune keeps, and which ones it must not delete.
    spared: (usize, BTreeSet<String>),
    written: u64,
}

impl World {
    /// Turns backups on. They are made only by hand, unless `change` resumes the schedule.
    pub fn back_up(&mut self, change: impl FnOnce(&mut BackupPolicy)) {
        self.edit(|cluster| {
            let policy = cluster.spec.backup.get_or_insert_with(|| {
                let mut policy = BackupPolicy::default();
                policy.destination.url = "s3://bucket".into();
                policy.suspend = true;
                policy
            });
            change(policy);
        });
        let cluster = self.cluster.as_ref().expect("there is a cluster");
        assert_eq!(crds::validate::blocking_violations(cluster), []);
    }

    pub fn schedule_backups(&mut self, fields: &str) {
        self.back_up(|policy| (policy.schedule, policy.suspend) = (fields.into(), false));
    }

    pub fn create_backup(&mut self, name: &str) {
        let backup = Backup {
            name: name.into(),
            uid: self.fresh("uid"),
            version: self.fresh("v"),
            created: self.now,
            generation: Some(1),
            lifecycle: Lifecycle::Present,
            status: TaskStoreBackupStatus::default(),
        };
        let objects = &mut self.objects.backups.objects;
        objects.entry(name.into()).or_insert(backup);
    }

    /// Runs turns and reconciles until a member is in the middle of a backup, and returns that member.
    pub fn until_under_way(&mut self) -> MemberId {
        for _ in 0..50 {
            self.turn();
            let seen = self.look().expect("there is a cluster");
            self.reconcile_once(&seen, usize::MAX);
            let order = self.objects.backups.requests.backup.as_ref();
            if let Some(order) = order.filter(|order| order.reported().is_some()) {
                return order.call.member;
            }
        }
        panic!("no backup begins: {:?}", self.objects.backups);
    }

    pub(super) fn backup_effect(&mut self, action: &Action) -> Outcome {
        let sent_at = self.now;
        match action.clone() {
            Action::Backup(BackupAction::CheckDestination(call)) => {
                self.objects.backups.requests.check = Some(order(call, sent_at));
            }
            Action::Backup(BackupAction::FindPredecessors(call)) => {
                self.objects.backups.requests.search = Some(order(call, sent_at));
            }
            Action::Backup(BackupAction::Create { name }) => self.create_backup(&name),
            Action::Backup(BackupAction::Write { call, .. }) => {
                let requests = &mut self.objects.backups.requests;
                let busy = requests.backup.as_ref().filter(|order| {
                    backup_of(&order.call) != backup_of(&call)
                        && order.failure().is_none()
                        && !order.reported().is_some_and(has_ended)
                });
                assert_eq!(busy, None, "two backups at once");
                requests.backup = Some(order(call, sent_at));
            }
            Action::Backup(BackupAction::UpdateStatus {
                name,
                version,
                status,
            }) => return self.record_backup(&name, &version, *status),
            Action::Backup(BackupAction::Prune(call, in_use)) => {
                let policy = self.policy().expect("it is asked for");
                let count = policy
                    .keep
                    .max_count()
                    .map_or(usize::MAX, |count| count as usize);
                self.bucket.spared = (count, in_use);
                self.objects.backups.requests.prune = Some(order(call, sent_at));
            }
            Action::Backup(BackupAction::Delete { name, uid }) => {
                let objects = &mut self.objects.backups.objects;
                if let Some(found) = objects.get(&name).filter(|found| found.uid == uid) {
                    assert!(
                        !self.bucket.backups.contains_key(&name)
                            || found.status.phase == BackupPhase::Failed,
                        "{name} is in the bucket"
                    );
                    objects.remove(&name);
                }
            }
            Action::Backup(BackupAction::CreateRestoreTest {
                location,
                lineage,
                shipped_to,
            }) => {
                assert!(
                    !self.bucket.backups.is_empty() || self.bucket.has_log,
                    "there is nothing to restore"
                );
                let identity = self.cluster.as_ref().and_then(|known| known.status.clone());
                let identity = identity
                    .and_then(|status| status.identity)
                    .expect("it serves");
                assert_eq!(lineage.cluster_id, identity.cluster_id);
                if self.bucket.has_no_room_for_drills {
                    self.objects.responses.rejected_restore_test =
                        Some(operator::world::Rejected {
                            subject: location,
                            message: "exceeded quota".into(),
                            at: sent_at,
                        });
                    return Ok(());
                }
                let uid = self.fresh("uid");
                self.objects.restore_test.get_or_insert(RestoreTestPod {
                    uid,
                    lifecycle: Lifecycle::Present,
                    location,
                    created: sent_at,
                    shipped_to,
                    pending: None,
                    end: None,
                });
            }
            Action::Backup(BackupAction::DeleteRestoreTest { uid }) => {
                let restore_test = &mut self.objects.restore_test;
                if let Some(pod) = restore_test.as_mut().filter(|pod| pod.uid == uid) {
                    pod.lifecycle = Lifecycle::Deleting;
                }
            }
            Action::Backup(BackupAction::Ship { call, .. }) => {
                let recorded = self
                    .cluster
                    .as_ref()
                    .and_then(|known| known.status.as_ref());
                let backup = recorded.and_then(|status| status.backup.as_ref());
                let shipper = backup.and_then(|backup| backup.shipper);
                assert_eq!(shipper, Some(call.member));
                self.end_shipping(call.member);
                self.objects.backups.requests.shipping = Some(order(call, sent_at));
            }
            Action::Backup(BackupAction::ShipAtStop(call, _)) => {
                self.objects.backups.requests.at_stop = Some(order(call, sent_at));
            }
            Action::Backup(BackupAction::StopShipping(call)) => {
                self.objects.backups.requests.at_stop = None;
                self.end_shipping(call.member);
                self.objects.backups.requests.shipping = Some(order(call, sent_at));
            }
            other => panic!("{other:?} is not about backups"),
        }
        Ok(())
    }

    /// Stops log shipping by every member that can be reached, except for `member`.
    fn end_shipping(&mut self, member: MemberId) {
        let (objects, disks) = (&self.objects, &self.disks);
        let is_left = |other: &MemberId| *other == member || !serves(objects, disks, *other);
        self.bucket.shippers.retain(is_left);
    }

    fn record_backup(
        &mut self,
        name: &str,
        version: &str,
        status: TaskStoreBackupStatus,
    ) -> Outcome {
        let fresh = self.fresh("v");
        let objects = &mut self.objects.backups.objects;
        let backup = objects
            .get_mut(name)
            .ok_or(Rejected("the backup is gone"))?;
        guarded(&backup.version, version)?;
        let is_verified = TaskStoreBackupStatus {
            verified_at: status.verified_at.clone(),
            ..backup.status.clone()
        } == status;
        assert!(
            is_verified || !backup.status.phase.is_final(),
            "{name} has ended"
        );
        if status.phase == BackupPhase::Completed {
            let is_there = self.bucket.backups.contains_key(name);
            assert!(is_there, "{name} is not in the bucket");
        }
        (backup.status, backup.version) = (status, fresh);
        Ok(())
    }

    fn policy(&self) -> Option<&BackupPolicy> {
        self.cluster.as_ref()?.spec.backup.as_ref()
    }

    /// Ends the restore test of a running pod, and removes a deleted pod.
    pub(super) fn run_restore_test(&mut self) {
        let now = self.now;
        let newest = self.bucket.backups.iter().max_by_key(|(_, index)| **index);
        let newest = newest.map(|(name, (index, _))| (name.clone(), *index));
        let Some(pod) = &mut self.objects.restore_test else {
            return;
        };
        if pod.lifecycle == Lifecycle::Deleting {
            self.objects.restore_test = None;
            return;
        }
        if self.bucket.is_silent || pod.pending.is_some() {
            return;
        }
        let about = pod.location.clone();
        let rot = self.bucket.rot.clone();
        pod.end.get_or_insert_with(|| Drill {
            ended_at: Time(now),
            about,
            outcome: match rot {
                Some(_) => DrillOutcome::Failed,
                None => DrillOutcome::Passed,
            },
            restorable: newest
                .filter(|_| rot.is_none())
                .map(|(backup, index)| Restored {
                    parent: Lineage::default(),
                    backup,
                    log_id: LogId { term: 1, index },
                    restored_to: Time(now),
                    state_hash: "5a".into(),
                    tasks: 3,
                    claimed: false,
                    lossless: false,
                    had_access_rules: false,
                    namespaces: None,
                    upto: Default::default(),
                    restore: None,
                }),
            message: rot,
            compared: None,
            gap: None,
        });
    }

    /// Lets members carry out their requests.
    pub(super) fn run_requests(&mut self) {
        let dead = self.bucket.shippers.clone();
        let dead = dead.into_iter().filter(|member| !self.serves(*member));
        for member in dead.collect::<Vec<_>>() {
            self.bucket.shippers.remove(&member);
        }
        if self.bucket.is_silent {
            return;
        }
        let mut requests = self.objects.backups.requests.clone();
        if let Some(order) = open(&mut requests.check) {
            order.reply = self.problem(order.call.member).unwrap_or_else(|| {
                let lacks = self.lacks(order.call.member);
                Reply::Received(DestinationCheck {
                    missing_permission: lacks.map(|right| (right, "AccessDenied".into())),
                    incarnation_max: self.bucket.incarnation_max,
                    at: self.now,
                })
            });
        }
        if let Some(order) = open(&mut requests.at_stop) {
            order.reply = Reply::Received(());
        }
        if let Some(order) = open(&mut requests.search) {
            order.reply = match self.bucket.is_down {
                true => Reply::Failed(Failure {
                    message: UNRESPONSIVE.into(),
                    is_final: false,
                    at: self.now,
                }),
                false => Reply::Received(Found {
                    predecessors: self.predecessors(),
                    is_recorded: self.raft.config.is_some(),
                }),
            };
        }
        if let Some(order) = requests.backup.as_mut() {
            let name = self.objects.backups.objects.values();
            let name = name
                .clone()
                .find(|backup| Some(backup.uid.as_str()) == backup_of(&order.call));
            let name = name.map(|backup| backup.name.clone());
            self.write(name, order);
        }
        if let Some(order) = open(&mut requests.prune) {
            order.reply = self
                .problem(order.call.member)
                .unwrap_or_else(|| Reply::Received(self.pruned()));
        }
        if let Some(order) = requests.shipping.as_mut() {
            self.ship(order);
        }
        self.objects.backups.requests = requests;
    }

    fn predecessors(&self) -> Vec<Predecessor> {
        let counts = |id: &&String| {
            self.policy()
                .is_some_and(|it| !it.ignore_predecessors.contains(id))
        };
        let found = self.bucket.predecessors.iter().filter(counts).cloned();
        found
            .map(|cluster_id| Predecessor {
                cluster_id,
                last_write: Time(self.now),
                incarnation: 1,
                last_index: 1,
                problem: None,
            })
            .collect()
    }

    pub(super) fn check_may_start_empty(&self) {
        if self
            .policy()
            .is_some_and(BackupPolicy::searches_before_start)
        {
            assert_eq!(
                self.predecessors(),
                [],
                "it bootstraps beside a predecessor"
            );
        }
    }

    fn problem<T>(&self, member: MemberId) -> Option<Reply<T>> {
        let words = match serves(&self.objects, &self.disks, member) {
            true => self.bucket.is_down.then_some(UNRESPONSIVE)?,
            false => "not reached",
        };
        Some(Reply::Failed(Failure {
            message: words.into(),
            is_final: false,
            at: self.now,
        }))
    }

    /// Returns the permission that this member lacks.
    fn lacks(&self, member: MemberId) -> Option<String> {
        let is_rejected = self.bucket.rejects_members.contains(&member);
        let write = is_rejected.then(|| "write".to_owned());
        self.bucket.lacks.clone().or(write)
    }

    fn write(&mut self, name: Option<String>, order: &mut Request<BackupProgress>) {
        if order.failure().is_some() || order.reported().is_some_and(has_ended) {
            return;
        }
        let Some(name) = name else { return };
        if let Some(problem) = self.problem(order.call.member) {
            order.reply = problem;
            return;
        }
        if let Some(right) = self.lacks(order.call.member) {
            order.reply = Reply::Failed(Failure {
                message: format!("no right to {right} s3://bucket"),
                is_final: true,
                at: self.now,
            });
            return;
        }
        let uid = backup_of(&order.call).unwrap_or_default().to_owned();
        let asked_by = self.bucket.asked_by.get(&name);
        let is_earlier = asked_by.is_some_and(|theirs| *theirs != uid);
        let is_found = is_earlier && self.bucket.backups.contains_key(&name);
        if !self.bucket.backups.contains_key(&name) {
            let next = match order.reported() {
                None => Some(BackupPhase::Running),
                Some(BackupProgress::InProgress { phase, .. })
                    if *phase == BackupPhase::Running =>
                {
                    Some(BackupPhase::Verifying)
                }
                Some(_) => None,
            };
            if let Some(phase) = next {
                order.reply = Reply::Received(BackupProgress::InProgress { phase, percent: 50 });
                return;
            }
            self.bucket.written += 1;
            let written = (self.bucket.written, self.now);
            self.bucket.backups.insert(name.clone(), written);
            self.bucket.asked_by.insert(name.clone(), uid);
        }
        let (index, taken_at) = self.bucket.backups[&name];
        let facts = self.facts(order.call.member, index, taken_at);
        order.reply = Reply::Received(match is_found {
            true => BackupProgress::Found(facts),
            false => BackupProgress::Done(facts),
        });
    }

    fn facts(
        &self,
        member: MemberId,
        index: u64,
        taken_at: Timestamp,
    ) -> Box<TaskStoreBackupStatus> {
        let volume = self.objects.volume_of(member).expect("it serves");
        Box::new(TaskStoreBackupStatus {
            lineage: Some(Lineage {
                cluster_id: volume.cluster_id.clone(),
                incarnation: member.incarnation(),
            }),
            log_id: Some(LogId { term: 1, index }),
            taken_at: Some(Time(taken_at)),
            member: Some(member),
            bytes: Some(100),
            tasks: i64::try_from(index).ok(),
            state_hash: Some("5a".into()),
            checksum: Some(format!("c{index}")),
            ..Default::default()
        })
    }

    fn pruned(&mut self) -> PruneResult {
        let (count, in_use) = self.bucket.spared.clone();
        let mut newest_first: Vec<_> = self.bucket.backups.clone().into_iter().collect();
        newest_first.sort_by_key(|(_, (index, _))| std::cmp::Reverse(*index));
        let beyond = newest_first.into_iter().map(|(name, _)| name).skip(count);
        let deleted: BTreeSet<String> = beyond.filter(|name| !in_use.contains(name)).collect();
        self.bucket
            .backups
            .retain(|name, _| !deleted.contains(name));
        PruneResult {
            deleted,
            kept: self.bucket.backups.keys().cloned().collect(),
            is_postponed: false,
        }
    }

    fn ship(&mut self, order: &mut Request<Shipping>) {
        if order.failure().is_some() {
            return;
        }
        let is_there = serves(&self.objects, &self.disks, order.call.member);
        let is_stopped = order.call.subject == Subject::NoLog;
        match (is_there, &order.reply) {
            (_, Reply::Received(_)) if is_stopped => {}
            (false, _) => {
                order.reply = Reply::Failed(Failure {
                    message: "not reached".into(),
                    is_final: false,
                    at: self.now,
                });
            }
            (true, Reply::Pending) if is_stopped => {
                self.bucket.shippers.remove(&order.call.member);
                order.reply = Reply::Received(Shipping::default());
            }
            (true, state) => {
                let before = match state {
                    Reply::Received(before) => Some(before.clone()),
                    _ => None,
                };
                self.bucket.shippers.insert(order.call.member);
                self.bucket.has_log = true;
                let lacks = self.lacks(order.call.member);
                let problem = match self.bucket.is_down {
                    true => UNRESPONSIVE.to_owned(),
                    false => lacks.map_or(String::new(), |right| format!("no right to {right}")),
                };
                if before.as_ref().is_none_or(|news| news.problem != problem) {
                    order.reply = Reply::Received(Shipping {
                        to: problem.is_empty().then_some(self.now),
                        to_index: if problem.is_empty() { u64::MAX } else { 0 },
                        is_starting: false,
                        problem,
                        since: self.now,
                        gaps: before.map(|news| news.gaps).unwrap_or_default(),
                        ..Shipping::default()
                    });
                }
            }
        }
    }

    /// Describes the backups, both the objects and those in the bucket.
    pub(super) fn summary_of_backups(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for backup in self.objects.backups.objects.values() {
            let message = backup.status.message.as_ref();
            let message = message.map_or(String::new(), |message| format!(": {message}"));
            lines.push(format!(
                "backup {} {:?}{message}",
                backup.name, backup.status.phase
            ));
        }
        if !self.bucket.backups.is_empty() {
            let names: Vec<&str> = self.bucket.backups.keys().map(String::as_str).collect();
            lines.push(format!("bucket {}", names.join(" ")));
        }
        if !self.bucket.shippers.is_empty() {
            lines.push(format!("{} ship the log", self.bucket.shippers.len()));
        }
        lines
    }
}

const UNRESPONSIVE: &str = "the bucket does not answer";

fn has_ended(writing: &BackupProgress) -> bool {
    !matches!(writing, BackupProgress::InProgress { .. })
}

/// Returns the UID of the backup that the request is about.
fn backup_of(call: &Call) -> Option<&str> {
    match &call.subject {
        Subject::Backup { uid, .. } => Some(uid),
        _ => None,
    }
}

fn order<T>(call: Call, sent_at: Timestamp) -> Request<T> {
    Request {
        call,
        sent_at,
        reply: Reply::Pending,
    }
}

/// Returns the request if it has no response yet.
fn open<T: PartialEq>(order: &mut Option<Request<T>>) -> Option<&mut Request<T>> {
    order.as_mut().filter(|order| order.reply == Reply::Pending)
}
