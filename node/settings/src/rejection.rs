//! Rewords the store's rejection of a field for a person: `wait_ms must be 0 to 60000, got 100000` becomes `--wait must
//! be at most 1m`.
//!
//! It works on the text, which starts with the field's path, so that it also covers older stores.

use jiff::Timestamp;

use crate::setting::all_settings;
use crate::{duration, names, protocol, size};

/// What the user calls a field.
pub struct Term {
    pub name: String,
    /// Whether its value is a plain number, as in the API.
    pub has_api_unit: bool,
}

/// `term` looks up a field by its API name. The text stays as it is if the field that it is about has no term.
pub fn reword(text: &str, term: impl Fn(&str) -> Option<Term>) -> String {
    let (path, constraint) = text.split_once(' ').unwrap_or((text, ""));
    // Several fields may share a limit.
    let (path, comma) = path.split_at(path.trim_end_matches(',').len());
    let last = path.rsplit('.').next().unwrap_or(path);
    let field = last.split('[').next().unwrap_or(last);
    let Some(subject) = term(field) else {
        return text.to_owned();
    };
    // What follows it may be the user's own text.
    let (constraint, got) =
        constraint.split_at(constraint.find(", got ").unwrap_or(constraint.len()));
    let constraint = constraint.replace("must be 0 to ", "must be at most ");
    // A value with a unit would be in another notation than the user's, and a client shortens a wait.
    let (constraint, got) = match Unit::of(field) {
        Some(_) if subject.has_api_unit => (constraint, ""),
        Some(unit) => (unit.convert(&constraint), ""),
        None => (constraint, got),
    };
    let mut words = vec![subject.name + comma];
    let mut follows_link = !comma.is_empty();
    for word in constraint.split(' ') {
        let other = (follows_link || word.contains('_'))
            .then(|| term(word))
            .flatten();
        words.push(other.map_or_else(|| word.to_owned(), |it| it.name));
        follows_link = ["with", "and", "or"].contains(&word);
    }
    words.join(" ") + got
}

/// Rewords a rejection of a queue's or a schedule's setting. A key is spelled as in `file`, the user's YAML.
pub fn in_file_terms(text: &str, file: &str) -> String {
    let is_written = |key: &String| {
        let mut words = file.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
        words.any(|word| word == key)
    };
    reword(text, |field| {
        let name = all_settings().find(|it| it.field.name == field)?.name();
        let keys = [name.clone(), names::alias(field)].into_iter();
        let mut keys = keys.flat_map(|key| [key.clone(), names::camel_case(&key)]);
        Some(Term {
            name: keys.find(is_written).unwrap_or(name),
            has_api_unit: false,
        })
    })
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
        names::name(field).ends_with("_bytes").then_some(Unit::Size)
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
