//! Parses the YAML files of `taskstore apply`. Errors carry the path and position.

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use prost::Name;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use taskstore_api::v1;

use super::scalar::{Nullable, Scalar};
use super::schedule::Schedule;
use crate::cli::fields::names::alias;
use crate::cli::fields::{Setting, Values, settings};
use crate::cli::queue::{QueueSettings, queue_settings};
use server::protocol::{self, Kind};

const MERGE_KEY: &str = "<<";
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
        let values = Nullable(Fields::<false>(settings)).deserialize(from)?;
        Ok(QueueSettings(values.unwrap_or_default()))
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
        // A null leaves its setting out, even if a merged map has it.
        let (mut own, mut values) = (BTreeMap::new(), Values::new());
        while let Some(found) = map.next_key_seed(Scalar(|name: &str| {
            if name == MERGE_KEY {
                return Ok(None);
            }
            let (setting, key) = find(name, &self.0)?;
            match own.contains_key(key) {
                true => Err(KeyError::Duplicate(name.to_owned())),
                false => Ok(Some((setting, key))),
            }
        }))? {
            let Some((setting, key)) = found else {
                values.extend(map.next_value_seed(Merged(Self(self.0.clone())))?);
                continue;
            };
            let value: Option<Value> = match setting.field.kind {
                Kind::Message(inner) => {
                    let inner = Self(settings_of(protocol::at(inner)));
                    map.next_value_seed(Nullable(inner))?.map(Value::from)
                }
                _ if setting.field.is_list && SEQUENCES => {
                    map.next_value_seed(Nullable(List(setting)))?
                }
                _ if setting.field.is_list => {
                    map.next_value_seed(Nullable(Scalar(|text: &str| {
                        List(setting).visit_str::<A::Error>(text)
                    })))?
                }
                _ if key != setting.field.name => Some(map.next_value()?),
                _ => map.next_value_seed(Nullable(Scalar(|text: &str| setting.parse(text))))?,
            };
            own.insert(key, value);
        }
        for (key, value) in own {
            match value {
                Some(value) => values.insert(key.to_owned(), value),
                None => values.remove(key),
            };
        }
        Ok(values)
    }
}

/// The value of a merge key: a map, or a sequence of maps in which the earlier ones take precedence.
struct Merged<const SEQUENCES: bool>(Fields<SEQUENCES>);

impl<'de, const SEQUENCES: bool> DeserializeSeed<'de> for Merged<SEQUENCES> {
    type Value = Values;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Values, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de, const SEQUENCES: bool> Visitor<'de> for Merged<SEQUENCES> {
    type Value = Values;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map or a list of maps")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Values, A::Error> {
        self.0.visit_map(map)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut maps: A) -> Result<Values, A::Error> {
        let mut values = Values::new();
        while let Some(later) = maps.next_element_seed(Fields::<SEQUENCES>(self.0.0.clone()))? {
            values = later.into_iter().chain(values).collect();
        }
        Ok(values)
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
        let item = || Nullable(Scalar(|text: &str| self.0.parse(text)));
        let items = std::iter::from_fn(|| items.next_element_seed(item()).transpose());
        items.filter_map(Result::transpose).collect()
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        let parse = |item| self.0.parse(item).map_err(E::custom);
        text.split_whitespace().map(parse).collect()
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
mod tests;
