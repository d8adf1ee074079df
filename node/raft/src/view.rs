//! Converts a Raft configuration to its admin API form.

use taskstore_proto::v1;

use storage::types::{LogId, StoredMembership, TypeConfig};

/// Returns the effective configuration of a running member.
pub fn effective(metrics: &openraft::RaftMetrics<TypeConfig>) -> v1::Membership {
    let effective = &metrics.membership_config;
    let committed = metrics.committed_membership_config.log_id() == effective.log_id();
    of(effective, committed)
}

/// Returns the term of the leader that wrote the entry at `log_id`.
pub fn log_term(log_id: &LogId) -> u64 {
    log_id.committed_leader_id().term
}

/// Converts a configuration. All its lists are sorted by id.
pub fn of(stored: &StoredMembership, committed: bool) -> v1::Membership {
    let configs = stored.membership().get_joint_config();
    let voters = configs.last().into_iter().flatten();
    let members = stored.nodes().map(|(id, name)| v1::Member {
        id: id.0,
        name: name.0.clone(),
    });
    v1::Membership {
        log_id: stored.log_id().map(|id| v1::LogId {
            term: log_term(&id),
            index: id.index(),
        }),
        members: members.collect(),
        voters: voters.map(|id| id.0).collect(),
        voters_outgoing: match configs.as_slice() {
            [outgoing, _] => outgoing.iter().map(|id| id.0).collect(),
            _ => Vec::new(),
        },
        learners: stored
            .membership()
            .non_write_voter_ids()
            .map(|id| id.0)
            .collect(),
        committed,
    }
}
