//! The name and schema of an outbox table.

use settings::protocol::{self, Field, Kind};
use std::fmt;
use std::str::FromStr;

/// PostgreSQL truncates longer identifiers.
const IDENTIFIER_BYTES_MAX: usize = 63;
const QUEUE_INDEX: &str = "queues_idx";

/// A table name, optionally with its schema. It is displayed quoted, for use in SQL.
#[derive(Debug, Clone)]
pub struct Table {
    schema: Option<String>,
    name: String,
}

#[derive(Debug, thiserror::Error)]
#[error(
    "must be TABLE or SCHEMA.TABLE, each 1 to {IDENTIFIER_BYTES_MAX} characters of a-z, 0-9 and '_'"
)]
pub struct InvalidTable;

impl FromStr for Table {
    type Err = InvalidTable;

    fn from_str(text: &str) -> Result<Table, InvalidTable> {
        let is_identifier = |part: &str| {
            let is_allowed = |byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_');
            (1..=IDENTIFIER_BYTES_MAX).contains(&part.len()) && part.bytes().all(is_allowed)
        };
        let is_valid = text.splitn(2, '.').all(is_identifier);
        let (schema, name) = match text.split_once('.') {
            Some((schema, name)) => (Some(schema.into()), name.into()),
            None => (None, text.into()),
        };
        is_valid
            .then_some(Table { schema, name })
            .ok_or(InvalidTable)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.qualified(&self.name))
    }
}

/// The fields that tie a task to others, which may be in another batch.
const UNSUPPORTED_FIELDS: [&str; 3] = ["parent", "waits_with", "held"];

/// Lists some fields of a task in SQL, in both spellings. A row has no `delay_ms`, which would count from its sending.
fn task_fields(is_wanted: fn(&Field) -> bool) -> String {
    let fields = protocol::message("NewTask").fields.iter();
    let fields = fields.filter(|it| it.name != "delay_ms" && is_wanted(it));
    let mut names = Vec::from_iter(fields.flat_map(|it| [it.name, it.camel_name]));
    names.dedup();
    format!("'{}'", names.join("', '"))
}

impl Table {
    pub fn with_default_schema(self, schema: Option<String>) -> Table {
        let schema = self.schema.or(schema);
        Table { schema, ..self }
    }

    /// Returns the SQL that creates or upgrades the table.
    pub fn migration(&self) -> String {
        let sql = include_str!("schema.sql")
            .replace("{table}", &self.to_string())
            .replace("{function}", &self.qualified(&self.derived("check")))
            .replace(
                "{unsupported_fields}",
                &task_fields(|it| UNSUPPORTED_FIELDS.contains(&it.name)),
            )
            .replace(
                "{text_fields}",
                &task_fields(|it| matches!(it.kind, Kind::Text) && !it.is_list),
            )
            .replace(
                "{number_fields}",
                &task_fields(|it| matches!(it.kind, Kind::Number { .. })),
            )
            .replace(
                "{flag_fields}",
                &task_fields(|it| matches!(it.kind, Kind::Flag)),
            );
        let indexes = ["seq_idx", QUEUE_INDEX, "sent_at_idx", "created_at_idx"];
        indexes.iter().fold(sql, |sql, index| {
            sql.replace(&format!("{{{index}}}"), &self.derived(index))
        })
    }

    pub(super) fn queue_index(&self) -> String {
        self.qualified(&self.derived(QUEUE_INDEX))
    }

    /// Follows PostgreSQL's default names, which the indexes of older tables have.
    fn derived(&self, suffix: &str) -> String {
        let length = IDENTIFIER_BYTES_MAX - 1 - suffix.len();
        format!("{:.length$}_{suffix}", self.name)
    }

    fn qualified(&self, name: &str) -> String {
        match &self.schema {
            Some(schema) => format!("{}.{}", quoted(schema), quoted(name)),
            None => quoted(name),
        }
    }
}

fn quoted(identifier: &str) -> String {
    format!("\"{}\"", identifier.replace('"', "\"\""))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_quoted_or_rejected() {
        let quoted = |text: &str| text.parse::<Table>().ok().map(|table| table.to_string());
        assert_eq!(quoted("order").unwrap(), r#""order""#);
        assert_eq!(quoted("shop.out_1").unwrap(), r#""shop"."out_1""#);
        for invalid in ["", "a.", "a.b.c", "a\"b", "a;b", "Outbox", &"a".repeat(64)] {
            assert_eq!(quoted(invalid), None, "{invalid}");
        }
    }
}
