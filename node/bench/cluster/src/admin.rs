//! The operator's requests. Each is sent once, and a rejection is an error that downcasts to `tonic::Status`.

use anyhow::{Context, Result};
use taskstore_api::v1;
use taskstore_api::v1::change_membership_request::Change;

use crate::members::{Cluster, Member};

impl Cluster {
    pub fn identity(&self, index: usize) -> v1::Identity {
        let member = &self.members[index];
        v1::Identity {
            cluster_id: self.id.clone(),
            incarnation: member.incarnation(),
            member_id: member.id,
            volume_uid: member.volume_uid.clone(),
        }
    }

    pub async fn format(&self, index: usize) -> Result<()> {
        let identity = Some(self.identity(index));
        let request = v1::FormatRequest { identity };
        self.admin(index).await?.format(request).await?;
        Ok(())
    }

    /// Tells one member that all members are the first voters.
    pub async fn initialize(&self, index: usize) -> Result<()> {
        let voters = self.members.iter().map(Member::descriptor).collect();
        let request = v1::InitializeRequest { voters };
        self.admin(index).await?.initialize(request).await?;
        Ok(())
    }

    /// Formats and initializes all members, and waits until they are ready.
    pub async fn bootstrap(&self) -> Result<()> {
        for index in 0..self.members.len() {
            self.format(index).await.context("format")?;
        }
        for index in 0..self.members.len() {
            self.initialize(index).await.context("initialize")?;
        }
        for index in 0..self.members.len() {
            self.until_ready(index).await?;
        }
        Ok(())
    }

    pub async fn add_learners(&self, leader: usize, indexes: &[usize]) -> Result<v1::Membership> {
        let members = indexes.iter().map(|at| self.members[*at].descriptor());
        let members = members.collect();
        let change = Change::AddLearners(v1::AddLearners { members });
        self.change_membership(leader, change).await
    }

    pub async fn set_voters(&self, leader: usize, indexes: &[usize]) -> Result<v1::Membership> {
        let voters = indexes.iter().map(|at| self.members[*at].id).collect();
        let change = Change::SetVoters(v1::SetVoters { voters });
        self.change_membership(leader, change).await
    }

    async fn change_membership(&self, leader: usize, change: Change) -> Result<v1::Membership> {
        let raft = self.raft(leader).await?;
        let request = v1::ChangeMembershipRequest {
            change: Some(change),
            expected_membership: raft.membership.unwrap_or_default().log_id,
            expected_term: raft.term,
        };
        let response = self.admin(leader).await?.change_membership(request).await;
        let membership = response
            .with_context(|| self.log_tails())?
            .into_inner()
            .membership;
        membership.context("the response has no membership")
    }

    /// Does nothing if the member already leads.
    pub async fn transfer_leadership(&self, to: usize) -> Result<()> {
        let leader = self.leader().await?;
        if leader != to {
            let request = v1::TransferLeaderRequest {
                to: self.members[to].id,
                expected_term: self.raft(leader).await?.term,
            };
            let response = self.admin(leader).await?.transfer_leader(request).await;
            response.with_context(|| self.log_tails())?;
        }
        Ok(())
    }

    pub async fn snapshot(&self, index: usize) -> Result<v1::SnapshotResponse> {
        let mut admin = self.admin(index).await?;
        Ok(admin.snapshot(v1::SnapshotRequest {}).await?.into_inner())
    }

    pub async fn raise_feature_level(&self, index: usize, level: u32) -> Result<()> {
        let mut admin = self.admin(index).await?;
        let request = v1::RaiseFeatureLevelRequest { level };
        Ok(admin.raise_feature_level(request).await.map(drop)?)
    }

    /// Before the bootstrap, this sets the member's initial rules. `None` disables authorization.
    pub async fn set_access(&self, index: usize, access: Option<v1::Access>) -> Result<()> {
        let request = v1::SetAccessRequest { access };
        self.admin(index).await?.set_access(request).await?;
        Ok(())
    }
}
