//! Parses, formats and compares the values of API fields.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Name;
use serde_json::{Map, Value};
use taskstore_proto::v1;

use crate::duration::{self, InvalidDuration};
use crate::names;
use crate::protocol::{self, Field, Kind};
use crate::size::{self, InvalidSize};

/// The setting of queues and schedules that is not reset when it is omitted.
pub const PAUSED: &str = "paused";
/// The store accepts only five fields.
pub const CRON_MACROS: [(&str, &str); 7] = [
    ("@hourly", "0 * * * *"),
    ("@daily", "0 0 * * *"),
    ("@midnight", "0 0 * * *"),
    ("@weekly", "0 0 * * 0"),
    ("@monthly", "0 0 1 * *"),
    ("@yearly", "0 0 1 1 *"),
    ("@annually", "0 0 1 1 *"),
];
/// Fields of a schedule that come from the command line or a map key, or that the store sets.
const NO_SETTINGS: [&str; 3] = ["namespace", "name", "paused_by"];
/// Stands for 0 in queue settings, where a literal 0 could be misread as "allow none".
const DEFAULT: &str = "default";

/// Field values, keyed by their API names.
pub type Values = Map<String, Value>;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidValue {
    #[error(transparent)]
    Duration(#[from] InvalidDuration),
    #[error(transparent)]
    Size(#[from] InvalidSize),
    #[error("must be an integer from 0 to {max}")]
    Integer { max: u64 },
    #[error("must be true or false")]
    Boolean,
    #[error("must be greater than 0, or {DEFAULT}")]
    Zero,
    #[error("cannot be set here")]
    Unsupported,
}

/// A field that users set with a flag or in a file.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    pub field: &'static Field,
    /// Whether 0 is spelled `default`.
    pub has_default: bool,
}

pub fn settings(of: &'static protocol::Message) -> impl Iterator<Item = Setting> {
    of.fields.iter().map(move |field| Setting::of(of, field))
}

/// Returns the fields of `QueueSettings`, plus `paused`.
pub fn queue_settings() -> impl Iterator<Item = Setting> {
    let own = settings(protocol::message(v1::QueueSettings::NAME));
    let queue = settings(protocol::message(v1::Queue::NAME));
    own.chain(queue.filter(|setting| setting.field.name == PAUSED))
}

pub fn schedule_settings() -> impl Iterator<Item = Setting> {
    in_schedule(protocol::message(v1::SetScheduleRequest::NAME))
}

/// Returns the settings of queues, of schedules and of their tasks.
pub(crate) fn all_settings() -> impl Iterator<Item = Setting> {
    let nested = schedule_settings().filter_map(Setting::nested).flatten();
    queue_settings().chain(schedule_settings()).chain(nested)
}

fn in_schedule(of: &'static protocol::Message) -> impl Iterator<Item = Setting> {
    let omitted = [&NO_SETTINGS, protocol::NOT_IN_SCHEDULES];
    settings(of).filter(move |it| !omitted.iter().any(|names| names.contains(&it.field.name)))
}

/// Replaces the API and file names of queue and schedule settings in a text by their names in a resource.
pub fn in_resource_terms(text: &str) -> String {
    let all = Vec::from_iter(all_settings());
    let is_separator = |it: char| !it.is_ascii_alphanumeric() && it != '_';
    let renamed = text.split_inclusive(is_separator).map(|part| {
        let word = part.trim_end_matches(is_separator);
        match all
            .iter()
            .find(|it| it.field.name == word || it.name() == word)
        {
            Some(setting) => names::camel_case(&setting.name()) + &part[word.len()..],
            None => part.to_owned(),
        }
    });
    renamed.collect()
}

impl Setting {
    pub fn of(message: &protocol::Message, field: &'static Field) -> Setting {
        let has_default =
            [v1::QueueSettings::NAME, v1::GroupSettings::NAME].contains(&message.name);
        Setting { field, has_default }
    }

    pub fn name(self) -> String {
        names::name(self.field.name)
    }

    /// Returns its documented keys in a file, each with its API name. A bytes field has a second key for plain JSON.
    pub fn keys(self) -> impl Iterator<Item = (String, &'static str)> {
        let plain = match self.field.kind {
            Kind::Bytes { plain } => Some((plain.to_owned(), plain)),
            _ => None,
        };
        std::iter::once((self.name(), self.field.name)).chain(plain)
    }

    /// Returns the settings nested in this one, such as those of a schedule's task.
    pub fn nested(self) -> Option<Vec<Setting>> {
        match self.field.kind {
            Kind::Message(inner) => Some(in_schedule(protocol::at(inner)).collect()),
            _ => None,
        }
    }

    pub fn is_time(self) -> bool {
        names::is_milliseconds(self.field.name)
    }

    pub fn is_size(self) -> bool {
        self.name().ends_with("_bytes")
    }

    /// Returns the placeholder for the value in help text.
    pub fn value_name(self) -> &'static str {
        match self.field.kind {
            _ if self.is_time() => "DURATION",
            _ if self.is_size() => "SIZE",
            Kind::Flag => "true|false",
            _ => "NUMBER",
        }
    }

    /// Parses a value, or one item of a list.
    pub fn parse(self, text: &str) -> Result<Value, InvalidValue> {
        if self.has_default && text == DEFAULT {
            return Ok(match self.field.kind {
                Kind::Flag => false.into(),
                _ => 0.into(),
            });
        }
        let number = match self.field.kind {
            Kind::Text if self.field.name == "cron" => return Ok(expand_cron(text).into()),
            Kind::Text => return Ok(text.into()),
            Kind::Bytes { .. } => return Ok(STANDARD.encode(text).into()),
            // The spellings of YAML 1.2.
            Kind::Flag => match text {
                "true" | "True" | "TRUE" => return Ok(true.into()),
                "false" | "False" | "FALSE" => return Ok(false.into()),
                _ => return Err(InvalidValue::Boolean),
            },
            _ if self.is_time() => duration::parse(text).map(duration::ms)?,
            _ if self.is_size() => with_exponent(text).map_or_else(|| size::parse(text), Ok)?,
            Kind::Number { max } => {
                let number = text.parse().ok().or_else(|| with_exponent(text));
                number
                    .filter(|number| *number <= max)
                    .ok_or(InvalidValue::Integer { max })?
            }
            _ => return Err(InvalidValue::Unsupported),
        };
        match number {
            0 if self.has_default => Err(InvalidValue::Zero),
            number => Ok(number.into()),
        }
    }

    /// Formats a value so that `parse` accepts it.
    pub fn format(self, value: &Value) -> String {
        match value.as_u64() {
            Some(0) if self.has_default => DEFAULT.to_owned(),
            Some(ms) if self.is_time() => duration::format(ms),
            Some(bytes) if self.is_size() => size::format(bytes),
            _ => value.to_string(),
        }
    }

    pub fn value(self, values: &Values) -> &Value {
        values.get(self.field.name).unwrap_or(&Value::Null)
    }
}

/// Returns the period of a rate limit. It cannot be set alone, so it is reset with its limit.
pub fn period_of(limit: &str) -> Option<&'static str> {
    match limit {
        "rate_limit" => Some("rate_period_ms"),
        "group_rate_limit" => Some("group_rate_period_ms"),
        _ => None,
    }
}

/// Applies changed settings.
pub fn update(current: &mut Values, changed: Values) {
    let reset = changed.iter().filter(|(_, value)| **value == 0);
    let periods = reset.filter_map(|(name, _)| period_of(name));
    current.extend(periods.map(|period| (period.into(), 0.into())));
    current.extend(changed);
}

/// Helm writes large integers like `1e+06`.
fn with_exponent(text: &str) -> Option<u64> {
    let number: f64 = text.parse().ok().filter(|_| text.contains(['e', 'E']))?;
    let is_exact = number.fract() == 0.0 && (0.0..2_f64.powi(53)).contains(&number);
    is_exact.then_some(number as u64)
}

fn expand_cron(text: &str) -> &str {
    let found = CRON_MACROS.iter().find(|(name, _)| *name == text);
    found.map_or(text, |(_, fields)| fields)
}

/// Describes each changed setting as `name before -> after`.
pub fn changes(
    among: impl Iterator<Item = Setting>,
    before: &Values,
    after: &Values,
) -> Vec<String> {
    let described = among.flat_map(|setting| {
        let (name, before, after) = (setting.name(), setting.value(before), setting.value(after));
        match (&setting.field.kind, before, after) {
            _ if before == after => vec![],
            (Kind::Message(inner), Value::Object(before), Value::Object(after)) => {
                let inner = settings(protocol::at(*inner));
                let inner = changes(inner, before, after).into_iter();
                inner.map(|change| format!("{name}.{change}")).collect()
            }
            (Kind::Bytes { .. }, ..) => vec![format!("{name} changed")],
            _ => {
                let (before, after) = (setting.format(before), setting.format(after));
                vec![format!("{name} {before} -> {after}")]
            }
        }
    });
    described.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn setting(name: &str) -> Setting {
        let mut settings = settings(protocol::message(v1::QueueSettings::NAME));
        settings.find(|setting| setting.name() == name).unwrap()
    }

    #[test]
    fn values_round_trip() {
        for (name, text, value) in [
            ("retention", "2d", 172_800_000),
            ("rate_period", "1m", 60_000),
            ("backoff_initial", "500ms", 500),
            ("retention_count", "1000", 1_000),
            ("max_concurrency", "5", 5),
            ("max_length", "100000", 100_000),
            ("max_bytes", "200MiB", 200 << 20),
            ("max_concurrency", DEFAULT, 0),
            ("retention", DEFAULT, 0),
            ("max_bytes", DEFAULT, 0),
        ] {
            let setting = setting(name);
            assert_eq!(setting.parse(text), Ok(value.into()), "{name}");
            assert_eq!(setting.format(&value.into()), text, "{name}");
        }
    }

    #[test]
    fn ambiguous_and_out_of_range_values_are_rejected() {
        let max = u32::MAX.into();
        for (name, text, error) in [
            ("retention", "172800000", InvalidDuration.into()),
            ("retention", "0s", InvalidValue::Zero),
            ("max_bytes", "0MiB", InvalidValue::Zero),
            ("max_concurrency", "0", InvalidValue::Zero),
            ("max_concurrency", "5s", InvalidValue::Integer { max }),
            (
                "max_concurrency",
                "4294967296",
                InvalidValue::Integer { max },
            ),
            ("max_concurrency", "-1", InvalidValue::Integer { max }),
        ] {
            assert_eq!(setting(name).parse(text), Err(error), "{name} {text}");
        }
    }

    #[test]
    fn a_message_is_reworded_for_a_resource() {
        let text = "backoff_initial_ms must not exceed backoff_max_ms (5); task.unique_key, max_bytes, my_queue";
        let expected =
            "backoffInitial must not exceed backoffMax (5); task.uniqueKey, maxBytes, my_queue";
        assert_eq!(in_resource_terms(text), expected);
    }

    #[test]
    fn changes_include_nested_messages() {
        let task = |payload, priority, lease_ms| json!({"payload": payload, "priority": priority, "lease_ms": lease_ms});
        let [before, after] = [
            json!({"queue": "mail", "task": task("YQ==", 0, 60_000)}),
            json!({"queue": "two mails", "task": task("Yg==", 5, 0)}),
        ]
        .map(|it| Values::clone(it.as_object().unwrap()));
        let found = changes(schedule_settings(), &before, &after);
        let expected = [
            r#"queue "mail" -> "two mails""#,
            "task.payload changed",
            "task.priority 0 -> 5",
            "task.lease 1m -> 0ms",
        ];
        assert_eq!(found, expected);
    }
}
