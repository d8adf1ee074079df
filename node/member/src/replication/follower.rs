//! What a leader concludes about one follower: whether it is caught up, and if not, whether it will be.

use std::time::Duration;

use taskstore_proto::v1::{CatchUp, CatchUpState};
use tokio::time::Instant;

use super::commits::Commits;
use super::throttle::{Phase, Throttle};
use raft::transport::lagging::Transfers;
use storage::types::MemberId;

/// A follower is caught up if it has flushed and applied what was committed this long ago.
const LAG_MAX: Duration = Duration::from_secs(1);
/// A follower that lags for less time than this needs nobody's attention. One that lags by less throttles nobody.
const BRIEF_FOR: Duration = Duration::from_secs(10);
/// Nothing is throttled for a follower that has stored nothing for this long.
const ACTIVE_FOR: Duration = Duration::from_secs(5);
const BLOCKED_AFTER: Duration = Duration::from_secs(30);
const REPLAY_PHASE: Duration = Duration::from_mins(1);
/// After this long without trouble, a follower may be throttled for in full again.
const FORGET_AFTER: Duration = Duration::from_mins(1);

#[derive(Debug, Clone, Default)]
pub struct Observed {
    /// The last index that the follower has flushed.
    pub matched: u64,
    /// Its applied index, and the time up to which it had been told about commits.
    pub applied: Option<(u64, Instant)>,
    pub is_stalled: bool,
    pub transfers: Transfers,
}

impl Observed {
    pub fn is_caught_up(&self, commits: &Commits, now: Instant) -> bool {
        !self.is_stalled && self.has_no_lag(commits, now)
    }

    pub fn has_no_lag(&self, commits: &Commits, now: Instant) -> bool {
        self.transfers.attempt.is_none()
            && self
                .positions(now)
                .all(|(index, at)| commits.is_within(LAG_MAX, index, at))
    }

    pub fn lag(&self, commits: &Commits, now: Instant) -> Duration {
        let lags = self
            .positions(now)
            .map(|(index, at)| commits.lag(index, at));
        lags.max().unwrap_or_default()
    }

    fn positions(&self, now: Instant) -> impl Iterator<Item = (u64, Instant)> {
        self.applied.into_iter().chain([(self.matched, now)])
    }

    fn index(&self) -> u64 {
        self.applied
            .map_or(self.matched, |(applied, _)| applied.min(self.matched))
    }
}

#[derive(Debug, Default)]
pub struct Follower {
    behind: Option<Behind>,
    throttle: Throttle,
    troubled_at: Option<Instant>,
}

#[derive(Debug)]
struct Behind {
    since: Instant,
    advanced_at: Instant,
    index: u64,
    installs_before: u32,
    round: u32,
    /// Whether this phase began with a snapshot. Unthrottled writes during its replay could force the next one.
    has_snapshot: bool,
    /// Latency alone causes a small lag, which less load would not remove.
    may_throttle: bool,
    /// How long the follower has replayed the log in this phase, and how many entries it lacked before.
    replay: (Duration, u64),
}

impl Follower {
    /// `step` is what has passed since the last sample.
    pub fn sample(&mut self, seen: &Observed, commits: &Commits, step: Phase, now: Instant) {
        if seen.is_caught_up(commits, now) {
            self.behind = None;
            match self.troubled_at.is_some_and(|at| now < at + FORGET_AFTER) {
                true => self.throttle.caught_up(),
                false => self.throttle = Throttle::default(),
            }
            return;
        }
        let (index, transfers) = (seen.index(), &seen.transfers);
        let lacking = commits.last().saturating_sub(index);
        let behind = self.behind.get_or_insert(Behind {
            since: now,
            advanced_at: now,
            index,
            installs_before: transfers.installs,
            round: 0,
            has_snapshot: false,
            may_throttle: false,
            replay: (Duration::ZERO, lacking),
        });
        behind.has_snapshot |= transfers.attempt.is_some();
        if std::mem::replace(&mut behind.index, index) < index {
            behind.advanced_at = now;
        }
        behind.advanced_at = transfers
            .advanced_at
            .map_or(behind.advanced_at, |at| at.max(behind.advanced_at));
        if now >= behind.advanced_at + ACTIVE_FOR || transfers.attempt.is_some() {
            behind.replay = (Duration::ZERO, lacking);
        }
        if now < behind.advanced_at + ACTIVE_FOR {
            self.throttle.advance(step);
            behind.replay.0 += step.took;
        }
        let round = transfers.installs.saturating_sub(behind.installs_before)
            + u32::from(transfers.attempt.is_some());
        if round > behind.round {
            match std::mem::replace(&mut behind.round, round) {
                0 => self.throttle.end_phase(true),
                _ => self.throttle.end_round(),
            }
        } else if behind.replay.0 >= REPLAY_PHASE {
            let (_, lacked) = std::mem::replace(&mut behind.replay, (Duration::ZERO, lacking));
            self.throttle.end_phase(lacking < lacked);
            behind.has_snapshot = false;
        }
        behind.may_throttle = behind.has_snapshot || seen.lag(commits, now) >= BRIEF_FOR;
        if self.trouble(seen, now).is_some() {
            self.troubled_at = Some(now);
        }
    }

    pub fn rate_limit(
        &self,
        seen: &Observed,
        log_bytes: u64,
        headroom_bytes: Option<u64>,
        now: Instant,
    ) -> Option<u64> {
        let behind = self.behind.as_ref().filter(|it| it.may_throttle)?;
        let is_active = now < behind.advanced_at + ACTIVE_FOR && problem(seen, now).is_none();
        self.throttle
            .rate_limit(log_bytes, headroom_bytes)
            .filter(|_| is_active)
    }

    /// `None` unless the follower is stalled, has needed a snapshot, or has lagged for long.
    pub fn catch_up(
        &self,
        id: MemberId,
        seen: &Observed,
        commits: &Commits,
        now: Instant,
    ) -> Option<CatchUp> {
        let (behind, problem) = (self.trouble(seen, now)?, problem(seen, now));
        let advancing = now < behind.advanced_at + BLOCKED_AFTER;
        let state = if problem.is_some() || !advancing {
            CatchUpState::Blocked
        } else if self.throttle.is_too_slow() {
            CatchUpState::TooSlow
        } else if self.throttle.is_on() && behind.may_throttle {
            CatchUpState::Throttling
        } else {
            CatchUpState::Progressing
        };
        let attempt = seen.transfers.attempt.unwrap_or_default();
        Some(CatchUp {
            member_id: id.0,
            state: state.into(),
            round: behind.round,
            bytes_done: attempt.bytes_done,
            bytes_total: attempt.bytes_total,
            lag_ms: seen.lag(commits, now).as_millis() as u64,
            problem: problem.unwrap_or_default().into(),
            advancing,
        })
    }

    fn trouble(&self, seen: &Observed, now: Instant) -> Option<&Behind> {
        (self.behind.as_ref())
            .filter(|it| seen.is_stalled || it.round > 0 || now >= it.since + BRIEF_FOR)
    }
}

fn problem(seen: &Observed, now: Instant) -> Option<&str> {
    if seen.is_stalled {
        return Some("its disk is stalled");
    }
    // A single failure is normal, for example after a change of leader.
    let failure = seen.transfers.failure.as_ref()?;
    (failure.is_repeated && now < failure.at + BLOCKED_AFTER).then_some(&failure.reason)
}
