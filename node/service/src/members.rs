//! Lists the members by querying each one directly, which also works without a leader.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::peer::query_member;
use crate::request::{MemberStatus, MemberView, Origin, Request, Response};
use raft::consensus::Consensus;
use raft::transport::peers::Peers;
use raft::transport::wire::MemberReport;
use storage::shared_state::SharedState;
use storage::types::MemberId;

/// A member that takes longer is listed as unreachable.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

pub struct Members {
    pub consensus: Consensus,
    pub state: Arc<SharedState>,
    pub peers: Arc<Peers>,
    pub own_report: watch::Receiver<MemberReport>,
    /// Wall time of the newest state that this member has uploaded to a bucket.
    pub backup_ms: AtomicU64,
}

impl Members {
    /// Returns all members to a client, and only this member to a peer.
    pub async fn list(
        &self,
        origin: Origin,
        is_stopping: bool,
        deadline: Instant,
    ) -> Vec<MemberView> {
        let metrics = self.consensus.metrics();
        let membership = raft::view::effective(&metrics);
        let until = deadline.min(Instant::now() + STATUS_TIMEOUT);
        let members = membership
            .members
            .into_iter()
            .map(|it| (MemberId(it.id), it.name));
        let queried = members.filter(|(id, _)| origin == Origin::Client || *id == metrics.id);
        let views = queried.map(async |(id, name)| MemberView {
            status: match id == metrics.id {
                true => Some(self.own_status(is_stopping)),
                false => self.query_status(id, until).await,
            },
            is_voter: membership.voters.contains(&id.0),
            id,
            name,
        });
        join_all(views).await
    }

    fn own_status(&self, is_stopping: bool) -> MemberStatus {
        let own_report = self.own_report.borrow().clone();
        let applied = self.state.progress().borrow().applied;
        MemberStatus {
            leads: self.consensus.role().is_leader(),
            ready: own_report.ready && !is_stopping,
            disk_high_water: own_report.disk_high_water,
            version: own_report.version,
            applied_index: applied.map_or(0, |applied| applied.index),
            backup_ms: self.backup_ms.load(Ordering::Relaxed),
        }
    }

    /// Returns `None` if the member does not respond in time.
    async fn query_status(&self, id: MemberId, until: Instant) -> Option<MemberStatus> {
        let request = Request::ListMembers;
        match query_member(&self.consensus, &self.peers, id, request, until).await? {
            Response::Members(members) => members.into_iter().next()?.status,
            _ => None,
        }
    }
}
