//! Long polls: watches, waits for a task's result, and blocked transactions. They wait in memory and write nothing to
//! the log.
//!
//! ```text
//! apply ─▶ changes ─┬▶ topics: wake every watcher of a prefix or task, on any member
//!                   └▶ write_queues: retry blocked transactions one at a time, on the leader
//! ```
//!
//! A member that loses contact with the leader fails all long polls, so that callers try another member.

mod topics;
mod write_queues;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep_until};

use self::topics::{Prefixes, Topics};
pub use self::write_queues::Turn;
use self::write_queues::WriteQueues;
use crate::error::{AttemptError, overloaded, unavailable};
use crate::request::{ChangesAfter, Error, UnavailableCause};
use limits::{PAGE_SIZE_MAX, WRITE_BYTES_MAX};
use raft::consensus::{Consensus, Role};
use raft::transport::peers::{Awaiting, Peers};
use state::commands::{Write, WriteForecast};
use state::model::{Caller, Key, Rejection, TaskView};
use state::query::RecordChanges;
use storage::shared_state::SharedState;
use storage::watchdog::DiskHealth;

/// How long without a leader before all long polls fail. Longer than an election.
const LEADER_LOSS_TIMEOUT: Duration = Duration::from_secs(3);
const MONITOR_INTERVAL: Duration = Duration::from_millis(250);

pub struct LongPolls {
    state: Arc<SharedState>,
    role: watch::Receiver<Role>,
    /// Whether this member is in contact with the leader, or is a leader with a quorum.
    has_leader: watch::Receiver<bool>,
    prefixes: Prefixes,
    /// Waiters for tasks to finish, by `seq`.
    tasks: Topics<u64>,
    write_queues: Arc<WriteQueues>,
    slots: Arc<Semaphore>,
    slots_max: usize,
    peers: Arc<Peers>,
}

/// One waiting request's slot.
pub struct WaitPermit {
    _one: OwnedSemaphorePermit,
    _awaiting: Awaiting,
}

impl LongPolls {
    /// Starts the background tasks, which run until Raft shuts down.
    pub fn start(
        consensus: Consensus,
        state: Arc<SharedState>,
        peers: Arc<Peers>,
        slots_max: usize,
    ) -> Arc<LongPolls> {
        let (leader, has_leader) = watch::channel(true);
        let long_polls = Arc::new(LongPolls {
            role: consensus.watch_role(),
            has_leader,
            prefixes: Prefixes::default(),
            tasks: Topics::default(),
            write_queues: Arc::new(WriteQueues::new(state.clone())),
            slots: Arc::new(Semaphore::new(slots_max)),
            slots_max,
            peers: peers.clone(),
            state,
        });
        tokio::spawn(wake(long_polls.clone(), consensus.watch_role()));
        tokio::spawn(monitor_leader(consensus, peers, leader));
        long_polls
    }

    pub fn waiting(&self) -> u64 {
        (self.slots_max - self.slots.available_permits()) as u64
    }

    /// Admits a request that is about to wait.
    pub(super) fn permit(&self) -> Result<WaitPermit, Error> {
        let one = self.slots.clone().try_acquire_owned();
        let one = one.map_err(|_| overloaded(self.slots_max, "waiting requests"))?;
        Ok(WaitPermit {
            _one: one,
            _awaiting: self.peers.awaiting(),
        })
    }

    /// Transactions arrive from every member, so they must leave a third of the slots to this member's other requests.
    pub(super) fn transaction_permit(&self) -> Result<WaitPermit, Error> {
        match self.slots.available_permits() > self.slots_max / 3 {
            true => self.permit(),
            false => Err(overloaded(self.slots_max / 3 * 2, "waiting requests")),
        }
    }

    /// Waits until this member has applied `revision`.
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
            leader_lost = self.leader_lost() => Err(leader_lost),
            () = sleep_until(deadline) => Err(unavailable(
                UnavailableCause::NotReady,
                "this member has not yet applied the requested revision",
            )),
        }
    }

    /// Returns the changes after a revision as soon as there are any, or an empty page at `until`.
    pub async fn changes(
        &self,
        query: &ChangesAfter,
        by: Option<&Caller>,
        until: Instant,
    ) -> Result<RecordChanges, Error> {
        let topic = self.prefixes.join(&query.namespace, &query.prefix);
        let mut permit = None;
        loop {
            // Subscribe before reading, so that no change is missed.
            let mut changed = std::pin::pin!(topic.notified());
            changed.as_mut().enable();
            let changes = self.state.read(|state| {
                let after_key = query.after_key.as_ref().map(Key::as_str);
                let (namespace, position) = (&query.namespace, (query.after_revision, after_key));
                let (changes_max, max_bytes) = (PAGE_SIZE_MAX, WRITE_BYTES_MAX);
                let wanted = state.readable_keys(by, namespace, &query.prefix);
                let wanted =
                    wanted.map_err(|denial| Error::Rejected(Rejection::NotAllowed(denial)))?;
                let changes =
                    state.changes_of(namespace, &wanted, position, changes_max, max_bytes);
                changes.map_err(|_| Error::Compacted)
            })?;
            if !changes.changes.is_empty() || changes.more || Instant::now() >= until {
                return Ok(changes);
            }
            if permit.is_none() {
                permit = Some(self.permit()?);
            }
            tokio::select! {
                () = changed => {}
                () = sleep_until(until) => {}
                leader_lost = self.leader_lost() => return Err(leader_lost),
            }
        }
    }

    /// Waits until this member has seen the task finish or be deleted, or until `until`.
    pub async fn finished(&self, view: Box<TaskView>, until: Instant) -> Result<(), Error> {
        let (seq, revision) = (view.seq, view.task.revision);
        // Its payload must not be held while waiting.
        drop(view);
        let topic = self.tasks.join(seq);
        let finished = topic.notified();
        let mut finished = std::pin::pin!(finished);
        finished.as_mut().enable();
        let is_over = self.state.read(|state| match state.get_by_seq(seq) {
            Some(now) => now.task.finished_ms > 0,
            // The task was deleted, unless this member has yet to apply its creation.
            None => state.revision() >= revision,
        });
        if is_over {
            return Ok(());
        }
        let _permit = self.permit()?;
        tokio::select! {
            () = finished => Ok(()),
            () = sleep_until(until) => Ok(()),
            leader_lost = self.leader_lost() => Err(leader_lost),
        }
    }

    /// Assigns a transaction its position in arrival order.
    pub(super) fn ticket(&self) -> u64 {
        self.write_queues.next_ticket()
    }

    /// Waits for the transaction's turn, or until `until`. Its turn comes when one of `records` has changed and no
    /// earlier transaction can proceed. `before` is the turn of its previous attempt.
    pub(super) async fn turn(
        &self,
        ticket: u64,
        write: &Write,
        records: Vec<Key>,
        before: Option<Turn>,
        until: Instant,
    ) -> Result<Option<Turn>, AttemptError> {
        let mut queued = self.write_queues.enter(ticket, &write.namespace, &records);
        drop(before);
        // Check again after enqueuing, so that no change is missed.
        let now = self.state.read(|state| state.forecast_write(write));
        if now != WriteForecast::Waits(records) {
            return Ok(None);
        }
        tokio::select! {
            turn = queued.turn() => Ok(turn),
            () = sleep_until(until) => Ok(None),
            () = self.stepped_down() => Err(AttemptError::NotLeader),
            _ = self.leader_lost() => Err(AttemptError::NotLeader),
        }
    }

    pub(super) async fn stepped_down(&self) {
        let mut role = self.role.clone();
        // An error means that Raft has shut down.
        let _ = role.wait_for(|role| !role.is_leader()).await;
    }

    /// Waits until contact with the leader is lost, and returns the error for long polls.
    async fn leader_lost(&self) -> Error {
        let mut has_leader = self.has_leader.clone();
        // An error means that Raft has shut down.
        let _ = has_leader.wait_for(|has_leader| !has_leader).await;
        unavailable(
            UnavailableCause::NoLeader,
            "this member has lost contact with the leader",
        )
    }
}

async fn wake(long_polls: Arc<LongPolls>, mut role: watch::Receiver<Role>) {
    loop {
        let touched = tokio::select! {
            touched = long_polls.state.next_touched() => touched,
            changed = role.changed() => match changed {
                Ok(()) => continue,
                Err(_) => return,
            },
        };
        if touched.all {
            long_polls.prefixes.wake_all();
            long_polls.tasks.wake_all();
            long_polls.write_queues.wake_all();
        }
        for (namespace, key) in &touched.records {
            long_polls.prefixes.wake(namespace, key);
        }
        for seq in &touched.finished {
            long_polls.tasks.wake(seq);
        }
        for record in touched.records {
            long_polls.write_queues.wake(record);
        }
    }
}

/// Publishes whether this member is in contact with a leader, until Raft shuts down.
async fn monitor_leader(consensus: Consensus, peers: Arc<Peers>, has_leader: watch::Sender<bool>) {
    let (mut role, mut heartbeats) = (consensus.watch_role(), peers.led_by());
    let mut last_contact = Instant::now();
    let mut ticks = interval(MONITOR_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            changed = role.changed() => if changed.is_err() { return },
        }
        let leads = consensus.role().is_leader();
        if heartbeats.has_changed().unwrap_or(false)
            || leads && !consensus.has_lost_quorum(LEADER_LOSS_TIMEOUT)
        {
            heartbeats.mark_unchanged();
            last_contact = Instant::now();
        }
        // With a hung disk it may hear the leader but apply nothing, and its watches would go silent.
        let now = last_contact.elapsed() < LEADER_LOSS_TIMEOUT
            && consensus.liveness().disk() < DiskHealth::Hung;
        has_leader.send_if_modified(|before| std::mem::replace(before, now) != now);
    }
}
