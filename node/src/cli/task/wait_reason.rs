//! Says why no worker has a task yet.

use taskstore_api::v1::{self, Wait};

use crate::cli::output::time;

/// Returns the cause, as words that go on after "because". A task that runs or is finished waits for nothing.
pub fn because(task: &v1::Task) -> Option<String> {
    let until = |words: &str| match task.waits_until_ms {
        0 => String::new(),
        ms => format!("{words}{}", time(ms)),
    };
    Some(match task.waits_for() {
        Wait::Unspecified => return None,
        Wait::Worker => "no worker has asked for it yet".to_owned(),
        Wait::Time => format!("its time has not come{}", until(": ")),
        Wait::Retry => format!("its next attempt is not due{}", until(" before ")),
        Wait::Children => "its children are not finished".to_owned(),
        Wait::Pause => "the queue is paused".to_owned(),
        Wait::QueueLimit => "the queue runs as many tasks as its rules allow".to_owned(),
        Wait::GroupLimit => {
            "its group runs as many tasks as the rules of the queue allow".to_owned()
        }
        Wait::Rate => format!(
            "the queue has started as many tasks as its rules allow{}",
            until("; it goes on at ")
        ),
        Wait::Turn => "other tasks of the queue come first".to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cause_comes_with_the_time_if_that_is_known() {
        let task = |wait: Wait, waits_until_ms| v1::Task {
            waits_for: wait.into(),
            waits_until_ms,
            ..Default::default()
        };
        let because = |wait, until| because(&task(wait, until)).unwrap_or_default();
        assert_eq!(because(Wait::Pause, 0), "the queue is paused");
        assert_eq!(
            because(Wait::Time, 1_000),
            "its time has not come: 1970-01-01T00:00:01Z"
        );
        assert_eq!(because(Wait::Retry, 0), "its next attempt is not due");
        assert_eq!(because(Wait::Unspecified, 1_000), "");
    }
}
