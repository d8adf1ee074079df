//! Requests that wait until the state changes: for a change of records, for the end of a task, or until a write
//! can be done. They wait in memory, and write nothing to the log meanwhile.
//!
//! ```text
//! apply ─▶ what it touched ─┬▶ topics: wake all who watch a prefix or a task, on any member
//!                           └▶ lines: let one write after the other try, on the leader
//! ```
//!
//! A member that has heard no leader for a while ends all waits, so that the callers ask another one.

mod lines;
mod topics;

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{MissedTickBehavior, interval, sleep_until};

use self::lines::Lines;
pub use self::lines::Turn;
use self::topics::{Prefixes, Topics};
use super::proposer::overloaded;
use super::request::{ChangesAfter, Error, UnavailableCause};
use super::{Miss, unavailable};
use limits::{PAGE_SIZE_MAX, WAITERS_BYTES_MAX, WAITERS_MAX, WRITE_BYTES_MAX};
use raft::consensus::{Consensus, Role};
use raft::transport::peers::{Awaiting, Peers};
use state::commands::{Write, WriteForecast};
use state::model::{Caller, Key, Rejection, TaskView};
use state::query::RecordChanges;
use storage::store::Store;

/// Time without a leader after which all waits end. An election takes less.
const SILENCE_MAX: Duration = Duration::from_secs(3);
const LISTEN_EVERY: Duration = Duration::from_millis(250);

pub struct Waits {
    state: Arc<Store>,
    role: watch::Receiver<Role>,
    /// Whether this member hears a leader, or is one that a quorum hears.
    is_led: watch::Receiver<bool>,
    prefixes: Prefixes,
    /// Waits for the end of a task, by its `seq`.
    tasks: Topics<u64>,
    lines: Arc<Lines>,
    places: Arc<Semaphore>,
    bytes: Arc<Semaphore>,
    peers: Arc<Peers>,
}

/// The share of the limits that one waiting request takes.
pub struct Place {
    _one: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
    _awaiting: Awaiting,
}

impl Waits {
    /// Starts the tasks that wake waiting requests. They run until the engine ends.
    pub fn start(consensus: Consensus, state: Arc<Store>, peers: Arc<Peers>) -> Arc<Waits> {
        let (leader, is_led) = watch::channel(true);
        let waits = Arc::new(Waits {
            role: consensus.watch_role(),
            is_led,
            prefixes: Prefixes::default(),
            tasks: Topics::default(),
            lines: Arc::new(Lines::new(state.clone())),
            places: Arc::new(Semaphore::new(WAITERS_MAX)),
            bytes: Arc::new(Semaphore::new(WAITERS_BYTES_MAX)),
            peers: peers.clone(),
            state,
        });
        tokio::spawn(wake(waits.clone(), consensus.watch_role()));
        tokio::spawn(listen(consensus, peers, leader));
        waits
    }

    /// Returns the number of requests that wait now.
    pub fn waiting(&self) -> u64 {
        (WAITERS_MAX - self.places.available_permits()) as u64
    }

    /// Takes room for a request that is about to wait. `bytes` is the size of what it holds meanwhile.
    pub(super) fn place(&self, bytes: usize) -> Result<Place, Error> {
        let one = self.places.clone().try_acquire_owned();
        let one = one.map_err(|_| overloaded(WAITERS_MAX, "waiting requests"))?;
        let wanted = u32::try_from(bytes).unwrap_or(u32::MAX);
        let bytes = self.bytes.clone().try_acquire_many_owned(wanted);
        let bytes = bytes.map_err(|_| overloaded(WAITERS_BYTES_MAX, "bytes of waiting writes"))?;
        Ok(Place {
            _one: one,
            _bytes: bytes,
            _awaiting: self.peers.awaiting(),
        })
    }

    /// Returns once this member has applied a revision.
    pub async fn applied(&self, revision: u64, deadline: Instant) -> Result<(), Error> {
        let is_applied = || self.state.read(|state| state.revision()) >= revision;
        if is_applied() {
            return Ok(());
        }
        let _awaiting = self.peers.awaiting();
        let mut progress = self.state.progress();
        let applied = progress.wait_for(|_| is_applied());
        tokio::select! {
            Ok(_) = applied => Ok(()),
            left = self.left() => Err(left),
            () = sleep_until(deadline.into()) => Err(unavailable(
                UnavailableCause::NotReady,
                "this member has not yet applied the requested revision",
            )),
        }
    }

    /// Returns what has changed since a revision, as soon as there is something, and at `until` at the latest.
    pub async fn changes(
        &self,
        ask: &ChangesAfter,
        by: Option<&Caller>,
        until: Instant,
    ) -> Result<RecordChanges, Error> {
        let topic = self.prefixes.join(&ask.namespace, &ask.prefix);
        let mut place = None;
        loop {
            // Registered before the look, so that no change is missed.
            let mut changed = std::pin::pin!(topic.notified());
            changed.as_mut().enable();
            let changes = self.state.read(|state| {
                let after_key = ask.after_key.as_ref().map(Key::as_str);
                let (namespace, place) = (&ask.namespace, (ask.after_revision, after_key));
                let (changes_max, bytes_max) = (PAGE_SIZE_MAX, WRITE_BYTES_MAX);
                let wanted = state.readable_keys(by, namespace, &ask.prefix);
                let wanted =
                    wanted.map_err(|denial| Error::Rejected(Rejection::NotAllowed(denial)))?;
                let changes = state.changes_of(namespace, &wanted, place, changes_max, bytes_max);
                changes.map_err(|_| Error::Compacted)
            })?;
            if !changes.changes.is_empty() || changes.more || Instant::now() >= until {
                return Ok(changes);
            }
            if place.is_none() {
                place = Some(self.place(0)?);
            }
            tokio::select! {
                () = changed => {}
                () = sleep_until(until.into()) => {}
                left = self.left() => return Err(left),
            }
        }
    }

    /// Returns once this member has applied the end of a task, or its deletion, and at `until` at the latest.
    pub async fn finished(&self, shown: &TaskView, until: Instant) -> Result<(), Error> {
        let topic = self.tasks.join(shown.seq);
        let finished = topic.notified();
        let mut finished = std::pin::pin!(finished);
        finished.as_mut().enable();
        let is_over = self.state.read(|state| match state.get_by_seq(shown.seq) {
            Some(now) => now.task.finished_ms > 0,
            // The task was deleted, unless this member has yet to apply its creation.
            None => state.revision() >= shown.task.revision,
        });
        if is_over {
            return Ok(());
        }
        let _place = self.place(0)?;
        tokio::select! {
            () = finished => Ok(()),
            () = sleep_until(until.into()) => Ok(()),
            left = self.left() => Err(left),
        }
    }

    /// Gives a write its place in the order of arrival.
    pub(super) fn number(&self) -> u64 {
        self.lines.next_number()
    }

    /// Returns once the write may try, because one of `records` has changed and no write before this one can be
    /// done, and at `until` at the latest. `before` is the turn that the write had until now.
    pub(super) async fn turn(
        &self,
        number: u64,
        write: &Write,
        records: Vec<Key>,
        before: Option<Turn>,
        until: Instant,
    ) -> Result<Option<Turn>, Miss> {
        let mut entered = self.lines.enter(number, &write.namespace, &records);
        drop(before);
        // Registered before this look, so that no change is missed.
        let now = self.state.read(|state| state.forecast_write(write));
        if now != WriteForecast::Waits(records) {
            return Ok(None);
        }
        tokio::select! {
            turn = entered.turn() => Ok(turn),
            () = sleep_until(until.into()) => Ok(None),
            () = self.resigned() => Err(Miss::NotHere),
            _ = self.left() => Err(Miss::NotHere),
        }
    }

    /// Returns once this member does not lead.
    pub(super) async fn resigned(&self) {
        let mut role = self.role.clone();
        // An error means that the engine has ended.
        let _ = role
            .wait_for(|role| !matches!(role, Role::Leads { .. }))
            .await;
    }

    /// Returns the error for waiting requests once this member has heard no leader for a while.
    async fn left(&self) -> Error {
        let mut is_led = self.is_led.clone();
        // An error means that the engine has ended.
        let _ = is_led.wait_for(|is_led| !is_led).await;
        unavailable(UnavailableCause::NoLeader, "this member has lost contact with the leader")
    }
}

async fn wake(waits: Arc<Waits>, mut role: watch::Receiver<Role>) {
    loop {
        let touched = tokio::select! {
            touched = waits.state.next_touched() => touched,
            changed = role.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
        };
        if touched.all {
            waits.prefixes.wake_all();
            waits.tasks.wake_all();
            waits.lines.wake_all();
        }
        for (namespace, key) in &touched.records {
            waits.prefixes.wake(namespace, key);
        }
        for seq in &touched.finished {
            waits.tasks.wake(seq);
        }
        for record in touched.records {
            waits.lines.wake(record);
        }
    }
}

/// Reports whether this member hears a leader, until the engine ends.
async fn listen(consensus: Consensus, peers: Arc<Peers>, is_led: watch::Sender<bool>) {
    let (mut role, mut beats) = (consensus.watch_role(), peers.led_by());
    let mut heard = Instant::now();
    let mut look = interval(LISTEN_EVERY);
    look.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = look.tick() => {}
            changed = role.changed() => if changed.is_err() { return },
        }
        let leads = matches!(consensus.role(), Role::Leads { .. });
        if beats.has_changed().unwrap_or(false)
            || leads && !consensus.is_left_by_quorum(SILENCE_MAX)
        {
            beats.mark_unchanged();
            heard = Instant::now();
        }
        let now = heard.elapsed() < SILENCE_MAX;
        is_led.send_if_modified(|before| std::mem::replace(before, now) != now);
    }
}
