//! The name and schema of an outbox table.

use std::fmt;
use std::str::FromStr;

/// PostgreSQL truncates longer identifiers.
const IDENTIFIER_BYTES_MAX: usize = 63;

/// A table name, optionally with its schema. It is displayed quoted, for use in SQL.
#[derive(Debug, Clone)]
pub struct Table(String);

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
        is_valid.then(|| Table(text.into())).ok_or(InvalidTable)
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.replace('.', "\".\""))
    }
}

impl Table {
    pub fn schema(&self) -> String {
        include_str!("schema.sql").replace("taskstore_outbox", &self.to_string())
    }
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
