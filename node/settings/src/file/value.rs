//! Deserializes the value of one setting.

use std::fmt;

use serde::de::{DeserializeSeed, Deserializer, Error, SeqAccess, Visitor};
use serde_json::Value;

use crate::Setting;

/// Parses the exact text of a scalar, so that `1.10` stays as it is.
#[derive(Clone, Copy)]
pub struct Scalar<'a> {
    pub setting: Setting,
    /// The key, for errors.
    pub written: &'a str,
}

impl<'de> DeserializeSeed<'de> for Scalar<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_string(self)
    }
}

impl Visitor<'_> for Scalar<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a single value for {}", self.written)
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        let parsed = self.setting.parse(text);
        parsed.map_err(|error| E::custom(format_args!("{} {error}", self.written)))
    }
}

/// The value of a list field: a sequence, or text with space-separated items.
pub struct List<'a>(pub Scalar<'a>);

impl<'de> DeserializeSeed<'de> for List<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Value, D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for List<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a list such as [a, b] for {}", self.0.written)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let items = std::iter::from_fn(|| items.next_element_seed(Nullable(self.0)).transpose());
        items.filter_map(Result::transpose).collect()
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<Value, E> {
        let items = text.split_whitespace();
        items.map(|item| self.0.visit_str(item)).collect()
    }
}

/// Reads `null` as absent.
pub struct Nullable<S>(pub S);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for Nullable<S> {
    type Value = Option<S::Value>;

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        from.deserialize_option(self)
    }
}

impl<'de, S: DeserializeSeed<'de>> Visitor<'de> for Nullable<S> {
    type Value = Option<S::Value>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value or null")
    }

    fn visit_none<E: Error>(self) -> Result<Self::Value, E> {
        Ok(None)
    }

    fn visit_some<D: Deserializer<'de>>(self, from: D) -> Result<Self::Value, D::Error> {
        self.0.deserialize(from).map(Some)
    }
}
