//! Lists the members by querying each one directly, which also works without a leader.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures::future::join_all;

use crate::request::{MemberStatus, MemberView, Request, Response};
use crate::routing::query_member;
use crate::{Origin, Service};

/// A member that takes longer is listed as unreachable.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);

impl Service {
    /// Records that the state as of this wall time is in a bucket.
    pub fn record_backup(&self, wall_time_ms: u64) {
        self.backup_ms.fetch_max(wall_time_ms, Ordering::Relaxed);
    }

    /// Returns all members to a client, and only this member to a peer.
    pub(crate) async fn members(&self, origin: Origin, deadline: Instant) -> Vec<MemberView> {
        let metrics = self.consensus.metrics();
        let membership = raft::view::effective(&metrics);
        let until = deadline.min(Instant::now() + STATUS_TIMEOUT);
        let members = membership.members.into_iter().map(|it| (it.id, it.name));
        let queried = members.filter(|(id, _)| origin == Origin::Client || *id == metrics.id);
        let views = queried.map(async |(id, name)| MemberView {
            status: match id == metrics.id {
                true => Some(self.own_status()),
                false => self.query_status(id, until).await,
            },
            is_voter: membership.voters.contains(&id),
            id,
            name,
        });
        join_all(views).await
    }

    fn own_status(&self) -> MemberStatus {
        let own_report = self.own_report.borrow().clone();
        let applied = self.state.progress().borrow().applied;
        MemberStatus {
            leads: self.consensus.role().is_leader(),
            ready: own_report.ready,
            disk_high_water: own_report.disk_high_water,
            version: own_report.version,
            applied_index: applied.map_or(0, |applied| applied.index),
            backup_ms: self.backup_ms.load(Ordering::Relaxed),
        }
    }

    /// Returns `None` if the member does not respond in time.
    async fn query_status(&self, id: u64, until: Instant) -> Option<MemberStatus> {
        let request = Request::ListMembers;
        match query_member(&self.consensus, &self.peers, id, request, until).await? {
            Response::Members(members) => members.into_iter().next()?.status,
            _ => None,
        }
    }
}
