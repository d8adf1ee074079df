//! Holds back the tasks that a worker claimed before one of its handlers paused their group.

use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use tokio::time::Instant;

use crate::{locked, v1};

#[derive(Clone, Default)]
pub(super) struct GroupPauses(Arc<Mutex<Vec<Arc<Pause>>>>);

pub(super) struct Pause {
    queue: String,
    group: String,
    began: Instant,
    length: Duration,
    /// The store decides about claims sent after this, because the group may have been resumed.
    settled: OnceLock<Instant>,
}

impl Pause {
    pub fn mark_settled(&self) {
        self.settled.get_or_init(Instant::now);
    }
}

impl GroupPauses {
    pub fn begin(&self, queue: String, group: String, length: Duration) -> Arc<Pause> {
        let pause = Arc::new(Pause {
            queue,
            group,
            began: Instant::now(),
            length,
            settled: OnceLock::new(),
        });
        locked(&self.0).push(pause.clone());
        pause
    }

    /// Whether a task must not start, given when its claim was first sent. Call it in claim order.
    pub fn holds(&self, task: &v1::Task, claimed: Instant) -> bool {
        let mut pauses = locked(&self.0);
        pauses.retain(|pause| {
            pause.began.elapsed() < pause.length
                && pause.settled.get().is_none_or(|at| claimed <= *at)
        });
        let covers = |pause: &Arc<Pause>| pause.group == task.group && pause.queue == task.queue;
        pauses.iter().any(covers)
    }
}
