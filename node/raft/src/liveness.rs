//! Watches this member's disk and its contact with the leader, and decides whether it may start an election.
//!
//! Nothing here waits for the engine, whose core blocks while the log hangs.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::futures::Notified;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, MissedTickBehavior, interval};

use crate::probation::Probation;
use crate::role::Role;
use crate::transport::peers::Peers;
use crate::transport::wire::DiskReport;
use storage::machine::Raft;
use storage::watchdog::{DiskHealth, TICK, Watchdog};

/// Or four election timeouts, if that is longer.
const LEADERLESS_AFTER: Duration = Duration::from_secs(3);
/// With faster syncs, an election fits into the engine's own timeout.
const SYNC_TIME_MIN: Duration = Duration::from_millis(100);
const SYNC_TIME_MAX: Duration = Duration::from_secs(5);

pub struct Liveness {
    raft: Raft,
    peers: Arc<Peers>,
    watchdog: Arc<Watchdog>,
    /// As of the last tick.
    was_leaderless: AtomicBool,
    cannot_lead: Notify,
    state: Mutex<State>,
}

struct State {
    /// False while the member is fenced or stopping.
    is_eligible: bool,
    /// When this member last led a quorum, or else when it started.
    led_at: Instant,
    probation: Probation,
    /// From 0 to 1, and drawn again for each wait, so that voters do not campaign at once.
    jitter: f64,
}

impl Liveness {
    /// Ticks until `role` closes.
    pub(crate) fn start(
        raft: Raft,
        peers: Arc<Peers>,
        watchdog: Arc<Watchdog>,
        role: watch::Receiver<Role>,
    ) -> Arc<Liveness> {
        let liveness = Arc::new(Liveness {
            raft,
            peers,
            watchdog,
            was_leaderless: AtomicBool::default(),
            cannot_lead: Notify::new(),
            state: Mutex::new(State {
                is_eligible: true,
                led_at: Instant::now(),
                probation: Probation::default(),
                jitter: 0.0,
            }),
        });
        tokio::spawn(liveness.clone().run(role));
        liveness
    }

    pub fn disk(&self) -> DiskHealth {
        self.watchdog.health()
    }

    pub fn watch_disk(&self) -> watch::Receiver<DiskHealth> {
        self.watchdog.watch_health()
    }

    pub(crate) fn is_log_overdue(&self) -> bool {
        self.watchdog.is_log_overdue()
    }

    pub(crate) fn disk_report(&self) -> DiskReport {
        use DiskHealth::*;
        match self.disk() {
            Fast if self.state().probation.is_on(Instant::now()) => DiskReport::OnProbation,
            Fast => DiskReport::Fast,
            Slow => DiskReport::Slow,
            Recovered => DiskReport::Recovered,
            Recovering | Overdue | Hung | SyncHung => DiskReport::Stalled,
        }
    }

    /// Whether this stalled leader may transfer leadership to a member whose disk has recently stalled too.
    pub fn allows_second_choice(&self) -> bool {
        let (is_log_overdue, now) = (self.is_log_overdue(), Instant::now());
        self.state()
            .probation
            .allows_second_choice(is_log_overdue, now)
    }

    /// Whether this member has neither heard a leader nor led a quorum for much longer than an election takes.
    #[inline]
    pub fn is_leaderless(&self) -> bool {
        self.was_leaderless.load(Relaxed) && self.check_leaderless()
    }

    /// Resolves while requests that this member began as the leader may never end: it is leaderless, or it was deposed
    /// and its disk is stalled.
    pub fn cannot_lead(&self) -> Notified<'_> {
        self.cannot_lead.notified()
    }

    /// An ineligible member starts no elections. It still votes.
    pub fn set_eligible(&self, is_eligible: bool) {
        self.state().is_eligible = is_eligible;
        self.update_election_flag();
    }

    /// The time since a quorum last acknowledged this member. `None` unless it is the leader.
    pub(crate) fn quorum_silence(&self) -> Option<Duration> {
        let acked = self.raft.as_leader().ok()?.last_quorum_acked();
        // A single voter acknowledges itself only once, so the age of that acknowledgement is meaningless.
        let voters = self
            .raft
            .server_metrics()
            .borrow_watched()
            .membership_config
            .voter_ids()
            .count();
        Some(
            acked
                .filter(|_| voters > 1)
                .map_or(Duration::ZERO, |at| at.elapsed()),
        )
    }

    async fn run(self: Arc<Self>, mut role: watch::Receiver<Role>) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick() => {}
                _ = role.wait_for(|_| false) => return,
            }
            let leads = role.borrow().is_leader();
            self.tick(leads);
        }
    }

    fn tick(&self, leads: bool) {
        let now = Instant::now();
        let (disk, is_leaderless) = (self.watchdog.tick(now), self.check_leaderless());
        self.was_leaderless.store(is_leaderless, Relaxed);
        self.state().probation.tick(leads, disk, now);
        if is_leaderless || !leads && disk.is_stalled() {
            self.cannot_lead.notify_waiters();
        }
        self.update_election_flag();
    }

    fn check_leaderless(&self) -> bool {
        let led_at = self
            .quorum_silence()
            .and_then(|it| Instant::now().checked_sub(it));
        let mut state = self.state();
        state.led_at = led_at.map_or(state.led_at, |at| at.max(state.led_at));
        let election = Duration::from_millis(self.raft.config().election_timeout_max);
        self.contact_at(&state).elapsed() >= LEADERLESS_AFTER.max(4 * election)
    }

    fn contact_at(&self, state: &State) -> Instant {
        self.peers
            .heartbeat_at()
            .map_or(state.led_at, |at| at.max(state.led_at))
    }

    /// The only place that sets the flag.
    fn update_election_flag(&self) {
        let (mut state, now) = (self.state(), Instant::now());
        let (contact_at, (synced_at, sync_time)) =
            (self.contact_at(&state), self.watchdog.last_sync(now));
        // A stalled member lets the others go first. It must not wait for ever, because it may have the longest log.
        let has_turn = !self.disk().is_stalled() || now >= contact_at + LEADERLESS_AFTER;
        // Without a leader, only votes make the log sync. So this also waits for an election that is under way.
        let has_waited = sync_time < SYNC_TIME_MIN
            || now >= contact_at.max(synced_at) + election_time(sync_time, state.jitter);
        let may_campaign = state.is_eligible && has_turn && has_waited;
        let engine = self.raft.runtime_config();
        if engine.is_elect_enabled() != may_campaign {
            engine.elect(may_campaign);
            state.jitter = fastrand::f64();
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// After a voter's sync, the winner needs up to three of its own before it sends a heartbeat.
fn election_time(sync_time: Duration, jitter: f64) -> Duration {
    sync_time.min(SYNC_TIME_MAX).mul_f64(3.0 + 2.0 * jitter)
}
