//! Validates request fields. Each error names the field and its constraint.

use crate::model::{Key, Malformed, Name, TaskId};
use limits::NOT_BEFORE_AHEAD_MS_MAX;

#[rustfmt::skip]
#[allow(unused_variables)]
mod v1;

/// A time before March 1973 is a mistake: it is in seconds, or it is a duration.
const TIME_MS_MIN: u64 = 100_000_000_000;

/// Replaces the middle of a shortened text.
const ELLIPSIS: &str = "\n[…]\n";

/// The constraint on a field that must be omitted rather than empty.
pub const NOT_EMPTY: &str = "must not be empty, 0 or null; omit it instead";

/// The top-level fields of a request.
pub const REQUEST: Fields = Fields::Request;

/// The path of a message within a request, for errors. An empty field name refers to the message itself.
#[derive(Debug, Clone, Copy)]
pub enum Fields {
    Request,
    Member(&'static str),
    Item(&'static str, usize),
}

/// A message whose fields have constraints in the `.proto` files.
pub trait Bounded {
    /// Checks the constraints, including those of nested messages.
    fn check(&self, at: Fields) -> Result<(), Invalid>;
}

/// A field that violates a constraint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invalid {
    pub field: String,
    /// The constraint, worded to follow the field's name.
    pub bound: String,
    pub is_too_large: bool,
}

pub fn each<T, U, E>(
    list: &'static str,
    items: impl IntoIterator<Item = T>,
    check: impl Fn(Fields, T) -> Result<U, E>,
) -> Result<Vec<U>, E> {
    let items = items.into_iter().enumerate();
    let checked = items.map(|(index, item)| check(Fields::Item(list, index), item));
    checked.collect()
}

impl Fields {
    /// The item's index in its list, or 0 if the message is not in a list.
    pub fn index(self) -> usize {
        match self {
            Fields::Item(_, index) => index,
            Fields::Request | Fields::Member(_) => 0,
        }
    }

    pub fn invalid(self, name: &str, constraint: impl Into<String>) -> Invalid {
        let field = match self {
            Fields::Request => name.to_owned(),
            Fields::Member(member) => format!("{member}.{name}"),
            Fields::Item(list, index) if name.is_empty() => format!("{list}[{index}]"),
            Fields::Item(list, index) => format!("{list}[{index}].{name}"),
        };
        Invalid {
            field,
            bound: constraint.into(),
            is_too_large: false,
        }
    }

    fn too_large(self, name: &str, constraint: String) -> Invalid {
        Invalid {
            is_too_large: true,
            ..self.invalid(name, constraint)
        }
    }

    fn parsed<T>(self, name: &str, parsed: Result<T, Malformed>) -> Result<T, Invalid> {
        parsed.map_err(|malformed| self.invalid(name, malformed.0))
    }

    pub fn name(self, name: &str, text: &str) -> Result<Name, Invalid> {
        match text {
            "" => Err(self.invalid(name, "is required")),
            _ => self.parsed(name, Name::parse(text)),
        }
    }

    pub fn task_id(self, name: &str, text: &str) -> Result<TaskId, Invalid> {
        self.parsed(name, TaskId::parse(text))
    }

    pub fn key(self, name: &str, text: &str) -> Result<Key, Invalid> {
        self.parsed(name, Key::parse(text))
    }

    /// Checks the id of a new task. Existing tasks may have the two ids that are rejected here.
    pub fn new_task_id(self, text: &str) -> Result<TaskId, Invalid> {
        match text {
            "." | ".." => {
                let constraint = "must not be '.' or '..', which clients remove from URL paths";
                Err(self.invalid("id", constraint))
            }
            _ => self.task_id("id", text),
        }
    }

    fn not_empty<T: Default + PartialEq>(
        self,
        name: &str,
        value: Option<&T>,
    ) -> Result<(), Invalid> {
        match value == Some(&T::default()) {
            true => Err(self.invalid(name, NOT_EMPTY)),
            false => Ok(()),
        }
    }

    /// Checks a single-line string, which may be empty.
    fn text(self, name: &str, text: &str, bytes_max: usize) -> Result<(), Invalid> {
        // Most texts are ASCII, and a loop without an early exit is vectorized.
        let is_printable = |all: bool, byte: u8| all & (b' '..=b'~').contains(&byte);
        if text.len() <= bytes_max
            && (text.bytes().fold(true, is_printable) || !text.contains(char::is_control))
        {
            return Ok(());
        }
        let constraint = format!("must be at most {bytes_max} bytes, without control characters");
        Err(self.invalid(name, constraint))
    }

    pub fn fits(self, name: &str, bytes: usize, bytes_max: usize) -> Result<(), Invalid> {
        if bytes <= bytes_max {
            return Ok(());
        }
        let constraint = format!("must be at most {bytes_max} bytes, got {bytes}");
        Err(self.too_large(name, constraint))
    }

    /// Checks the number of items in a list that may be empty.
    fn at_most_items(self, name: &str, items: usize, items_max: usize) -> Result<(), Invalid> {
        if items <= items_max {
            return Ok(());
        }
        let constraint = format!("must have at most {items_max} items, got {items}");
        Err(self.too_large(name, constraint))
    }

    pub fn items(self, name: &str, items: usize, items_max: usize) -> Result<(), Invalid> {
        match items {
            0 => Err(self.invalid(name, "must not be empty")),
            _ => self.at_most_items(name, items, items_max),
        }
    }

    fn at_most(self, name: &str, number: impl Into<u64>, max: u64) -> Result<(), Invalid> {
        let number = number.into();
        match number <= max {
            true => Ok(()),
            false => Err(self.invalid(name, format!("must be 0 to {max}, got {number}"))),
        }
    }

    /// Checks a Unix time in milliseconds. 0 and times in the past mean now.
    pub fn time_ms(self, name: &str, value: u64, now_ms: u64) -> Result<(), Invalid> {
        if value == 0 || value >= TIME_MS_MIN {
            let latest_ms = now_ms.saturating_add(NOT_BEFORE_AHEAD_MS_MAX);
            return self.at_most(name, value, latest_ms);
        }
        let hint = match value.checked_mul(1_000).filter(|ms| *ms >= TIME_MS_MIN) {
            Some(ms) => format!("in seconds; use {ms}"),
            None => format!("too small; the current time is {now_ms}"),
        };
        let constraint = format!("must be Unix time in milliseconds, but {value} is {hint}");
        Err(self.invalid(name, constraint))
    }

    /// Checks a time in a filter, where one in another unit would select every task. 0 is unset, and 1 or a very large
    /// number is the usual way to say "any time".
    pub fn filter_time_ms(self, name: &str, value: u64) -> Result<(), Invalid> {
        let unit = match value {
            2..TIME_MS_MIN => "seconds, or is a duration",
            1_000_000_000_000_000..4_000_000_000_000_000 => "microseconds",
            1_000_000_000_000_000_000..4_000_000_000_000_000_000 => "nanoseconds",
            _ => return Ok(()),
        };
        let constraint = format!("must be Unix time in milliseconds, but {value} is in {unit}");
        Err(self.invalid(name, constraint))
    }

    /// Checks a number for which 0 selects the default.
    fn within(self, name: &str, value: u64, min: u64, max: u64) -> Result<(), Invalid> {
        if value == 0 || (min..=max).contains(&value) {
            return Ok(());
        }
        let constraint = format!("must be {min} to {max}, or 0 for the default, got {value}");
        Err(self.invalid(name, constraint))
    }
}

/// Cuts out the middle of a long text: some languages put the cause first in a stack trace, and others last.
pub fn shortened(text: String, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text;
    }
    let available = bytes_max - ELLIPSIS.len();
    let start = text.floor_char_boundary(available / 4 * 3);
    let end = text.ceil_char_boundary(text.len() - (available - start));
    format!("{}{ELLIPSIS}{}", &text[..start], &text[end..])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(invalid: Invalid) -> String {
        format!("{} {}", invalid.field, invalid.bound)
    }

    #[test]
    fn errors_name_the_field_path() {
        let field = |fields: Fields, name| fields.invalid(name, "").field;
        assert_eq!(field(REQUEST, "queue"), "queue");
        let fields = each("tasks", [(), ()], |at, ()| Ok::<_, Invalid>(at)).unwrap();
        assert_eq!(field(fields[1], "id"), "tasks[1].id");
        assert_eq!(field(fields[0], ""), "tasks[0]");
        assert_eq!(field(Fields::Member("filter"), "kind"), "filter.kind");
    }

    #[test]
    fn a_time_in_seconds_is_rejected_with_a_hint() {
        let now_ms = 1_700_000_000_123;
        let check = |value| REQUEST.time_ms("t", value, now_ms);
        for good in [0, TIME_MS_MIN, now_ms, now_ms + NOT_BEFORE_AHEAD_MS_MAX] {
            assert_eq!(check(good), Ok(()));
        }
        for (bad, words) in [
            (1_700_003_600, "1700003600 is in seconds; use 1700003600000"),
            (
                60_000,
                "60000 is too small; the current time is 1700000000123",
            ),
            (now_ms * 1_000, "must be 0 to 2015360000123"),
        ] {
            let detail = message(check(bad).unwrap_err());
            assert!(detail.contains(words), "{detail}");
        }
    }

    #[test]
    fn a_long_text_keeps_its_start_and_its_end() {
        assert_eq!(shortened("12345678".into(), 8), "12345678");
        let long = format!("Error: no{}in main()", "é".repeat(5_000));
        for bytes_max in 40..60 {
            let short = shortened(long.clone(), bytes_max);
            assert!(
                short.len() <= bytes_max && short.len() > bytes_max - 4,
                "{short}"
            );
            assert!(
                short.starts_with("Error: no") && short.ends_with("main()"),
                "{short}"
            );
        }
    }

    #[test]
    fn limits_are_inclusive() {
        assert!(REQUEST.text("f", &"é".repeat(2), 4).is_ok());
        assert!(
            REQUEST.text("f", &"é".repeat(3), 4).is_err(),
            "bytes count, not characters"
        );
        assert!(REQUEST.text("f", "a\nb", 4).is_err());
        assert!(REQUEST.fits("f", 4, 4).is_ok());
        assert!(REQUEST.fits("f", 5, 4).unwrap_err().is_too_large);
        assert!(!REQUEST.items("f", 0, 4).unwrap_err().is_too_large);
        assert!(REQUEST.items("f", 5, 4).unwrap_err().is_too_large);
        let is_within = [0, 1, 2, 4, 5].map(|value| REQUEST.within("f", value, 2, 4).is_ok());
        assert_eq!(is_within, [true, false, true, true, false]);
        let detail = message(REQUEST.at_most("f", 5u32, 4).unwrap_err());
        assert_eq!(detail, "f must be 0 to 4, got 5");
    }
}
