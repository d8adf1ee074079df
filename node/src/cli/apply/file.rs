//! The file of `taskstore apply`. Errors name the place of what is wrong.

use std::fmt;
use std::marker::PhantomData;

use prost::Name;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, Visitor};
use taskstore_api::v1;

use super::schedule::Schedule;
use crate::cli::queue::{Wanted, queue_settings};
use crate::cli::fields::{Setting, Values, settings};
use server::protocol::{self, Kind};

/// Least likeness, from 0 to 1, of a wrong name and the name that was probably meant.
const ALIKE: f64 = 0.7;

/// Fields that a schedule has by its place in the file, and those that belong to a single task.
const NOT_IN_FILE: [&str; 5] = ["namespace", "name", "id", "not_before_ms", "parent"];

/// Returns the settings that a message has in a file.
fn settings_of(message: &'static protocol::Message) -> Vec<Setting> {
    let settings = settings(message);
    let in_file = settings.filter(|one| !NOT_IN_FILE.contains(&one.field.name));
    in_file.collect()
}

/// A document of a file. Queues and schedules that the document does not name stay as they are.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Document {
    pub queues: Option<Entries<Wanted>>,
    pub schedules: Option<Entries<Schedule>>,
}

/// Reads all documents of a file.
pub fn read(yaml: &str) -> Result<Vec<Document>, serde_norway::Error> {
    let documents = serde_norway::Deserializer::from_str(yaml);
    documents.map(Document::deserialize).collect()
}

impl<'de> Deserialize<'de> for Wanted {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Wanted, D::Error> {
        let settings = queue_settings().collect();
        Fields(settings).deserialize(from).map(Wanted)
    }
}

impl<'de> Deserialize<'de> for Schedule {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Schedule, D::Error> {
        let settings = settings_of(protocol::message(v1::SetScheduleRequest::NAME));
        Fields(settings).deserialize(from).map(Schedule)
    }
}

/// The entries of a mapping whose names the user chooses, such as those of queues.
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
        f.write_str("names with what belongs to each")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Entries<T>, A::Error> {
        let mut entries: Vec<(String, T)> = Vec::new();
        while let Some(name) = members.next_key_seed(Text(|name: &str| {
            match entries.iter().any(|(given, _)| given == name) {
                true => Err(format!("{name} is given twice")),
                false => Ok(name.to_owned()),
            }
        }))? {
            entries.push((name, members.next_value()?));
        }
        Ok(Entries(entries))
    }
}

/// The fields of a message, as people write them.
struct Fields(Vec<Setting>);

impl<'de> DeserializeSeed<'de> for Fields {
    type Value = Values;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Values, D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Fields {
    type Value = Values;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "fields such as {}", known(&self.0).join(", "))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<Values, A::Error> {
        let mut values = Values::new();
        while let Some((setting, key)) = members.next_key_seed(Text(|name: &str| {
            let with_key = |setting: &Setting| {
                let mut names = names(*setting);
                let (_, key) = names.find(|(known, _)| *known == name)?;
                Some((*setting, key))
            };
            let found = self.0.iter().find_map(with_key);
            let (setting, key) = found.ok_or_else(|| unknown(name, &self.0))?;
            match values.contains_key(key) {
                true => Err(format!("{name} is given twice")),
                false => Ok((setting, key)),
            }
        }))? {
            let value: serde_json::Value = match setting.field.kind {
                Kind::Message(inner) => {
                    let inner = Fields(settings_of(protocol::at(inner)));
                    members.next_value_seed(inner)?.into()
                }
                _ if key != setting.field.name => members.next_value()?,
                _ => members.next_value_seed(Text(|text: &str| setting.read(text)))?,
            };
            values.insert(key.to_owned(), value);
        }
        Ok(values)
    }
}

/// Reads a single value from its text with a function, so that an error of the function has the place of the value.
struct Text<F>(F);

impl<'de, T, F: FnOnce(&str) -> Result<T, String>> DeserializeSeed<'de> for Text<F> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<T, D::Error> {
        from.deserialize_str(self)
    }
}

impl<T, F: FnOnce(&str) -> Result<T, String>> Visitor<'_> for Text<F> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a single value")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.0)(text).map_err(E::custom)
    }
}

/// Returns the names of a setting in a file, each with its name in the HTTP API. A field of bytes has a second name,
/// under which it stands as plain JSON.
fn names(setting: Setting) -> impl Iterator<Item = (String, &'static str)> {
    let plain = match &setting.field.kind {
        Kind::Bytes { plain } => Some((plain.to_string(), *plain)),
        _ => None,
    };
    let usual = (setting.name(), setting.field.name);
    [Some(usual), plain].into_iter().flatten()
}

fn known(settings: &[Setting]) -> Vec<String> {
    let names = settings.iter().flat_map(|setting| names(*setting));
    names.map(|(name, _)| name).collect()
}

/// Returns the error for a field that is not there, with the name that was probably meant.
fn unknown(name: &str, settings: &[Setting]) -> String {
    let mut known = known(settings);
    let alike = |known: &String| strsim::jaro(name, known);
    known.sort_by(|a, b| alike(b).total_cmp(&alike(a)));
    match alike(&known[0]) >= ALIKE {
        true => format!("unknown field {name} (did you mean {}?)", known[0]),
        false => format!("unknown field {name} (known are {})", known.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn what_is_written_is_read_and_all_else_left_out() {
        let documents = read(
            "# comments may stand alone\n---\nqueues:\n  mail:\n    running_max: 5\n    keep: 2d\n    paused: True\n  \
             index:\n---\nqueues:\n---\nqueues: {mail: {starts_per: default}}\n---\n",
        );
        let of = |document: Document| -> Vec<(String, Value)> {
            let queues = document.queues.into_iter().flat_map(|queues| queues.0);
            let queues = queues.map(|(name, wanted)| (name, wanted.0.into()));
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

    #[test]
    fn the_task_of_a_schedule_has_a_text_or_json() {
        let task = |task: &str| {
            let documents = read(&format!(
                "schedules: {{a: {{every: 15m, task: {{{task}}}}}}}"
            ));
            let schedules = documents.unwrap().remove(0).schedules.unwrap().0;
            Value::from(schedules.into_iter().next().unwrap().1.0)
        };
        let (text, plain) = (task("payload: hello, lease: 10m"), task("json: {a: [1]}"));
        let expected =
            json!({"every_ms": 900_000, "task": {"payload": "aGVsbG8=", "lease_ms": 600_000}});
        assert_eq!(text, expected);
        assert_eq!(plain["task"], json!({"json": {"a": [1]}}));
    }

    #[test]
    fn an_error_says_where_it_is_and_what_was_probably_meant() {
        let queue = |line: &str| format!("queues:\n  mail:\n    keep: 2d\n    {line}\n");
        for (yaml, said) in [
            (
                queue("runing_max: 5"),
                "queues.mail: unknown field runing_max (did you mean running_max?) at line 4 column 5",
            ),
            (queue("keep_ms: 5"), "did you mean keep?"),
            (queue("colour: red"), "known are"),
            (queue("keep: 3d"), "keep is given twice at line 4 column 5"),
            (
                queue("running_max: many"),
                "queues.mail.running_max: must be a whole number",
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
            ("queues: {a: , a: }".to_owned(), "a is given twice"),
            (
                "schedules: {a: {task: {jsn: 1}}}".to_owned(),
                "schedules.a.task: unknown field jsn (did you mean json?)",
            ),
            (
                "queues: [mail]".to_owned(),
                "names with what belongs to each",
            ),
            ("queues: [".to_owned(), "at line"),
        ] {
            let refused = read(&yaml).unwrap_err().to_string();
            assert!(refused.contains(said), "{yaml}: {refused}");
        }
    }
}
