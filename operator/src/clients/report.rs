//! Converts members' messages to `world` types. Values that change under load are dropped or rounded, so an unchanged
//! report triggers no reconcile.

use std::collections::BTreeMap;
use std::time::Duration;

use crds::backup::BackupPhase;
use crds::catch_up::{CatchUp, CatchUpState};
use crds::destination::Lineage;
use crds::predecessor::{PROBLEM_CHARS_MAX, Predecessor};
use crds::status::{Health, LogId, Membership, Restored};
use crds::time::RestoreUpto;
use crds::time::whole_seconds;
use crds::{MemberId, TaskStoreBackupStatus, quantity};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use taskstore_proto::level::Level;
use taskstore_wire::v1;

use super::capacity;
use super::standby::{has_final_blocker, ownership};
use crate::world::backups::{BackupProgress, Shipping};
use crate::world::capacity::DataUsage;
use crate::world::standby::{StandbyReport, TakeoverReport};
use crate::world::{LogPosition, Phase, Raft, Report, RestoreProgress, quorum};

impl Report {
    pub fn read(status: &v1::MemberStatus) -> Self {
        let identity = status.identity.clone().unwrap_or_default();
        let (reported, stamped) = (status.raft.as_ref(), status.stamped.as_ref());
        let leads = reported.is_some_and(|raft| raft.leads);
        let capacity = status.capacity.as_ref().filter(|_| leads);
        Self {
            phase: phase(status),
            member: MemberId(identity.member_id),
            volume_uid: identity.volume_uid,
            version: status.version.clone(),
            initialized: status.initialized,
            damage: status.damage.clone(),
            raft: reported.map(|reported| raft(reported, status.feature_level_max)),
            stamped: stamped.map(|it| lineage(&it.cluster_id, it.incarnation)),
            restore_progress: status.restore.as_ref().map(filled),
            takeover: status
                .takeover
                .as_ref()
                .map(TakeoverReport::read)
                .map(Box::new),
            ownership: status.ownership.as_ref().map(ownership).map(Box::new),
            capacity: capacity.map(capacity::read).map(Box::new),
            is_disk_high_water: status.disk_high_water,
            is_disk_stalled: status.disk_stalled,
            is_sync_hung: status.sync_hung,
            is_commit_stalled: status.commit_stalled,
            low_disk_bytes: Some(status.low_disk_bytes).filter(|bytes| *bytes > 0),
            source_usage: status.source_usage.map(|it| DataUsage {
                memory_bytes: it.memory_bytes,
                storage_bytes: it.storage_bytes,
                history_bytes: it.history_bytes,
            }),
            is_fenced: status.fenced,
            bundle: status.bundle_sha256.clone(),
            unknown_key: status.unknown_key.clone(),
        }
    }
}

fn filled(restore: &v1::RestoreStatus) -> RestoreProgress {
    let problem = restore.problem.clone();
    match &restore.facts {
        Some(facts) => RestoreProgress::Done {
            restored: Box::new(restored(facts)),
            is_end: facts.is_end,
        },
        None if restore.outlived_by > 0 => RestoreProgress::IncarnationTaken(
            u16::try_from(restore.outlived_by).unwrap_or(u16::MAX),
        ),
        None if restore.refused && !restore.standby.as_ref().is_some_and(has_final_blocker) => {
            RestoreProgress::Rejected(problem)
        }
        None if let Some(standby) = &restore.standby => {
            RestoreProgress::Standby(Box::new(StandbyReport::read(standby, problem)))
        }
        None if !problem.is_empty() => RestoreProgress::Failing(problem),
        None => RestoreProgress::Reading {
            percent: percent(restore.bytes_done, restore.bytes_total.max(1))
                .max(u8::from(restore.bytes_done > 0)),
        },
    }
}

fn percent(done: u64, total: u64) -> u8 {
    let tenths = done.saturating_mul(10).checked_div(total).unwrap_or(0);
    tenths.min(10) as u8 * 10
}

fn restored(facts: &v1::RestoredFacts) -> Restored {
    let at = i64::try_from(facts.wall_time_ms).unwrap_or(i64::MAX);
    Restored {
        parent: lineage(&facts.cluster_id, facts.incarnation),
        backup: facts.backup.clone(),
        log_id: log_id(facts.log_id),
        restored_to: whole_seconds(at),
        state_hash: facts.state_hash.clone(),
        tasks: i64::try_from(facts.tasks).unwrap_or(i64::MAX),
        claimed: facts.is_claimed,
        lossless: facts.lossless,
        had_access_rules: facts.had_access_rules,
        upto: RestoreUpto::default(),
        namespaces: None,
        restore: None,
    }
}

fn lineage(cluster_id: &str, incarnation: u32) -> Lineage {
    Lineage {
        cluster_id: cluster_id.to_owned(),
        incarnation: u16::try_from(incarnation).unwrap_or(u16::MAX),
    }
}

fn log_id(reported: Option<v1::LogId>) -> LogId {
    let v1::LogId { term, index } = reported.unwrap_or_default();
    LogId { term, index }
}

fn phase(status: &v1::MemberStatus) -> Phase {
    match status.phase() {
        v1::MemberPhase::Unspecified => Phase::Unknown,
        v1::MemberPhase::Blank => Phase::Blank,
        v1::MemberPhase::Empty => Phase::Empty,
        v1::MemberPhase::Recovering if status.raft.is_none() => Phase::Starting,
        v1::MemberPhase::Recovering => Phase::Recovering,
        v1::MemberPhase::Serving => Phase::Serving,
        v1::MemberPhase::Stopping => Phase::Stopping,
        v1::MemberPhase::Damaged => Phase::Damaged,
        v1::MemberPhase::TooOld => Phase::TooOld {
            known: status.feature_level_max,
            needed: status.feature_level_needed,
        },
        v1::MemberPhase::Removed => Phase::Removed,
    }
}

/// `own_level_max` is the highest feature level that its build supports.
fn raft(raft: &v1::RaftStatus, own_level_max: u32) -> Raft {
    let peers = raft.peers.iter();
    let peers = peers.map(|known| (MemberId(known.member_id), health(known)));
    let peers: BTreeMap<MemberId, Health> = peers.collect();
    let reported = raft.membership.clone().unwrap_or_default();
    let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
    let membership = Membership {
        log_id: log_id(reported.log_id),
        voters: ids(&reported.voters),
        joint: ids(&reported.voters_outgoing),
        learners: ids(&reported.learners),
    };
    let is_reached = |voter| peers.get(&voter) != Some(&Health::Unreachable);
    let leads_a_quorum = raft.leads && quorum::is_quorum(&membership, is_reached);
    let position = LogPosition {
        last: LogId {
            term: raft.last_log_term,
            index: raft.last_log_index,
        },
        committed_index: raft.committed_index,
    };
    let lagging = raft.peers.iter().filter(|it| health(it) == Health::Lagging);
    let brief = lagging.filter(|peer| peer.lag_entries == 0);
    let advancing = raft.catching_up.iter().filter(|it| it.advancing);
    let levels = raft.peers.iter().map(|peer| peer.feature_level_max);
    let has_all = raft.leads && raft.peers.len() + 1 == membership.members().len();
    Raft {
        feature_level: Level(raft.feature_level),
        feature_level_max: match has_all {
            true => Level(levels.fold(own_level_max, u32::min)),
            false => Level::UNKNOWN,
        },
        term: raft.term,
        leads: raft.leads,
        leader: (raft.leader_id != 0).then_some(MemberId(raft.leader_id)),
        membership,
        is_committed: reported.committed,
        peers,
        briefly_lagging: brief.map(|peer| MemberId(peer.member_id)).collect(),
        catching_up: (raft.catching_up.iter())
            .filter_map(|it| Some((MemberId(it.member_id), catch_up(it)?)))
            .collect(),
        advancing: advancing.map(|it| MemberId(it.member_id)).collect(),
        // An empty log has no position.
        position: (!leads_a_quorum && position.last.term > 0).then_some(position),
    }
}

/// `None` for a state that only newer versions know.
fn catch_up(reported: &v1::CatchUp) -> Option<CatchUp> {
    let total = Some(reported.bytes_total).filter(|bytes| *bytes > 0);
    let problem = reported
        .problem
        .chars()
        .take(crds::catch_up::PROBLEM_CHARS_MAX);
    Some(CatchUp {
        state: match reported.state() {
            v1::CatchUpState::Unspecified => return None,
            v1::CatchUpState::Progressing => CatchUpState::Progressing,
            v1::CatchUpState::Throttling => CatchUpState::Throttling,
            v1::CatchUpState::TooSlow => CatchUpState::TooSlow,
            v1::CatchUpState::Blocked => CatchUpState::Blocked,
        },
        round: reported.round,
        size: total.map(|bytes| quantity::of_bytes(bytes.next_multiple_of(1 << 20))),
        percent: total.map(|total| percent(reported.bytes_done, total)),
        problem: Some(problem.collect()).filter(|it: &String| !it.is_empty()),
    })
}

fn health(peer: &v1::PeerStatus) -> Health {
    match peer.health() {
        v1::PeerHealth::Unspecified => Health::Unknown,
        v1::PeerHealth::CaughtUp => Health::CaughtUp,
        v1::PeerHealth::Lagging => Health::Lagging,
        v1::PeerHealth::Unreachable => Health::Unreachable,
    }
}

impl BackupProgress {
    pub fn read(progress: &v1::BackupProgress) -> Self {
        let phase = match progress.phase() {
            v1::BackupPhase::Verifying => BackupPhase::Verifying,
            v1::BackupPhase::Unspecified | v1::BackupPhase::Uploading => BackupPhase::Running,
            v1::BackupPhase::Done => {
                return Self::Done(facts(progress.facts.clone().unwrap_or_default()).into());
            }
        };
        let percent = percent(progress.bytes_done, progress.bytes_total);
        Self::InProgress { phase, percent }
    }
}

fn facts(facts: v1::BackupFacts) -> TaskStoreBackupStatus {
    let count = |number: u64| Some(i64::try_from(number).unwrap_or(i64::MAX));
    // The time is rounded up, because a restore to the second before would not find this backup.
    let taken_at = timestamp(facts.created_at_ms.saturating_add(999));
    TaskStoreBackupStatus {
        lineage: Some(lineage(&facts.cluster_id, facts.incarnation)),
        log_id: Some(log_id(facts.log_id)),
        taken_at: Some(Time(taken_at.unwrap_or_default())),
        member: Some(MemberId(facts.member_id)),
        bytes: count(facts.bytes),
        tasks: count(facts.tasks),
        state_hash: Some(facts.state_hash).filter(|hash| !hash.is_empty()),
        checksum: Some(facts.r#ref.unwrap_or_default().checksum),
        ..Default::default()
    }
}

impl Shipping {
    /// Applies a member's message, except for `to` and `to_index`.
    pub fn then(self, message: v1::LogShipped, now: Timestamp) -> Self {
        let is_as_before = message.problem.is_empty() == self.problem.is_empty()
            && message.starting == self.is_starting;
        // The end of a gap is rounded up, because a restore to the second before would still end in the gap.
        let rounded_up = |ms: u64| timestamp(ms.saturating_add(999)).filter(|_| ms > 0);
        let gaps = message.gaps.iter();
        Self {
            to: self.to,
            to_index: self.to_index,
            is_starting: message.starting,
            problem: message.problem,
            since: if is_as_before { self.since } else { now },
            gaps: gaps
                .filter_map(|gap| timestamp(gap.from_ms).zip(rounded_up(gap.to_ms)))
                .collect(),
            oldest_backup: rounded_up(message.oldest_backup_ms),
            behind: Duration::from_millis(message.behind_ms),
            from: rounded_up(message.chain_from_ms).filter(|_| !message.finding_gaps),
            successor: Some(message.successor).filter(|id| !id.is_empty()),
            heartbeat_problem: Some(message.heartbeat_problem).filter(|it| !it.is_empty()),
            unrecoverable: Some(message.unrecoverable).filter(|it| !it.is_empty()),
        }
    }
}

pub fn predecessor(found: v1::Predecessor) -> Predecessor {
    let problem: String = found.problem.chars().take(PROBLEM_CHARS_MAX).collect();
    Predecessor {
        last_write: Time(timestamp(found.last_write_ms).unwrap_or_default()),
        incarnation: u16::try_from(found.incarnation).unwrap_or(u16::MAX),
        last_index: found.last_index,
        problem: Some(problem).filter(|it| !it.is_empty()),
        cluster_id: found.cluster_id,
    }
}

pub fn timestamp(ms: u64) -> Option<Timestamp> {
    Some(whole_seconds(i64::try_from(ms).ok()?).0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_without_raft_state_is_starting() {
        let mut status = v1::MemberStatus {
            phase: v1::MemberPhase::Recovering.into(),
            ..v1::MemberStatus::default()
        };
        assert_eq!(Report::read(&status).phase, Phase::Starting);
        status.raft = Some(v1::RaftStatus::default());
        assert_eq!(Report::read(&status).phase, Phase::Recovering);
        status.phase = v1::MemberPhase::Blank.into();
        assert_eq!(Report::read(&status).phase, Phase::Blank);
    }

    #[test]
    fn progress_belongs_to_the_member_that_it_names() {
        let reported = v1::RaftStatus {
            catching_up: vec![v1::CatchUp {
                member_id: 3,
                state: v1::CatchUpState::TooSlow.into(),
                ..v1::CatchUp::default()
            }],
            ..v1::RaftStatus::default()
        };
        let catching_up = raft(&reported, 3).catching_up;
        let states = Vec::from_iter(catching_up.into_iter().map(|(id, it)| (id, it.state)));
        assert_eq!(states, [(MemberId(3), CatchUpState::TooSlow)]);
    }

    #[test]
    fn the_common_feature_level_needs_a_report_from_every_member() {
        let known = |peers: &[u32]| {
            let peer = |(id, level): (u64, &u32)| v1::PeerStatus {
                member_id: id,
                feature_level_max: *level,
                ..v1::PeerStatus::default()
            };
            let membership = v1::Membership {
                voters: vec![1, 2],
                learners: vec![3],
                ..v1::Membership::default()
            };
            let reported = v1::RaftStatus {
                leads: true,
                membership: Some(membership),
                peers: (2..).zip(peers).map(peer).collect(),
                ..v1::RaftStatus::default()
            };
            raft(&reported, 3).feature_level_max.0
        };
        assert_eq!(known(&[3, 2]), 2);
        assert_eq!(known(&[4, 4]), 3, "the leader itself knows no more");
        assert_eq!(known(&[3, 0]), 0, "a learner is silent");
        assert_eq!(known(&[3]), 0, "it has just taken office");
    }

    #[test]
    fn the_backup_time_is_rounded_up() {
        for (created_at_ms, second) in [(5_000, 5), (5_001, 6), (5_999, 6)] {
            let facts = facts(v1::BackupFacts {
                created_at_ms,
                ..v1::BackupFacts::default()
            });
            assert_eq!(
                facts.taken_at.unwrap().0.as_second(),
                second,
                "{created_at_ms} ms"
            );
        }
    }

    #[test]
    fn progress_is_reported_in_steps_of_ten() {
        let rows = [
            (0, 0, 0),
            (0, 100, 0),
            (99, 1_000, 0),
            (100, 1_000, 10),
            (999, 1_000, 90),
        ];
        for (bytes_done, bytes_total, expected) in rows {
            let progress = v1::BackupProgress {
                phase: v1::BackupPhase::Uploading.into(),
                bytes_done,
                bytes_total,
                facts: None,
            };
            let reported = BackupProgress::InProgress {
                phase: BackupPhase::Running,
                percent: expected,
            };
            assert_eq!(
                BackupProgress::read(&progress),
                reported,
                "{bytes_done} of {bytes_total}"
            );
        }
    }
}
