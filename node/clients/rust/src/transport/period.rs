//! A span of time that concurrent calls start and check.

use std::sync::Mutex;
use std::time::Duration;

use tokio::time::Instant;

use crate::locked;

#[derive(Debug, Default)]
pub(crate) struct Period {
    end: Mutex<Option<Instant>>,
}

impl Period {
    pub fn start(&self, length: Duration) {
        *locked(&self.end) = Some(Instant::now() + length);
    }

    pub fn is_active(&self) -> bool {
        locked(&self.end).is_some_and(|end| Instant::now() < end)
    }
}
