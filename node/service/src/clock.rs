//! The two clocks that timestamp log entries. The state sees no other time.
//!
//! `lease_time` is monotonic time that only advances while there is a leader. It is sampled every 250 ms and on every
//! read, and each sample adds at most one second, so a paused process cannot expire leases. It also stops while the
//! leader has lost its quorum, because workers could not settle their tasks.
//!
//! `wall_time` is the system clock, guarded against jumps; followers track it too. A forward jump of more than a minute
//! is logged and ignored, because it would expire every TTL in the cluster. Such a jump is legitimate after a machine
//! was suspended, so it is accepted if it persists and a quorum of voters agrees (see `quorum`). When the system clock
//! is set back, `wall_time` follows it.

mod quorum;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use host::since_boot;

use crate::metrics::Metrics;
use raft::consensus::{Consensus, Role};
use raft::transport::peers::Peers;
use storage::shared_state::SharedState;

/// How often the clocks are sampled when nobody reads them.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// The most lease time that one sample adds.
const SAMPLE_MAX: Duration = Duration::from_secs(1);
/// A leader is isolated after this long without a quorum, or after the maximum election timeout if that is longer.
const QUORUM_SILENCE_MIN: Duration = Duration::from_secs(1);
/// Larger forward jumps of the system clock are ignored.
const JUMP_MAX: Duration = Duration::from_secs(60);
/// How long a jump must persist before the other voters are asked to confirm it. A single member confirms it alone.
const JUMP_CONFIRM_AFTER: Duration = Duration::from_secs(30);
/// Smaller backward jumps are waited out, so that entry timestamps rarely decrease.
const JUMP_BACK_MIN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Stamp {
    pub term: u64,
    pub lease_time_ms: u64,
    pub wall_time_ms: u64,
}

#[derive(Clone)]
pub struct Clock {
    clocks: Arc<Mutex<Clocks>>,
    consensus: Consensus,
    state: Arc<SharedState>,
}

impl Clock {
    /// Samples the clocks until Raft shuts down.
    pub fn start(
        consensus: Consensus,
        state: Arc<SharedState>,
        peers: Arc<Peers>,
        metrics: Arc<Metrics>,
    ) -> Clock {
        let clocks = Clocks::new(since_boot(), host::wall_time());
        let clock = Clock {
            clocks: Arc::new(Mutex::new(clocks)),
            consensus,
            state,
        };
        tokio::spawn(clock.clone().run(metrics));
        tokio::spawn(quorum::run(clock.clone(), peers));
        clock
    }

    /// Returns the timestamps for an entry proposed now, or `None` if this member is not the leader.
    pub fn stamp(&self) -> Option<Stamp> {
        let term = match self.consensus.role() {
            Role::Leads { term } => Some(term),
            Role::Follows { .. } => None,
        };
        let applied = self.state.read(|state| Applied {
            lease_time_ms: state.lease_time_ms(),
            wall_time_ms: state.wall_time_ms(),
        });
        self.lock()
            .sample(term, applied, since_boot(), host::wall_time())
    }

    async fn run(self, metrics: Arc<Metrics>) {
        let mut role = self.consensus.watch_role();
        let mut sample = tokio::time::interval(SAMPLE_INTERVAL);
        sample.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let silence = QUORUM_SILENCE_MIN.max(self.consensus.election_timeout_max());
        let mut logged: Option<Jump> = None;
        loop {
            tokio::select! {
                _ = sample.tick() => {}
                changed = role.changed() => if changed.is_err() { return },
            }
            let is_isolated = self.consensus.has_lost_quorum(silence);
            self.lock().is_isolated = is_isolated;
            self.stamp();
            let ignored_jump = self.lock().ignored_jump;
            if ignored_jump.map(|jump| jump.since) != logged.map(|jump| jump.since) {
                log_jump(ignored_jump);
                logged = ignored_jump;
            }
            let ahead = ignored_jump.map_or(Duration::ZERO, |jump| jump.ahead);
            let ahead_ms = ahead.as_millis() as u64;
            metrics.gauges.clock_jump_ignored_ms.set(ahead_ms);
        }
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Clocks> {
        self.clocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn log_jump(ignored_jump: Option<Jump>) {
    match ignored_jump {
        Some(jump) => tracing::warn!(
            ahead_seconds = jump.ahead.as_secs(),
            "the system clock jumped forward; ignoring the jump until a quorum of voters agrees"
        ),
        None => tracing::info!("using the system clock again"),
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Applied {
    lease_time_ms: u64,
    wall_time_ms: u64,
}

/// One term in which this member is the leader.
#[derive(Debug)]
struct Leadership {
    term: u64,
    lease_base_ms: u64,
    elapsed: Duration,
}

/// A forward jump of the system clock that is being ignored.
#[derive(Debug, Clone, Copy)]
struct Jump {
    /// How far the system clock is ahead of the trusted time.
    ahead: Duration,
    /// When the clock jumped, as time since boot.
    since: Duration,
}

#[derive(Debug)]
struct Clocks {
    /// Time since boot.
    sampled_at: Duration,
    /// Time since the Unix epoch.
    wall: Duration,
    /// What the system clock should read. It advances with monotonic time, even while `wall` waits for a system clock
    /// that was set back.
    expected: Duration,
    /// `None` while the system clock is trusted.
    ignored_jump: Option<Jump>,
    leadership: Option<Leadership>,
    /// Whether this leader has lost its quorum, which pauses lease time.
    is_isolated: bool,
}

impl Clocks {
    /// Trusts the system clock at startup, until the other voters respond. The log is no reference: its last entry is
    /// old after downtime, and if its timestamps differ from this clock, either could be wrong. A member that adopted a
    /// slow leader's time would pass it on to every later leader, and no restart would fix that.
    fn new(now: Duration, system: SystemTime) -> Clocks {
        let system = since_epoch(system);
        Clocks {
            sampled_at: now,
            wall: system,
            expected: system,
            ignored_jump: None,
            leadership: None,
            is_isolated: false,
        }
    }

    /// Advances the clocks. `term` is `Some` while this member is the leader.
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
            // A follower resets `wall` on every sample, so a clock that was only ahead at startup has no lasting
            // effect.
            self.wall = Duration::ZERO;
        }
        self.sample_wall(elapsed, applied, since_epoch(system));
        let Some(term) = term else {
            self.leadership = None;
            return None;
        };
        let leadership = match &mut self.leadership {
            Some(leadership) if leadership.term == term => {
                if !self.is_isolated {
                    leadership.elapsed += elapsed.min(SAMPLE_MAX);
                }
                leadership
            }
            begun => begun.insert(Leadership {
                term,
                lease_base_ms: applied.lease_time_ms,
                elapsed: Duration::ZERO,
            }),
        };
        Some(Stamp {
            term,
            lease_time_ms: leadership.lease_base_ms + leadership.elapsed.as_millis() as u64,
            wall_time_ms: self.wall.as_millis() as u64,
        })
    }

    fn sample_wall(&mut self, elapsed: Duration, applied: Applied, system: Duration) {
        let latest = Duration::from_millis(applied.wall_time_ms);
        self.expected = (self.expected + elapsed).max(latest);
        let ahead = system.saturating_sub(self.expected);
        let trusted = if ahead > JUMP_MAX {
            let is_same = |jump: &Jump| jump.ahead.abs_diff(ahead) <= JUMP_MAX;
            let before = self.ignored_jump.filter(is_same);
            let since = before.map_or(self.sampled_at, |jump| jump.since);
            self.ignored_jump = Some(Jump { ahead, since });
            self.expected
        } else {
            self.ignored_jump = None;
            self.expected = self.expected.max(system);
            system
        };
        let latest = latest.max(self.wall);
        let is_set_back = trusted + JUMP_BACK_MIN < latest;
        self.wall = match is_set_back {
            true => trusted,
            false => latest.max(trusted),
        };
    }

    /// Whether a jump has persisted for `JUMP_CONFIRM_AFTER`, and so may be correct.
    fn needs_confirmation(&self) -> bool {
        let lasts = |jump: Jump| self.sampled_at.saturating_sub(jump.since) >= JUMP_CONFIRM_AFTER;
        self.ignored_jump.is_some_and(lasts)
    }

    /// Adopts the time that a quorum of voters agrees on, this member included.
    fn agree(&mut self, agreed: Duration, system: Duration) {
        if system.abs_diff(agreed) <= JUMP_MAX {
            if self.needs_confirmation() {
                self.expected = system;
            }
        } else if self.expected > agreed + JUMP_MAX {
            // The clock was ahead when the process started.
            self.expected = agreed;
        }
    }
}

fn since_epoch(system: SystemTime) -> Duration {
    system.duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// The raw system clock in Unix milliseconds, for display and backup ages. Never used for log entries.
pub fn now_ms() -> u64 {
    host::unix_ms()
}

#[cfg(test)]
mod tests;
