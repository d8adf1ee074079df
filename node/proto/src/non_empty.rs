//! Rejects an explicitly empty list in an access rule, which could be read as either "everything" or "nothing".

use serde::de::{Deserialize, Deserializer, Error};

pub(crate) fn deserialize<'de, T, D>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    T: Deserialize<'de>,
    D: Deserializer<'de>,
{
    let items = Vec::deserialize(deserializer)?;
    match items.is_empty() {
        true => Err(Error::custom("must not be an empty list")),
        false => Ok(items),
    }
}
