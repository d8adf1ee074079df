//! Asks every member about itself, so that the answer is right without a leader, too.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::join_all;

use super::request::{MemberFacts, MemberView, Request, Response};
use super::{Origin, Service};
use raft::consensus::Role;

/// How long a member may take to answer. One that takes longer is shown as silent.
const PATIENCE: Duration = Duration::from_secs(1);

impl Service {
    /// Notes that the store's state of this time is in a bucket.
    pub fn note_backup(&self, wall_time_ms: u64) {
        self.backup_ms.fetch_max(wall_time_ms, Ordering::Relaxed);
    }

    /// Returns all members for a client, and this one alone for another member.
    pub(super) async fn members(&self, origin: Origin, deadline: Instant) -> Vec<MemberView> {
        let metrics = self.consensus.metrics();
        let membership = raft::view::effective(&metrics);
        let until = deadline.min(Instant::now() + PATIENCE);
        let members = membership.members.into_iter().map(|it| (it.id, it.name));
        let asked = members.filter(|(id, _)| origin == Origin::Client || *id == metrics.id);
        let views = asked.map(async |(id, name)| MemberView {
            said: match id == metrics.id {
                true => Some(self.facts()),
                false => self.ask(id, until).await,
            },
            is_voter: membership.voters.contains(&id),
            id,
            name,
        });
        join_all(views).await
    }

    fn facts(&self) -> MemberFacts {
        let own = self.own.borrow().clone();
        let applied = self.state.progress().borrow().applied;
        MemberFacts {
            leads: matches!(self.consensus.role(), Role::Leads { .. }),
            ready: own.ready,
            disk_high_water: own.disk_high_water,
            version: own.version,
            applied_index: applied.map_or(0, |applied| applied.index),
            backup_ms: self.backup_ms.load(Ordering::Relaxed),
        }
    }

    /// Asks another member. Returns `None` if it does not answer in time.
    async fn ask(&self, id: u64, until: Instant) -> Option<MemberFacts> {
        let name = self.consensus.name_of(id)?;
        let request = postcard::to_stdvec(&Request::ListMembers)
            .expect("a request of plain values always encodes");
        let answer = self
            .peers
            .forward(id, &name, Bytes::from(request), until.into());
        let answer = answer.await.ok()?;
        match postcard::from_bytes::<Result<Response, super::Error>>(&answer) {
            Ok(Ok(Response::Members(members))) => members.into_iter().next()?.said,
            _ => None,
        }
    }
}
