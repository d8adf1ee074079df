//! The YAML files of `taskstore apply`, and the items of a TaskStoreNamespace.

mod fields;
mod value;

use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, Visitor};
use serde_saphyr::Spanned;

use self::fields::Fields;
pub use self::fields::Given;
use self::value::Nullable;
use crate::{Setting, Values, queue_settings, schedule_settings, yaml};

/// One YAML document. Queues and schedules that it omits stay unchanged.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Document {
    #[serde(default, deserialize_with = "queues")]
    pub queues: Option<Vec<Entry>>,
    #[serde(default, deserialize_with = "schedules")]
    pub schedules: Option<Vec<Entry>>,
}

/// A queue or a schedule.
#[derive(Debug)]
pub struct Entry {
    pub name: String,
    pub line: u64,
    pub given: Given,
}

pub fn read(file: &[u8]) -> Result<Vec<Document>, yaml::Error> {
    yaml::read_all(file)
}

/// Parses the settings of a single queue.
pub fn read_queue(text: &str) -> Result<Values, yaml::Error> {
    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Queue(#[serde(deserialize_with = "queue")] Given);
    yaml::read(text.as_bytes()).map(|Queue(given)| given.values)
}

/// Parses the settings of a single schedule.
pub fn read_schedule(text: &str) -> Result<Values, yaml::Error> {
    #[derive(Deserialize)]
    #[serde(transparent)]
    struct Schedule(#[serde(deserialize_with = "schedule")] Given);
    yaml::read(text.as_bytes()).map(|Schedule(given)| given.values)
}

fn queue<'de, D: Deserializer<'de>>(from: D) -> Result<Given, D::Error> {
    let given = Nullable(Fields(&Vec::from_iter(queue_settings()))).deserialize(from)?;
    Ok(given.unwrap_or_default())
}

fn schedule<'de, D: Deserializer<'de>>(from: D) -> Result<Given, D::Error> {
    Fields(&Vec::from_iter(schedule_settings())).deserialize(from)
}

fn queues<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<Entry>>, D::Error> {
    Nullable(Entries(queue_settings().collect())).deserialize(from)
}

fn schedules<'de, D: Deserializer<'de>>(from: D) -> Result<Option<Vec<Entry>>, D::Error> {
    Nullable(Entries(schedule_settings().collect())).deserialize(from)
}

/// Deserializes a map from names to these settings.
struct Entries(Vec<Setting>);

impl<'de> DeserializeSeed<'de> for Entries {
    type Value = Vec<Entry>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Vec<Entry>, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Entries {
    type Value = Vec<Entry>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a map of names to settings")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Vec<Entry>, A::Error> {
        let mut entries = Vec::new();
        while let Some(name) = map.next_key::<Spanned<String>>()? {
            entries.push(Entry {
                line: name.defined.line(),
                name: name.value,
                given: map
                    .next_value_seed(Nullable(Fields(&self.0)))?
                    .unwrap_or_default(),
            });
        }
        Ok(entries)
    }
}

#[cfg(test)]
mod tests;
