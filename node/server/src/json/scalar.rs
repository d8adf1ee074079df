//! Reads scalar values in every form that the protobuf JSON mapping accepts.

use std::fmt;

use base64::Engine;
use base64::engine::DecodePaddingMode::Indifferent;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use serde::de::{Error, Unexpected, Visitor};

use super::wire::{self, Value};
use crate::protocol::{Field, Kind};

/// 2^53. Above it, an `f64` cannot represent every integer.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

const PADDING: GeneralPurposeConfig =
    GeneralPurposeConfig::new().with_decode_padding_mode(Indifferent);
const STANDARD: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::STANDARD, PADDING);
const URL_SAFE: GeneralPurpose = GeneralPurpose::new(&base64::alphabet::URL_SAFE, PADDING);

pub struct Scalar<'a> {
    pub field: &'static Field,
    pub out: &'a mut Vec<u8>,
}

impl Scalar<'_> {
    fn put<E>(self, value: Value) -> Result<(), E> {
        wire::put(self.field, value, self.out);
        Ok(())
    }
}

impl Visitor<'_> for Scalar<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.field.kind {
            Kind::Text => f.write_str("a string"),
            Kind::Bytes { plain } => write!(f, "a Base64 string, or plain JSON as {plain}"),
            Kind::Flag => f.write_str("true or false"),
            Kind::Number { max } => write!(f, "an integer from 0 to {max}"),
            Kind::Signed => write!(f, "an integer from {} to {}", i64::MIN, i64::MAX),
            Kind::Token => f.write_str("a string of decimal digits that fits in 64 bits"),
            Kind::Name(names) => write!(f, "one of {}", names.all().join(", ")),
            Kind::Message(_) => f.write_str("an object"),
        }
    }

    fn visit_bool<E: Error>(self, flag: bool) -> Result<(), E> {
        match self.field.kind {
            Kind::Flag => self.put(Value::Number(flag.into())),
            _ => Err(E::invalid_type(Unexpected::Bool(flag), &self)),
        }
    }

    fn visit_u64<E: Error>(self, number: u64) -> Result<(), E> {
        match self.field.kind {
            Kind::Number { max } if number <= max => self.put(Value::Number(number)),
            Kind::Signed if number <= i64::MAX as u64 => self.visit_i64(number as i64),
            Kind::Number { .. } | Kind::Signed => {
                Err(E::invalid_value(Unexpected::Unsigned(number), &self))
            }
            Kind::Name(_) if number <= i32::MAX as u64 => self.put(Value::Number(number)),
            _ => Err(E::invalid_type(Unexpected::Unsigned(number), &self)),
        }
    }

    fn visit_i64<E: Error>(self, number: i64) -> Result<(), E> {
        if let Kind::Signed = self.field.kind {
            return self.put(Value::Number(wire::zigzag(number)));
        }
        match u64::try_from(number) {
            Ok(number) => self.visit_u64(number),
            Err(_) => Err(E::invalid_value(Unexpected::Signed(number), &self)),
        }
    }

    fn visit_f64<E: Error>(self, number: f64) -> Result<(), E> {
        match number.fract() == 0.0 && number.abs() <= EXACT_MAX {
            true => self.visit_i64(number as i64),
            false => Err(E::invalid_value(Unexpected::Float(number), &self)),
        }
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        let digits = || text.parse().ok().filter(|_| is_digits(text));
        let number = match &self.field.kind {
            Kind::Text => return self.put(Value::Bytes(text.as_bytes())),
            Kind::Bytes { .. } => {
                let decoded = STANDARD.decode(text).or_else(|_| URL_SAFE.decode(text));
                return match decoded {
                    Ok(bytes) => self.put(Value::Bytes(&bytes)),
                    Err(error) => Err(E::custom(format!("expected Base64: {error}"))),
                };
            }
            Kind::Number { .. } => match (digits(), text.parse()) {
                (Some(number), _) => return self.visit_u64(number),
                (None, Ok(number)) => return self.visit_f64(number),
                (None, Err(_)) => None,
            },
            Kind::Signed => match (text.parse(), text.parse()) {
                (Ok(number), _) => return self.visit_i64(number),
                (Err(_), Ok(number)) => return self.visit_f64(number),
                (Err(_), Err(_)) => None,
            },
            Kind::Flag => text.parse::<bool>().ok().map(u64::from),
            Kind::Token => digits(),
            Kind::Name(names) => names.number(text),
            Kind::Message(_) => None,
        };
        match number {
            Some(number) => self.put(Value::Number(number)),
            None => Err(E::invalid_value(Unexpected::Str(text), &self)),
        }
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}
