//! Reads the JSON form of a message, and the parameters of a path and a query, which are members of the same
//! message.
//!
//! JSON is read as protobuf's own mapping does: `null` is an absent field, a number may be text or `3.0`, and
//! both names of a field are known. Unknown members are refused, so that a misspelt one is not silently
//! ignored.

use std::fmt;

use serde::Deserialize;
use serde::de::value::Error as ParameterError;
use serde::de::{DeserializeSeed, Deserializer, Error, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

use super::check;
use super::malformed::{self, BYTE_ORDER_MARK, whole_pairs};
use super::scalar::Scalar;
use super::wire::Value;
use crate::error::Problem;
use crate::protocol::{self, Field, Kind, Message};
use limits::BATCH_ITEMS_MAX;

/// The fields that the path names, with their values. Each message that has such a field gets the value, and
/// a body must not name the field.
pub type Named = [(&'static str, String)];

/// Reads a body. It holds the message `of`, or only its field `body` if there is one. An empty body is an
/// empty object.
pub fn read(
    of: &'static Message,
    body: Option<&'static str>,
    named: &Named,
    json: &[u8],
) -> Result<Vec<u8>, Problem> {
    let json = json.strip_prefix(BYTE_ORDER_MARK).unwrap_or(json);
    let json = if json.is_empty() { b"{}" } else { json };
    let Some(field) = body.and_then(|body| of.field(body)) else {
        return object(of, named, json);
    };
    let Kind::Message(index) = field.kind else {
        panic!(
            "the body is the field {}, which is not a message",
            field.name
        )
    };
    let inner = object(protocol::at(index), named, json)?;
    let mut out = Vec::with_capacity(inner.len() + 256);
    put_named(of, named, &mut out);
    field.put(Value::Bytes(&inner), &mut out);
    Ok(out)
}

/// Reads a message of which the body is one field, byte by byte. All others are in the path and in the query.
pub fn read_raw(
    of: &'static Message,
    field: &'static Field,
    named: &Named,
    query: &[(String, String)],
    body: &[u8],
) -> Result<Vec<u8>, Problem> {
    if query
        .iter()
        .any(|(name, _)| of.field(name).is_some_and(|of| of.number == field.number))
    {
        return Err(Problem::field(
            field.name,
            "must be sent as the request body",
        ));
    }
    let mut out = read_parameters(of, named, query)?;
    field.put(Value::Bytes(body), &mut out);
    Ok(out)
}

/// Reads a message whose fields are in the path and in the query. A flag without a value is set.
pub fn read_parameters(
    of: &'static Message,
    named: &Named,
    query: &[(String, String)],
) -> Result<Vec<u8>, Problem> {
    let mut out = Vec::new();
    put_named(of, named, &mut out);
    for (name, text) in query {
        let field = of.field(name).filter(|field| !is_named(named, field));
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
        read.map_err(|error| Problem::field(name, format!("is malformed: {error}")))?;
    }
    Ok(out)
}

fn is_named(named: &Named, field: &Field) -> bool {
    named.iter().any(|(name, _)| *name == field.name)
}

fn put_named(of: &Message, named: &Named, out: &mut Vec<u8>) {
    for (name, value) in named {
        if let Some(field) = of.field(name) {
            field.put(Value::Bytes(value.as_bytes()), out);
        }
    }
}

/// Parses an object. One that fails is parsed again if it has halves of surrogate pairs to mend.
fn object(of: &'static Message, named: &Named, json: &[u8]) -> Result<Vec<u8>, Problem> {
    parse(of, named, json).or_else(|problem| parse(of, named, &whole_pairs(json).ok_or(problem)?))
}

fn parse(of: &'static Message, named: &Named, json: &[u8]) -> Result<Vec<u8>, Problem> {
    let mut out = Vec::new();
    let mut track = serde_path_to_error::Track::new();
    let mut reader = serde_json::Deserializer::from_slice(json);
    let message = Object {
        of,
        named,
        out: &mut out,
    };
    let tracked = serde_path_to_error::Deserializer::new(&mut reader, &mut track);
    match message.deserialize(tracked).and_then(|()| reader.end()) {
        Ok(()) => Ok(out),
        Err(error) => Err(malformed::problem(&track.path().to_string(), &error, json)),
    }
}

struct Object<'a> {
    of: &'static Message,
    named: &'a Named,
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

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let Object { of, named, out } = self;
        put_named(of, named, out);
        let mut given: Vec<&Field> = Vec::new();
        let mut is_plain = false;
        while let Some(member) = members.next_key_seed(MemberOf { of, named })? {
            let (Member::Field(field) | Member::Plain(field)) = member else {
                return Err(A::Error::custom(format!("expected {}", names_of(of))));
            };
            let is_given = match member {
                Member::Plain(_) => {
                    is_plain = members.next_value_seed(Plain { field, out })?;
                    is_plain
                }
                _ => members.next_value_seed(Optional(Item { field, named, out }))?,
            };
            if !is_given {
                continue;
            }
            if given.iter().any(|before| std::ptr::eq(*before, field)) {
                return Err(A::Error::custom(format!("{} is given twice", field.name)));
            }
            if of.is_choice && !given.is_empty() {
                return Err(A::Error::custom("only one of the fields may be set"));
            }
            given.push(field);
        }
        for field in of.fields {
            let is_given = given.iter().any(|before| std::ptr::eq(*before, field));
            if field.is_required && !is_given {
                return Err(A::Error::custom(format!("missing field `{}`", field.name)));
            }
            if field.name == "content_type" && is_plain && !is_given {
                field.put(Value::Bytes(b"application/json"), out);
            }
        }
        Ok(())
    }
}

fn names_of(of: &Message) -> String {
    let names: Vec<&str> = of.fields.iter().map(|field| field.name).collect();
    format!("one of {}", names.join(", "))
}

#[derive(Clone, Copy)]
enum Member {
    Field(&'static Field),
    /// Plain JSON instead of the field's bytes.
    Plain(&'static Field),
    Unknown,
}

struct MemberOf<'a> {
    of: &'static Message,
    named: &'a Named,
}

impl<'de> DeserializeSeed<'de> for MemberOf<'_> {
    type Value = Member;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Member, D::Error> {
        from.deserialize_str(self)
    }
}

impl Visitor<'_> for MemberOf<'_> {
    type Value = Member;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&names_of(self.of))
    }

    /// An error here is about the member. One of several choices is not a member but missing, so the caller
    /// says so.
    fn visit_str<E: Error>(self, name: &str) -> Result<Member, E> {
        if let Some(field) = self.of.field(name) {
            return match is_named(self.named, field) {
                true => Err(E::custom("already set by the path")),
                false => Ok(Member::Field(field)),
            };
        }
        match self.of.field_of_plain(name) {
            Some(field) => Ok(Member::Plain(field)),
            None if self.of.is_choice => Ok(Member::Unknown),
            None => Err(E::custom(format!(
                "unknown field, expected {}",
                names_of(self.of)
            ))),
        }
    }
}

/// Reads any value as the bytes of a field, just as it is written, and returns whether there is one.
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
        if let Err(error) = check(json.get()) {
            // The place in the error is one in this value alone.
            let said = error.to_string();
            let (said, _) = said.split_once(" at line ").unwrap_or((&said, ""));
            return Err(D::Error::custom(said));
        }
        self.field
            .put(Value::Bytes(json.get().as_bytes()), self.out);
        Ok(true)
    }
}

/// Reads the value of a member and returns whether there is one.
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

    fn visit_none<E>(self) -> Result<bool, E> {
        Ok(false)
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

/// One value of a field. As a visitor, all values of a list.
struct Item<'a> {
    field: &'static Field,
    named: &'a Named,
    out: &'a mut Vec<u8>,
}

impl<'de> DeserializeSeed<'de> for Item<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        let Item { field, named, out } = self;
        let Kind::Message(index) = field.kind else {
            return from.deserialize_any(Scalar { field, out });
        };
        let mut inner = Vec::new();
        let message = Object {
            of: protocol::at(index),
            named,
            out: &mut inner,
        };
        message.deserialize(from)?;
        field.put(Value::Bytes(&inner), out);
        Ok(())
    }
}

impl<'de> Visitor<'de> for Item<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an array")
    }

    /// Keeps one item more than a request may have, which is enough to refuse it: an item of a few bytes can
    /// take a hundred bytes in memory.
    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let Item { field, named, out } = self;
        for _ in 0..=BATCH_ITEMS_MAX {
            let item = Item { field, named, out };
            if items.next_element_seed(item)?.is_none() {
                return Ok(());
            }
        }
        while items.next_element::<IgnoredAny>()?.is_some() {}
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use taskstore_api::v1;

    use super::*;
    use crate::json::Shown;

    #[test]
    fn of_a_batch_no_more_is_kept_than_shows_that_it_is_too_large() {
        let many = "{},".repeat(100 * BATCH_ITEMS_MAX);
        let body = format!("{{\"tasks\": [{many}{{}}]}}");
        let of = protocol::message("CreateBatchRequest");
        let encoded = read(of, None, &[], body.as_bytes()).unwrap();
        let read = v1::CreateBatchRequest::decode(&encoded[..]).unwrap();
        assert_eq!(read.tasks.len(), BATCH_ITEMS_MAX + 1);
    }

    #[test]
    fn a_message_that_was_written_reads_as_the_same() {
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
        let (of, encoded) = (
            protocol::message("SettleBatchRequest"),
            batch.encode_to_vec(),
        );
        let json = serde_json::to_vec(&Shown::new(of, &encoded, true)).unwrap();
        let again = read(of, None, &[], &json).unwrap();
        assert_eq!(v1::SettleBatchRequest::decode(&again[..]), Ok(batch));
    }
}
