//! Decides whether creates are throttled for a follower that does not catch up by itself.
//!
//! Catching up takes phases: a snapshot with the replay after it, or a minute of replay alone. Normally each is much
//! shorter than the last. If one is not, the next two are throttled. A follower that still lags is too slow.

use std::time::Duration;

const THROTTLED_PHASES_MAX: u32 = 2;
/// One slow follower must not hold up a healthy quorum for longer, even if it catches up and falls behind again.
const THROTTLED_FOR_MAX: Duration = Duration::from_mins(10);
/// Creates never stop: they may always fill the log in this many seconds.
const FILL_SECONDS_MAX: u64 = 8_192;

/// The time in which the follower made progress, and the bytes of the creates meanwhile.
#[derive(Debug, Clone, Copy, Default)]
pub struct Phase {
    pub took: Duration,
    pub created_bytes: u64,
}

#[derive(Debug, Clone, Copy, Default)]
enum Mode {
    #[default]
    Off,
    On {
        phases: u32,
        last: Phase,
    },
    TooSlow,
}

#[derive(Debug, Default)]
pub struct Throttle {
    mode: Mode,
    pub phase: Phase,
    last_round: Option<Duration>,
    throttled_for: Duration,
}

impl Throttle {
    pub fn advance(&mut self, by: Phase) {
        self.phase.took += by.took;
        self.phase.created_bytes += by.created_bytes;
        if self.is_on() {
            self.throttled_for += by.took;
            if self.throttled_for >= THROTTLED_FOR_MAX {
                self.mode = Mode::TooSlow;
            }
        }
    }

    /// The follower has installed a snapshot, and needs another one.
    pub fn end_round(&mut self) {
        let took = self.phase.took;
        let is_hopeless = 2 * took > THROTTLED_FOR_MAX;
        // A round that would outlast the throttle gains nothing from it.
        let goal = |last| if is_hopeless { last } else { last * 3 / 4 };
        let gains = self
            .last_round
            .replace(took)
            .is_none_or(|last: Duration| took < goal(last));
        self.end_phase(gains && !self.is_on());
        if is_hopeless && self.is_on() {
            self.mode = Mode::TooSlow;
        }
    }

    pub fn end_phase(&mut self, gains: bool) {
        let last = std::mem::take(&mut self.phase);
        self.mode = match self.mode {
            mode if gains => mode,
            Mode::Off if self.throttled_for < THROTTLED_FOR_MAX => Mode::On { phases: 1, last },
            Mode::On { phases, .. } if phases < THROTTLED_PHASES_MAX => Mode::On {
                phases: phases + 1,
                last,
            },
            _ => Mode::TooSlow,
        };
    }

    pub fn caught_up(&mut self) {
        *self = Throttle {
            throttled_for: self.throttled_for,
            ..Throttle::default()
        };
    }

    pub fn is_on(&self) -> bool {
        matches!(self.mode, Mode::On { .. })
    }

    pub fn is_too_slow(&self) -> bool {
        matches!(self.mode, Mode::TooSlow)
    }

    /// The limit in bytes per second: half the rate of the last phase. During a snapshot, the log must also not grow by
    /// more than `headroom_bytes`, so that it still has the entries after it.
    pub fn rate_limit(&self, log_bytes: u64, headroom_bytes: Option<u64>) -> Option<u64> {
        let Mode::On { last, .. } = self.mode else {
            return None;
        };
        let half_rate =
            |bytes: u64, took: Duration| (bytes as f64 / took.as_secs_f64() / 2.0) as u64;
        let expected = last.took.max(self.phase.took);
        let for_snapshot = headroom_bytes.map_or(u64::MAX, |bytes| half_rate(bytes, expected));
        let limit = half_rate(last.created_bytes, last.took).min(for_snapshot);
        Some(limit.max(log_bytes / FILL_SECONDS_MAX))
    }
}
