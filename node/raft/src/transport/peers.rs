//! The other members as this one reaches them. Each has an entry with its connections, and the facts that it
//! last reported.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;

use super::addresses::Addresses;
use super::dial::{DialError, Link};
use super::frame::{self, Tag};
use super::lagging::Lagging;
use super::mux::{CallError, Mux};
use super::tls::TlsStore;
use super::wire::{Facts, ForwardHead, Lane};
use super::{Conn, Me, Options, lock};
use limits::{CONTROL_CALLS_MAX, FORWARDS_MAX};
use storage::types::MemberName;

pub use super::mux::CallError as ForwardError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerEvent {
    /// The connections of a member closed and a new one was refused: its process is gone, not just silent.
    PeerDown(u64),
    /// The leader names an entry that this member had acknowledged and no longer has.
    LogLost { index: u64 },
}

/// The data that the links to all members share.
pub(super) struct Local {
    pub me: Me,
    pub tls: Arc<TlsStore>,
    pub options: Options,
    pub addresses: Addresses,
    pub lagging: Lagging,
    events: broadcast::Sender<PeerEvent>,
}

impl Local {
    pub fn tell(&self, event: PeerEvent) {
        let _ = self.events.send(event);
    }
}

pub struct Peers {
    pub(super) local: Arc<Local>,
    peers: Mutex<BTreeMap<u64, Arc<Peer>>>,
    /// Entries of former members that are still in use. If such a member is needed again, its old entry is
    /// used: with two entries for one member, their connections would keep replacing each other.
    let_go: Mutex<BTreeMap<u64, Weak<Peer>>>,
    heard: Mutex<BTreeMap<u64, Heard>>,
    led_by: watch::Sender<Option<u64>>,
    beats: Beats,
    /// Each forwarded request holds a clone while it waits for its answer.
    forwards: Arc<()>,
    /// Requests that wait until this member has applied something.
    awaiting: watch::Sender<usize>,
}

/// Counts late heartbeats of leaders. They show that a machine or the network is too busy before that costs
/// an election.
#[derive(Default)]
struct Beats {
    /// The leader and term of the last heartbeat, and when it came.
    last: Mutex<Option<(u64, u64, Instant)>>,
    missed: AtomicU64,
}

impl Beats {
    /// Notes a heartbeat. Intervals that passed without one count as missed, unless the leader or the term
    /// has changed.
    fn note(&self, leader: u64, term: u64, now: Instant, every: Duration) {
        let mut last = lock(&self.last);
        let before = last.replace((leader, term, now));
        if let Some((.., at)) = before.filter(|last| (last.0, last.1) == (leader, term)) {
            let due = (now - at).as_millis() / every.as_millis().max(1);
            let missed = u64::try_from(due).unwrap_or(u64::MAX).saturating_sub(1);
            self.missed.fetch_add(missed, Ordering::Relaxed);
        }
    }
}

/// The report in a member's last answer to a heartbeat.
#[derive(Debug, Clone)]
pub struct Heard {
    pub at: Instant,
    pub facts: Facts,
}

pub struct Peer {
    pub(crate) link: Link,
    pub(crate) control: Mux,
    pub(crate) forward: Mux,
    /// The append connection while no stream uses it.
    pub(crate) append: Slot,
}

impl Peers {
    pub fn new(me: Me, tls: Arc<TlsStore>, options: Options) -> Arc<Peers> {
        let local = Local {
            me,
            tls,
            addresses: Addresses::new(options.names.clone()),
            options,
            lagging: Lagging::default(),
            events: broadcast::channel(64).0,
        };
        Arc::new(Peers {
            local: Arc::new(local),
            peers: Mutex::default(),
            let_go: Mutex::default(),
            heard: Mutex::default(),
            led_by: watch::Sender::new(None),
            beats: Beats::default(),
            forwards: Arc::default(),
            awaiting: watch::Sender::new(0),
        })
    }

    pub fn me(&self) -> &Me {
        &self.local.me
    }

    pub fn options(&self) -> &Options {
        &self.local.options
    }

    pub fn tls(&self) -> &Arc<TlsStore> {
        &self.local.tls
    }

    pub fn events(&self) -> broadcast::Receiver<PeerEvent> {
        self.local.events.subscribe()
    }

    pub fn lagging(&self) -> &Lagging {
        &self.local.lagging
    }

    /// Notes that a request waits until this member has applied something. While there is one, the leader tells this
    /// member of commits at once.
    pub fn awaiting(self: &Arc<Self>) -> Awaiting {
        self.awaiting.send_if_modified(|count| {
            *count += 1;
            *count == 1
        });
        Awaiting(self.clone())
    }

    pub(super) fn watch_awaiting(&self) -> watch::Receiver<usize> {
        self.awaiting.subscribe()
    }

    /// Returns the entry of a member, and makes one if there is none. A changed name closes the connections
    /// to the old one.
    pub fn peer(&self, to: u64, name: &MemberName) -> Arc<Peer> {
        let mut peers = lock(&self.peers);
        if let Some(peer) = peers.get(&to)
            && peer.link.name == *name
        {
            return Arc::clone(peer);
        }
        let let_go = lock(&self.let_go).remove(&to);
        if let Some(peer) = let_go.and_then(|peer| peer.upgrade())
            && peer.link.name == *name
        {
            peers.insert(to, Arc::clone(&peer));
            return peer;
        }
        let link = Link::new(self, to, name);
        let peer = Arc::new(Peer {
            control: Mux::start(link.clone(), Lane::Control, CONTROL_CALLS_MAX),
            forward: Mux::start(link.clone(), Lane::Forward, FORWARDS_MAX),
            append: Slot::default(),
            link,
        });
        peers.insert(to, Arc::clone(&peer));
        peer
    }

    /// Keeps a connection to each of the other members, so that they can elect a leader even when names can
    /// no longer be looked up. Closes the connections to former members.
    pub fn keep<'a>(&self, members: impl Iterator<Item = (u64, &'a MemberName)>) {
        let mut others = BTreeSet::new();
        for (id, name) in members.filter(|(id, _)| *id != self.local.me.member_id) {
            self.peer(id, name);
            others.insert(id);
        }
        self.retain(|id| others.contains(&id));
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn has_met(&self, id: u64) -> bool {
        self.local.addresses.met(id).is_some()
    }

    /// Closes the connections to all members that `keep` does not select.
    pub fn retain(&self, keep: impl Fn(u64) -> bool) {
        self.local.addresses.retain(&keep);
        lock(&self.heard).retain(|id, _| keep(*id));
        let mut peers = lock(&self.peers);
        let mut let_go = lock(&self.let_go);
        let_go.retain(|_, peer| peer.strong_count() > 0);
        for (id, peer) in peers.extract_if(.., |id, _| !keep(*id)) {
            let_go.insert(id, Arc::downgrade(&peer));
        }
    }

    /// Sends a client's request to a member, usually the leader, which does not forward it again. Dropping
    /// the future tells that member that nobody waits any more.
    pub async fn forward(
        &self,
        to: u64,
        name: &MemberName,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, ForwardError> {
        let _forwarding = Arc::clone(&self.forwards);
        // The peer counts this time down on its own clock.
        let left = deadline.saturating_duration_since(Instant::now());
        let deadline_ms = u64::try_from(left.as_millis()).unwrap_or(u64::MAX);
        let head = ForwardHead {
            deadline_ms,
            hop: 1,
        };
        let head =
            frame::encoded(Tag::Forward, &head).map_err(|e| CallError::NotSent(e.to_string()))?;
        self.peer(to, name)
            .forward
            .call(Tag::Forward, head, request, deadline)
            .await
    }

    /// Returns the number of forwarded requests that wait for their answers.
    pub fn forwards(&self) -> u64 {
        Arc::strong_count(&self.forwards) as u64 - 1
    }

    /// Returns the members that answered a heartbeat of this one within `within`, and what they reported.
    pub fn heard(&self, within: Duration) -> BTreeMap<u64, Heard> {
        let heard = lock(&self.heard);
        heard
            .iter()
            .filter(|(_, h)| h.at.elapsed() <= within)
            .map(|(id, h)| (*id, h.clone()))
            .collect()
    }

    /// Returns whether a member has reported within `within` that its disk is nearly full.
    pub fn has_high_disk(&self, within: Duration) -> bool {
        let heard = lock(&self.heard);
        let mut high = heard.values().filter(|heard| heard.facts.disk_high_water);
        high.any(|heard| heard.at.elapsed() <= within)
    }

    pub(crate) fn note_heard(&self, from: u64, facts: Facts) {
        let heard = Heard {
            at: Instant::now(),
            facts,
        };
        lock(&self.heard).insert(from, heard);
    }

    /// Notes that a heartbeat has arrived, whether or not it is accepted.
    pub(super) fn note_beat(&self, leader: u64, term: u64) {
        let every = self.local.options.heartbeat;
        self.beats.note(leader, term, Instant::now(), every);
    }

    /// Returns how many heartbeats came late, or not at all, from a leader that stayed the leader.
    pub fn heartbeats_missed(&self) -> u64 {
        self.beats.missed.load(Ordering::Relaxed)
    }

    /// Notes that a leader's heartbeat was accepted.
    pub(super) fn note_led_by(&self, leader: u64) {
        self.led_by.send_replace(Some(leader));
    }

    /// Returns a watch that changes with each accepted heartbeat.
    pub fn led_by(&self) -> watch::Receiver<Option<u64>> {
        self.led_by.subscribe()
    }

    /// Waits until this member has accepted a heartbeat since it started. Then its log holds everything that
    /// it had acknowledged to that leader.
    pub(super) async fn has_been_led(&self) {
        let mut led_by = self.led_by();
        // The sender lives as long as `self`, so this does not fail.
        let _ = led_by.wait_for(Option::is_some).await;
    }

    /// Connects to a member whose connections to this one closed, and reports the member as down if it
    /// refuses.
    pub(super) async fn probe(&self, member_id: u64, name: &MemberName) {
        let knock = self.local.addresses.knock(member_id, name);
        let knock = tokio::time::timeout(self.local.options.connect_timeout, knock).await;
        if matches!(knock, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused) {
            tracing::info!(peer = member_id, %name, "peer is down: connections closed and a new one refused");
            self.local.tell(PeerEvent::PeerDown(member_id));
        }
    }
}

/// A request that waits until this member has applied something.
pub struct Awaiting(Arc<Peers>);

impl Drop for Awaiting {
    fn drop(&mut self) {
        // Append streams see the lower count when they look next, so they are not woken.
        self.0.awaiting.send_if_modified(|count| {
            *count -= 1;
            false
        });
    }
}

/// Keeps an append connection between two uses.
#[derive(Default, Clone)]
pub struct Slot(Arc<Mutex<Option<Conn>>>);

impl Slot {
    /// Returns the kept connection, or opens a new one.
    pub(crate) async fn lease(&self, link: &Link) -> Result<Leased, DialError> {
        let kept = lock(&self.0).take();
        let conn = match kept {
            Some(conn) => conn,
            None => link.dial(Lane::Append).await?,
        };
        Ok(Leased {
            conn: Some(conn),
            slot: self.clone(),
        })
    }
}

/// A connection in use. When dropped it goes back to its slot, unless it was closed.
pub(crate) struct Leased {
    conn: Option<Conn>,
    slot: Slot,
}

impl Leased {
    pub(crate) fn conn(&mut self) -> Option<&mut Conn> {
        self.conn.as_mut()
    }

    pub(crate) fn close(&mut self) {
        self.conn = None;
    }
}

impl Drop for Leased {
    fn drop(&mut self) {
        if let Some(conn) = self.conn.take() {
            *lock(&self.slot.0) = Some(conn);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_heartbeat_is_missed_once_the_next_one_was_due_from_the_same_leader() {
        let (beats, begun) = (Beats::default(), Instant::now());
        let every = Duration::from_millis(100);
        for (at_ms, leader, term, missed) in [
            (5_000, 1, 7, 0),
            (5_199, 1, 7, 0),
            (5_399, 1, 7, 1),
            (5_849, 1, 7, 4),
            (9_000, 2, 8, 4),
            // Leader 1 again, elected in a later term.
            (9_900, 1, 9, 4),
        ] {
            beats.note(leader, term, begun + Duration::from_millis(at_ms), every);
            assert_eq!(
                beats.missed.load(Ordering::Relaxed),
                missed,
                "at {at_ms} ms"
            );
        }
    }
}
