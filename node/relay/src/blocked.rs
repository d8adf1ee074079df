//! Decides which queues wait, so that they do not delay the rows of other queues.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const DELAY_MIN: Duration = Duration::from_millis(100);
const DELAY_MAX: Duration = Duration::from_secs(5);
/// After this many rows that each cost a transaction, a queue lets the others go first.
const SLOW_ROWS_MAX: u32 = 10;

/// Counts the rows of each queue that could not be batched, since the other queues last caught up.
#[derive(Debug, Default)]
pub struct SlowQueues(BTreeMap<String, u32>);

impl SlowQueues {
    pub fn count(&mut self, queue: &str) {
        *self.0.entry(queue.to_owned()).or_default() += 1;
    }

    pub fn waiting(&self) -> impl Iterator<Item = &str> {
        let waiting = self.0.iter().filter(|(_, rows)| **rows >= SLOW_ROWS_MAX);
        waiting.map(|(queue, _)| queue.as_str())
    }
}

/// Exponential backoff for each queue that accepts no tasks.
#[derive(Debug, Default)]
pub struct BlockedQueues(BTreeMap<String, Backoff>);

#[derive(Debug)]
struct Backoff {
    until: Instant,
    delay: Duration,
}

impl BlockedQueues {
    pub fn block(&mut self, queue: &str, now: Instant) {
        // A queue whose rows were deleted never gets unblocked.
        self.0.retain(|_, backoff| now < backoff.until + DELAY_MAX);
        let doubled = self.0.get(queue).map(|backoff| backoff.delay * 2);
        let delay = doubled.unwrap_or(DELAY_MIN).min(DELAY_MAX);
        let until = now + delay;
        self.0.insert(queue.to_owned(), Backoff { until, delay });
    }

    pub fn unblock(&mut self, queue: &str) {
        self.0.remove(queue);
    }

    /// Returns the queues whose rows must wait.
    pub fn at(&self, now: Instant) -> Vec<&str> {
        let blocked = self.0.iter().filter(|(_, backoff)| now < backoff.until);
        blocked.map(|(queue, _)| queue.as_str()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_its_limit_and_resets_on_success() {
        let (mut queues, mut now) = (BlockedQueues::default(), Instant::now());
        for ms in [100, 200, 400, 800, 1600, 3200, 5000, 5000] {
            queues.block("a", now);
            assert_eq!(queues.at(now + Duration::from_millis(ms - 1)), ["a"]);
            now += Duration::from_millis(ms);
            assert!(queues.at(now).is_empty());
        }
        queues.unblock("a");
        queues.block("a", now);
        assert!(queues.at(now + DELAY_MIN).is_empty());
    }
}
