//! An extra connection straight to the leader, which saves writes the hop through a follower.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use super::cluster_view::ClusterView;
use super::connection::Connection;
use crate::locked;

/// Minimum interval between dials of the same leader. Member names don't resolve outside their Kubernetes cluster.
const SAME_LEADER_INTERVAL: Duration = Duration::from_secs(60);
/// Minimum interval between dials of different leaders, since hints can flap during an election. It also delays the
/// first dial, so a short-lived client never resolves the name.
const NEW_LEADER_INTERVAL: Duration = Duration::from_millis(500);
/// Jitter before dialing, which spares a new leader a thundering herd.
const JITTER_MS_MAX: u64 = 500;

#[derive(Debug, Default)]
pub(crate) struct LeaderConnection(Mutex<Option<LastDial>>);

#[derive(Debug)]
struct LastDial {
    leader: String,
    at: Instant,
    /// `None` once a call to the leader has failed over.
    connection: Option<Arc<Connection>>,
}

impl LastDial {
    fn established(&self) -> Option<&Arc<Connection>> {
        self.connection.as_ref().filter(|it| it.is_established())
    }
}

impl LeaderConnection {
    pub fn get(&self) -> Option<Arc<Connection>> {
        locked(&self.0).as_ref()?.established().cloned()
    }

    /// Falls back to the configured endpoints, unless `failed` has already been replaced.
    pub fn discard(&self, failed: &Arc<Connection>) {
        if let Some(last) = &mut *locked(&self.0) {
            last.connection.take_if(|it| Arc::ptr_eq(it, failed));
        }
    }

    /// Dials the leader in the background, with the port and TLS settings of `template`.
    pub fn dial(&self, leader: String, template: &Connection, view: &ClusterView) {
        let mut last = locked(&self.0);
        let last = last.get_or_insert_with(|| LastDial {
            leader: String::new(),
            at: Instant::now(),
            connection: None,
        });
        let is_same = last.leader == leader;
        let interval = match is_same {
            true => SAME_LEADER_INTERVAL,
            false => NEW_LEADER_INTERVAL,
        };
        if (is_same && last.established().is_some()) || last.at.elapsed() < interval {
            return;
        }
        let connection = Arc::new(template.to_leader(&leader));
        connection.open_after(Duration::from_millis(fastrand::u64(..JITTER_MS_MAX)), view);
        *last = LastDial {
            leader,
            at: Instant::now(),
            connection: Some(connection),
        };
    }
}
