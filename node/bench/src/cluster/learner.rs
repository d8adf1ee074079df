//! Adds a learner, which receives its state from the leader.

use taskstore_api::v1;

use super::LocalCluster;

impl LocalCluster {
    /// Starts and formats a member. Returns its index.
    pub async fn add_blank(&mut self) -> anyhow::Result<usize> {
        let index = self.add()?;
        self.format(index).await?;
        Ok(index)
    }

    /// Adds the member to the store, and waits until it has caught up: from a snapshot, or from the log if the leader
    /// still has all of it.
    pub async fn catch_up(&self, index: usize) -> anyhow::Result<()> {
        let (leader, raft) = self.leader().await?;
        let members = vec![self.descriptor(index)];
        let add = v1::AddLearners { members };
        let request = v1::ChangeMembershipRequest {
            change: Some(v1::change_membership_request::Change::AddLearners(add)),
            expected_membership: raft.membership.unwrap_or_default().log_id,
            expected_term: raft.term,
        };
        let mut admin = self.admin(leader).await?;
        admin.change_membership(request).await?;
        self.until_ready(index).await
    }
}
