//! Chooses the connection to close when a port is at its limit.
//!
//! The client with the most connections loses one: the HTTP/1 connection with its oldest long poll, or else the one
//! that has been idle longest, or else a busy one. Requests other than long polls still get their responses.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::time::Instant;

use super::connection::ConnectionState;

/// A new connection has this long for its first request.
const AGE_MIN: Duration = Duration::from_secs(1);

/// The connections of a listener that are not closing yet, by client and id.
#[derive(Default)]
pub struct OpenConnections(Mutex<BTreeMap<IpAddr, BTreeMap<u64, Open>>>);

struct Open {
    state: Arc<ConnectionState>,
    accepted_at: Instant,
    /// Activity is sampled during evictions, so that requests need not record it.
    chunks_sent: u64,
    active_at: Instant,
}

/// Keeps a connection in the table until dropped.
pub struct Registration {
    table: Arc<OpenConnections>,
    state: Arc<ConnectionState>,
}

impl OpenConnections {
    pub fn register(self: &Arc<Self>, state: &Arc<ConnectionState>) -> Registration {
        let now = Instant::now();
        let open = Open {
            state: state.clone(),
            accepted_at: now,
            chunks_sent: 0,
            active_at: now,
        };
        let mut table = self.lock();
        let of_client = table.entry(state.client.address()).or_default();
        of_client.insert(state.id, open);
        Registration {
            table: self.clone(),
            state: state.clone(),
        }
    }

    /// Starts to close one connection, unless all candidates are too new.
    pub fn evict(&self, now: Instant) {
        let mut table = self.lock();
        let most = table.values_mut().max_by_key(|of_client| of_client.len());
        if let Some(of_client) = most
            && let Some(id) = choose(of_client, now)
            && let Some(evicted) = of_client.remove(&id)
        {
            evicted.state.evict();
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<IpAddr, BTreeMap<u64, Open>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn choose(connections: &mut BTreeMap<u64, Open>, now: Instant) -> Option<u64> {
    let client = &connections.values().next()?.state.client;
    if let Some(id) = client.find_waiting_http1(|id| connections.contains_key(&id)) {
        return Some(id);
    }
    for open in connections.values_mut() {
        let sent = open.state.chunks_sent.load(Ordering::Relaxed);
        if std::mem::replace(&mut open.chunks_sent, sent) != sent {
            open.active_at = now;
        }
    }
    let candidates = connections.values();
    let candidates = candidates.filter(|open| open.accepted_at + AGE_MIN <= now);
    let chosen = candidates.min_by_key(|open| (open.state.is_busy(), open.active_at));
    chosen.map(|open| open.state.id)
}

impl Drop for Registration {
    fn drop(&mut self) {
        let (mut table, address) = (self.table.lock(), self.state.client.address());
        if let Some(of_client) = table.get_mut(&address) {
            of_client.remove(&self.state.id);
            if of_client.is_empty() {
                table.remove(&address);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::client::Clients;

    #[tokio::test]
    async fn the_client_with_the_most_loses_a_long_poll_then_an_idle_connection_then_a_busy_one() {
        let (clients, table) = (Clients::unlimited(), Arc::<OpenConnections>::default());
        let states = [2, 1, 2, 2, 2, 2].map(|host| {
            let client = clients.client([10, 0, 0, host].into());
            Arc::new(ConnectionState::new(client, Default::default()))
        });
        let start = Instant::now();
        let _registered = states.each_ref().map(|state| table.register(state));
        let evict = |now| {
            table.evict(now);
            let stopped = (0..states.len()).filter(|at| states[*at].stop.is_cancelled());
            stopped.collect::<Vec<_>>()
        };
        assert_eq!(evict(start), [0; 0], "all are too new");
        let now = Instant::now() + AGE_MIN;
        let _busy = [0, 5].map(|at| states[at].begin_request());
        states[2].chunks_sent.store(1, Ordering::Relaxed);
        states[4].is_http1.store(true, Ordering::Relaxed);
        let _waiting = states[4].begin_long_poll();
        assert_eq!(evict(now), [4]);
        assert_eq!(evict(now), [3, 4]);
        assert_eq!(evict(now), [2, 3, 4]);
        assert_eq!(evict(now), [0, 2, 3, 4]);
    }
}
