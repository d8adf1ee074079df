//! Resolves member addresses. DNS comes first. While it is unavailable, each member's last known address is used, so
//! that the cluster can still elect a leader and make progress.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use host::net::{TcpStream, lookup_host};
use tokio::time::{Instant, timeout, timeout_at};

use super::{PEER_PORT, lock};
use storage::types::{MemberId, MemberName};

/// How long to wait for DNS before using the last known address. A lookup takes milliseconds, but an unreachable DNS
/// server can block for ten seconds or more.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
/// A pending lookup is restarted after this long, because queries can be lost.
const LOOKUP_RETRY: Duration = Duration::from_secs(2);
/// Connect timeout for the last known address. If the member has moved, DNS soon has its new address.
const LAST_ADDRESS_TIMEOUT: Duration = Duration::from_millis(250);

#[derive(Debug, Clone, Default)]
pub enum Resolver {
    #[default]
    System,
    /// For tests, which can change addresses, remove names and block all lookups.
    AddressBook(AddressBook),
}

/// Addresses by member id.
pub type AddressBook = Arc<tokio::sync::Mutex<BTreeMap<MemberId, SocketAddr>>>;

type Lookup = Result<Vec<SocketAddr>, Arc<io::Error>>;

pub struct Addresses {
    names: Resolver,
    members: Arc<Mutex<BTreeMap<MemberId, Known>>>,
}

#[derive(Default)]
struct Known {
    last_address: Option<SocketAddr>,
    /// The pending lookup and its start time. Callers share it, because each lookup can block a thread while DNS is
    /// unavailable.
    pending: Option<(Instant, Shared<BoxFuture<'static, Lookup>>)>,
}

impl Addresses {
    pub fn new(names: Resolver) -> Addresses {
        Addresses {
            names,
            members: Arc::default(),
        }
    }

    /// Resolves the name on every call, because a pod's address changes when it restarts.
    pub async fn connect(&self, to: MemberId, name: &MemberName) -> io::Result<TcpStream> {
        let (since, lookup) = self.start_lookup(to, name);
        let Some(last_address) = self.last_address(to) else {
            return TcpStream::connect(&lookup.await.map_err(plain)?[..]).await;
        };
        let unknown = match timeout_at(since + LOOKUP_TIMEOUT, lookup).await {
            Ok(Ok(named)) => return TcpStream::connect(&named[..]).await,
            Ok(Err(error)) => plain(error),
            Err(silent) => silent.into(),
        };
        let there = timeout(LAST_ADDRESS_TIMEOUT, TcpStream::connect(last_address)).await;
        there.ok().and_then(Result::ok).ok_or(unknown)
    }

    /// Connects to a member's last known address to see whether it still listens there. DNS is no help, because a
    /// pod's name disappears with the pod.
    pub async fn connect_last_known(
        &self,
        to: MemberId,
        name: &MemberName,
    ) -> io::Result<TcpStream> {
        match self.last_address(to) {
            Some(at) => TcpStream::connect(at).await,
            None => self.connect(to, name).await,
        }
    }

    /// The address at which the member last authenticated.
    pub fn last_address(&self, to: MemberId) -> Option<SocketAddr> {
        lock(&self.members).get(&to)?.last_address
    }

    pub fn record_address(&self, to: MemberId, at: SocketAddr) {
        lock(&self.members).entry(to).or_default().last_address = Some(at);
    }

    pub fn retain(&self, keep: impl Fn(MemberId) -> bool) {
        lock(&self.members).retain(|id, _| keep(*id));
    }

    fn start_lookup(
        &self,
        to: MemberId,
        name: &MemberName,
    ) -> (Instant, Shared<BoxFuture<'static, Lookup>>) {
        let mut members = lock(&self.members);
        let known = members.entry(to).or_default();
        if let Some(pending) = &known.pending
            && pending.0.elapsed() < LOOKUP_RETRY
        {
            return pending.clone();
        }
        let (names, name) = (self.names.clone(), address(name));
        let members = Arc::clone(&self.members);
        // The lookup runs to completion even if all callers have left.
        let task = tokio::spawn(async move {
            let lookup = names.look_up(to, &name).await;
            if let Some(known) = lock(&members).get_mut(&to) {
                known.pending = None;
            }
            lookup.map_err(Arc::new)
        });
        let lookup = task.map(|ended| ended.unwrap_or_else(|error| Err(Arc::new(error.into()))));
        let pending = (Instant::now(), lookup.boxed().shared());
        known.pending = Some(pending.clone());
        pending
    }
}

impl Resolver {
    async fn look_up(&self, to: MemberId, address: &str) -> io::Result<Vec<SocketAddr>> {
        match self {
            Resolver::System => lookup_host(address).await.map(Iterator::collect),
            Resolver::AddressBook(book) => {
                let at = book.lock().await.get(&to).copied();
                at.map(|at| vec![at]).ok_or(io::ErrorKind::NotFound.into())
            }
        }
    }
}

/// Returns `host:port` for a name that may carry its own port.
pub fn address(name: &MemberName) -> String {
    match name.0.rsplit_once(':') {
        Some((_, port)) if port.parse::<u16>().is_ok() => name.0.clone(),
        _ => format!("{}:{PEER_PORT}", name.0),
    }
}

fn plain(error: Arc<io::Error>) -> io::Error {
    io::Error::new(error.kind(), error.to_string())
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn a_known_member_is_reached_without_dns_and_a_stalled_lookup_is_shared() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let at = listener.local_addr().unwrap();
        let (book, name) = (AddressBook::default(), MemberName("store-1-1".into()));
        let id = MemberId(1);
        let addresses = Addresses::new(Resolver::AddressBook(book.clone()));
        let unknown = addresses.connect(id, &name).await.map(drop);
        assert_eq!(unknown.unwrap_err().kind(), io::ErrorKind::NotFound);

        addresses.record_address(id, at);
        addresses.connect(id, &name).await.expect("no such name");
        let silent = book.lock().await;
        let callers = (0..3).map(|_| addresses.connect(id, &name));
        for found in join_all(callers).await {
            found.expect("no response");
        }
        // The test, the addresses and their single lookup hold one reference each.
        assert_eq!(Arc::strong_count(&book), 3);

        // The member has moved, and another process listens at its old address.
        let moved = TcpListener::bind("127.0.0.1:0").await.unwrap();
        drop(silent);
        let moved_to = moved.local_addr().unwrap();
        book.lock().await.insert(id, moved_to);
        let found = addresses.connect(id, &name).await.expect("it is there");
        assert_eq!(found.peer_addr().unwrap(), moved_to);
    }
}
