//! Models a backup bucket, and how members execute backup requests.

use std::collections::{BTreeMap, BTreeSet};

use crds::backup::{BackupPhase, TaskStoreBackupStatus};
use crds::destination::Lineage;
use crds::status::{Drill, DrillOutcome, LogId, Restored};
use crds::{BackupPolicy, MemberId};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use operator::actions::{Action, BackupAction};
use operator::world::backups::{
    About, Ask, Backup, Failure, Heard, Order, Pruned, Shipped, Verdict, Writing,
};
use operator::world::{DrillPod, Life};

use super::effects::{Outcome, guarded};
use super::raft::serves;
use super::{Refused, World};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Bucket {
    /// The backups in the bucket by name, with the index of their last entry and the time they were taken.
    pub backups: BTreeMap<String, (u64, Timestamp)>,
    /// UID of the TaskStoreBackup that each backup was made for, by name.
    asked_by: BTreeMap<String, String>,
    /// A right that all members lack.
    pub lacks: Option<String>,
    /// Members without the right to write, even if `lacks` is none.
    pub refuses: BTreeSet<MemberId>,
    pub is_down: bool,
    /// Whether requests to the bucket are never answered.
    pub is_silent: bool,
    /// The highest incarnation that the bucket knows of. Nothing else records it.
    pub incarnation_max: u16,
    /// Whether the API server refuses the pod of a drill.
    pub has_no_room_for_drills: bool,
    /// Why a drill cannot restore the contents of the bucket.
    pub rot: Option<String>,
    /// Whether a restore's target time is later than everything in the bucket.
    pub is_end: bool,
    /// Members that ship the log.
    pub shippers: BTreeSet<MemberId>,
    /// How many backups the last order to prune keeps, and which ones it must not delete.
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
        assert_eq!(crds::validate::obstacles(cluster), []);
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
            life: Life::Present,
            status: TaskStoreBackupStatus::default(),
        };
        let objects = &mut self.objects.backups.objects;
        objects.entry(name.into()).or_insert(backup);
    }

    /// Runs turns and passes until a member is in the middle of a backup, and returns that member.
    pub fn until_under_way(&mut self) -> MemberId {
        for _ in 0..50 {
            self.turn();
            let seen = self.look().expect("there is a cluster");
            self.pass(&seen, usize::MAX);
            let order = self.objects.backups.orders.backup.as_ref();
            if let Some(order) = order.filter(|order| order.news().is_some()) {
                return order.ask.member;
            }
        }
        panic!("no backup begins: {:?}", self.objects.backups);
    }

    pub(super) fn backup_effect(&mut self, action: &Action) -> Outcome {
        let given = self.now;
        match action.clone() {
            Action::Backup(BackupAction::CheckDestination(ask)) => {
                self.objects.backups.orders.check = Some(order(ask, given));
            }
            Action::Backup(BackupAction::Create { name }) => self.create_backup(&name),
            Action::Backup(BackupAction::Order { ask, .. }) => {
                let orders = &mut self.objects.backups.orders;
                let busy = orders.backup.as_ref().filter(|order| {
                    backup_of(&order.ask) != backup_of(&ask)
                        && order.failure().is_none()
                        && !order.news().is_some_and(has_ended)
                });
                assert_eq!(busy, None, "two backups at once");
                orders.backup = Some(order(ask, given));
            }
            Action::Backup(BackupAction::Note {
                name,
                version,
                status,
            }) => return self.note_backup(&name, &version, *status),
            Action::Backup(BackupAction::Prune(ask, in_use)) => {
                let policy = self.policy().expect("it is asked for");
                let count = usize::try_from(policy.keep.count).expect("positive");
                self.bucket.spared = (count, in_use);
                self.objects.backups.orders.prune = Some(order(ask, given));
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
            Action::Backup(BackupAction::CreateDrill {
                about,
                lineage,
                shipped_to,
            }) => {
                assert!(
                    !self.bucket.backups.is_empty() || !self.bucket.shippers.is_empty(),
                    "there is nothing to restore"
                );
                let identity = self.cluster.as_ref().and_then(|known| known.status.clone());
                let identity = identity
                    .and_then(|status| status.identity)
                    .expect("it serves");
                assert_eq!(lineage.cluster_id, identity.cluster_id);
                if self.bucket.has_no_room_for_drills {
                    self.objects.answers.refused_drill = Some(operator::world::Refused {
                        about,
                        words: "exceeded quota".into(),
                        at: given,
                    });
                    return Ok(());
                }
                let uid = self.fresh("uid");
                self.objects.drill.get_or_insert(DrillPod {
                    uid,
                    life: Life::Present,
                    about,
                    created: given,
                    shipped_to,
                    pending: None,
                    end: None,
                });
            }
            Action::Backup(BackupAction::DeleteDrill { uid }) => {
                let drill = &mut self.objects.drill;
                if let Some(pod) = drill.as_mut().filter(|pod| pod.uid == uid) {
                    pod.life = Life::Deleting;
                }
            }
            Action::Backup(BackupAction::Ship { ask, .. }) => {
                let recorded = self
                    .cluster
                    .as_ref()
                    .and_then(|known| known.status.as_ref());
                let backup = recorded.and_then(|status| status.backup.as_ref());
                let shipper = backup.and_then(|backup| backup.shipper);
                assert_eq!(shipper, Some(ask.member));
                self.end_shipping(ask.member);
                self.objects.backups.orders.shipping = Some(order(ask, given));
            }
            Action::Backup(BackupAction::StopShipping(ask)) => {
                self.end_shipping(ask.member);
                self.objects.backups.orders.shipping = Some(order(ask, given));
            }
            other => panic!("{other} is not about backups"),
        }
        Ok(())
    }

    /// Stops log shipping by every member that can be reached, except for `member`.
    fn end_shipping(&mut self, member: MemberId) {
        let (objects, disks) = (&self.objects, &self.disks);
        let is_left = |other: &MemberId| *other == member || !serves(objects, disks, *other);
        self.bucket.shippers.retain(is_left);
    }

    fn note_backup(&mut self, name: &str, version: &str, status: TaskStoreBackupStatus) -> Outcome {
        let fresh = self.fresh("v");
        let objects = &mut self.objects.backups.objects;
        let backup = objects.get_mut(name).ok_or(Refused("the backup is gone"))?;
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

    /// Ends the drill of a running pod, and removes a deleted pod.
    pub(super) fn run_drill(&mut self) {
        let now = self.now;
        let newest = self.bucket.backups.iter().max_by_key(|(_, index)| **index);
        let newest = newest.map(|(name, (index, _))| (name.clone(), *index));
        let Some(pod) = &mut self.objects.drill else {
            return;
        };
        if pod.life == Life::Deleting {
            self.objects.drill = None;
            return;
        }
        if self.bucket.is_silent || pod.pending.is_some() {
            return;
        }
        let about = pod.about.clone();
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
                    upto: Default::default(),
                    restore: None,
                }),
            message: rot,
            compared: None,
            gap: None,
        });
    }

    /// Lets members carry out their orders.
    pub(super) fn run_orders(&mut self) {
        let dead = self.bucket.shippers.clone();
        let dead = dead.into_iter().filter(|member| !self.serves(*member));
        for member in dead.collect::<Vec<_>>() {
            self.bucket.shippers.remove(&member);
        }
        if self.bucket.is_silent {
            return;
        }
        let mut orders = self.objects.backups.orders.clone();
        if let Some(order) = open(&mut orders.check) {
            order.heard = self.trouble(order.ask.member).unwrap_or_else(|| {
                let lacks = self.lacks(order.ask.member);
                Heard::News(Verdict {
                    lacks: lacks.map(|right| (right, "AccessDenied".into())),
                    incarnation_max: self.bucket.incarnation_max,
                    at: self.now,
                })
            });
        }
        if let Some(order) = orders.backup.as_mut() {
            let name = self.objects.backups.objects.values();
            let name = name
                .clone()
                .find(|backup| Some(backup.uid.as_str()) == backup_of(&order.ask));
            let name = name.map(|backup| backup.name.clone());
            self.write(name, order);
        }
        if let Some(order) = open(&mut orders.prune) {
            order.heard = self
                .trouble(order.ask.member)
                .unwrap_or_else(|| Heard::News(self.pruned()));
        }
        if let Some(order) = orders.shipping.as_mut() {
            self.ship(order);
        }
        self.objects.backups.orders = orders;
    }

    fn trouble<T>(&self, member: MemberId) -> Option<Heard<T>> {
        let words = match serves(&self.objects, &self.disks, member) {
            true => self.bucket.is_down.then_some(NO_ANSWER)?,
            false => "not reached",
        };
        Some(Heard::Failed(Failure {
            words: words.into(),
            is_final: false,
            at: self.now,
        }))
    }

    /// Returns the right that this member lacks.
    fn lacks(&self, member: MemberId) -> Option<String> {
        let is_refused = self.bucket.refuses.contains(&member);
        let write = is_refused.then(|| "write".to_owned());
        self.bucket.lacks.clone().or(write)
    }

    fn write(&mut self, name: Option<String>, order: &mut Order<Writing>) {
        if order.failure().is_some() || order.news().is_some_and(has_ended) {
            return;
        }
        let Some(name) = name else { return };
        if let Some(trouble) = self.trouble(order.ask.member) {
            order.heard = trouble;
            return;
        }
        if let Some(right) = self.lacks(order.ask.member) {
            order.heard = Heard::Failed(Failure {
                words: format!("no right to {right} s3://bucket"),
                is_final: true,
                at: self.now,
            });
            return;
        }
        let uid = backup_of(&order.ask).unwrap_or_default().to_owned();
        let asked_by = self.bucket.asked_by.get(&name);
        let is_earlier = asked_by.is_some_and(|theirs| *theirs != uid);
        let is_found = is_earlier && self.bucket.backups.contains_key(&name);
        if !self.bucket.backups.contains_key(&name) {
            let next = match order.news() {
                None => Some(BackupPhase::Running),
                Some(Writing::UnderWay { phase, .. }) if *phase == BackupPhase::Running => {
                    Some(BackupPhase::Verifying)
                }
                Some(_) => None,
            };
            if let Some(phase) = next {
                order.heard = Heard::News(Writing::UnderWay { phase, percent: 50 });
                return;
            }
            self.bucket.written += 1;
            let written = (self.bucket.written, self.now);
            self.bucket.backups.insert(name.clone(), written);
            self.bucket.asked_by.insert(name.clone(), uid);
        }
        let (index, taken_at) = self.bucket.backups[&name];
        let facts = self.facts(order.ask.member, index, taken_at);
        order.heard = Heard::News(match is_found {
            true => Writing::Found(facts),
            false => Writing::Done(facts),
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

    fn pruned(&mut self) -> Pruned {
        let (count, in_use) = self.bucket.spared.clone();
        let mut newest_first: Vec<_> = self.bucket.backups.clone().into_iter().collect();
        newest_first.sort_by_key(|(_, (index, _))| std::cmp::Reverse(*index));
        let beyond = newest_first.into_iter().map(|(name, _)| name).skip(count);
        let deleted: BTreeSet<String> = beyond.filter(|name| !in_use.contains(name)).collect();
        self.bucket
            .backups
            .retain(|name, _| !deleted.contains(name));
        Pruned {
            deleted,
            kept: self.bucket.backups.keys().cloned().collect(),
            is_put_off: false,
        }
    }

    fn ship(&mut self, order: &mut Order<Shipped>) {
        if order.failure().is_some() {
            return;
        }
        let is_there = serves(&self.objects, &self.disks, order.ask.member);
        let is_stopped = order.ask.about == About::NoLog;
        match (is_there, &order.heard) {
            (_, Heard::News(_)) if is_stopped => {}
            (false, _) => {
                order.heard = Heard::Failed(Failure {
                    words: "not reached".into(),
                    is_final: false,
                    at: self.now,
                });
            }
            (true, Heard::Nothing) if is_stopped => {
                self.bucket.shippers.remove(&order.ask.member);
                order.heard = Heard::News(Shipped::default());
            }
            (true, heard) => {
                let before = match heard {
                    Heard::News(before) => Some(before.clone()),
                    _ => None,
                };
                self.bucket.shippers.insert(order.ask.member);
                let lacks = self.lacks(order.ask.member);
                let problem = match self.bucket.is_down {
                    true => NO_ANSWER.to_owned(),
                    false => lacks.map_or(String::new(), |right| format!("no right to {right}")),
                };
                if before.as_ref().is_none_or(|news| news.problem != problem) {
                    order.heard = Heard::News(Shipped {
                        to: Some(self.now).filter(|_| problem.is_empty()),
                        is_starting: false,
                        problem,
                        since: self.now,
                        gap: before.and_then(|news| news.gap),
                        ..Shipped::default()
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

const NO_ANSWER: &str = "the bucket does not answer";

fn has_ended(writing: &Writing) -> bool {
    !matches!(writing, Writing::UnderWay { .. })
}

/// Returns the UID of the backup that the order is about.
fn backup_of(ask: &Ask) -> Option<&str> {
    match &ask.about {
        About::Backup { uid, .. } => Some(uid),
        _ => None,
    }
}

fn order<T>(ask: Ask, given: Timestamp) -> Order<T> {
    Order {
        ask,
        given,
        heard: Heard::Nothing,
    }
}

/// Returns the order if it has not been answered yet.
fn open<T: PartialEq>(order: &mut Option<Order<T>>) -> Option<&mut Order<T>> {
    order.as_mut().filter(|order| order.heard == Heard::Nothing)
}
