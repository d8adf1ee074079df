//! Transcodes between JSON and encoded protobuf. Handlers see the same bytes whether a request came over HTTP or gRPC,
//! so both protocols have the same semantics.

mod malformed;
mod merge_patch;
mod read;
mod scalar;
mod transcoder;
mod values;
mod wire;
mod write;

pub use self::read::{PathParams, read, read_parameters, read_raw};
pub(crate) use self::transcoder::Transcoder;
pub use self::values::{message, values};
pub use self::wire::{Value, fields, has, last_bytes, last_number, put};
pub use self::write::{JsonMessage, is_json};

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};

use limits::JSON_DEPTH_MAX;

/// Rejects valid JSON that some clients cannot parse: deep nesting, out-of-range numbers and lone surrogates.
fn check_portable(text: &str) -> serde_json::Result<()> {
    let mut json = serde_json::Deserializer::from_str(text);
    AnyValue {
        depth: JSON_DEPTH_MAX,
    }
    .deserialize(&mut json)?;
    json.end()
}

/// Accepts any value that is nested at most `depth` levels.
#[derive(Clone, Copy)]
struct AnyValue {
    depth: usize,
}

impl AnyValue {
    fn inner<E: Error>(self) -> Result<AnyValue, E> {
        match self.depth.checked_sub(1) {
            Some(depth) => Ok(AnyValue { depth }),
            None => Err(E::custom(format!(
                "nested deeper than {JSON_DEPTH_MAX} levels"
            ))),
        }
    }
}

impl<'de> DeserializeSeed<'de> for AnyValue {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for AnyValue {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E>(self, _: &str) -> Result<(), E> {
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        let inner = self.inner()?;
        while items.next_element_seed(inner)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        let inner = self.inner()?;
        while members.next_key_seed(inner)?.is_some() {
            members.next_value_seed(inner)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use serde_json::json;

    use super::*;
    use crate::error::ApiResult;
    use crate::protocol::{Field, Kind, Message};

    /// Has signed integers as singular, optional and repeated fields.
    #[derive(Clone, PartialEq, prost::Message)]
    struct Sample {
        #[prost(sint64, tag = "1")]
        by: i64,
        #[prost(sint64, optional, tag = "2")]
        max: Option<i64>,
        #[prost(sint64, repeated, tag = "3")]
        added: Vec<i64>,
    }

    const BY: Field = Field {
        name: "by",
        camel_name: "by",
        about: "",
        number: 1,
        within: None,
        kind: Kind::Signed,
        is_list: false,
        is_optional: false,
        is_required: false,
        rejects_empty: false,
        bounds: &[],
    };

    /// No message of the protocol has all three.
    static SAMPLE: Message = Message {
        name: "Sample",
        about: "",
        is_choice: false,
        fields: &[
            BY,
            Field {
                name: "max",
                number: 2,
                is_optional: true,
                ..BY
            },
            Field {
                name: "added",
                number: 3,
                is_list: true,
                ..BY
            },
        ],
    };

    fn sample_of(json: &str) -> ApiResult<Sample> {
        let read = read(&SAMPLE, None, &[], json.as_bytes());
        let encoded = read?;
        Ok(Sample::decode(&encoded[..]).unwrap())
    }

    #[test]
    fn signed_integers_round_trip() {
        let full = Sample {
            by: i64::MIN,
            max: Some(-1),
            added: vec![0, 1, -1, i64::MAX],
        };
        let encoded = full.encode_to_vec();
        let written = serde_json::to_value(JsonMessage::new(&SAMPLE, &encoded, true)).unwrap();
        let expected = json!({
            "by": i64::MIN, "max": -1, "added": [0, 1, -1, i64::MAX],
        });
        assert_eq!(written, expected);
        assert_eq!(sample_of(&written.to_string()), Ok(full));
        let empty = serde_json::to_value(JsonMessage::new(&SAMPLE, &[], true)).unwrap();
        assert_eq!(empty, json!({"by": 0, "added": []}));
    }

    #[test]
    fn signed_integers_are_read_in_every_form() {
        for form in ["-5", "-5.0", r#""-5""#, r#""-5.0""#, "-0.5e1"] {
            let read = sample_of(&format!(r#"{{"by": {form}, "max": null}}"#));
            let expected = Sample {
                by: -5,
                ..Sample::default()
            };
            assert_eq!(read, Ok(expected), "{form}");
        }
        let bounds = "from -9223372036854775808 to 9223372036854775807";
        for form in ["9223372036854775808", "1.5", r#""""#, "true"] {
            let problem = sample_of(&format!(r#"{{"by": {form}}}"#))
                .unwrap_err()
                .detail;
            assert!(
                problem.starts_with("by ") && problem.contains(bounds),
                "{problem}"
            );
        }
    }

    #[test]
    fn non_portable_json_is_rejected() {
        let nested = |depth: usize| "[".repeat(depth) + &"]".repeat(depth);
        for valid in [
            r#"{"a": [1, -2.5e3, "\ud83d\ude00", null, true]}"#,
            &nested(50),
        ] {
            check_portable(valid).unwrap();
        }
        for invalid in [r#""\ud83d""#, "1e999", "{} {}", "{", &nested(51)] {
            assert!(check_portable(invalid).is_err(), "{invalid}");
        }
    }
}
