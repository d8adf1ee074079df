//! Parses rows, and merges them into the tasks of one store transaction.

use std::collections::{BTreeMap, HashMap};

use prost::Message;
use server::error::Problem;
use server::{json, protocol};
use taskstore_api::v1;

use crate::stored_names;

pub const ROWS_MAX: usize = 500;
/// A batch ends with the row that reaches this size. Together with the largest row, it fits a transaction's 3 MiB.
pub const BYTES_MAX: i32 = 1 << 20;
/// Size of the `task` column. The largest payload fits, also in Base64.
pub const ROW_BYTES_MAX: i32 = 2 << 20;

/// A row that is neither sent nor failed.
#[derive(Debug, Clone)]
pub struct Row {
    pub id: String,
    pub queue: String,
    /// `None` if it exceeds [`ROW_BYTES_MAX`].
    pub task: Option<String>,
}

/// Whether the rows reach a limit of a batch, so that more may be pending.
pub fn is_full(rows: &[Row], limit: usize) -> bool {
    let bytes: Option<usize> = rows.iter().map(|row| Some(row.task.as_ref()?.len())).sum();
    rows.len() >= limit || bytes.is_none_or(|bytes| bytes >= BYTES_MAX as usize)
}

/// A row that can never become a task, with the text for its `error` column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidRow {
    pub id: String,
    pub error: String,
}

/// The rows of one transaction, and their tasks.
#[derive(Debug, Default)]
pub struct Batch {
    pub rows: Vec<String>,
    pub tasks: Vec<v1::CreateTask>,
    /// Whether all rows are identical, so that a rejection applies to each.
    pub is_uniform: bool,
    /// The queue of the row that ended the batch early.
    pub ended_by: Option<String>,
    pub invalid: Vec<InvalidRow>,
}

impl Batch {
    /// A transaction must not repeat a task id or unique key. So such rows are merged into the task that consecutive
    /// creates would leave. The batch ends early where that depends on the store's state.
    pub fn new(rows: Vec<Row>, now_ms: u64) -> Batch {
        let (mut batch, mut tasks) = (Batch::default(), Tasks::default());
        for row in rows {
            match parse(&row) {
                Ok(task) => {
                    if !tasks.add(&row.queue, task, now_ms) {
                        batch.ended_by = Some(row.queue);
                        break;
                    }
                    batch.rows.push(row.id);
                }
                Err(problem) => {
                    let error = format!("{}: {}", problem.reason.as_str(), problem.detail);
                    batch.invalid.push(InvalidRow { id: row.id, error });
                }
            }
        }
        batch.is_uniform = tasks.by_id.len() == 1;
        let create = |(queue, task)| v1::CreateTask {
            queue,
            task: Some(task),
        };
        batch.tasks = tasks.kept.into_values().map(create).collect();
        batch
    }
}

/// Tasks with their queues.
#[derive(Default)]
struct Tasks {
    /// Includes those that were merged into another.
    by_id: HashMap<String, (String, v1::NewTask)>,
    /// Those to create, by position.
    kept: BTreeMap<usize, (String, v1::NewTask)>,
    /// The position for each queue and unique key.
    holders: HashMap<(String, String), usize>,
}

impl Tasks {
    /// Returns false if the task needs another transaction.
    fn add(&mut self, queue: &str, task: v1::NewTask, now_ms: u64) -> bool {
        if let Some((earlier_queue, earlier)) = self.by_id.get(&task.id) {
            return earlier_queue == queue && *earlier == task;
        }
        let (position, key) = (
            self.by_id.len(),
            (queue.to_owned(), task.unique_key.clone()),
        );
        let held = self
            .holders
            .get(&key)
            .copied()
            .filter(|_| !task.unique_key.is_empty());
        if let Some(held) = held {
            let (_, holder) = &self.kept[&held];
            // An expired task does not hold its key.
            let has_expired = (1..=now_ms).contains(&holder.expires_ms);
            if holder.unique_running != task.unique_running || has_expired && !task.replace {
                return false;
            }
        }
        if held.is_none() || task.replace {
            if let Some(replaced) = held {
                self.kept.remove(&replaced);
            }
            self.holders.insert(key, position);
            self.kept.insert(position, (queue.to_owned(), task.clone()));
        }
        self.by_id.insert(task.id.clone(), (queue.to_owned(), task));
        true
    }
}

/// Parses the `task` column as the HTTP API parses the body of a create. The store checks the values.
fn parse(row: &Row) -> Result<v1::NewTask, Problem> {
    let too_large = || Problem::too_large("task", format!("must be at most {ROW_BYTES_MAX} bytes"));
    let text = row.task.as_ref().ok_or_else(too_large)?;
    let read = |text: &str| json::read(protocol::message("NewTask"), None, &[], text.as_bytes());
    let encoded =
        read(text).or_else(|problem| read(&stored_names::renamed(text).ok_or(problem)?))?;
    let decoded = v1::NewTask::decode(encoded.as_slice());
    let mut task = decoded.map_err(|error| Problem::malformed("task", error))?;
    if !task.parent.is_empty() {
        // A batch could end among the children, and the parent would run early.
        return Err(Problem::field("parent", "is not supported in an outbox"));
    }
    if task.delay_ms > 0 {
        // It would start whenever the relay sends the row.
        return Err(Problem::field(
            "delay_ms",
            "is not supported in an outbox; use not_before_ms",
        ));
    }
    if task.id.is_empty() {
        task.id.clone_from(&row.id);
    }
    Ok(task)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(rows: &[(&str, &str)]) -> Batch {
        let rows = rows.iter().enumerate().map(|(index, (queue, task))| Row {
            id: index.to_string(),
            queue: queue.to_string(),
            task: Some(task.to_string()),
        });
        Batch::new(rows.collect(), 1_000)
    }

    #[test]
    fn repeats_are_merged_or_end_the_batch() {
        let (plain, named) = (("a", "{}"), ("a", r#"{"id": "x"}"#));
        let keyed = ("a", r#"{"unique_key": "k"}"#);
        let replacing = ("a", r#"{"unique_key": "k", "replace": true}"#);
        let running = ("a", r#"{"unique_key": "k", "unique_running": true}"#);
        let expired = ("a", r#"{"unique_key": "k", "expires_ms": 999}"#);
        let expiring = ("a", r#"{"unique_key": "k", "expires_ms": 1001}"#);
        for (rows, taken, ids) in [
            ([named, plain, named], 3, "x1"),
            ([named, ("b", named.1), plain], 1, "x"),
            ([keyed, ("b", keyed.1), keyed], 3, "01"),
            ([keyed, plain, replacing], 3, "12"),
            ([replacing, replacing, keyed], 3, "1"),
            ([running, running, keyed], 2, "0"),
            ([expired, keyed, plain], 1, "0"),
            ([expiring, keyed, plain], 3, "02"),
        ] {
            let batch = batch(&rows);
            let tasks = batch.tasks.into_iter().map(|it| it.task.unwrap().id);
            assert_eq!(tasks.collect::<String>(), ids, "{rows:?}");
            assert_eq!(batch.rows.len(), taken, "{rows:?}");
            assert_eq!(batch.ended_by.is_some(), taken < 3, "{rows:?}");
        }
    }

    #[test]
    fn a_row_of_api_version_1_keeps_its_settings_and_its_payload() {
        let payload = r#"{"attempts_max": 1.10, "a": "\ud83d"}"#;
        let task = |[attempts, timeout, expires]: [&str; 3]| {
            let row = format!(
                r#"{{"{attempts}": 7, "json": {payload}, "{timeout}": 5, "{expires}": 9}}"#
            );
            batch(&[("a", &row)]).tasks.pop()?.task
        };
        let expected = task(["max_attempts", "timeout_ms", "expires_ms"]).unwrap();
        assert_eq!(
            (
                expected.max_attempts,
                expected.timeout_ms,
                expected.expires_ms
            ),
            (7, 5, 9)
        );
        for names in [
            ["attempts_max", "run_ms_max", "start_by_ms"],
            ["attemptsMax", "runMsMax", "startByMs"],
        ] {
            assert_eq!(task(names).as_ref(), Some(&expected), "{names:?}");
        }
        assert_eq!(task(["attempts_max", "max_attempts", "expires_ms"]), None);
    }

    #[test]
    fn invalid_rows_do_not_end_a_batch() {
        let batch = batch(&[("a", r#"{"parent": "p"}"#), ("a", "[]"), ("a", "{}")]);
        assert_eq!(batch.rows, ["2"]);
        assert_eq!(batch.invalid.len(), 2);
        let error = "INVALID_FIELD: parent is not supported in an outbox";
        assert_eq!(batch.invalid[0].error, error);
    }
}
