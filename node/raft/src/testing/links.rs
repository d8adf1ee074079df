//! A simulated network between members. A link can drop messages silently, or refuse connections like a dead process.
//! Members find each other through address books that can stop responding.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::{join, join_all};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Mutex, watch};

use super::cluster::id;
use crate::loopback::own_address;
use crate::transport::addresses::{AddressBook, Resolver};
use storage::types::MemberName;

/// Bytes copied at a time, and how long they take on a slow link.
const PIECE_BYTES: usize = 16 << 10;
const PIECE_TAKES: Duration = Duration::from_millis(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LinkState {
    Whole,
    /// At most 1.6 MB arrive in a second.
    Slow,
    /// Nothing arrives, and neither end notices.
    Silent,
    /// Connections are closed, and new ones refused.
    Refused,
}

/// One link for each direction: (from, to).
#[derive(Default)]
pub struct Links {
    lines: BTreeMap<(u64, u64), watch::Sender<LinkState>>,
    /// The address book that each member uses.
    books: BTreeMap<u64, AddressBook>,
}

impl Links {
    pub async fn between(members: &BTreeMap<u64, MemberName>) -> Links {
        let mut links = Links::default();
        for from in members.keys() {
            for (to, name) in members.iter().filter(|(to, _)| *to != from) {
                let listener = TcpListener::bind((own_address(), 7402)).await.unwrap();
                let (line, state) = watch::channel(LinkState::Whole);
                let book = links.books.entry(*from).or_default();
                let address = listener.local_addr().unwrap();
                book.lock().await.insert(id(*to), address);
                tokio::spawn(serve(listener, name.clone(), state));
                links.lines.insert((*from, *to), line);
            }
        }
        links
    }

    /// The resolver for a member.
    pub fn names(&self, from: u64) -> Resolver {
        match self.books.get(&from) {
            Some(book) => Resolver::AddressBook(book.clone()),
            None => Resolver::System,
        }
    }

    /// Blocks all name lookups until the returned guards are dropped.
    pub async fn silence_names(&self) -> Vec<impl Drop + use<>> {
        let books = self.books.values().cloned();
        join_all(books.map(Mutex::lock_owned)).await
    }

    pub fn set(&self, one: u64, other: u64, line: LinkState) {
        for pair in [(one, other), (other, one)] {
            self.lines[&pair].send_replace(line);
        }
    }
}

async fn serve(listener: TcpListener, to: MemberName, mut line: watch::Receiver<LinkState>) {
    let address = listener.local_addr().unwrap();
    let mut open = Some(listener);
    loop {
        let state = *line.borrow_and_update();
        if state == LinkState::Refused {
            open = None;
        } else if open.is_none() {
            // Connections that were just closed may still hold the address.
            while open.is_none() {
                open = TcpListener::bind(address).await.ok();
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
        let accepted = async {
            match &open {
                Some(listener) => listener.accept().await.ok(),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            accepted = accepted => {
                if let Some((near, _)) = accepted {
                    tokio::spawn(carry(near, to.clone(), line.clone()));
                }
            }
            changed = line.changed() => if changed.is_err() { return },
        }
    }
}

async fn carry(near: TcpStream, to: MemberName, mut line: watch::Receiver<LinkState>) {
    let Ok(far) = TcpStream::connect(&to.0).await else {
        return;
    };
    let ((from_near, to_near), (from_far, to_far)) = (near.into_split(), far.into_split());
    let out = copy(from_near, to_far, line.clone());
    let back = copy(from_far, to_near, line.clone());
    tokio::select! {
        _ = join(out, back) => {}
        _ = line.wait_for(|state| *state == LinkState::Refused) => {}
    }
}

/// Copies until `from` ends. Dropping `to` then ends the other side, too.
async fn copy(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    mut line: watch::Receiver<LinkState>,
) -> std::io::Result<()> {
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let read = from.read(&mut piece).await.unwrap_or(0);
        // The state is checked after each read, so nothing gets through that was sent after `Links::set` cut the link.
        let passes = line.wait_for(|state| matches!(state, LinkState::Whole | LinkState::Slow));
        let state = *passes.await.map_err(std::io::Error::other)?;
        if read == 0 {
            return Ok(());
        }
        if state == LinkState::Slow {
            tokio::time::sleep(PIECE_TAKES).await;
        }
        to.write_all(&piece[..read]).await?;
    }
}
