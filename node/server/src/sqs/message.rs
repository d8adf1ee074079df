//! Encodes a message as a task payload. Without attributes the payload is just the body, which other clients can read.
//! Otherwise it is a JSON envelope with its own content type.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use md5::{Digest, Md5};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use taskstore_wire::v1::Task;

use super::error::{SqsError, SqsResult};
use crate::auth::sigv4::hex;

const WITH_ATTRIBUTES: &str = "application/vnd.taskstore.sqs+json";
const JSON: &str = "application/json";
const TEXT: &str = "text/plain; charset=utf-8";
const ATTRIBUTES_MAX: usize = 10;

/// Sorted by name, as the MD5 digest requires.
pub type Attributes = BTreeMap<String, Attribute>;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Attribute {
    pub data_type: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub string_value: Option<String>,
    /// Base64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub binary_value: Option<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Message {
    pub body: String,
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub attributes: Attributes,
    /// System attributes, such as `AWSTraceHeader`.
    #[serde(default, skip_serializing_if = "Attributes::is_empty")]
    pub system: Attributes,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deduplication: Option<String>,
}

impl Attribute {
    fn value(&self) -> Option<(u8, Vec<u8>)> {
        match (&self.string_value, &self.binary_value) {
            (Some(text), _) => Some((1, text.clone().into_bytes())),
            (None, Some(encoded)) => Some((2, STANDARD.decode(encoded).ok()?)),
            (None, None) => None,
        }
    }
}

impl Message {
    /// Returns the task payload and its content type.
    pub fn pack(self) -> (Bytes, &'static str) {
        let is_bare = self == Message::bare(self.body.clone());
        match is_bare {
            true if is_json(&self.body) => (self.body.into(), JSON),
            true => (self.body.into(), TEXT),
            false => {
                let packed = serde_json::to_vec(&self);
                let packed = packed.expect("messages serialize to JSON");
                (packed.into(), WITH_ATTRIBUTES)
            }
        }
    }

    /// Also accepts tasks from other clients. A payload that is not UTF-8 becomes Base64.
    pub fn of(task: &Task) -> Message {
        if task.content_type == WITH_ATTRIBUTES
            && let Ok(message) = serde_json::from_slice(&task.payload)
        {
            return message;
        }
        let text = String::from_utf8(task.payload.to_vec());
        Message::bare(text.unwrap_or_else(|error| STANDARD.encode(error.as_bytes())))
    }

    fn bare(body: String) -> Message {
        Message {
            body,
            ..Message::default()
        }
    }

    /// The size in bytes that counts against `MaximumMessageSize`.
    pub fn size(&self) -> usize {
        size(&self.body, &self.attributes)
    }
}

pub fn size(body: &str, attributes: &Attributes) -> usize {
    let of_attribute = |(name, attribute): (&String, &Attribute)| {
        let value = attribute.value().map_or(0, |(_, value)| value.len());
        name.len() + attribute.data_type.len() + value
    };
    body.len() + attributes.iter().map(of_attribute).sum::<usize>()
}

/// Whether the body is a JSON object or array.
fn is_json(text: &str) -> bool {
    text.starts_with(['{', '[']) && serde_json::from_str::<IgnoredAny>(text).is_ok()
}

pub fn check(attributes: &Attributes) -> SqsResult<()> {
    if attributes.len() > ATTRIBUTES_MAX {
        return Err(SqsError::invalid_value(format!(
            "Number of message attributes [{}] exceeds the allowed maximum [{ATTRIBUTES_MAX}].",
            attributes.len()
        )));
    }
    for (name, attribute) in attributes {
        let allowed = |char: char| char.is_alphanumeric() || "_-.".contains(char);
        if name.is_empty() || !name.chars().all(allowed) {
            return Err(SqsError::invalid_value(format!(
                "The message attribute name '{name}' is invalid. Attribute name can contain A-Z, a-z, 0-9, \
                 underscore (_), hyphen (-), and period (.) characters."
            )));
        }
        let prefix = attribute.data_type.split('.').next().unwrap_or_default();
        if !["Binary", "Number", "String"].contains(&prefix) {
            return Err(SqsError::invalid_value(format!(
                "The message attribute '{name}' has an invalid message attribute type, the set of supported type \
                 prefixes is Binary, Number, and String."
            )));
        }
        if attribute.value().is_none_or(|(_, value)| value.is_empty()) {
            return Err(SqsError::invalid_value(format!(
                "The message attribute '{name}' must contain a non-empty value of its type."
            )));
        }
    }
    Ok(())
}

/// Returns `MD5OfMessageBody`.
pub fn digest(body: &str) -> String {
    hex(&Md5::digest(body.as_bytes()))
}

/// Returns `MD5OfMessageAttributes`: the digest of each name, type and value, prefixed with its length in four bytes.
pub fn attributes_md5(attributes: &Attributes) -> Option<String> {
    let mut digest = Md5::new();
    for (name, attribute) in attributes {
        let (kind, value) = attribute.value().unwrap_or_default();
        for (before, bytes) in [
            (None, name.as_bytes()),
            (None, attribute.data_type.as_bytes()),
            (Some(kind), &value),
        ] {
            digest.update(before.as_slice());
            digest.update((bytes.len() as u32).to_be_bytes());
            digest.update(bytes);
        }
    }
    (!attributes.is_empty()).then(|| hex(&digest.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn task(message: Message) -> Task {
        let (payload, content_type) = message.pack();
        Task {
            payload,
            content_type: content_type.into(),
            ..Task::default()
        }
    }

    #[test]
    fn other_clients_read_the_body_of_a_message_without_attributes() {
        for (body, content_type) in [(r#"{"job": 7}"#, JSON), ("{no", TEXT), ("7", TEXT)] {
            let task = task(Message::bare(body.into()));
            assert_eq!(
                (&*task.payload, &*task.content_type),
                (body.as_bytes(), content_type)
            );
            assert_eq!(Message::of(&task).body, body);
        }
        let bytes = Task {
            payload: Bytes::from_static(&[0xff, 0]),
            ..Task::default()
        };
        assert_eq!(Message::of(&bytes).body, "/wA=");
    }

    #[test]
    fn attributes_travel_with_the_body_and_have_a_digest() {
        let number = Attribute {
            data_type: "Number".into(),
            string_value: Some("1493147359900".into()),
            binary_value: None,
        };
        let message = Message {
            attributes: [("timestamp".to_owned(), number)].into(),
            ..Message::bare("derp".into())
        };
        let digest = attributes_md5(&message.attributes);
        // The digests that AWS returns.
        assert_eq!(digest.as_deref(), Some("235c5c510d26fb653d073faed50ae77c"));
        assert_eq!(super::digest("derp"), "58fd9edd83341c29f1aebba81c31e257");
        assert_eq!(Message::of(&task(message.clone())), message);
    }
}
