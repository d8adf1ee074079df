//! Fields of the protocol as people write them, in files and on the command line. `keep_ms: 172800000` of the HTTP API
//! is `keep: 2d` here. A new field needs no code here.

use anyhow::anyhow;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::{Message, Name};
use serde_json::{Map, Value};
use taskstore_api::v1;

use self::duration::{exact, ms, parse};
use server::json::{self, Shown};
use server::protocol::{self, Field, Kind};

/// The word for the value 0 of a rule, which people could take for "none at all".
const DEFAULT: &str = "default";

/// Values by the names that the HTTP API has for them.
pub type Values = Map<String, Value>;

/// A field as people write it.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    pub field: &'static Field,
    /// Whether 0 stands for a default.
    has_default: bool,
}

/// Returns the settings of a message.
pub fn settings(of: &'static protocol::Message) -> impl Iterator<Item = Setting> {
    of.fields.iter().map(move |field| Setting::of(of, field))
}

/// Returns the name of a field without its unit.
pub fn plain_name(name: &str) -> String {
    let words = name.split('_').filter(|word| *word != "ms");
    words.collect::<Vec<_>>().join("_")
}

impl Setting {
    pub fn of(message: &protocol::Message, field: &'static Field) -> Setting {
        let has_default = message.name == v1::QueueRules::NAME;
        Setting { field, has_default }
    }

    pub fn name(self) -> String {
        plain_name(self.field.name)
    }

    fn is_time(self) -> bool {
        self.name() != self.field.name
    }

    /// Returns what stands for a value in a description.
    pub fn form(self) -> &'static str {
        match self.field.kind {
            _ if self.is_time() => "TIME",
            Kind::Flag => "true|false",
            _ => "NUMBER",
        }
    }

    /// Reads a value.
    pub fn read(self, text: &str) -> Result<Value, String> {
        if self.has_default && text == DEFAULT {
            return Ok(match self.field.kind {
                Kind::Flag => false.into(),
                _ => 0.into(),
            });
        }
        if self.field.is_list {
            return match self.field.kind {
                Kind::Text => Ok(text.split_whitespace().collect()),
                _ => Err("cannot be set here".to_owned()),
            };
        }
        let number = match &self.field.kind {
            Kind::Text => return Ok(text.into()),
            Kind::Bytes { .. } => return Ok(STANDARD.encode(text).into()),
            // YAML has these spellings.
            Kind::Flag => match text {
                "true" | "True" | "TRUE" => return Ok(true.into()),
                "false" | "False" | "FALSE" => return Ok(false.into()),
                _ => return Err("must be true or false".to_owned()),
            },
            _ if self.is_time() => parse(text).map(ms)?,
            Kind::Number { max } => {
                let number = text.parse().ok().filter(|number| number <= max);
                number.ok_or_else(|| format!("must be a whole number, {max} at most"))?
            }
            _ => return Err("cannot be set here".to_owned()),
        };
        match number {
            0 if self.has_default => Err(format!("must be more than 0, or {DEFAULT}")),
            number => Ok(number.into()),
        }
    }

    /// Writes a value as `read` takes it.
    pub fn shown(self, value: &Value) -> String {
        match value.as_u64() {
            Some(0) if self.has_default => DEFAULT.to_owned(),
            Some(time) if self.is_time() => exact(time),
            _ => value.to_string(),
        }
    }

    /// Returns the value of this setting among those of a message.
    pub fn value(self, values: &Values) -> &Value {
        values.get(self.field.name).unwrap_or(&Value::Null)
    }
}

/// Returns all values of a message, also of fields that are not set.
pub fn values<M: Message + Name>(message: &M) -> Values {
    let encoded = message.encode_to_vec();
    let shown = Shown::new(protocol::message(M::NAME), &encoded, true);
    match serde_json::to_value(shown) {
        Ok(Value::Object(values)) => values,
        other => panic!("a message is shown as an object, and not as {other:?}"),
    }
}

pub fn message<M: Message + Name + Default>(values: &Values) -> anyhow::Result<M> {
    let (of, json) = (protocol::message(M::NAME), serde_json::to_vec(values)?);
    let encoded = json::read(of, None, &[], &json);
    let encoded = encoded.map_err(|problem| anyhow!(problem.detail))?;
    Ok(M::decode(&encoded[..])?)
}

/// Describes each difference in these settings: what was, and what is.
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
                let (before, after) = (setting.shown(before), setting.shown(after));
                vec![format!("{name} {before} -> {after}")]
            }
        }
    });
    described.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rule(name: &str) -> Setting {
        let mut rules = settings(protocol::message(v1::QueueRules::NAME));
        rules.find(|rule| rule.name() == name).unwrap()
    }

    #[test]
    fn a_value_is_read_as_it_is_written() {
        for (name, text, value) in [
            ("keep", "2d", 172_800_000),
            ("starts_per", "1m", 60_000),
            ("retry_first", "500ms", 500),
            ("keep_tasks", "1000", 1_000),
            ("running_max", "5", 5),
            ("running_max", DEFAULT, 0),
            ("keep", DEFAULT, 0),
        ] {
            let rule = rule(name);
            assert_eq!(rule.read(text), Ok(value.into()), "{name}");
            assert_eq!(rule.shown(&value.into()), text, "{name}");
        }
    }

    #[test]
    fn what_could_be_misunderstood_is_refused() {
        for (name, text, said) in [
            ("keep", "172800000", "with its unit"),
            ("keep", "0s", "more than 0, or default"),
            ("running_max", "0", "more than 0, or default"),
            ("running_max", "5s", "a whole number, 4294967295 at most"),
            ("running_max", "4294967296", "4294967295 at most"),
            ("running_max", "-1", "a whole number"),
        ] {
            let refused = rule(name).read(text).unwrap_err();
            assert!(refused.contains(said), "{name} {text}: {refused}");
        }
    }

    #[test]
    fn each_difference_is_described_also_within_a_message() {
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
