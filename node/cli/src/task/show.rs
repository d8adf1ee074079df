//! Text output for tasks.

use std::borrow::Cow;

use taskstore_api::v1;

use super::wait_reason::wait_reason;
use crate::output::columns::Columns;
use crate::output::hexdump::print_bytes;
use crate::output::table::{fields, is_set, print_lines};
use crate::output::time;

/// Fields that `print_task` formats itself.
const SUMMARIZED: [&str; 13] = [
    "namespace_full",
    "namespace",
    "queue",
    "id",
    "state",
    "waits_for",
    "waits_until",
    "attempts",
    "max_attempts",
    "lease_expirations",
    "children",
    "children_failed",
    "error",
];
const COLUMNS: [&str; 7] = [
    "id",
    "state",
    "priority",
    "payload_bytes",
    "kind",
    "worker",
    "error",
];
const FAILURE_COLUMNS: [&str; 7] = [
    "fingerprint",
    "retryable",
    "discarded",
    "first",
    "last",
    "example_id",
    "pattern",
];

pub fn state_name(state: i32) -> String {
    let name = v1::TaskState::try_from(state).unwrap_or_default();
    let name = name.as_str_name().trim_start_matches("TASK_STATE_");
    name.to_lowercase()
}

pub fn print_created(created: &v1::CreateResponse) {
    match created.existed {
        true => println!("{} already exists", created.id),
        false => println!("{} created", created.id),
    }
}

pub fn print_claimed(claimed: &v1::ClaimResponse) {
    if claimed.tasks.is_empty() {
        eprintln!("nothing to claim");
    }
    for claimed in &claimed.tasks {
        let task = claimed.task.clone().unwrap_or_default();
        println!(
            "{}  --token {}  leased for {} ms",
            quoted(&task.id),
            claimed.lease_token,
            claimed.lease_ms
        );
        print_bytes(&task.payload);
    }
}

pub fn print_settled(settled: &v1::SettleResponse) {
    println!("{}", state_name(settled.state));
}

/// Prints the fields that are set. The full view adds the payload and the result.
pub fn print_task(task: &v1::Task, is_full: bool) {
    let (left, failed) = (task.children, task.children_failed);
    let children = (left + failed > 0).then(|| format!("{left} unfinished, {failed} failed"));
    let (used, max, expired) = (task.attempts, task.max_attempts, task.lease_expirations);
    let attempts = format!("{used} of {max}, {expired} lease expirations");
    let first = [
        ("id", task.id.clone()),
        ("queue", format!("{}/{}", task.namespace, task.queue)),
        ("state", state_name(task.state)),
        ("waiting", wait_reason(task).unwrap_or_default()),
        ("children", children.unwrap_or_default()),
        ("attempts", attempts),
    ];
    let mut lines = first.map(|(name, text)| (name.to_owned(), text)).to_vec();
    let others = fields(task).into_iter();
    lines.extend(others.filter(|(name, _)| !SUMMARIZED.contains(&name.as_str())));
    if task.state() == v1::TaskState::Completed && task.started_ms > 0 {
        lines.push((
            "run_time".into(),
            run_time(task.started_ms, task.finished_ms),
        ));
    }
    lines.extend(errors(task).map(|error| ("error".to_owned(), error)));
    lines.retain(is_set);
    print_lines(&lines);
    if !is_full {
        return;
    }
    if task.payload.is_empty() && task.payload_bytes > 0 {
        eprintln!("the payload of {} is no longer retained", task.id);
    }
    for (name, bytes) in [("payload", &task.payload), ("result", &task.result)] {
        if !bytes.is_empty() {
            println!("{name}:");
            print_bytes(bytes);
        }
    }
}

/// Prints a page as a table, or task by task in the full view. `what` names the tasks if there are none.
pub fn print_all(page: &v1::ListResponse, columns: &Columns<v1::Task>, is_full: bool, what: &str) {
    match &page.tasks[..] {
        [] => eprintln!("no {what}"),
        tasks if is_full => {
            for task in tasks {
                print_task(task, true);
                println!("");
            }
        }
        tasks => columns.print(tasks, &COLUMNS),
    }
    if !page.next_page_token.is_empty() {
        eprintln!("next page: --page-token {}", page.next_page_token);
    }
}

pub fn print_failures(
    failures: &v1::ListFailuresResponse,
    columns: &Columns<v1::FailureGroup>,
    what: &str,
) {
    match &failures.groups[..] {
        [] => eprintln!("no {what}"),
        groups => columns.print(groups, &FAILURE_COLUMNS),
    }
    if failures.other_tasks > 0 {
        eprintln!(
            "{} tasks have other errors; narrow the filter to see them",
            failures.other_tasks
        );
    }
}

/// Returns the error history. If the store has dropped it, returns only the last error, without a time.
fn errors(task: &v1::Task) -> impl Iterator<Item = String> {
    let last = task.errors.is_empty().then(|| task.error.clone());
    let errors = task.errors.iter();
    let errors = errors.map(|error| match error.started_ms {
        0 => format!("{} {}", time(error.failed_ms), error.message),
        started_ms => {
            let (failed, ran) = (time(error.failed_ms), run_time(started_ms, error.failed_ms));
            let worker = Some(&error.worker).filter(|it| !it.is_empty());
            let worker = worker.map_or_else(String::new, |it| format!(" on {it}"));
            format!("{failed} (after {ran}{worker}) {}", error.message)
        }
    });
    last.into_iter().chain(errors)
}

fn run_time(started_ms: u64, ended_ms: u64) -> String {
    let ms = ended_ms.saturating_sub(started_ms);
    format!("{:#}", jiff::SignedDuration::from_millis(ms as i64))
}

/// Quotes an id for the shell, so that the line can be pasted into the next command.
pub fn quoted(id: &str) -> Cow<'_, str> {
    let is_plain =
        |b: u8| !b.is_ascii() || b.is_ascii_alphanumeric() || b"._~-:@/+,=%".contains(&b);
    match id.bytes().all(is_plain) && !id.starts_with('~') {
        true => id.into(),
        false => format!("'{}'", id.replace('\'', r"'\''")).into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_quoted_for_the_shell() {
        for id in ["order-7", "user:42@example.com/7", "größe"] {
            assert_eq!(quoted(id), id);
        }
        assert_eq!(quoted("a b"), "'a b'");
        assert_eq!(quoted("~root"), "'~root'");
        assert_eq!(quoted("$(it's)"), r"'$(it'\''s)'");
    }
}
