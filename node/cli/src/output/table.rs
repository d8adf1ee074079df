//! Prints API messages as name-value lines or as tables.

use jiff::SignedDuration;
use prost::{Message, Name};
use serde_json::Value;

use super::{escaped, time};
use server::json::values;
use server::protocol::{self, Kind};
use settings::{Values, names};

/// About 17 years. A larger millisecond value is a timestamp, not a duration.
const DURATION_MS_MAX: u64 = 1 << 39;
/// Minimum width of the name column.
const NAME_WIDTH: usize = 13;

/// The CLI name of a field and its formatted value.
pub type Line = (String, String);

/// Flattens a message in protocol order. Omits bytes and lists of messages.
pub fn fields<M: Message + Name>(message: &M) -> Vec<Line> {
    let mut lines = Vec::new();
    add(protocol::message(M::NAME), &values(message), &mut lines);
    lines
}

fn add(of: &'static protocol::Message, values: &Values, lines: &mut Vec<Line>) {
    for field in of.fields {
        match (&field.kind, values.get(field.name)) {
            (Kind::Message(inner), Some(Value::Object(values))) => {
                add(protocol::at(*inner), values, lines);
            }
            (Kind::Message(_) | Kind::Bytes { .. }, _) | (_, None) => {}
            (Kind::Name(_), Some(Value::String(name))) => {
                lines.push((field.name.to_owned(), name.to_lowercase()));
            }
            (_, Some(value)) => lines.push(line(field.name, value)),
        }
    }
}

pub fn line(name: &str, value: &Value) -> Line {
    let text = match value {
        Value::Array(items) => {
            let items = items.iter().map(|item| line(name, item).1);
            items.collect::<Vec<_>>().join(" ")
        }
        Value::String(text) => text.clone(),
        Value::Number(ms) if names::is_milliseconds(name) => match ms.as_u64().unwrap_or(0) {
            0 => "0".to_owned(),
            ms if ms > DURATION_MS_MAX => time(ms),
            ms => format!("{:#}", SignedDuration::from_millis(ms as i64)),
        },
        Value::Null => String::new(),
        _ => value.to_string(),
    };
    (names::name(name), text)
}

/// Whether a field differs from its default.
pub fn is_set((_, text): &Line) -> bool {
    !["", "0", "false"].contains(&text.as_str())
}

pub fn print_lines(lines: &[Line]) {
    let names = lines.iter().map(|(name, _)| name.len());
    let width = names.max().unwrap_or(0).max(NAME_WIDTH);
    let next = format!("\n{:width$} ", "");
    for (name, text) in lines {
        println!("{name:<width$} {}", text.replace('\n', &next));
    }
}

/// Prints a table with a header. Omits empty columns.
pub fn print_table(rows: impl IntoIterator<Item = Vec<Line>>, columns: &[&str]) {
    let lines = table(rows, columns);
    lines.iter().for_each(|line| println!("{line}"));
}

/// Returns an empty string if the row lacks the column.
pub fn cell<'a>(row: &'a [Line], column: &str) -> &'a str {
    let found = row.iter().find(|(name, _)| name == column);
    found.map_or("", |(_, text)| text)
}

fn table(rows: impl IntoIterator<Item = Vec<Line>>, columns: &[&str]) -> Vec<String> {
    let rows: Vec<Vec<Line>> = rows.into_iter().collect();
    let mut lines = vec![String::new(); rows.len() + 1];
    for column in columns {
        let cells = rows.iter().map(|row| cell(row, column));
        if cells.clone().all(str::is_empty) {
            continue;
        }
        let cells = cells.map(|text| if text.is_empty() { "-" } else { text });
        let cells: Vec<String> = std::iter::once(*column).chain(cells).map(escaped).collect();
        let widths = cells.iter().map(|cell| cell.chars().count());
        let width = widths.max().unwrap_or(0);
        for (line, cell) in lines.iter_mut().zip(&cells) {
            *line += &format!("{cell:<width$}  ");
        }
    }
    let trimmed = lines.iter().map(|line| line.trim_end().to_owned());
    trimmed.collect()
}

#[cfg(test)]
mod tests {
    use taskstore_api::v1;

    use super::*;

    #[test]
    fn times_and_enums_are_human_readable() {
        let task = v1::Task {
            state: v1::TaskState::Running.into(),
            labels: vec!["a=1".into(), "b".into()],
            timeout_ms: 90_000,
            expires_ms: 1_782_865_800_000,
            ..Default::default()
        };
        let shown: Vec<Line> = fields(&task).into_iter().filter(is_set).collect();
        let expected = [
            ("state", "running"),
            ("labels", "a=1 b"),
            ("timeout", "1m 30s"),
            ("expires", "2026-07-01T00:30:00Z"),
        ];
        assert_eq!(
            shown,
            expected.map(|(name, text)| (name.into(), text.into()))
        );
    }

    #[test]
    fn a_table_includes_nested_fields_and_omits_empty_columns() {
        let queue = |name: &str, available, paused| v1::ListedQueue {
            queue: name.into(),
            stats: Some(v1::QueueStatsResponse {
                available,
                ..Default::default()
            }),
            paused,
            ..Default::default()
        };
        let queues = [queue("mail", 12, true), queue("orders", 0, false)];
        let columns = ["queue", "available", "namespace", "paused"];
        let expected = [
            "queue   available  paused",
            "mail    12         true",
            "orders  0          false",
        ];
        assert_eq!(table(queues.iter().map(fields), &columns), expected);
    }
}
