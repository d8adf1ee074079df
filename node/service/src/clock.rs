//! The two clocks that entries are stamped with. Only the stamps in entries reach the state.
//!
//! `lease_time` is the monotonic time for which leaders have led, summed over all of them. It is sampled
//! every 250 ms and whenever it is read, and each sample adds a second at most. So a paused process counts
//! for a second at most. Time without a leader, or with one that no quorum hears, does not count, because
//! nobody could settle a task.
//!
//! `wall_time` is the system clock as far as this member trusts it. The member also watches the clock while
//! it follows. A jump ahead of more than a minute is reported but not used, because it would end whatever has a
//! time to live, for all members. A machine that was paused jumps, too, when its clock is set right. So the member
//! believes a jump that lasts, once the clocks of most voters agree (`others`). From feature level 2 on `wall_time`
//! goes back with a clock that is set right; before, it stands still until the clock has caught up.

mod others;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustix::time::{ClockId, clock_gettime};

use crate::metrics::Metrics;
use raft::consensus::{Consensus, Role};
use raft::transport::peers::Peers;
use storage::store::Store;

/// How often the clocks are sampled when nobody reads them.
const SAMPLE_EVERY: Duration = Duration::from_millis(250);
/// The most that one sample adds to the lease time.
const SAMPLE_MAX: Duration = Duration::from_secs(1);
/// Time after which a leader that no quorum has heard serves nobody. With rare heartbeats, the longest
/// election time-out is used instead.
const QUORUM_SILENCE_MIN: Duration = Duration::from_secs(1);
/// The system clock is not trusted if it jumps ahead by more than this.
const STEP_MAX: Duration = Duration::from_secs(60);
/// How long a jump has to last before the other voters are asked about it. In a store of one member nobody else can
/// tell.
const STEP_LASTS: Duration = Duration::from_secs(30);
/// A clock that is set back by less is waited for, so that most entries have later times than those before.
const STEP_BACK_MIN: Duration = Duration::from_secs(1);

/// The clocks of a leader at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    pub term: u64,
    pub lease_time_ms: u64,
    pub wall_time_ms: u64,
}

/// A member's clocks. All clones share them.
#[derive(Clone)]
pub struct Clock {
    clocks: Arc<Mutex<Clocks>>,
    consensus: Consensus,
    state: Arc<Store>,
}

impl Clock {
    /// Starts to sample the clocks, until the engine ends.
    pub fn start(
        consensus: Consensus,
        state: Arc<Store>,
        peers: Arc<Peers>,
        metrics: Arc<Metrics>,
    ) -> Clock {
        let clocks = Clocks::new(since_boot(), SystemTime::now());
        let clock = Clock {
            clocks: Arc::new(Mutex::new(clocks)),
            consensus,
            state,
        };
        tokio::spawn(clock.clone().run(metrics));
        tokio::spawn(others::run(clock.clone(), peers));
        clock
    }

    /// Returns the stamp for an entry that is proposed now, or `None` while this member does not lead.
    pub fn stamp(&self) -> Option<Stamp> {
        let term = match self.consensus.role() {
            Role::Leads { term } => Some(term),
            Role::Follows { .. } => None,
        };
        let applied = self.state.read(|state| Applied {
            lease_time_ms: state.lease_time_ms(),
            wall_time_ms: state.wall_time_ms(),
            may_go_back: state.feature_level() >= 2,
        });
        self.lock()
            .sample(term, applied, since_boot(), SystemTime::now())
    }

    async fn run(self, metrics: Arc<Metrics>) {
        let mut role = self.consensus.watch_role();
        let mut sample = tokio::time::interval(SAMPLE_EVERY);
        sample.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let silence = QUORUM_SILENCE_MIN.max(self.consensus.election_timeout_max());
        let mut told: Option<Step> = None;
        loop {
            tokio::select! {
                _ = sample.tick() => {}
                changed = role.changed() => if changed.is_err() { return },
            }
            let is_alone = self.consensus.is_left_by_quorum(silence);
            self.lock().is_alone = is_alone;
            self.stamp();
            let refused = self.lock().refused;
            if refused.map(|step| step.since) != told.map(|step| step.since) {
                tell(refused);
                told = refused;
            }
            let ahead = refused.map_or(Duration::ZERO, |step| step.ahead);
            let ahead_ms = ahead.as_millis() as u64;
            metrics.gauges.clock_step_refused_ms.set(ahead_ms);
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Clocks> {
        self.clocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn tell(refused: Option<Step>) {
    match refused {
        Some(step) => tracing::warn!(
            ahead_seconds = step.ahead.as_secs(),
            "the system clock jumped forward; ignoring the jump until a quorum of voters agrees"
        ),
        None => tracing::info!("using the system clock again"),
    }
}

/// The clocks of the state.
#[derive(Debug, Clone, Copy, Default)]
struct Applied {
    lease_time_ms: u64,
    wall_time_ms: u64,
    may_go_back: bool,
}

/// One term in which this member leads.
#[derive(Debug)]
struct Office {
    term: u64,
    lease_base_ms: u64,
    lasted: Duration,
}

/// A jump of the system clock that is not believed.
#[derive(Debug, Clone, Copy)]
struct Step {
    /// How far the system clock is ahead of the time that is used instead.
    ahead: Duration,
    /// When the clock jumped, in time since the machine was started.
    since: Duration,
}

#[derive(Debug)]
struct Clocks {
    /// Time since the machine was started.
    sampled_at: Duration,
    /// Time since 1970.
    wall: Duration,
    /// The time that the system clock should show. It advances with monotonic time, even while `wall` waits for a
    /// system clock that was set back.
    expected: Duration,
    /// `None` while the system clock is trusted.
    refused: Option<Step>,
    office: Option<Office>,
    /// Whether no quorum hears this member. Its lease time then stands still.
    is_alone: bool,
}

impl Clocks {
    /// Trusts the system clock as it is when the process starts. The times in the log are no measure for it: in a store
    /// that was off, the last entry is old. While a leader writes, its clock and this one may differ, and nothing says
    /// which of them is wrong. A member with the right clock that gave in to a late leader would be late itself once it
    /// leads, the next one likewise, and no restart of a member would end that. The clocks of the others are the
    /// measure, once they have answered.
    fn new(now: Duration, system: SystemTime) -> Clocks {
        let system = since_1970(system);
        Clocks {
            sampled_at: now,
            wall: system,
            expected: system,
            refused: None,
            office: None,
            is_alone: false,
        }
    }

    /// Advances the clocks. `term` is the term in which this member leads, if it does.
    fn sample(
        &mut self,
        term: Option<u64>,
        applied: Applied,
        now: Duration,
        system: SystemTime,
    ) -> Option<Stamp> {
        let elapsed = now.saturating_sub(self.sampled_at);
        self.sampled_at = self.sampled_at.max(now);
        if term.is_none() {
            // While this member follows, `wall` starts anew with each sample. So a clock that was ahead only
            // when the process started has no effect later.
            self.wall = Duration::ZERO;
        }
        self.sample_wall(elapsed, applied, since_1970(system));
        let Some(term) = term else {
            self.office = None;
            return None;
        };
        let office = match &mut self.office {
            Some(office) if office.term == term => {
                if !self.is_alone {
                    office.lasted += elapsed.min(SAMPLE_MAX);
                }
                office
            }
            begun => begun.insert(Office {
                term,
                lease_base_ms: applied.lease_time_ms,
                lasted: Duration::ZERO,
            }),
        };
        Some(Stamp {
            term,
            lease_time_ms: office.lease_base_ms + office.lasted.as_millis() as u64,
            wall_time_ms: self.wall.as_millis() as u64,
        })
    }

    fn sample_wall(&mut self, elapsed: Duration, applied: Applied, system: Duration) {
        let latest = Duration::from_millis(applied.wall_time_ms);
        self.expected = (self.expected + elapsed).max(latest);
        let ahead = system.saturating_sub(self.expected);
        let believed = if ahead > STEP_MAX {
            let is_same = |step: &Step| step.ahead.abs_diff(ahead) <= STEP_MAX;
            let before = self.refused.filter(is_same);
            let since = before.map_or(self.sampled_at, |step| step.since);
            self.refused = Some(Step { ahead, since });
            self.expected
        } else {
            self.refused = None;
            self.expected = self.expected.max(system);
            system
        };
        let latest = latest.max(self.wall);
        let is_set_back = applied.may_go_back && believed + STEP_BACK_MIN < latest;
        self.wall = match is_set_back {
            true => believed,
            false => latest.max(believed),
        };
    }

    /// Returns whether the system clock has been ahead for `STEP_LASTS`, and so may be right.
    fn is_in_doubt(&self) -> bool {
        let lasts = |step: Step| self.sampled_at.saturating_sub(step.since) >= STEP_LASTS;
        self.refused.is_some_and(lasts)
    }

    /// Takes the time that the clocks of most voters show. This member's own is one of them.
    fn agree(&mut self, agreed: Duration, system: Duration) {
        if system.abs_diff(agreed) <= STEP_MAX {
            if self.is_in_doubt() {
                self.expected = system;
            }
        } else if self.expected > agreed + STEP_MAX {
            // The clock was ahead when the process started.
            self.expected = agreed;
        }
    }
}

/// Returns a monotonic time that also counts while the machine sleeps. So a system clock that is right after
/// a sleep has not jumped.
fn since_boot() -> Duration {
    let now = clock_gettime(ClockId::Boottime);
    Duration::new(
        now.tv_sec.unsigned_abs(),
        u32::try_from(now.tv_nsec).unwrap_or_default(),
    )
}

fn since_1970(system: SystemTime) -> Duration {
    system.duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// Returns the system clock in milliseconds since 1970, for people and for the age of backups. Entries are
/// not stamped with it.
pub fn now_ms() -> u64 {
    since_1970(SystemTime::now()).as_millis() as u64
}

#[cfg(test)]
mod tests;
