//! Guarded membership changes, the only way to change a cluster's members.
//!
//! A change is rejected unless the membership log id and the term that it was planned on are still current. This
//! includes learner changes, which openraft's `add_learner` does not guard. The result is either a committed, uniform
//! configuration or a joint one. To finish a joint change, repeat it with the new log id.

use std::collections::{BTreeMap, BTreeSet};

use openraft::errors::{ClientWriteError, RaftError};
use openraft::vote::RaftLeaderId;
use openraft::vote::leader_id_std::LeaderId;
use openraft::{ChangeMembers, Precondition};

use super::read;
use storage::machine::Raft;
use storage::types::{LogId, MemberId, MemberName, Membership, StoredMembership, TypeConfig};

type C = TypeConfig;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    AddLearners(BTreeMap<MemberId, MemberName>),
    /// The complete new voter set, applied in one joint change. Voters that are not in it are removed as
    /// members, too.
    SetVoters(BTreeSet<MemberId>),
    RemoveLearners(BTreeSet<MemberId>),
}

/// The configuration and the term that a change was planned on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Guard {
    pub membership: Option<LogId>,
    pub term: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// Nothing was appended.
    #[error("this member is not the leader; the leader is {leader:?}")]
    NotLeader { leader: Option<MemberId> },
    /// Nothing was appended.
    #[error("the membership or the term has changed since this change was planned: {0}")]
    Outdated(String),
    /// Nothing was appended: the change is invalid, or an earlier one is not committed yet.
    #[error("rejected: {0}")]
    Rejected(String),
    /// An entry was appended, and its outcome is unknown.
    #[error("the outcome is unknown: {0}")]
    Unknown(String),
}

/// Must be called on the leader.
pub async fn change(
    raft: &Raft,
    change: Change,
    guard: Guard,
) -> Result<StoredMembership, ChangeError> {
    let before = effective(raft).await?;
    if is_no_op(&change, before.membership()) && *before.log_id() == guard.membership {
        return settled(raft, before, guard).await;
    }
    if let Some(reason) = invalid_reason(&change, before.membership()) {
        // The change may have been valid for the configuration that it was planned on.
        return Err(match *before.log_id() == guard.membership {
            true => ChangeError::Rejected(reason),
            false => ChangeError::Outdated(reason),
        });
    }
    let members = match change.clone() {
        Change::AddLearners(learners) => ChangeMembers::AddNodes(learners),
        Change::SetVoters(voters) => ChangeMembers::ReplaceAllVoters(voters),
        Change::RemoveLearners(learners) => ChangeMembers::RemoveNodes(learners),
    };
    if raft.as_leader().is_ok() {
        // An earlier leader may have left a change on only a few members. A quorum of the old voters and a quorum of
        // the new ones could then each elect a leader, unless this leader first commits an entry of its own term.
        let confirmed = read::confirm(raft).await;
        confirmed.map_err(|reason| {
            let what = "the leader has not committed an entry in its term";
            ChangeError::Rejected(format!("{what}: {reason}"))
        })?;
    }
    if let (Change::SetVoters(voters), [_]) = (&change, &before.membership().get_joint_config()[..])
    {
        let voters = Vec::from_iter(voters.iter().map(|voter| voter.0));
        tracing::trace!(target: crate::SETTING_VOTERS, ?voters);
    }
    match raft
        .change_membership_if(members, false, preconditions(guard))
        .await
    {
        Ok(written) => {
            let membership = written.membership.ok_or_else(|| {
                ChangeError::Unknown("the written entry contains no membership".into())
            })?;
            Ok(StoredMembership::new(Some(written.log_id), membership))
        }
        Err(error) => failed(raft, error, &change, guard).await,
    }
}

fn preconditions(guard: Guard) -> [Precondition<C>; 2] {
    [
        Precondition::LastMembershipLogId {
            last_membership_log_id: guard.membership,
        },
        Precondition::CommittedLeaderId {
            committed_leader_id: LeaderId::new(guard.term, 0).to_committed(),
        },
    ]
}

async fn effective(raft: &Raft) -> Result<StoredMembership, ChangeError> {
    raft.with_raft_state(|state| StoredMembership::clone(state.membership_state.effective()))
        .await
        .map_err(|e| ChangeError::Unknown(e.to_string()))
}

fn is_no_op(change: &Change, membership: &Membership) -> bool {
    if membership.get_joint_config().len() != 1 {
        return false;
    }
    match change {
        Change::AddLearners(learners) => learners
            .iter()
            .all(|(id, name)| membership.get_node(id) == Some(name)),
        Change::SetVoters(voters) => membership.voter_ids().eq(voters.iter().copied()),
        Change::RemoveLearners(ids) => ids.iter().all(|id| membership.get_node(id).is_none()),
    }
}

/// Returns why a change is invalid, where openraft would silently accept it or give an unclear error.
fn invalid_reason(change: &Change, membership: &Membership) -> Option<String> {
    match change {
        Change::AddLearners(learners) => learners
            .iter()
            .find(|(id, name)| membership.get_node(id).is_some_and(|known| known != *name))
            .map(|(id, name)| format!("member {id} already has a name other than {name}")),
        Change::SetVoters(set) if set.is_empty() => {
            Some("a cluster needs at least one voter".into())
        }
        Change::SetVoters(set) => set
            .iter()
            .find(|id| membership.get_node(id).is_none())
            .map(|id| format!("{id} is not a member: add it as a learner first")),
        Change::RemoveLearners(ids) => membership
            .voter_ids()
            .find(|id| ids.contains(id))
            .map(|id| format!("{id} is a voter: remove it from the voters instead")),
    }
}

/// Returns a membership that needs no change, once it is committed under this leader.
async fn settled(
    raft: &Raft,
    membership: StoredMembership,
    guard: Guard,
) -> Result<StoredMembership, ChangeError> {
    let leads = raft.as_leader().map_err(|forward| ChangeError::NotLeader {
        leader: forward.leader_id,
    })?;
    if leads.term() != guard.term {
        let reason = format!("the term is {}, not {}", leads.term(), guard.term);
        return Err(ChangeError::Outdated(reason));
    }
    let confirmed = read::confirm(raft).await;
    confirmed.map_err(|error| ChangeError::Unknown(error.to_string()))?;
    let committed = raft
        .with_raft_state(|state| state.membership_state.committed().log_id().to_owned())
        .await
        .map_err(|e| ChangeError::Unknown(e.to_string()))?;
    if committed >= *membership.log_id() {
        return Ok(membership);
    }
    Err(ChangeError::Rejected(
        "the last membership is not committed yet".into(),
    ))
}

async fn failed(
    raft: &Raft,
    error: RaftError<C, ClientWriteError<C>>,
    change: &Change,
    guard: Guard,
) -> Result<StoredMembership, ChangeError> {
    let error = match error {
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(forward)) => {
            return Err(ChangeError::Unknown(format!(
                "the leader changed: {forward}"
            )));
        }
        RaftError::APIError(error) => error,
        RaftError::Fatal(fatal) => return Err(ChangeError::Unknown(fatal.to_string())),
    };
    // Both halves of a joint change fail with the same errors. If the first half is written, the change is
    // joint.
    let now = effective(raft).await?;
    if *now.log_id() > guard.membership && is_half_way(change, now.membership()) {
        return Ok(now);
    }
    Err(match error {
        ClientWriteError::ForwardToLeader(forward) => ChangeError::NotLeader {
            leader: forward.leader_id,
        },
        ClientWriteError::PreconditionFailed(failed) => ChangeError::Outdated(failed.to_string()),
        ClientWriteError::ChangeMembershipError(error) => ChangeError::Rejected(error.to_string()),
        ClientWriteError::LogEntryDiscarded(forward) => ChangeError::Unknown(forward.to_string()),
    })
}

fn is_half_way(change: &Change, membership: &Membership) -> bool {
    match (change, membership.get_joint_config().as_slice()) {
        (Change::SetVoters(voters), [.., _, incoming]) => incoming == voters,
        _ => false,
    }
}
