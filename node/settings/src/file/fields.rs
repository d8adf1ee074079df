//! Deserializes the settings of one queue or schedule, and remembers how and where each was written.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use serde_json::Value;
use serde_saphyr::Spanned;

use super::value::{List, Nullable, Scalar};
use crate::names::camel_case;
use crate::rejection::{reword, setting_name, subject};
use crate::{Setting, Values};

/// Minimum Jaro similarity, from 0 to 1, for a "did you mean" suggestion.
const SIMILARITY_MIN: f64 = 0.7;

/// The settings that a file gives for a queue or a schedule.
#[derive(Debug, Default)]
pub struct Given {
    pub values: Values,
    /// By API name, including the keys of a schedule's task.
    keys: BTreeMap<&'static str, Spanned<String>>,
}

impl Given {
    /// Rewords the store's rejection of a setting with the keys as they were written.
    pub fn reword(&self, rejection: &str) -> String {
        let written = |field: &str| Some(self.keys.get(field)?.value.clone());
        reword(rejection, |field| {
            written(field).or_else(|| setting_name(field))
        })
    }

    /// Returns the line of the setting that a rejection is about, unless it was omitted.
    pub fn line_of(&self, rejection: &str) -> Option<u64> {
        Some(self.keys.get(subject(rejection))?.defined.line())
    }
}

/// Deserializes a map of these settings.
pub struct Fields<'a>(pub &'a [Setting]);

impl<'de> DeserializeSeed<'de> for Fields<'_> {
    type Value = Given;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Given, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Fields<'_> {
    type Value = Given;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fields such as {}", known(self.0).join(", "))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Given, A::Error> {
        let mut given = Given::default();
        while let Some((key, setting, field)) = map.next_key_seed(Key(self.0, &given))? {
            let written = key.value.as_str();
            let scalar = Scalar { setting, written };
            let value: Option<Value> = match setting.nested() {
                Some(inner) => map.next_value_seed(Nullable(Fields(&inner)))?.map(|inner| {
                    given.keys.extend(inner.keys);
                    inner.values.into()
                }),
                _ if setting.field.is_list => map.next_value_seed(Nullable(List(scalar)))?,
                _ if field != setting.field.name => Some(map.next_value()?),
                _ => map.next_value_seed(Nullable(scalar))?,
            };
            given.values.extend(value.map(|it| (field.to_owned(), it)));
            given.keys.insert(field, key);
        }
        Ok(given)
    }
}

/// Deserializes the key of one of these settings, unless it is already given. An error then has the key's line.
struct Key<'a>(&'a [Setting], &'a Given);

impl<'de> DeserializeSeed<'de> for Key<'_> {
    type Value = (Spanned<String>, Setting, &'static str);

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        let (Key(settings, given), key) = (self, Spanned::<String>::deserialize(from)?);
        let (setting, field) = find(&key.value, settings).map_err(D::Error::custom)?;
        match given.keys.get(field) {
            Some(first) => Err(D::Error::custom(KeyError::TwoSpellings([
                first.value.clone(),
                key.value,
            ]))),
            None => Ok((key, setting, field)),
        }
    }
}

#[derive(Debug, thiserror::Error)]
enum KeyError {
    #[error("{} are the same setting", .0.join(" and "))]
    TwoSpellings([String; 2]),
    #[error("unknown field {key} (did you mean {closest}?)")]
    Misspelled { key: String, closest: String },
    #[error("unknown field {key} (expected one of {})", known.join(", "))]
    Unknown { key: String, known: Vec<String> },
}

fn known(settings: &[Setting]) -> Vec<String> {
    let keys = settings.iter().flat_map(|setting| setting.keys());
    keys.map(|(key, _)| key).collect()
}

/// Returns the setting that a key or its camelCase form refers to, and the API name for its value.
fn find(key: &str, settings: &[Setting]) -> Result<(Setting, &'static str), KeyError> {
    let is_key = |(name, _): &(String, &str)| name == key || camel_case(name) == key;
    let found = settings.iter().find_map(|setting| {
        let (_, api_name) = setting.keys().find(is_key)?;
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
