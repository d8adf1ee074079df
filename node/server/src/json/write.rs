//! Writes encoded protobuf messages as JSON. Default values are included, so that clients need not know them.

use base64::display::Base64Display;
use base64::engine::general_purpose::STANDARD;
use prost::encoding::decode_varint;
use serde::Serialize;
use serde::ser::{SerializeMap, Serializer};
use serde_json::value::RawValue;

use super::check_portable;
use super::wire::{self, Value, last_bytes, values};
use crate::protocol::{self, Field, Kind, Message};

/// Serializes an encoded message as JSON.
#[derive(Clone, Copy)]
pub struct JsonMessage<'a> {
    of: &'static Message,
    encoded: &'a [u8],
    /// Whether to include bytes fields. A task has them only in the FULL view.
    with_bytes: bool,
}

impl<'a> JsonMessage<'a> {
    pub fn new(of: &'static Message, encoded: &'a [u8], with_bytes: bool) -> JsonMessage<'a> {
        JsonMessage {
            of,
            encoded,
            with_bytes,
        }
    }

    fn values(self, field: &Field) -> impl Iterator<Item = Value<'a>> {
        let outer = match field.within {
            Some(number) => last_bytes(self.encoded, number),
            None => self.encoded,
        };
        values(outer, field.number)
    }

    /// Returns the bytes as plain JSON if they are portable JSON and the content type, if any, agrees.
    fn plain(self, bytes: &'a [u8]) -> Option<&'a RawValue> {
        let is_json = self.of.field("content_type").is_none_or(|field| {
            std::str::from_utf8(last_bytes(self.encoded, field.number)).is_ok_and(is_json)
        });
        let text = std::str::from_utf8(bytes).ok()?;
        let is_portable = is_json && check_portable(text).is_ok();
        is_portable.then(|| serde_json::from_str(text).ok())?
    }
}

pub fn is_json(content_type: &str) -> bool {
    let (essence, _) = content_type.split_once(';').unwrap_or((content_type, ""));
    let essence = essence.trim().to_ascii_lowercase();
    essence == "application/json" || essence == "text/json" || essence.ends_with("+json")
}

impl Serialize for JsonMessage<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let of = *self;
        let mut object = serializer.serialize_map(None)?;
        for field in self.of.fields {
            if field.is_list {
                if !field.rejects_empty || self.values(field).next().is_some() {
                    object.serialize_entry(field.name, &Items { of, field })?;
                }
                continue;
            }
            let value = self.values(field).last();
            if let Kind::Bytes { plain } = &field.kind {
                if !self.with_bytes {
                    continue;
                }
                if let Some(Value::Bytes(bytes)) = value
                    && let Some(json) = self.plain(bytes)
                {
                    object.serialize_entry(plain, json)?;
                }
            }
            // An enum's zero value means unspecified, so it is omitted.
            let has_default = !field.is_optional && !matches!(field.kind, Kind::Name(_));
            if value.is_some() || has_default {
                object.serialize_entry(field.name, &Item { of, field, value })?;
            }
        }
        object.end()
    }
}

struct Items<'a> {
    of: JsonMessage<'a>,
    field: &'static Field,
}

impl Serialize for Items<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (of, field) = (self.of, self.field);
        let item = |value| Item { of, field, value };
        let values = of.values(field);
        match field.kind {
            Kind::Text | Kind::Bytes { .. } | Kind::Message(_) => {
                serializer.collect_seq(values.map(Some).map(item))
            }
            // Repeated numbers are packed.
            _ => serializer.collect_seq(values.flat_map(numbers).map(Some).map(item)),
        }
    }
}

fn numbers(value: Value<'_>) -> impl Iterator<Item = Value<'_>> {
    let (one, mut packed) = match value {
        Value::Number(_) => (Some(value), &[][..]),
        Value::Bytes(packed) => (None, packed),
    };
    let packed = std::iter::from_fn(move || decode_varint(&mut packed).ok().map(Value::Number));
    one.into_iter().chain(packed)
}

/// One value of a field. `None` is the default.
struct Item<'a> {
    of: JsonMessage<'a>,
    field: &'static Field,
    value: Option<Value<'a>>,
}

impl Serialize for Item<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (number, bytes) = match self.value {
            Some(Value::Number(number)) => (number, &[][..]),
            Some(Value::Bytes(bytes)) => (0, bytes),
            None => (0, &[][..]),
        };
        match &self.field.kind {
            Kind::Text => serializer.serialize_str(&String::from_utf8_lossy(bytes)),
            Kind::Bytes { .. } => serializer.collect_str(&Base64Display::new(bytes, &STANDARD)),
            Kind::Flag => serializer.serialize_bool(number != 0),
            Kind::Number { .. } => serializer.serialize_u64(number),
            Kind::Signed => serializer.serialize_i64(wire::signed(number)),
            Kind::Token => serializer.collect_str(&number),
            Kind::Name(names) => match names.name(number) {
                Some(name) => serializer.serialize_str(name),
                None => serializer.serialize_u64(number),
            },
            Kind::Message(index) => {
                JsonMessage::new(protocol::at(*index), bytes, self.of.with_bytes)
                    .serialize(serializer)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use serde_json::{Value, json};
    use taskstore_wire::v1;

    use super::*;

    fn to_json(name: &str, encoded: Vec<u8>) -> Value {
        let to_json = JsonMessage::new(protocol::message(name), &encoded, true);
        serde_json::to_value(to_json).unwrap()
    }

    #[test]
    fn every_field_type_has_its_json_form() {
        let list = v1::ListRequest {
            states: vec![3, 2, 99],
            page_size: 7,
            ..Default::default()
        };
        let expected = json!({
            "namespace": "", "queue": "", "states": ["RUNNING", "AVAILABLE", 99],
            "page_size": 7, "page_token": "", "newest_first": false,
        });
        assert_eq!(to_json("ListRequest", list.encode_to_vec()), expected);
        // Releasing a record lease returns no task state.
        let released = v1::SettleResponse {
            revision: 7,
            ..Default::default()
        };
        assert_eq!(
            to_json("SettleResponse", released.encode_to_vec()),
            json!({"revision": "7", "workflow_continues": false})
        );
        let fail = v1::FailRequest {
            lease: Some(v1::Lease {
                namespace: "n".into(),
                id: "t".into(),
                lease_token: u64::MAX,
                ..Default::default()
            }),
            discard: true,
            ..Default::default()
        };
        let action = Some(v1::settle::Action::Fail(fail));
        let settles = vec![v1::Settle { action }];
        let fail = json!({
            "namespace": "n", "id": "t", "lease_token": "18446744073709551615", "key": "",
            "error": "", "discard": true,
        });
        let batch = v1::SettleBatchRequest { settles };
        let expected = json!({"settles": [{"fail": fail}]});
        assert_eq!(
            to_json("SettleBatchRequest", batch.encode_to_vec()),
            expected
        );
    }

    #[test]
    fn json_bytes_are_also_written_as_plain_json() {
        let of = |content_type: &str, payload: &'static str| {
            let task = v1::Task {
                content_type: content_type.into(),
                payload: payload.into(),
                result: "[]".into(),
                ..Default::default()
            };
            to_json("Task", task.encode_to_vec())
        };
        let task = of("application/json; charset=utf-8", r#" {"a": 1} "#);
        assert_eq!(task["json"], json!({"a": 1}));
        assert_eq!(task["payload"], "IHsiYSI6IDF9IA==");
        assert_eq!(task["result_json"], json!([]));
        assert_eq!(of("application/vnd.a+json", "1")["json"], 1);
        for (content_type, payload) in [
            ("text/plain", "{}"),
            ("application/json", "{"),
            ("application/json", r#""\ud83d""#),
            ("application/json", ""),
        ] {
            let task = of(content_type, payload);
            assert!(task.get("json").is_none(), "{task}");
        }
    }
}
