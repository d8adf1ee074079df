//! Rewords the store's rejection of a field for a person: `wait_ms must be 0 to 60000, got 100000` becomes `--wait must
//! be at most 1m`.
//!
//! It works on the text, which starts with the field's path.

use jiff::Timestamp;

use crate::setting::{Setting, all_settings};
use crate::{duration, names, protocol, size};

/// `term` returns what the user calls a field. The text stays as it is if the field that it is about has no term.
pub fn reword(text: &str, term: impl Fn(&str) -> Option<String>) -> String {
    let (path, constraint) = text.split_once(' ').unwrap_or((text, ""));
    // Several fields may share a limit.
    let comma = &path[path.trim_end_matches(',').len()..];
    let field = subject(text);
    let Some(name) = term(field) else {
        return text.to_owned();
    };
    // What follows it may be the user's own text.
    let (constraint, got) =
        constraint.split_at(constraint.find(", got ").unwrap_or(constraint.len()));
    let constraint = constraint.replace("must be 0 to ", "must be at most ");
    // A value with a unit would be in another notation than the user's, and a client shortens a wait.
    let (constraint, got) = match Unit::of(field) {
        Some(unit) => (unit.convert(&constraint), ""),
        None => (constraint, got),
    };
    let mut words = vec![name + comma];
    let mut follows_link = !comma.is_empty();
    for word in constraint.split(' ') {
        let other = (follows_link || word.contains('_'))
            .then(|| term(word))
            .flatten();
        words.push(other.unwrap_or_else(|| word.to_owned()));
        follows_link = ["with", "and", "or"].contains(&word);
    }
    words.join(" ") + got
}

/// Returns the field that a rejection is about, without its path.
pub(crate) fn subject(text: &str) -> &str {
    let path = text.split([' ', ',']).next().unwrap_or(text);
    let last = path.rsplit('.').next().unwrap_or(path);
    last.split('[').next().unwrap_or(last)
}

/// Returns the name of a queue's or a schedule's setting, by its API name.
pub fn setting_name(field: &str) -> Option<String> {
    all_settings()
        .find(|it| it.field.name == field)
        .map(Setting::name)
}

#[derive(Clone, Copy)]
enum Unit {
    Duration,
    Time,
    Size,
}

impl Unit {
    fn of(field: &str) -> Option<Unit> {
        let is_time = |it: &protocol::Field| it.name == field && it.about.starts_with("Unix time");
        if names::is_milliseconds(field) {
            return Some(match protocol::fields().any(is_time) {
                true => Unit::Time,
                false => Unit::Duration,
            });
        }
        field.ends_with("_bytes").then_some(Unit::Size)
    }

    fn convert(self, constraint: &str) -> String {
        // Only an API client can mistake the unit. A person has given an early date.
        if constraint.starts_with("must be Unix time") {
            return "must be later than March 1973".to_owned();
        }
        let constraint = constraint
            .replace(", or 0 for the default", "")
            .replace(" ms)", ")");
        let parts = constraint
            .split_inclusive([' ', ',', '(', ')'])
            .map(|part| {
                let word = part.trim_end_matches([' ', ',', '(', ')']);
                match word.parse() {
                    Ok(number) => self.format(number) + &part[word.len()..],
                    Err(_) => part.to_owned(),
                }
            });
        parts.collect()
    }

    fn format(self, number: u64) -> String {
        match self {
            Unit::Duration => duration::format(number),
            Unit::Size => size::format(number),
            Unit::Time => Timestamp::from_second((number / 1_000) as i64)
                .unwrap_or(Timestamp::MAX)
                .to_string(),
        }
    }
}
