//! API fields in the CLI's notation: `keep_ms: 172800000` in the HTTP API is `retention: 2d` here. Flags, file keys and
//! output are derived from the protocol description, so a new field needs no code in the CLI.

pub mod duration;
pub mod flags;
pub mod names;

use anyhow::anyhow;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::{Message, Name};
use serde_json::{Map, Value};
use taskstore_api::v1;

use app::args::size::{self, InvalidSize};
use server::json::{self, JsonMessage};
use server::protocol::{self, Field, Kind};

/// Stands for 0 in queue settings, where a literal 0 could be misread as "allow none".
const DEFAULT: &str = "default";

/// Field values, keyed by their API names.
pub type Values = Map<String, Value>;

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidValue {
    #[error("must be a duration with a unit, such as 500ms, 90s, 15m or 7d")]
    Duration,
    #[error("must be a duration such as 24h, or a timestamp such as 2026-01-31T08:00Z")]
    Time,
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
    has_default: bool,
}

pub fn settings(of: &'static protocol::Message) -> impl Iterator<Item = Setting> {
    of.fields.iter().map(move |field| Setting::of(of, field))
}

impl Setting {
    pub fn of(message: &protocol::Message, field: &'static Field) -> Setting {
        let has_default = message.name == v1::QueueRules::NAME;
        Setting { field, has_default }
    }

    pub fn name(self) -> String {
        names::name(self.field.name)
    }

    fn is_time(self) -> bool {
        names::is_milliseconds(self.field.name)
    }

    fn is_size(self) -> bool {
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

/// Helm writes large integers like `1e+06`.
fn with_exponent(text: &str) -> Option<u64> {
    let number: f64 = text.parse().ok().filter(|_| text.contains(['e', 'E']))?;
    let is_exact = number.fract() == 0.0 && (0.0..2_f64.powi(53)).contains(&number);
    is_exact.then_some(number as u64)
}

/// The store accepts only five fields.
fn expand_cron(text: &str) -> &str {
    match text {
        "@hourly" => "0 * * * *",
        "@daily" | "@midnight" => "0 0 * * *",
        "@weekly" => "0 0 * * 0",
        "@monthly" => "0 0 1 * *",
        "@yearly" | "@annually" => "0 0 1 1 *",
        _ => text,
    }
}

/// Returns all values of a message, including those of unset fields.
pub fn values<M: Message + Name>(message: &M) -> Values {
    let encoded = message.encode_to_vec();
    let shown = JsonMessage::new(protocol::message(M::NAME), &encoded, true);
    match serde_json::to_value(shown) {
        Ok(Value::Object(values)) => values,
        other => panic!("a message serializes to an object, not {other:?}"),
    }
}

pub fn message<M: Message + Name + Default>(values: &Values) -> anyhow::Result<M> {
    let (of, json) = (protocol::message(M::NAME), serde_json::to_vec(values)?);
    let encoded = json::read(of, None, &[], &json);
    let encoded = encoded.map_err(|problem| anyhow!(problem.detail))?;
    Ok(M::decode(&encoded[..])?)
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
    use super::*;

    fn setting(name: &str) -> Setting {
        let mut settings = settings(protocol::message(v1::QueueRules::NAME));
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
            ("retention", "172800000", InvalidValue::Duration),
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
    fn changes_include_nested_messages() {
        let before = v1::CreateRequest {
            queue: "mail".into(),
            task: Some(v1::NewTask {
                lease_ms: 60_000,
                payload: "a".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let after = v1::CreateRequest {
            queue: "two mails".into(),
            task: Some(v1::NewTask {
                priority: 5,
                payload: "b".into(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let of = settings(protocol::message(v1::CreateRequest::NAME));
        let found = changes(of, &values(&before), &values(&after));
        let expected = [
            r#"queue "mail" -> "two mails""#,
            "task.payload changed",
            "task.priority 0 -> 5",
            "task.lease 1m -> 0ms",
        ];
        assert_eq!(found, expected);
        assert_eq!(
            message::<v1::CreateRequest>(&values(&after)).unwrap(),
            after
        );
    }
}
