//! Models the members' disks and the consensus among them, as far as an operator can observe them.

use std::collections::{BTreeMap, BTreeSet};

use crds::MemberId;
use crds::destination::Lineage;
use crds::status::{Health, LogId, Membership};
use operator::world::{
    Lifecycle, Link, LogPosition, Member, Observed, Phase, Pod, PodPhase, Raft as RaftReport,
    Report, RestoreProgress, StartMode,
};
use settings::entry_name::EntryName;
use taskstore_proto::level::Level;

use super::client_writes::held;
use super::crashes::{crashes_on, refusal};

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Disk {
    pub node: Option<String>,
    pub stamped: bool,
    /// The member that the disk is formatted for.
    pub member: Option<MemberId>,
    /// The newest configuration on the disk; none if it was never initialized.
    pub known: Option<Membership>,
    pub damage: Option<String>,
    /// Whether the node of the disk has no power.
    pub is_off: bool,
    pub is_fenced: bool,
    /// Whether the pod is terminating, while its member keeps running until the app beside it has ended.
    pub outlasts_pod: bool,
    /// The feature level on the disk: Raft's, once the member has learned of it.
    pub feature_level: u32,
    /// The member's report about filling the disk.
    pub restore_progress: Option<RestoreProgress>,
    /// How many of the clients' writes are on the disk.
    pub held: u64,
    /// The store in the disk's identity, if the disk came back under another PVC.
    pub came_back_from: Option<Lineage>,
    /// An entry in the log that crashes the member.
    pub crashes_on: Option<EntryName>,
    /// That entry blocks the member instead.
    pub is_entry_slow: bool,
    /// Index of the oldest checkpoint.
    pub checkpoint_index: u64,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Raft {
    /// The committed configuration.
    pub config: Option<Membership>,
    pub leader: Option<MemberId>,
    pub term: u64,
    pub index: u64,
    /// Every id that was ever reserved or in a configuration.
    pub given: BTreeSet<MemberId>,
    pub joined: BTreeSet<MemberId>,
    pub reserved: BTreeMap<String, Vec<MemberId>>,
    /// Whether the caller of a voter change is gone before its second half, which is then never requested.
    pub is_caller_gone: bool,
    /// Learners that do not catch up.
    pub slow: BTreeSet<MemberId>,
    pub is_lag_brief: bool,
    pub stalled: BTreeSet<MemberId>,
    pub hung: BTreeSet<MemberId>,
    pub is_commit_stalled: bool,
    /// Members that the leader does not hear, although they respond to the operator.
    pub unheard: BTreeSet<MemberId>,
    pub advancing: Vec<MemberId>,
    pub catching_up: BTreeMap<MemberId, crds::catch_up::CatchUp>,
    /// The feature level of the store. 0 means that it was never raised, which equals 1.
    pub feature_level: u32,
    /// How many writes were acknowledged to clients.
    pub acknowledged: u64,
}

/// Returns the highest feature level that the pod's image supports. `next:1` is the next version, `holding:1` the one
/// that can hold a store below level 10, and `old:1` the one before that.
pub fn feature_level_max(pod: &Pod) -> u32 {
    match pod.image.split(':').next() {
        Some("next") => 11,
        Some("old") => 9,
        _ => 10,
    }
}

fn serves_low_levels(pod: &Pod) -> bool {
    matches!(pod.image.split(':').next(), Some("old" | "holding"))
}

pub fn is_up(pod: &Pod) -> bool {
    is_started(pod) && pod.lifecycle == Lifecycle::Present
}

fn is_started(pod: &Pod) -> bool {
    pod.phase == PodPhase::Running && pod.container.is_some() && pod.start == StartMode::Serve
}

/// Whether the member cannot start only because its image is too old.
pub fn is_too_old(objects: &Observed, disks: &BTreeMap<String, Disk>, member: MemberId) -> bool {
    let disk = objects
        .volume_of(member)
        .and_then(|volume| disks.get(&volume.uid));
    let pod = objects.pod_of(member).filter(|pod| is_up(pod));
    pod.zip(disk)
        .is_some_and(|(pod, disk)| disk.feature_level > feature_level_max(pod))
}

/// Whether the member runs on a usable disk. Without one, it responds only to the operator.
pub fn serves(objects: &Observed, disks: &BTreeMap<String, Disk>, member: MemberId) -> bool {
    let disk = objects
        .volume_of(member)
        .and_then(|volume| disks.get(&volume.uid));
    let pod = objects.pod_of(member);
    disk.is_some_and(|disk| {
        pod.is_some_and(|pod| is_up(pod) || (disk.outlasts_pod && is_started(pod)))
            && !is_too_old(objects, disks, member)
            && pod.is_some_and(|pod| crashes_on(pod, disk).is_none())
            && disk.stamped
            && disk.member == Some(member)
            && disk.damage.is_none()
            && disk.came_back_from.is_none()
            && !disk.is_off
    })
}

/// Whether a quorum of every half of the configuration is up.
pub fn has_quorum(objects: &Observed, disks: &BTreeMap<String, Disk>, config: &Membership) -> bool {
    let is_up = |voter: &&MemberId| serves(objects, disks, **voter);
    [&config.voters, &config.joint]
        .into_iter()
        .filter(|half| !half.is_empty())
        .all(|half| half.iter().filter(is_up).count() * 2 > half.len())
}

impl Raft {
    /// Lets a member in rewrite mode take over another member's disk, and become the only voter of a new
    /// incarnation.
    pub fn rewrite(&mut self, objects: &Observed, disks: &mut BTreeMap<String, Disk>) {
        for pod in objects.pods.values().filter(|pod| pod.runs()) {
            let Some(volume) = objects.volume_of(pod.member) else {
                continue;
            };
            let Some(disk) = disks.get_mut(&volume.uid).filter(|disk| !disk.is_off) else {
                continue;
            };
            if refusal(pod, disk).is_some() {
                continue;
            }
            let from = match (pod.start, disk.member) {
                (StartMode::Rewrite { from }, _) => from,
                (StartMode::RewriteAny, Some(before))
                    if before.incarnation() < pod.member.incarnation() =>
                {
                    before
                }
                _ => continue,
            };
            disk.came_back_from = disk
                .came_back_from
                .take()
                .filter(|_| pod.start != StartMode::RewriteAny);
            if disk.member == Some(pod.member) || disk.damage.is_some() {
                continue;
            }
            if disk.member != Some(from) {
                disk.damage = Some("the volume is stamped for another member".into());
                continue;
            }
            let older = |other: &Pod| other.member.incarnation() < pod.member.incarnation();
            let others = objects.pods.values().filter(|other| older(other));
            for other in others {
                assert_eq!(
                    other.lifecycle,
                    Lifecycle::Deleting,
                    "{} is not told to go",
                    other.name
                );
                assert_ne!(other.member, from, "the survivor itself is still there");
            }
            self.term += 1;
            self.leader = None;
            let config = Membership {
                voters: BTreeSet::from([pod.member]),
                log_id: LogId {
                    term: self.term,
                    index: self.index,
                },
                ..Membership::default()
            };
            self.given.insert(pod.member);
            self.joined.insert(pod.member);
            disk.crashes_on
                .take_if(|entry| Some(&*entry) == pod.stop_before.as_ref());
            disk.member = Some(pod.member);
            disk.known = Some(config.clone());
            self.config = Some(config);
            // The user has accepted the loss of writes that no survivor has.
            self.acknowledged = disk.held;
            let of_store = |disk: &&Disk| {
                disk.member
                    .is_some_and(|of| of.incarnation() == from.incarnation())
            };
            let is_left =
                |disk: &&Disk| !disk.is_off && disk.damage.is_none() && disk.known.is_some();
            let left = disks.values().filter(of_store).filter(is_left);
            let most = left.map(|disk| disk.held).max();
            assert!(
                most <= Some(self.acknowledged),
                "{from} is not the furthest survivor"
            );
        }
    }

    /// Starts a store with the contents that its first member was given.
    pub fn begin(&mut self, first: MemberId, config: Membership) {
        self.term = self.term.max(config.log_id.term) + 1;
        self.index = config.log_id.index;
        self.leader = None;
        self.given.insert(first);
        self.joined.insert(first);
        self.config = Some(config);
        // The new store has not acknowledged any writes.
        self.acknowledged = 0;
    }

    /// Starts a store that is restored in place, once its first member serves. By then no member of the old store
    /// may serve.
    pub fn restore_in_place(&mut self, objects: &Observed, disks: &BTreeMap<String, Disk>) {
        let Some(config) = &self.config else {
            return;
        };
        let now = config.voters.first().map_or(0, |voter| voter.incarnation());
        let mut pods = objects.pods.values();
        let first =
            pods.find(|pod| pod.member.incarnation() > now && serves(objects, disks, pod.member));
        let Some(first) = first.map(|pod| pod.member) else {
            return;
        };
        for pod in objects.pods.values().filter(|pod| pod.member != first) {
            assert_eq!(
                pod.lifecycle,
                Lifecycle::Deleting,
                "{} is not told to go",
                pod.name
            );
        }
        let volume = objects.volume_of(first).expect("it serves");
        let known = disks[&volume.uid].known.clone().expect("it was filled");
        assert!(known.voters.iter().eq([&first]), "it begins alone");
        self.begin(first, known);
    }

    /// Elects a leader, and lets every running member learn the configuration.
    pub fn turn(&mut self, objects: &Observed, disks: &mut BTreeMap<String, Disk>) {
        let up: BTreeSet<MemberId> = objects
            .pods
            .values()
            .map(|pod| pod.member)
            .filter(|member| serves(objects, disks, *member))
            .collect();
        let Some(config) = self.config.clone() else {
            return;
        };
        let can_lead = |member: &MemberId| {
            up.contains(member)
                && objects
                    .volume_of(*member)
                    .and_then(|volume| disks.get(&volume.uid))
                    .is_some_and(|disk| {
                        disk.known
                            .as_ref()
                            .is_some_and(|known| known.log_id == config.log_id)
                    })
        };
        let is_fenced = |member: MemberId| {
            let volume = objects.volume_of(member);
            let disk = volume.and_then(|volume| disks.get(&volume.uid));
            disk.is_some_and(|disk| disk.is_fenced)
        };
        let has_quorum = has_quorum(objects, disks, &config);
        let voters = || config.voters.iter().chain(&config.joint).copied();
        let keeps = self.leader.is_some_and(|leader| {
            voters().any(|voter| voter == leader) && up.contains(&leader) && !is_fenced(leader)
        });
        if !has_quorum {
            self.leader = None;
        } else if !keeps {
            let held = |voter: MemberId| held(objects, disks, voter);
            // Voters do not elect a candidate that has fewer writes than they have.
            let most = voters().filter(|voter| up.contains(voter)).map(held).max();
            self.leader = voters()
                .find(|voter| can_lead(voter) && !is_fenced(*voter) && Some(held(*voter)) == most);
            self.term += u64::from(self.leader.is_some());
        }
        let pods = Vec::from_iter(up.iter().filter_map(|member| objects.pod_of(*member)));
        self.raise_own_level(&pods);
        self.spread(objects, disks);
    }

    /// Lets the leader raise a new store, or one below the levels that it serves.
    fn raise_own_level(&mut self, running: &[&Pod]) {
        let are_alike = running.iter().all(|it| serves_low_levels(it))
            || !running.iter().any(|it| serves_low_levels(it));
        assert!(
            are_alike || self.feature_level >= 10,
            "a member runs beside others at a level that it does not serve"
        );
        let Some(leader) = running.iter().find(|it| Some(it.member) == self.leader) else {
            return;
        };
        if self.feature_level == 0 {
            self.feature_level = running
                .iter()
                .map(|it| feature_level_max(it))
                .fold(u32::MAX, u32::min);
        } else if !serves_low_levels(leader) {
            self.feature_level = self.feature_level.max(10);
        }
    }

    /// Copies the committed configuration to the disk of every running member.
    pub fn spread(&self, objects: &Observed, disks: &mut BTreeMap<String, Disk>) {
        let Some(config) = self.config.as_ref().filter(|_| self.leader.is_some()) else {
            return;
        };
        for pod in objects
            .pods
            .values()
            .filter(|pod| config.contains(pod.member))
        {
            if !serves(objects, disks, pod.member) {
                continue;
            }
            let disk = objects
                .volume_of(pod.member)
                .and_then(|volume| disks.get_mut(&volume.uid));
            if let Some(disk) = disk {
                disk.known = Some(config.clone());
                disk.feature_level = self.feature_level;
            }
        }
    }

    /// Returns the feature level that every member supports. The leader must hear from all of them.
    fn feature_level_max(&self, objects: &Observed, disks: &BTreeMap<String, Disk>) -> u32 {
        let members = self.config.iter().flat_map(Membership::members);
        let known = members.map(|member| match objects.pod_of(member) {
            Some(pod) if serves(objects, disks, member) => feature_level_max(pod),
            _ => 0,
        });
        known.min().unwrap_or(0)
    }

    /// Reserves member ids; the same operation gets the same ids again. Members know only their log and no
    /// volumes, so every id in any configuration they have applied counts as used.
    pub fn reserve(&mut self, operation: &str, count: u32) -> Vec<MemberId> {
        let highest = self.given.last().map_or(0, |member| member.0);
        let fresh = || (1..=u64::from(count)).map(|n| MemberId(highest + n));
        let numbers = self.reserved.entry(operation.to_owned());
        let numbers = numbers.or_insert_with(|| fresh().collect()).clone();
        self.given.extend(&numbers);
        numbers
    }

    pub fn commit(&mut self, mut next: Membership) {
        let before = self.config.clone().unwrap_or_default();
        let members = next.voters.iter().chain(&next.joint).chain(&next.learners);
        for member in members.copied().filter(|member| !before.contains(*member)) {
            let is_reserved = self
                .reserved
                .values()
                .flatten()
                .any(|known| *known == member);
            assert!(
                self.joined.insert(member) && (is_reserved || self.config.is_none()),
                "{member} joins once, under a number that was reserved for it"
            );
            self.given.insert(member);
        }
        self.index += 2;
        next.log_id = LogId {
            term: self.term,
            index: self.index,
        };
        self.config = Some(next);
    }

    /// Returns the reports of all running members.
    pub fn reports(
        &self,
        objects: &Observed,
        disks: &BTreeMap<String, Disk>,
    ) -> BTreeMap<MemberId, Member> {
        let mut reports = BTreeMap::new();
        for pod in objects
            .pods
            .values()
            .filter(|pod| pod.phase == PodPhase::Running && pod.container.is_some())
        {
            let Some(volume) = objects.volume_of(pod.member) else {
                continue;
            };
            let Some(disk) = disks.get(&volume.uid).filter(|disk| !disk.is_off) else {
                continue;
            };
            if let Some(entry) = crashes_on(pod, disk) {
                let silent = Member {
                    link: Link::Silent,
                    report: None,
                    slow_entry: Some(Box::new(entry.clone())),
                };
                reports.extend(disk.is_entry_slow.then_some((pod.member, silent)));
                continue;
            }
            let report = self.report(objects, disks, pod, &volume.uid, disk);
            reports.insert(
                pod.member,
                Member {
                    link: Link::Connected,
                    report: Some(Box::new(report)),
                    slow_entry: None,
                },
            );
        }
        reports
    }

    fn report(
        &self,
        objects: &Observed,
        disks: &BTreeMap<String, Disk>,
        pod: &Pod,
        volume_uid: &str,
        disk: &Disk,
    ) -> Report {
        let leads = self.leader == Some(pod.member) && serves(objects, disks, pod.member);
        let known = feature_level_max(pod);
        let is_too_old = disk.feature_level > known;
        let phase = if is_too_old {
            Phase::TooOld {
                known,
                needed: disk.feature_level,
            }
        } else if disk.damage.is_some() || disk.came_back_from.is_some() {
            Phase::Damaged
        } else if !disk.stamped {
            Phase::Blank
        } else if disk.known.is_none() {
            Phase::Empty
        } else if disk.member != Some(pod.member) {
            Phase::Damaged
        } else if pod.start != StartMode::Serve {
            Phase::Recovering
        } else {
            Phase::Serving
        };
        let peers = |config: &Membership| {
            let others = config
                .voters
                .iter()
                .chain(&config.learners)
                .chain(&config.joint);
            others
                .filter(|other| **other != pod.member)
                .map(|other| {
                    let health = if !serves(objects, disks, *other) || self.unheard.contains(other)
                    {
                        Health::Unreachable
                    } else if self.slow.contains(other) {
                        Health::Lagging
                    } else {
                        Health::CaughtUp
                    };
                    (*other, health)
                })
                .collect()
        };
        let mut catching_up = self.catching_up.clone();
        catching_up.retain(|member, _| !self.unheard.contains(member));
        Report {
            phase,
            member: pod.member,
            volume_uid: if disk.stamped {
                volume_uid.to_owned()
            } else {
                String::new()
            },
            version: "1".into(),
            low_disk_bytes: None,
            source_usage: None,
            initialized: disk.known.is_some(),
            damage: refusal(pod, disk)
                .or(disk.damage.clone())
                .unwrap_or_default(),
            raft: disk
                .known
                .as_ref()
                .filter(|_| !is_too_old)
                .map(|known| RaftReport {
                    catching_up,
                    advancing: self.advancing.clone(),
                    briefly_lagging: Vec::from_iter(
                        self.slow
                            .iter()
                            .copied()
                            .filter(|_| leads && self.is_lag_brief),
                    ),
                    feature_level: Level(self.feature_level.max(1)),
                    feature_level_max: match leads {
                        true => Level(self.feature_level_max(objects, disks)),
                        false => Level::UNKNOWN,
                    },
                    term: self.term,
                    leads,
                    leader: self.leader,
                    membership: if leads {
                        self.config.clone().unwrap_or_default()
                    } else {
                        known.clone()
                    },
                    is_committed: true,
                    peers: if leads {
                        self.config.as_ref().map(peers).unwrap_or_default()
                    } else {
                        BTreeMap::new()
                    },
                    position: (!leads).then(|| {
                        let index = known.log_id.index + disk.held;
                        LogPosition {
                            last: LogId {
                                index,
                                ..known.log_id
                            },
                            committed_index: index,
                        }
                    }),
                }),
            stamped: disk
                .came_back_from
                .clone()
                .filter(|_| disk.damage.is_none()),
            restore_progress: disk
                .restore_progress
                .clone()
                .filter(|_| pod.start == StartMode::Restore),
            takeover: None,
            ownership: None,
            capacity: None,
            is_disk_high_water: false,
            is_disk_stalled: self.stalled.contains(&pod.member),
            is_sync_hung: self.hung.contains(&pod.member),
            is_commit_stalled: leads && self.is_commit_stalled,
            is_fenced: disk.is_fenced,
            bundle: Vec::new(),
            unknown_key: String::new(),
        }
    }
}
