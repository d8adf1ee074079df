//! Notices that this member was removed: the committed configuration is uniform and does not contain it. The
//! member then stamps a tombstone on its volume and never starts again.
//!
//! Only a leader that removed itself notices this, because openraft sends a follower nothing more once a
//! change removes it. A removed follower is harmless without a tombstone: every member that it asks for a
//! vote has a longer log.
//!
//! Absence alone proves nothing, because a new member is not yet part of any configuration that it knows.
//! Only a member that has seen itself in a configuration can be removed.

use raft::consensus::Consensus;

/// Returns once the removal is committed; never returns for a member that stays.
pub async fn removed(consensus: Consensus, member_id: u64) {
    let mut was_in = false;
    let mut watch = consensus.watch_standing();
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
