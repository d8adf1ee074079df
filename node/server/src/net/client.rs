//! The clients of a port, and the limit on their long polls. A client is an IP address.
//!
//! At the limit, the client with the most long polls loses its oldest. So a client, or a proxy, may use every slot that
//! nobody else wants.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::task::{Context, Poll};

use futures::FutureExt;
use tokio::sync::oneshot;

use service::pool::Usage;

pub struct Clients {
    long_polls_max: usize,
    long_polls: AtomicUsize,
    by_address: Mutex<BTreeMap<IpAddr, Weak<Client>>>,
}

pub struct Client {
    pub address: IpAddr,
    clients: Arc<Clients>,
    /// Its part of the member's pool.
    pub usage: Arc<Usage>,
    connection_ids: AtomicU64,
    long_polls: Mutex<LongPolls>,
}

#[derive(Default)]
struct LongPolls {
    oldest_first: VecDeque<Waiting>,
    next_number: u64,
}

struct Waiting {
    number: u64,
    origin: Origin,
    /// Dropping this evicts the long poll.
    _held: oneshot::Sender<()>,
}

/// The connection of a long poll.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Origin {
    pub connection: u64,
    pub is_http1: bool,
}

/// Counts against the limit until it is dropped or evicted.
pub struct LongPollSlot<'a> {
    client: &'a Client,
    number: u64,
    held: oneshot::Receiver<()>,
}

impl Clients {
    pub fn new(long_polls_max: usize) -> Arc<Clients> {
        Arc::new(Clients {
            long_polls_max,
            long_polls: AtomicUsize::new(0),
            by_address: Mutex::default(),
        })
    }

    pub fn unlimited() -> Arc<Clients> {
        Clients::new(usize::MAX)
    }

    pub fn client(self: &Arc<Self>, address: IpAddr) -> Arc<Client> {
        let mut by_address = lock(&self.by_address);
        if let Some(client) = by_address.get(&address).and_then(Weak::upgrade) {
            return client;
        }
        let client = Arc::new(Client {
            address,
            clients: self.clone(),
            usage: Arc::default(),
            connection_ids: AtomicU64::new(0),
            long_polls: Mutex::default(),
        });
        by_address.insert(address, Arc::downgrade(&client));
        client
    }

    #[cold]
    fn evict_long_poll(&self) {
        // Collected first, because dropping a client takes the lock.
        let all: Vec<Arc<Client>> = {
            let by_address = lock(&self.by_address);
            by_address.values().filter_map(Weak::upgrade).collect()
        };
        let count = |client: &&Arc<Client>| lock(&client.long_polls).oldest_first.len();
        if let Some(client) = all.iter().max_by_key(count) {
            client.remove(|waiting| drop(waiting.pop_front()));
        }
    }
}

impl Client {
    pub fn address(&self) -> IpAddr {
        self.address
    }

    pub fn next_connection_id(&self) -> u64 {
        self.connection_ids.fetch_add(1, Relaxed)
    }

    pub fn begin_long_poll(&self, origin: Origin) -> LongPollSlot<'_> {
        let (_held, held) = oneshot::channel();
        let mut own = lock(&self.long_polls);
        let number = own.next_number;
        own.next_number += 1;
        own.oldest_first.push_back(Waiting {
            number,
            origin,
            _held,
        });
        let before = self.clients.long_polls.fetch_add(1, Relaxed);
        drop(own);
        if before >= self.clients.long_polls_max {
            self.clients.evict_long_poll();
        }
        LongPollSlot {
            client: self,
            number,
            held,
        }
    }

    /// Returns the first of the HTTP/1 connections with a long poll, oldest first, that `is_wanted` accepts.
    pub fn find_waiting_http1(&self, is_wanted: impl Fn(u64) -> bool) -> Option<u64> {
        let own = lock(&self.long_polls);
        let mut origins = own.oldest_first.iter().map(|waiting| waiting.origin);
        let found = origins.find(|origin| origin.is_http1 && is_wanted(origin.connection));
        found.map(|origin| origin.connection)
    }

    pub fn evict_long_polls_of(&self, connection: u64) {
        self.remove(|waiting| waiting.retain(|one| one.origin.connection != connection));
    }

    fn remove(&self, remove: impl FnOnce(&mut VecDeque<Waiting>)) {
        let waiting = &mut lock(&self.long_polls).oldest_first;
        let before = waiting.len();
        remove(waiting);
        let removed = before - waiting.len();
        self.clients.long_polls.fetch_sub(removed, Relaxed);
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        let mut by_address = lock(&self.clients.by_address);
        // The address may have connected again meanwhile.
        let known = by_address.get(&self.address);
        if known.is_some_and(|known| known.strong_count() == 0) {
            by_address.remove(&self.address);
        }
    }
}

impl LongPollSlot<'_> {
    pub fn poll_evicted(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        self.held.poll_unpin(cx).map(drop)
    }
}

impl Drop for LongPollSlot<'_> {
    fn drop(&mut self) {
        // Otherwise the removal would wake this task.
        self.held.close();
        self.client.remove(|waiting| {
            if let Ok(at) = waiting.binary_search_by_key(&self.number, |one| one.number) {
                waiting.remove(at);
            }
        });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::task::Waker;

    use super::*;

    #[test]
    fn the_client_with_the_most_long_polls_loses_its_oldest() {
        let clients = Clients::new(4);
        let [few, many] = [1, 2].map(|host| clients.client([10, 0, 0, host].into()));
        let order = [&few, &many, &many, &many, &few, &many];
        let mut slots = order.map(|client| client.begin_long_poll(Origin::default()));
        let mut cx = Context::from_waker(Waker::noop());
        let evicted = slots.each_mut().map(|slot| slot.poll_evicted(&mut cx));
        let expected = [false, true, true, false, false, false];
        assert_eq!(evicted.map(|poll| poll.is_ready()), expected);
        drop(slots);
        assert_eq!(clients.long_polls.load(Relaxed), 0);
        drop((few, many));
        assert!(lock(&clients.by_address).is_empty());
    }
}
