//! Rejects an explicitly empty list in an access rule, which could be read as either "everything" or "nothing".

use std::fmt;
use std::marker::PhantomData;

use serde::de::value::SeqAccessDeserializer;
use serde::de::{Deserialize, Deserializer, Error, SeqAccess, Visitor};

pub(crate) fn deserialize<'de, T, D>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    deserializer.deserialize_seq(NonEmpty(PhantomData))
}

/// The YAML parser adds the field's path only to errors that are raised inside a visitor.
struct NonEmpty<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for NonEmpty<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a sequence")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, seq: A) -> Result<Vec<T>, A::Error> {
        let items = Vec::deserialize(SeqAccessDeserializer::new(seq))?;
        match items.is_empty() {
            true => Err(Error::custom("must not be an empty list")),
            false => Ok(items),
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::v1::AccessRule;

    #[test]
    fn the_error_names_the_empty_field() {
        for field in ["to", "may", "queues", "keys", "namespaces"] {
            let yaml = format!("[{{{field}: []}}]");
            let error = serde_norway::from_str::<Vec<AccessRule>>(&yaml).unwrap_err();
            let expected = format!("[0].{field}: must not be an empty list");
            assert!(error.to_string().contains(&expected), "{error}");
        }
        let rule: AccessRule = serde_norway::from_str("queues: [a, b]").unwrap();
        assert_eq!(rule.queues, ["a", "b"]);
    }
}
