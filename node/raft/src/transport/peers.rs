//! The other members: the connections to each, and the status that each last reported.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{broadcast, watch};
use tokio::time::Instant;

use super::addresses::Addresses;
use super::checkpoints::Checkpoints;
use super::dial::{DialError, Link};
use super::frame::{self, Tag};
use super::lagging::Lagging;
use super::mux::{CallError, Mux};
use super::tls::TlsStore;
use super::wire::{DiskReport, ForwardHead, Lane, MemberReport, Progress};
use super::{Conn, LocalMember, Options, lock};
use limits::{CONTROL_CALLS_MAX, FORWARDS_MAX};
use storage::types::{MemberId, MemberName};

pub use super::mux::CallError as ForwardError;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PeerEvent {
    /// A member's connections closed and a new one was refused: its process is gone, not just unresponsive.
    PeerDown(MemberId),
    /// The leader refers to an entry that this member acknowledged but no longer has.
    LogLost { index: u64 },
}

/// State shared by the links to all members.
pub(super) struct Local {
    pub member: LocalMember,
    pub tls: Arc<TlsStore>,
    pub options: Options,
    pub addresses: Addresses,
    pub lagging: Lagging,
    pub checkpoints: Checkpoints,
    events: broadcast::Sender<PeerEvent>,
}

impl Local {
    pub fn publish(&self, event: PeerEvent) {
        let _ = self.events.send(event);
    }
}

pub struct Peers {
    pub(super) local: Arc<Local>,
    peers: Mutex<BTreeMap<MemberId, Arc<Peer>>>,
    /// Former members whose entries are still referenced. A returning member reuses its entry, because the connections
    /// of two entries would keep replacing each other.
    retired: Mutex<BTreeMap<MemberId, Weak<Peer>>>,
    heard: Mutex<BTreeMap<MemberId, LastReport>>,
    led_by: watch::Sender<Option<MemberId>>,
    /// The highest term of any heartbeat, and its leader. Unlike `led_by`, it does not wait for the engine.
    newest_leader: watch::Sender<Option<(u64, MemberId)>>,
    beats: HeartbeatCounter,
    /// Each forwarded request in flight holds a clone.
    forwards: Arc<()>,
    /// The number of requests waiting for this member to apply an entry.
    awaiting: watch::Sender<usize>,
}

/// Counts missed heartbeats, which reveal an overloaded machine or network before it causes an election.
#[derive(Default)]
struct HeartbeatCounter {
    /// The leader, term and arrival time of the last heartbeat.
    last: Mutex<Option<(MemberId, u64, Instant)>>,
    missed: AtomicU64,
}

impl HeartbeatCounter {
    /// Records a heartbeat. Intervals without one count as missed, unless the leader or the term has changed.
    fn note(&self, leader: MemberId, term: u64, now: Instant, every: Duration) {
        let mut last = lock(&self.last);
        let before = last.replace((leader, term, now));
        if let Some((.., at)) = before.filter(|last| (last.0, last.1) == (leader, term)) {
            let due = (now - at).as_millis() / every.as_millis().max(1);
            let missed = u64::try_from(due).unwrap_or(u64::MAX).saturating_sub(1);
            self.missed.fetch_add(missed, Ordering::Relaxed);
        }
    }
}

/// The status in a member's last heartbeat reply.
#[derive(Debug, Clone)]
pub struct LastReport {
    pub at: Instant,
    pub report: MemberReport,
    pub progress: Progress,
}

impl LastReport {
    pub fn disk(&self) -> DiskReport {
        self.progress.disk
    }
}

pub struct Peer {
    pub(crate) link: Link,
    pub(crate) control: Mux,
    pub(crate) forward: Mux,
    /// The append connection while it is idle.
    pub(crate) append: Slot,
}

impl Peers {
    pub fn new(member: LocalMember, tls: Arc<TlsStore>, options: Options) -> Arc<Peers> {
        let local = Local {
            member,
            tls,
            addresses: Addresses::new(options.names.clone()),
            options,
            lagging: Lagging::default(),
            checkpoints: Checkpoints::default(),
            events: broadcast::channel(64).0,
        };
        Arc::new(Peers {
            local: Arc::new(local),
            peers: Mutex::default(),
            retired: Mutex::default(),
            heard: Mutex::default(),
            led_by: watch::Sender::new(None),
            newest_leader: watch::Sender::new(None),
            beats: HeartbeatCounter::default(),
            forwards: Arc::default(),
            awaiting: watch::Sender::new(0),
        })
    }

    pub fn member(&self) -> &LocalMember {
        &self.local.member
    }

    pub fn checkpoints(&self) -> &Checkpoints {
        &self.local.checkpoints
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

    /// Registers a request that waits for this member to apply an entry. While there is one, the leader sends immediate
    /// commit notifications.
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

    /// Returns a member's entry, creating it if needed. A changed name closes the old connections.
    pub fn peer(&self, to: MemberId, name: &MemberName) -> Arc<Peer> {
        let mut peers = lock(&self.peers);
        if let Some(peer) = peers.get(&to)
            && peer.link.name == *name
        {
            return Arc::clone(peer);
        }
        let retired = lock(&self.retired).remove(&to);
        if let Some(peer) = retired.and_then(|peer| peer.upgrade())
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

    /// Stays connected to every other member, so that elections work even while DNS is down, and disconnects from
    /// former members.
    pub fn keep<'a>(&self, members: impl Iterator<Item = (MemberId, &'a MemberName)>) {
        let mut others = BTreeSet::new();
        for (id, name) in members.filter(|(id, _)| *id != self.local.member.member_id) {
            self.peer(id, name);
            others.insert(id);
        }
        self.retain(|id| others.contains(&id));
    }

    #[cfg(any(test, feature = "testing"))]
    pub fn has_connected(&self, id: MemberId) -> bool {
        self.local.addresses.last_address(id).is_some()
    }

    /// Closes the connections to all members that `keep` does not select.
    pub fn retain(&self, keep: impl Fn(MemberId) -> bool) {
        self.local.addresses.retain(&keep);
        self.local.lagging.retain(&keep);
        lock(&self.heard).retain(|id, _| keep(*id));
        let mut peers = lock(&self.peers);
        let mut retired = lock(&self.retired);
        retired.retain(|_, peer| peer.strong_count() > 0);
        for (id, peer) in peers.extract_if(.., |id, _| !keep(*id)) {
            retired.insert(id, Arc::downgrade(&peer));
        }
    }

    /// Forwards a client's request to a member, usually the leader, which does not forward it again. Dropping the
    /// future cancels the request there.
    pub async fn forward(
        &self,
        to: MemberId,
        name: &MemberName,
        request: Bytes,
        deadline: Instant,
    ) -> Result<Bytes, ForwardError> {
        let _forwarding = Arc::clone(&self.forwards);
        // Send the remaining time, because the peer's clock may differ.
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

    pub fn forwards(&self) -> u64 {
        Arc::strong_count(&self.forwards) as u64 - 1
    }

    /// The reports of the members that replied to a heartbeat within `within`.
    pub fn heard(&self, within: Duration) -> BTreeMap<MemberId, LastReport> {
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
        let mut high = heard.values().filter(|heard| heard.report.disk_high_water);
        high.any(|heard| heard.at.elapsed() <= within)
    }

    pub(crate) fn record_report(&self, from: MemberId, report: MemberReport, progress: Progress) {
        let heard = LastReport {
            at: Instant::now(),
            report,
            progress,
        };
        lock(&self.heard).insert(from, heard);
    }

    /// Records a heartbeat, whether or not it is accepted.
    pub(super) fn record_heartbeat(&self, leader: MemberId, term: u64) {
        let every = self.local.options.heartbeat;
        self.beats.note(leader, term, Instant::now(), every);
        let heard = Some((term, leader));
        self.newest_leader
            .send_if_modified(|newest| std::mem::replace(newest, heard.max(*newest)) < heard);
    }

    pub(crate) fn heartbeat_at(&self) -> Option<Instant> {
        lock(&self.beats.last).map(|(.., at)| at)
    }

    pub(crate) fn newest_leader(&self) -> watch::Receiver<Option<(u64, MemberId)>> {
        self.newest_leader.subscribe()
    }

    /// The number of heartbeats that were late or lost while the leader did not change.
    pub fn heartbeats_missed(&self) -> u64 {
        self.beats.missed.load(Ordering::Relaxed)
    }

    pub(super) fn record_leader(&self, leader: MemberId) {
        self.led_by.send_replace(Some(leader));
    }

    /// Returns a watch that changes with each accepted heartbeat.
    pub fn led_by(&self) -> watch::Receiver<Option<MemberId>> {
        self.led_by.subscribe()
    }

    /// Waits for the first accepted heartbeat since startup, which proves that the log still has everything this member
    /// acknowledged to that leader.
    pub async fn wait_for_heartbeat(&self) {
        let mut led_by = self.led_by();
        // The sender lives as long as `self`, so this does not fail.
        let _ = led_by.wait_for(Option::is_some).await;
    }

    /// Waits for the next accepted heartbeat that is not from `leader`.
    pub(super) async fn wait_for_other_leader(&self, leader: MemberId) {
        let mut led_by = self.led_by();
        while led_by.changed().await.is_ok() && *led_by.borrow() == Some(leader) {}
    }

    /// Probes a member whose connections have closed, and reports it as down if the connection is refused.
    pub(super) async fn probe(&self, member_id: MemberId, name: &MemberName) {
        let connect = self.local.addresses.connect_last_known(member_id, name);
        let connected = tokio::time::timeout(self.local.options.connect_timeout, connect).await;
        if matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused) {
            tracing::info!(peer = member_id.0, %name, "peer is down: its connections closed and a new one was refused");
            self.local.publish(PeerEvent::PeerDown(member_id));
        }
    }
}

/// A request that waits for this member to apply an entry.
pub struct Awaiting(Arc<Peers>);

impl Drop for Awaiting {
    fn drop(&mut self) {
        // No wake-up is needed: append streams see the lower count on their next iteration.
        self.0.awaiting.send_if_modified(|count| {
            *count -= 1;
            false
        });
    }
}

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
    fn late_heartbeats_count_as_missed_only_under_the_same_leader() {
        let (beats, begun) = (HeartbeatCounter::default(), Instant::now());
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
            let now = begun + Duration::from_millis(at_ms);
            beats.note(MemberId(leader), term, now, every);
            assert_eq!(
                beats.missed.load(Ordering::Relaxed),
                missed,
                "at {at_ms} ms"
            );
        }
    }
}
