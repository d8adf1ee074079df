//! Parses rows, and decides how many of them fit one store transaction.

use std::collections::HashSet;

use prost::Message;
use server::error::Problem;
use server::{json, protocol};
use taskstore_api::v1;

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

/// A row that can never become a task, with the text for its `error` column.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InvalidRow {
    pub id: String,
    pub error: String,
}

/// The rows of one transaction. `rows[i]` is the id of the row behind `tasks[i]`.
#[derive(Debug, Default)]
pub struct Batch {
    pub rows: Vec<String>,
    pub tasks: Vec<v1::CreateTask>,
    pub invalid: Vec<InvalidRow>,
}

impl Batch {
    /// Ends before a row that repeats a task id or unique key, which one transaction must not do.
    pub fn new(rows: Vec<Row>) -> Batch {
        let mut batch = Batch::default();
        let (mut ids, mut unique_keys) = (HashSet::new(), HashSet::new());
        for row in rows {
            let task = match parse(&row) {
                Ok(task) => task,
                Err(problem) => {
                    let error = format!("{}: {}", problem.reason.as_str(), problem.detail);
                    batch.invalid.push(InvalidRow { id: row.id, error });
                    continue;
                }
            };
            let repeats_key = !task.unique_key.is_empty()
                && !unique_keys.insert((row.queue.clone(), task.unique_key.clone()));
            if repeats_key || !ids.insert(task.id.clone()) {
                break;
            }
            batch.rows.push(row.id);
            batch.tasks.push(v1::CreateTask {
                queue: row.queue,
                task: Some(task),
            });
        }
        batch
    }
}

/// Parses the `task` column as the HTTP API parses the body of a create. The store checks the values.
fn parse(row: &Row) -> Result<v1::NewTask, Problem> {
    let too_large = || Problem::too_large("task", format!("must be at most {ROW_BYTES_MAX} bytes"));
    let text = row.task.as_ref().ok_or_else(too_large)?;
    let encoded = json::read(protocol::message("NewTask"), None, &[], text.as_bytes())?;
    let decoded = v1::NewTask::decode(encoded.as_slice());
    let mut task = decoded.map_err(|error| Problem::malformed("task", error))?;
    if !task.parent.is_empty() {
        // A batch could end among the children, and the parent would run early.
        return Err(Problem::field("parent", "is not supported in an outbox"));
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
        Batch::new(rows.collect())
    }

    #[test]
    fn a_batch_ends_before_a_repeated_id() {
        let batch = batch(&[("a", "{}"), ("b", r#"{"id": "0"}"#), ("a", "{}")]);
        assert_eq!(batch.rows, ["0"]);
    }

    #[test]
    fn a_batch_ends_before_a_unique_key_repeats_in_one_queue() {
        let keyed = r#"{"unique_key": "k"}"#;
        let batch = batch(&[("a", keyed), ("b", keyed), ("a", keyed), ("a", "{}")]);
        assert_eq!(batch.rows, ["0", "1"]);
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
