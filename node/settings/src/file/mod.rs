//! Parses the YAML files of `taskstore apply`, and the items of a TaskStoreNamespace. Errors carry the path and
//! position.

mod scalar;

use std::collections::BTreeMap;
use std::fmt;
use std::marker::PhantomData;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::Value;

use self::scalar::{Nullable, Scalar};
use crate::names::{alias, camel_case};
use crate::{Setting, Values, queue_settings, schedule_settings};

const MERGE_KEY: &str = "<<";
/// Minimum Jaro similarity, from 0 to 1, for a "did you mean" suggestion.
const SIMILARITY_MIN: f64 = 0.7;

/// The settings that a file gives for a queue.
#[derive(Debug)]
pub struct Queue(pub Values);

#[derive(Debug)]
pub struct Schedule(pub Values);

/// One YAML document. Queues and schedules that it omits stay unchanged.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document<S = Schedule> {
    pub queues: Option<Entries<Queue>>,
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

/// Parses the settings of a single queue.
pub fn read_queue(yaml: &str) -> Result<Values, serde_norway::Error> {
    serde_norway::from_str(yaml).map(|Queue(values)| values)
}

/// Parses the settings of a single schedule. Its lists must be sequences.
pub fn read_schedule(yaml: &str) -> Result<Values, serde_norway::Error> {
    serde_norway::from_str(yaml).map(|Parsed::<true>(values)| values)
}

/// The settings of a schedule.
struct Parsed<const SEQUENCES: bool>(Values);

impl<'de> Deserialize<'de> for Queue {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Queue, D::Error> {
        let settings = queue_settings().collect();
        let values = Nullable(Fields::<false>(settings)).deserialize(from)?;
        Ok(Queue(values.unwrap_or_default()))
    }
}

impl<'de, const SEQUENCES: bool> Deserialize<'de> for Parsed<SEQUENCES> {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let settings = schedule_settings().collect();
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
            let value: Option<Value> = match setting.nested() {
                Some(inner) => map.next_value_seed(Nullable(Self(inner)))?.map(Value::from),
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

fn known(settings: &[Setting]) -> Vec<String> {
    let keys = settings.iter().flat_map(|setting| setting.keys());
    keys.map(|(key, _)| key).collect()
}

/// Returns the setting that a key, its camelCase form or its alias refers to, and the API name for its value.
fn find(key: &str, settings: &[Setting]) -> Result<(Setting, &'static str), KeyError> {
    let is_key = |(name, _): &(String, &str)| name == key || camel_case(name) == key;
    let found = settings.iter().find_map(|setting| {
        let alias = (alias(setting.field.name), setting.field.name);
        let (_, api_name) = setting.keys().chain([alias]).find(is_key)?;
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
