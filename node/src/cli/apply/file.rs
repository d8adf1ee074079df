//! Parses the YAML files of `taskstore apply`. Errors carry the path and position.

use std::fmt;
use std::marker::PhantomData;

use prost::Name;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use taskstore_api::v1;

use super::schedule::Schedule;
use crate::cli::fields::names::alias;
use crate::cli::fields::{Setting, Values, settings};
use crate::cli::queue::{QueueSettings, queue_settings};
use server::protocol::{self, Kind};

/// Minimum Jaro similarity, from 0 to 1, for a "did you mean" suggestion.
const SIMILARITY_MIN: f64 = 0.7;

/// Fields that come from the command line or the map key, or that apply only to a single task.
const NOT_IN_FILE: [&str; 5] = ["namespace", "name", "id", "not_before_ms", "parent"];

fn settings_of(message: &'static protocol::Message) -> Vec<Setting> {
    let settings = settings(message);
    let in_file = settings.filter(|one| !NOT_IN_FILE.contains(&one.field.name));
    in_file.collect()
}

/// One YAML document. Queues and schedules that it omits stay unchanged.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document<S = Schedule> {
    pub queues: Option<Entries<QueueSettings>>,
    pub schedules: Option<Entries<S>>,
}

/// A list field may be a scalar or a sequence. The YAML parser returns the exact text of a scalar such as `1.10` only
/// when it is asked for a string, so a file is first parsed as if it had no sequences.
pub fn read(yaml: &str) -> Result<Vec<Document>, serde_norway::Error> {
    parse::<false>(yaml).or_else(|_| parse::<true>(yaml))
}

fn parse<const SEQUENCES: bool>(yaml: &str) -> Result<Vec<Document>, serde_norway::Error> {
    let documents = serde_norway::Deserializer::from_str(yaml).map(|yaml| {
        let Document { queues, schedules } = Document::<Parsed<SEQUENCES>>::deserialize(yaml)?;
        let schedule = |(name, Parsed(values))| (name, Schedule(values));
        let schedules = schedules.map(|all| Entries(all.0.into_iter().map(schedule).collect()));
        Ok(Document { queues, schedules })
    });
    documents.collect()
}

/// The settings of a schedule.
struct Parsed<const SEQUENCES: bool>(Values);

impl<'de> Deserialize<'de> for QueueSettings {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<QueueSettings, D::Error> {
        let settings = queue_settings().collect();
        Fields::<false>(settings)
            .deserialize(from)
            .map(QueueSettings)
    }
}

impl<'de, const SEQUENCES: bool> Deserialize<'de> for Parsed<SEQUENCES> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let settings = settings_of(protocol::message(v1::SetScheduleRequest::NAME));
        Fields::<SEQUENCES>(settings).deserialize(from).map(Parsed)
    }
}

/// A map with user-chosen keys, such as queue names. Rejects duplicate keys.
#[derive(Debug)]
pub struct Entries<T>(pub Vec<(String, T)>);

impl<'de, T: Deserialize<'de>> Deserialize<'de> for Entries<T> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Entries<T>, D::Error> {
        from.deserialize_map(EntriesOf(PhantomData))
    }
}

struct EntriesOf<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for EntriesOf<T> {
    type Value = Entries<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of names to settings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Entries<T>, A::Error> {
        let mut entries: Vec<(String, T)> = Vec::new();
        while let Some(name) = map.next_key_seed(Scalar(|name: &str| {
            match entries.iter().any(|(given, _)| given == name) {
                true => Err(KeyError::Duplicate(name.to_owned())),
                false => Ok(name.to_owned()),
            }
        }))? {
            entries.push((name, map.next_value()?));
        }
        Ok(Entries(entries))
    }
}

/// Deserializes a map of these settings.
struct Fields<const SEQUENCES: bool>(Vec<Setting>);

impl<'de, const SEQUENCES: bool> DeserializeSeed<'de> for Fields<SEQUENCES> {
    type Value = Values;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Values, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de, const SEQUENCES: bool> Visitor<'de> for Fields<SEQUENCES> {
    type Value = Values;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fields such as {}", known(&self.0).join(", "))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Values, A::Error> {
        let mut values = Values::new();
        while let Some((setting, key)) = map.next_key_seed(Scalar(|name: &str| {
            let (setting, key) = find(name, &self.0)?;
            match values.contains_key(key) {
                true => Err(KeyError::Duplicate(name.to_owned())),
                false => Ok((setting, key)),
            }
        }))? {
            let value: Value = match setting.field.kind {
                Kind::Message(inner) => {
                    let inner = Fields::<SEQUENCES>(settings_of(protocol::at(inner)));
                    map.next_value_seed(inner)?.into()
                }
                _ if setting.field.is_list && SEQUENCES => map.next_value_seed(List(setting))?,
                _ if setting.field.is_list => map.next_value_seed(Scalar(|text: &str| {
                    List(setting).visit_str::<A::Error>(text)
                }))?,
                _ if key != setting.field.name => map.next_value()?,
                _ => map.next_value_seed(Scalar(|text: &str| setting.parse(text)))?,
            };
            values.insert(key.to_owned(), value);
        }
        Ok(values)
    }
}

/// Parses a scalar inside the visitor, so that a parse error carries the scalar's position.
struct Scalar<F>(F);

impl<'de, T, P: fmt::Display, F: FnOnce(&str) -> Result<T, P>> DeserializeSeed<'de> for Scalar<F> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        from.deserialize_str(self)
    }
}

impl<T, P: fmt::Display, F: FnOnce(&str) -> Result<T, P>> Visitor<'_> for Scalar<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a single value")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.0)(text).map_err(E::custom)
    }
}

/// The value of a list field: a sequence, or one scalar with space-separated items.
struct List(Setting);

impl<'de> DeserializeSeed<'de> for List {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for List {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list such as [a, b]")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let item = || Scalar(|text: &str| self.0.parse(text));
        std::iter::from_fn(|| items.next_element_seed(item()).transpose()).collect()
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        let parse = |item| self.0.parse(item).map_err(E::custom);
        text.split_whitespace().map(parse).collect()
    }

    fn visit_unit<E: Error>(self) -> Result<Value, E> {
        self.visit_str("")
    }
}

#[derive(Debug, thiserror::Error)]
enum KeyError {
    #[error("duplicate key {0}")]
    Duplicate(String),
    #[error("unknown field {key} (did you mean {closest}?)")]
    Misspelled { key: String, closest: String },
    #[error("unknown field {key} (expected one of {})", known.join(", "))]
    Unknown { key: String, known: Vec<String> },
}

/// Returns the documented keys of a setting, each with its API name. A bytes field has a second key for plain JSON.
fn keys(setting: Setting) -> impl Iterator<Item = (String, &'static str)> {
    let plain = match &setting.field.kind {
        Kind::Bytes { plain } => Some((plain.to_string(), *plain)),
        _ => None,
    };
    // An expiry is one fixed time, not a time per tick, so `expires` is not offered for a schedule's task.
    let name = (setting.field.name != "start_by_ms").then(|| (setting.name(), setting.field.name));
    name.into_iter().chain(plain)
}

fn known(settings: &[Setting]) -> Vec<String> {
    let keys = settings.iter().flat_map(|setting| keys(*setting));
    keys.map(|(key, _)| key).collect()
}

/// Returns the setting that a key or its alias refers to, and the API name for its value.
fn find(key: &str, settings: &[Setting]) -> Result<(Setting, &'static str), KeyError> {
    let found = settings.iter().find_map(|setting| {
        let alias = (alias(setting.field.name), setting.field.name);
        let (_, api_name) = keys(*setting).chain([alias]).find(|(it, _)| it == key)?;
        Some((*setting, api_name))
    });
    found.ok_or_else(|| {
        let (key, mut known) = (key.to_owned(), known(settings));
        let similarity = |known: &String| strsim::jaro(&key, known);
        known.sort_by(|a, b| similarity(b).total_cmp(&similarity(a)));
        if similarity(&known[0]) < SIMILARITY_MIN {
            return KeyError::Unknown { key, known };
        }
        let closest = known.swap_remove(0);
        KeyError::Misspelled { key, closest }
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_given_settings_are_read() {
        let documents = read(
            "# comments may stand alone\n---\nqueues:\n  mail:\n    running_max: 5\n    keep: 2d\n    paused: True\n  \
             index:\n---\nqueues:\n---\nqueues: {mail: {starts_per: default}}\n---\n",
        );
        let of = |document: Document| -> Vec<(String, Value)> {
            let queues = document.queues.into_iter().flat_map(|queues| queues.0);
            let queues = queues.map(|(name, settings)| (name, settings.0.into()));
            queues.collect()
        };
        let read: Vec<_> = documents.unwrap().into_iter().map(of).collect();
        let mail = json!({"running_max": 5, "keep_ms": 172_800_000, "paused": true});
        let expected = [
            vec![("mail".into(), mail), ("index".into(), json!({}))],
            vec![],
            vec![("mail".into(), json!({"starts_per_ms": 0}))],
            vec![],
        ];
        assert_eq!(read, expected);
    }

    fn schedule(task: &str) -> Value {
        let documents = read(&format!(
            "schedules: {{a: {{every: 15m, task: {{{task}}}}}}}"
        ));
        let schedules = documents.unwrap().remove(0).schedules.unwrap().0;
        Value::from(schedules.into_iter().next().unwrap().1.0)
    }

    #[test]
    fn a_schedule_payload_is_text_or_json() {
        let (text, plain) = (
            schedule("payload: hello, lease: 10m"),
            schedule("json: {a: [1]}"),
        );
        let expected =
            json!({"every_ms": 900_000, "task": {"payload": "aGVsbG8=", "lease_ms": 600_000}});
        assert_eq!(text, expected);
        assert_eq!(plain["task"], json!({"json": {"a": [1]}}));
    }

    #[test]
    fn a_list_field_takes_a_sequence_or_a_scalar() {
        for (yaml, labels) in [
            ("[a, b]", json!(["a", "b"])),
            ("[two words, 1.10]", json!(["two words", "1.10"])),
            ("[]", json!([])),
            ("a b", json!(["a", "b"])),
            ("2026", json!(["2026"])),
            ("1.10", json!(["1.10"])),
            ("", json!([])),
        ] {
            let schedule = schedule(&format!("labels: {yaml}"));
            assert_eq!(schedule["task"]["labels"], labels, "{yaml}");
        }
    }

    #[test]
    fn keys_have_a_standard_name_and_an_alias() {
        let queue = |key: &str, value: &str| {
            let documents = read(&format!("queues: {{a: {{{key}: {value}}}}}"));
            Value::from(documents.unwrap().remove(0).queues.unwrap().0.remove(0).1.0)
        };
        for (name, alias, value, expected) in [
            (
                "max_attempts",
                "attempts_max",
                "5",
                json!({"attempts_max": 5}),
            ),
            (
                "max_lease_expirations",
                "crashes_max",
                "5",
                json!({"crashes_max": 5}),
            ),
            (
                "backoff_initial",
                "retry_first",
                "1s",
                json!({"retry_ms_first": 1_000}),
            ),
            (
                "backoff_max",
                "retry_max",
                "1s",
                json!({"retry_ms_max": 1_000}),
            ),
            (
                "max_concurrency",
                "running_max",
                "5",
                json!({"running_max": 5}),
            ),
            (
                "max_group_concurrency",
                "group_running_max",
                "5",
                json!({"group_running_max": 5}),
            ),
            ("rate_limit", "starts_max", "5", json!({"starts_max": 5})),
            (
                "rate_period",
                "starts_per",
                "1s",
                json!({"starts_per_ms": 1_000}),
            ),
            ("retention", "keep", "1s", json!({"keep_ms": 1_000})),
            (
                "retention_count",
                "keep_tasks",
                "5",
                json!({"keep_tasks": 5}),
            ),
        ] {
            assert_eq!(queue(name, value), expected, "{name}");
            assert_eq!(queue(alias, value), expected, "{alias}");
        }
        let task = json!({"run_ms_max": 1_000, "attempts_max": 3});
        assert_eq!(schedule("timeout: 1s, max_attempts: 3")["task"], task);
        assert_eq!(schedule("run_max: 1s, attempts_max: 3")["task"], task);
        assert_eq!(
            schedule("start_by: 1s")["task"],
            json!({"start_by_ms": 1_000})
        );
    }

    #[test]
    fn an_error_has_a_position_and_a_suggestion() {
        let queue = |line: &str| format!("queues:\n  mail:\n    keep: 2d\n    {line}\n");
        for (yaml, expected_text) in [
            (
                queue("max_concurency: 5"),
                "queues.mail: unknown field max_concurency (did you mean max_concurrency?) at line 4 column 5",
            ),
            (queue("retention_ms: 5"), "did you mean retention?"),
            (queue("colour: red"), "expected one of"),
            (queue("keep: 3d"), "duplicate key keep at line 4 column 5"),
            (queue("retention: 3d"), "duplicate key retention"),
            (
                "schedules: {a: {task: {labels: {b: c}}}}".to_owned(),
                "schedules.a.task.labels: invalid type: map, expected a list",
            ),
            (
                "schedules: {a: {task: {expires: 1h}}}".to_owned(),
                "unknown field expires",
            ),
            (
                queue("running_max: many"),
                "queues.mail.running_max: must be an integer",
            ),
            (
                queue("running_max: [5]"),
                "expected a single value at line 4 column 18",
            ),
            (
                queue("paused: 1"),
                "must be true or false at line 4 column 13",
            ),
            (
                "queue:\n".to_owned(),
                "unknown field `queue`, expected `queues`",
            ),
            ("queues: {a: , a: }".to_owned(), "duplicate key a"),
            (
                "schedules: {a: {task: {jsn: 1}}}".to_owned(),
                "schedules.a.task: unknown field jsn (did you mean json?)",
            ),
            ("queues: [mail]".to_owned(), "a map of names to settings"),
            ("queues: [".to_owned(), "at line"),
        ] {
            let error = read(&yaml).unwrap_err().to_string();
            assert!(error.contains(expected_text), "{yaml}: {error}");
        }
    }
}
