//! The phases that a task enters, by feature level.

use crate::clocks::Now;
use crate::task::row::Phase;

impl Now {
    pub fn available(self) -> Phase {
        let since_ms = self.wall_time_ms;
        match self.level {
            ..2 => Phase::Available,
            2..5 => Phase::AvailableAgain { since_ms },
            5.. => Phase::AvailableInLine { since_ms },
        }
    }

    pub fn retryable(self, wait_ms: u64) -> Phase {
        match (wait_ms, self.level) {
            (0, _) => self.available(),
            (_, ..2) => Phase::Retryable {
                due_ms: self.wall_time_ms.after(wait_ms),
            },
            (_, 2..) => Phase::RetryableLater {
                until_ms: self.delay_time_ms.after(wait_ms),
            },
        }
    }

    pub fn discarded(self) -> Phase {
        let finished_ms = self.wall_time_ms;
        match self.level {
            ..2 => Phase::Discarded { finished_ms },
            2.. => Phase::DiscardedWithPayload { finished_ms },
        }
    }
}
