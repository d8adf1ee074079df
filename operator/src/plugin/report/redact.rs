//! Removes what may be secret from a support bundle.
//!
//! Fields that hold free-form user input are blanked wherever they occur: in a pod, in the cluster's template or in a
//! restore's spec. Logs and messages may quote them, so those are searched for the values of environment variables
//! and for the queries of URLs.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crds::names::MEMBER_CONTAINER;
use serde_json::{Map, Value};

use crate::resources::restore_test;

/// The containers that run our binary. Their arguments and logs contain no secrets.
pub const OWN_CONTAINERS: [&str; 2] = [MEMBER_CONTAINER, restore_test::CONTAINER];
const REDACTED: &str = "REDACTED";
/// Annotations whose values are kept. Others may hold anything, such as a copy of the whole manifest.
const SAFE_ANNOTATIONS: [&str; 3] = [
    "taskstore.dev/",
    "pv.kubernetes.io/",
    "volume.kubernetes.io/",
];
/// Shorter values, such as `true` or `info`, would match all over a log.
const SEARCHED_CHARS_MIN: usize = 8;

pub struct Redactor {
    /// Literal values of environment variables, longest first because one may contain another.
    values: Vec<String>,
}

impl Redactor {
    pub fn of<'a>(objects: impl IntoIterator<Item = &'a Value>) -> Self {
        let mut values = BTreeSet::new();
        for object in objects {
            env_values(object, &mut values);
        }
        let searched = values
            .into_iter()
            .filter(|value| value.len() >= SEARCHED_CHARS_MIN);
        let mut values: Vec<String> = searched.map(str::to_owned).collect();
        values.sort_by_key(|value| Reverse(value.len()));
        Self { values }
    }

    pub fn text(&self, text: &str) -> String {
        let replace = |text: String, value: &String| text.replace(value, REDACTED);
        without_queries(&without_userinfo(
            &self.values.iter().fold(text.to_owned(), replace),
        ))
    }

    pub fn object(&self, value: &mut Value) {
        match value {
            Value::Object(fields) => self.fields(fields),
            Value::Array(items) => items.iter_mut().for_each(|item| self.object(item)),
            Value::String(text) => *text = without_userinfo(text),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    fn fields(&self, fields: &mut Map<String, Value>) {
        fields.remove("managedFields");
        let name = fields.get("name").and_then(Value::as_str);
        let is_own = name.is_some_and(|name| OWN_CONTAINERS.contains(&name));
        for (key, value) in fields {
            match (key.as_str(), &mut *value) {
                ("env" | "httpHeaders", Value::Array(pairs)) => {
                    pairs
                        .iter_mut()
                        .filter_map(|pair| pair.get_mut("value"))
                        .for_each(blank);
                }
                ("annotations", Value::Object(annotations)) => {
                    let is_safe =
                        |key: &str| SAFE_ANNOTATIONS.iter().any(|safe| key.starts_with(safe));
                    let others = annotations.iter_mut().filter(|(key, _)| !is_safe(key));
                    others.for_each(|(_, value)| blank(value));
                }
                ("command" | "args", _) if !is_own => blank(value),
                // Parameters of inline CSI and FlexVolume volumes.
                ("volumeAttributes" | "options", Value::Object(_)) => blank(value),
                // A probe's query may hold a token.
                ("path", Value::String(path)) => {
                    if let Some((before, _)) = path.split_once('?') {
                        *path = format!("{before}?{REDACTED}");
                    }
                }
                // A termination message may be the end of an app's log.
                ("state" | "lastState", state) if !is_own => {
                    state
                        .pointer_mut("/terminated/message")
                        .into_iter()
                        .for_each(blank);
                }
                ("message", Value::String(message)) => *message = self.text(message),
                _ => {}
            }
            self.object(value);
        }
    }
}

fn env_values<'a>(value: &'a Value, found: &mut BTreeSet<&'a str>) {
    let variables = value["env"].as_array().into_iter().flatten();
    found.extend(variables.filter_map(|variable| variable["value"].as_str()));
    let fields = value.as_object().into_iter().flat_map(Map::values);
    for child in fields.chain(value.as_array().into_iter().flatten()) {
        env_values(child, found);
    }
}

/// Replaces every value and keeps the structure.
fn blank(value: &mut Value) {
    match value {
        Value::Object(fields) => fields.values_mut().for_each(blank),
        Value::Array(items) => items.iter_mut().for_each(blank),
        _ => *value = REDACTED.into(),
    }
}

/// The kubelet quotes a probe's URL when the probe fails.
fn without_queries(text: &str) -> String {
    let ends_url = |c: char| c.is_whitespace() || c == '"';
    let clean = |word: &str| match word.split_once('?') {
        Some((url, _)) if url.contains("://") => {
            let end = &word[word.trim_end_matches(ends_url).trim_end_matches('\\').len()..];
            format!("{url}?{REDACTED}{end}")
        }
        _ => word.to_owned(),
    };
    text.split_inclusive(ends_url).map(clean).collect()
}

/// Removes the user and password from every URL.
fn without_userinfo(text: &str) -> String {
    let mut parts = text.split("://");
    let mut clean = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        // Not only up to the first slash: keys in Base64 contain slashes, and are often left unescaped.
        let url = part.split(|c: char| c.is_whitespace() || c == '"').next();
        clean += "://";
        match url.and_then(|url| url.rfind('@')) {
            Some(at) => clean.extend([REDACTED, &part[at..]]),
            None => clean += part,
        }
    }
    clean
}
