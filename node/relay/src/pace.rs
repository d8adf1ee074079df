//! Slows polling down while polls are expensive, as when a long transaction keeps dead rows in the table.

use std::mem;
use std::time::Duration;

/// An idle relay keeps the database busy for about a tenth of the time at most.
const SLEEP_FACTOR: u32 = 10;
const SLEEP_MAX: Duration = Duration::from_secs(5);

#[derive(Debug, Default)]
pub struct Pace {
    previous: Duration,
}

impl Pace {
    /// Returns the minimum sleep after an idle step. One slow step does not count: it may have included maintenance.
    pub fn after(&mut self, took: Duration) -> Duration {
        let previous = mem::replace(&mut self.previous, took);
        (took.min(previous) * SLEEP_FACTOR).min(SLEEP_MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consecutive_slow_polls_lengthen_the_sleep() {
        let mut pace = Pace::default();
        let sleeps = [1, 50, 1, 50, 50, 900, 900, 1]
            .map(|ms| pace.after(Duration::from_millis(ms)).as_millis());
        assert_eq!(sleeps, [0, 10, 10, 10, 500, 500, 5_000, 10]);
    }
}
