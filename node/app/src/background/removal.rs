//! Detects this member's removal: the committed membership is not joint and does not contain it. The member then writes
//! a tombstone to its volume and never starts again.
//!
//! Only a leader that removed itself detects this, because openraft stops replicating to a removed follower. Such a
//! follower is harmless without a tombstone: every member it asks for a vote has a longer log.
//!
//! A new member is also absent from every membership it knows, so only one that has seen itself in a membership counts
//! as removed.

use raft::consensus::Consensus;
use storage::types::MemberId;

/// Resolves once the removal is committed.
pub async fn removed(consensus: Consensus, member_id: MemberId) {
    let mut was_in = false;
    let mut watch = consensus.watch_server_metrics();
    loop {
        let metrics = watch.current();
        let committed = &metrics.committed_membership_config;
        let is_in = metrics.membership_config.get_node(&member_id).is_some();
        was_in |= is_in;
        let uniform = committed.get_joint_config().len() == 1;
        if was_in && !is_in && uniform && committed.get_node(&member_id).is_none() {
            return;
        }
        if !watch.changed().await {
            std::future::pending::<()>().await;
        }
    }
}
