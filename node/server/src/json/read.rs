//! Encodes a JSON body, path parameters and query parameters as one protobuf message.
//!
//! As in the canonical protobuf mapping, `null` means absent, a number may be a string or `3.0`, and all spellings of
//! a field name are accepted. Unknown fields are rejected, so that a typo is not silently ignored.

use std::fmt;

use serde::Deserialize;
use serde::de::value::Error as ParameterError;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::check_portable;
use super::malformed::{self, BYTE_ORDER_MARK, replace_lone_surrogates};
use super::merge_patch::append_resets;
use super::scalar::Scalar;
use super::wire::{Value, put};
use crate::error::{ApiResult, Problem};
use crate::protocol::{self, Field, Kind, Message};
use limits::BATCH_ITEMS_MAX;
use state::validate::NOT_EMPTY;

/// The fields set by the path. Every nested message with such a field gets the value, and the body must not set it.
pub type PathParams = [(&'static str, String)];

/// The JSON is the whole message, or only its field `body` if that is set. An empty body counts as `{}`.
pub fn read(
    schema: &'static Message,
    body: Option<&'static str>,
    params: &PathParams,
    json: &[u8],
) -> ApiResult<Vec<u8>> {
    let json = json.strip_prefix(BYTE_ORDER_MARK).unwrap_or(json);
    let json = if json.is_empty() { b"{}" } else { json };
    let mut message = match body.and_then(|body| schema.field(body)) {
        Some(field) => in_field(schema, field, params, json)?,
        None => object(schema, params, json)?,
    };
    append_resets(schema, body, json, &mut message)?;
    Ok(message)
}

fn in_field(
    schema: &Message,
    field: &Field,
    params: &PathParams,
    json: &[u8],
) -> ApiResult<Vec<u8>> {
    let Kind::Message(index) = field.kind else {
        panic!(
            "the body is the field {}, which is not a message",
            field.name
        )
    };
    let inner = object(protocol::at(index), params, json)?;
    let mut out = Vec::with_capacity(inner.len() + 256);
    put_params(schema, params, &mut out);
    put(field, Value::Bytes(&inner), &mut out);
    Ok(out)
}

/// Uses the raw body as the value of `field`. The other fields come from the path and query.
pub fn read_raw(
    schema: &'static Message,
    field: &'static Field,
    params: &PathParams,
    query: &[(String, String)],
    body: &[u8],
) -> ApiResult<Vec<u8>> {
    let mut parameters = query.iter().filter_map(|(name, _)| schema.field(name));
    if parameters.any(|parameter| parameter.number == field.number) {
        return Err(Problem::field(
            field.name,
            "must be sent as the request body",
        ));
    }
    let mut out = read_parameters(schema, params, query)?;
    put(field, Value::Bytes(body), &mut out);
    Ok(out)
}

/// Reads a message from the path and query. A boolean without a value is true.
pub fn read_parameters(
    schema: &'static Message,
    params: &PathParams,
    query: &[(String, String)],
) -> ApiResult<Vec<u8>> {
    let mut out = Vec::new();
    put_params(schema, params, &mut out);
    for (name, text) in query {
        let field = schema
            .field(name)
            .filter(|field| !is_in_path(params, field));
        let Some(field) = field else {
            return Err(Problem::field(name, "is not a parameter of this path"));
        };
        let text = match field.kind {
            Kind::Flag if text.is_empty() => "true",
            _ => text,
        };
        let mut items = text.splitn(if field.is_list { usize::MAX } else { 1 }, ',');
        let read: Result<(), ParameterError> = items.try_for_each(|item| {
            let out = &mut out;
            Scalar { field, out }.visit_str(item)
        });
        read.map_err(|error| Problem::malformed(name, error))?;
    }
    Ok(out)
}

fn is_in_path(params: &PathParams, field: &Field) -> bool {
    params.iter().any(|(name, _)| *name == field.name)
}

fn put_params(schema: &Message, params: &PathParams, out: &mut Vec<u8>) {
    for (name, value) in params {
        if let Some(field) = schema.field(name) {
            put(field, Value::Bytes(value.as_bytes()), out);
        }
    }
}

/// Parses an object, and retries with lone surrogates replaced if that fails.
fn object(schema: &'static Message, params: &PathParams, json: &[u8]) -> ApiResult<Vec<u8>> {
    parse(schema, params, json).or_else(|problem| {
        let repaired = replace_lone_surrogates(json).ok_or(problem)?;
        parse(schema, params, &repaired)
    })
}

fn parse(schema: &'static Message, params: &PathParams, json: &[u8]) -> ApiResult<Vec<u8>> {
    let mut out = Vec::new();
    let mut track = serde_path_to_error::Track::new();
    let mut reader = serde_json::Deserializer::from_slice(json);
    let message = Object {
        schema,
        params,
        out: &mut out,
    };
    let tracked = serde_path_to_error::Deserializer::new(&mut reader, &mut track);
    match message.deserialize(tracked).and_then(|()| reader.end()) {
        Ok(()) => Ok(out),
        Err(error) => Err(malformed::problem(&track.path().to_string(), &error)),
    }
}

struct Object<'a> {
    schema: &'static Message,
    params: &'a PathParams,
    out: &'a mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for Object<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Object<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        let Object {
            schema,
            params,
            out,
        } = self;
        put_params(schema, params, out);
        let mut given: Vec<&Field> = Vec::new();
        let mut is_plain = false;
        while let Some(key) = entries.next_key_seed(KeyOf { schema, params })? {
            let (Key::Field(field) | Key::Plain(field)) = key else {
                return Err(A::Error::custom(format!("expected {}", names_of(schema))));
            };
            let has_alternative = is_plain || matches!(key, Key::Plain(_));
            let is_given = match key {
                Key::Plain(_) => {
                    is_plain = entries.next_value_seed(Plain { field, out })?;
                    is_plain
                }
                _ => entries.next_value_seed(Optional(Item { field, params, out }))?,
            };
            if !is_given {
                continue;
            }
            if given.iter().any(|before| std::ptr::eq(*before, field)) {
                let hint = match field.kind {
                    Kind::Bytes { .. } if has_alternative => ": set either it or its JSON form",
                    _ => "",
                };
                return Err(A::Error::custom(format!(
                    "{} is given twice{hint}",
                    field.name
                )));
            }
            if schema.is_choice && !given.is_empty() {
                return Err(A::Error::custom("only one of the fields may be set"));
            }
            given.push(field);
        }
        for field in schema.fields {
            let is_given = given.iter().any(|before| std::ptr::eq(*before, field));
            if field.is_required && !is_given {
                return Err(A::Error::custom(format!("missing field `{}`", field.name)));
            }
            if field.name == "content_type" && is_plain && !is_given {
                put(field, Value::Bytes(b"application/json"), out);
            }
        }
        Ok(())
    }
}

fn names_of(schema: &Message) -> String {
    let mut names = Vec::new();
    for field in schema.fields {
        names.push(field.name);
        if let Kind::Bytes { plain } = field.kind {
            names.push(plain);
        }
    }
    format!("one of {}", names.join(", "))
}

#[derive(Clone, Copy)]
enum Key {
    Field(&'static Field),
    /// The plain JSON alternative of a bytes field.
    Plain(&'static Field),
    Unknown,
}

struct KeyOf<'a> {
    schema: &'static Message,
    params: &'a PathParams,
}

impl<'de> DeserializeSeed<'de> for KeyOf<'_> {
    type Value = Key;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Key, D::Error> {
        from.deserialize_str(self)
    }
}

impl Visitor<'_> for KeyOf<'_> {
    type Value = Key;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&names_of(self.schema))
    }

    /// An error returned here is attributed to this key. An unknown `oneof` case is an error of the enclosing message,
    /// so the caller reports it.
    fn visit_str<E: Error>(self, name: &str) -> Result<Key, E> {
        if let Some(field) = self.schema.field(name) {
            return match is_in_path(self.params, field) {
                true => Err(E::custom("already set by the path")),
                false => Ok(Key::Field(field)),
            };
        }
        match self.schema.field_of_plain(name) {
            Some(field) => Ok(Key::Plain(field)),
            None if self.schema.is_choice => Ok(Key::Unknown),
            None => Err(E::custom(format!(
                "unknown field, expected {}",
                names_of(self.schema)
            ))),
        }
    }
}

/// Copies any JSON value verbatim into a bytes field. Yields `false` for `null`.
struct Plain<'a> {
    field: &'static Field,
    out: &'a mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for Plain<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<bool, D::Error> {
        let Some(json) = Option::<&RawValue>::deserialize(from)? else {
            return Ok(false);
        };
        if let Err(error) = check_portable(json.get()) {
            // Drop the position, which is relative to this value.
            let text = error.to_string();
            let (text, _) = text.split_once(" at line ").unwrap_or((&text, ""));
            return Err(D::Error::custom(text));
        }
        put(self.field, Value::Bytes(json.get().as_bytes()), self.out);
        Ok(true)
    }
}

/// Reads a field value. Yields `false` for `null`.
struct Optional<'a>(Item<'a>);

impl<'de> DeserializeSeed<'de> for Optional<'_> {
    type Value = bool;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<bool, D::Error> {
        from.deserialize_option(self)
    }
}

impl<'de> Visitor<'de> for Optional<'_> {
    type Value = bool;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value or null")
    }

    fn visit_none<E: Error>(self) -> Result<bool, E> {
        match self.0.field.rejects_empty {
            true => Err(E::custom(NOT_EMPTY)),
            false => Ok(false),
        }
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<bool, D::Error> {
        let Optional(item) = self;
        match item.field.is_list {
            true => from.deserialize_seq(item)?,
            false => item.deserialize(from)?,
        }
        Ok(true)
    }
}

/// As a seed, reads one value of a field. As a visitor, reads a list.
struct Item<'a> {
    field: &'static Field,
    params: &'a PathParams,
    out: &'a mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for Item<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        let Item { field, params, out } = self;
        let Kind::Message(index) = field.kind else {
            return from.deserialize_any(Scalar { field, out });
        };
        let mut inner = Vec::new();
        let message = Object {
            schema: protocol::at(index),
            params,
            out: &mut inner,
        };
        message.deserialize(from)?;
        put(field, Value::Bytes(&inner), out);
        Ok(())
    }
}

impl<'de> Visitor<'de> for Item<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    /// Keeps one item over the limit, which is enough to reject the request. An item of a few bytes can take a hundred
    /// once decoded.
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let Item { field, params, out } = self;
        for count in 0..=BATCH_ITEMS_MAX {
            match items.next_element_seed(Item { field, params, out })? {
                Some(()) => {}
                None if count == 0 && field.rejects_empty => {
                    return Err(A::Error::custom(NOT_EMPTY));
                }
                None => return Ok(()),
            }
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use taskstore_wire::v1;

    use super::*;
    use crate::json::JsonMessage;

    #[test]
    fn an_oversized_batch_keeps_only_one_item_over_the_limit() {
        let many = "{},".repeat(100 * BATCH_ITEMS_MAX);
        let body = format!("{{\"tasks\": [{many}{{}}]}}");
        let schema = protocol::message("CreateBatchRequest");
        let encoded = read(schema, None, &[], body.as_bytes()).unwrap();
        let read = v1::CreateBatchRequest::decode(&encoded[..]).unwrap();
        assert_eq!(read.tasks.len(), BATCH_ITEMS_MAX + 1);
    }

    #[test]
    fn messages_round_trip() {
        let fail = v1::FailRequest {
            lease: Some(v1::Lease {
                namespace: "n".into(),
                id: "é\u{1f980}\"\\\n".into(),
                lease_token: u64::MAX,
                ..Default::default()
            }),
            error: "e".into(),
            retry_after_ms: Some(0),
            discard: true,
        };
        let complete = v1::CompleteRequest {
            lease: fail.lease.clone(),
            result: vec![0, 255, 62].into(),
        };
        use v1::settle::Action;
        let actions = [Action::Fail(fail), Action::Complete(complete)];
        let settles = actions.map(|action| v1::Settle {
            action: Some(action),
        });
        let batch = v1::SettleBatchRequest {
            settles: settles.into(),
        };
        let (schema, encoded) = (
            protocol::message("SettleBatchRequest"),
            batch.encode_to_vec(),
        );
        let json = serde_json::to_vec(&JsonMessage::new(schema, &encoded, true)).unwrap();
        let again = read(schema, None, &[], &json).unwrap();
        assert_eq!(v1::SettleBatchRequest::decode(&again[..]), Ok(batch));
    }
}
