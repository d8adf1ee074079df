//! Reduces what members send to what decisions read. Values that change under load are left out, so a report that
//! equals the last one needs no pass.

use std::collections::BTreeMap;
use std::time::Duration;

use crds::MemberId;
use crds::backup::BackupPhase;
use crds::destination::Lineage;
use crds::restore::RestoreUpto;
use crds::status::{Health, LogId, Restored, whole_seconds};
use jiff::Timestamp;
use taskstore_api::v1;

use crate::world::backups::{Facts, Shipped, Writing};
use crate::world::{Filled, Membership, Peer, Phase, Raft, Reach, Report};

impl Report {
    pub fn read(status: &v1::MemberStatus) -> Self {
        let identity = status.identity.clone().unwrap_or_default();
        Self {
            phase: match phase(status) {
                Phase::Recovering if status.raft.is_none() => Phase::Starting,
                told => told,
            },
            cluster_id: identity.cluster_id,
            member: MemberId(identity.member_id),
            volume_uid: identity.volume_uid,
            version: status.version.clone(),
            initialized: status.initialized,
            ready: status.ready,
            damage: status.damage.clone(),
            raft: status
                .raft
                .as_ref()
                .map(|told| raft(told, status.feature_level_max)),
            stamped: status
                .stamped
                .as_ref()
                .map(|stamped| lineage(&stamped.cluster_id, stamped.incarnation)),
            filled: status.restore.as_ref().map(filled),
            is_disk_high_water: status.disk_high_water,
            is_fenced: status.fenced,
            bundle: status.bundle_sha256.clone(),
            unknown_key: status.unknown_key.clone(),
        }
    }
}

fn filled(restore: &v1::RestoreStatus) -> Filled {
    let problem = restore.problem.clone();
    match &restore.facts {
        Some(facts) => Filled::Done {
            restored: Box::new(restored(facts)),
            is_end: facts.is_end,
        },
        None if restore.outlived_by > 0 => {
            Filled::Outlived(u16::try_from(restore.outlived_by).unwrap_or(u16::MAX))
        }
        None if restore.refused => Filled::Refused(problem),
        None if !problem.is_empty() => Filled::Failing(problem),
        None => {
            let tenths = restore.bytes_done.saturating_mul(10) / restore.bytes_total.max(1);
            Filled::Reading {
                percent: (tenths.min(10) * 10) as u8
                    | u8::from(tenths == 0 && restore.bytes_done > 0),
            }
        }
    }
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
        upto: RestoreUpto::default(),
        restore: None,
    }
}

fn lineage(cluster_id: &str, incarnation: u32) -> Lineage {
    Lineage {
        cluster_id: cluster_id.to_owned(),
        incarnation: u16::try_from(incarnation).unwrap_or(u16::MAX),
    }
}

fn log_id(told: Option<v1::LogId>) -> LogId {
    let v1::LogId { term, index } = told.unwrap_or_default();
    LogId { term, index }
}

fn phase(status: &v1::MemberStatus) -> Phase {
    match status.phase() {
        v1::MemberPhase::Unspecified => Phase::Unknown,
        v1::MemberPhase::Blank => Phase::Blank,
        v1::MemberPhase::Empty => Phase::Empty,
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

/// Reads a member's Raft status. `own_level_max` is the highest feature level that its build supports.
fn raft(raft: &v1::RaftStatus, own_level_max: u32) -> Raft {
    let peers = raft.peers.iter();
    let peers = peers.map(|known| (MemberId(known.member_id), peer(known)));
    let peers: BTreeMap<MemberId, Peer> = peers.collect();
    let membership = raft.membership.as_ref().map(membership).unwrap_or_default();
    let is_reached = |voter| {
        let peer: Option<&Peer> = peers.get(&voter);
        peer.is_none_or(|peer| peer.health != Health::Unreachable)
    };
    let leads_a_quorum = raft.leads && membership.is_quorum(is_reached);
    let reach = Reach {
        last: LogId {
            term: raft.last_log_term,
            index: raft.last_log_index,
        },
        committed_index: raft.committed_index,
    };
    let levels = raft.peers.iter().map(|peer| peer.feature_level_max);
    let has_all = raft.leads && raft.peers.len() + 1 == membership.members().len();
    Raft {
        feature_level: raft.feature_level,
        feature_level_max: match has_all {
            true => levels.fold(own_level_max, u32::min),
            false => 0,
        },
        term: raft.term,
        leads: raft.leads,
        leader: (raft.leader_id != 0).then_some(MemberId(raft.leader_id)),
        membership,
        peers,
        // Members of an earlier version report no term.
        reach: (!leads_a_quorum && reach.last.term > 0).then_some(reach),
    }
}

fn peer(peer: &v1::PeerStatus) -> Peer {
    let health = match peer.health() {
        v1::PeerHealth::Unspecified => Health::Unknown,
        v1::PeerHealth::CaughtUp => Health::CaughtUp,
        v1::PeerHealth::Lagging => Health::Lagging,
        v1::PeerHealth::Unreachable => Health::Unreachable,
    };
    Peer {
        health,
        ready: peer.ready,
    }
}

pub fn membership(membership: &v1::Membership) -> Membership {
    let ids = |ids: &[u64]| ids.iter().copied().map(MemberId).collect();
    Membership {
        log_id: log_id(membership.log_id),
        voters: ids(&membership.voters),
        outgoing: ids(&membership.voters_outgoing),
        learners: ids(&membership.learners),
        is_committed: membership.committed,
    }
}

impl Writing {
    pub fn read(progress: &v1::BackupProgress) -> Self {
        let phase = match progress.phase() {
            v1::BackupPhase::Verifying => BackupPhase::Verifying,
            v1::BackupPhase::Unspecified | v1::BackupPhase::Uploading => BackupPhase::Running,
            v1::BackupPhase::Done => {
                return Self::Done(Facts::read(&progress.facts.clone().unwrap_or_default()));
            }
        };
        let tenths = (progress.bytes_done.min(progress.bytes_total) * 10)
            .checked_div(progress.bytes_total)
            .unwrap_or(0);
        Self::UnderWay {
            phase,
            percent: u8::try_from(tenths * 10).unwrap_or(100),
        }
    }
}

impl Facts {
    pub fn read(facts: &v1::BackupFacts) -> Self {
        Self {
            lineage: lineage(&facts.cluster_id, facts.incarnation),
            log_id: log_id(facts.log_id),
            // Rounded up, because a restore to the second before would not find this backup.
            taken_at: moment(facts.created_at_ms.saturating_add(999))
                .unwrap_or(Timestamp::UNIX_EPOCH),
            member: MemberId(facts.member_id),
            bytes: facts.bytes,
            tasks: facts.tasks,
            state_hash: facts.state_hash.clone(),
            checksum: facts.r#ref.clone().unwrap_or_default().checksum,
        }
    }
}

impl Shipped {
    /// Returns what is known after a member's message, except for how far the log is shipped.
    pub fn then(self, message: v1::LogShipped, now: Timestamp) -> Self {
        let is_as_before = message.problem.is_empty() == self.problem.is_empty()
            && message.starting == self.is_starting;
        // Rounded up, because a restore to the second before would still end in the gap.
        let rounded_up = |ms: u64| moment(ms.saturating_add(999)).filter(|_| ms > 0);
        Self {
            to: self.to,
            is_starting: message.starting,
            problem: message.problem,
            since: if is_as_before { self.since } else { now },
            gap: moment(message.gap_from_ms).zip(rounded_up(message.gap_to_ms)),
            behind: Duration::from_millis(message.behind_ms),
            from: rounded_up(message.chain_from_ms),
        }
    }
}

/// Converts a time in milliseconds to whole seconds, as they are written to status.
pub fn moment(ms: u64) -> Option<Timestamp> {
    Some(whole_seconds(i64::try_from(ms).ok()?).0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_has_just_started_says_nothing_about_its_volume() {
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
    fn a_feature_level_is_known_by_all_once_the_leader_has_heard_from_each_of_them() {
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
            let told = v1::RaftStatus {
                leads: true,
                membership: Some(membership),
                peers: (2..).zip(peers).map(peer).collect(),
                ..v1::RaftStatus::default()
            };
            raft(&told, 3).feature_level_max
        };
        assert_eq!(known(&[3, 2]), 2);
        assert_eq!(known(&[4, 4]), 3, "the leader itself knows no more");
        assert_eq!(known(&[3, 0]), 0, "a learner is silent");
        assert_eq!(known(&[3]), 0, "it has just taken office");
    }

    #[test]
    fn a_backup_can_be_restored_to_the_second_that_it_is_said_to_be_taken_at() {
        for (created_at_ms, second) in [(5_000, 5), (5_001, 6), (5_999, 6)] {
            let facts = Facts::read(&v1::BackupFacts {
                created_at_ms,
                ..v1::BackupFacts::default()
            });
            assert_eq!(facts.taken_at.as_second(), second, "{created_at_ms} ms");
        }
    }

    #[test]
    fn progress_is_told_in_steps_of_ten() {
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
            let told = Writing::UnderWay {
                phase: BackupPhase::Running,
                percent: expected,
            };
            assert_eq!(
                Writing::read(&progress),
                told,
                "{bytes_done} of {bytes_total}"
            );
        }
    }
}
