//! Explains why a task has not been claimed yet.

use taskstore_api::v1::{self, Wait};

use crate::output::time;

/// Returns `None` for a running or finished task.
pub fn wait_reason(task: &v1::Task) -> Option<String> {
    let reason = match task.waits_for() {
        Wait::Unspecified => return None,
        Wait::Worker => "no worker has claimed it yet",
        Wait::Time => "it is delayed",
        Wait::Retry if task.unhandled_ms() > 0 => "no worker had a handler for its kind",
        Wait::Retry => "it is in retry backoff",
        Wait::Children => "it has unfinished children",
        Wait::Pause if !task.group.is_empty() => "the queue or its group is paused",
        Wait::Pause => "the queue is paused",
        Wait::QueueLimit if task.namespace_full => {
            "the namespace is full, and has no space for another lease"
        }
        Wait::QueueLimit => "the queue is at its concurrency limit",
        Wait::GroupLimit => "its group is at its concurrency limit",
        Wait::Rate => "the queue or its group is at its rate limit",
        Wait::Isolation => {
            "its worker keeps crashing, so it waits for a worker that runs no other such task"
        }
        Wait::Turn => "other tasks are ahead of it",
    };
    Some(match task.waits_until_ms {
        0 => reason.to_owned(),
        ms => format!("{reason}, until {}", time(ms)),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reason_includes_the_time_if_it_is_known() {
        let task = |wait: Wait, waits_until_ms| v1::Task {
            waits_for: wait.into(),
            waits_until_ms,
            ..Default::default()
        };
        let reason = |wait, until| wait_reason(&task(wait, until)).unwrap_or_default();
        assert_eq!(reason(Wait::Pause, 0), "the queue is paused");
        assert_eq!(
            reason(Wait::Time, 1_000),
            "it is delayed, until 1970-01-01T00:00:01Z"
        );
        assert_eq!(reason(Wait::Retry, 0), "it is in retry backoff");
        assert_eq!(reason(Wait::Unspecified, 1_000), "");
    }
}
