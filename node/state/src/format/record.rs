//! The stored form of a record.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;

use crate::model::{DelayTime, LeaseRow, NamespaceId, RecordRow};

/// Persisted as postcard: only append fields, here and in `StoredValue`.
#[derive(Serialize, Deserialize)]
struct StoredRecord<'a> {
    namespace: NamespaceId,
    #[serde(borrow)]
    key: &'a str,
    revision: u64,
    /// `None` for a tombstone.
    #[serde(borrow)]
    content: Option<StoredValue<'a>>,
}

#[derive(Serialize, Deserialize)]
struct StoredValue<'a> {
    #[serde(borrow)]
    value: &'a Bytes,
    end_ms: DelayTime,
    lease: Option<Cow<'a, LeaseRow>>,
}

impl Serialize for RecordRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let content = StoredValue {
            value: Bytes::new(self.value()),
            end_ms: self.end_ms,
            lease: self.lease.as_deref().map(Cow::Borrowed),
        };
        let stored = StoredRecord {
            namespace: self.namespace,
            key: self.key(),
            revision: self.revision,
            content: (!self.removed).then_some(content),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RecordRow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RecordRow, D::Error> {
        let stored = StoredRecord::deserialize(deserializer)?;
        let key_bytes = u16::try_from(stored.key.len());
        key_bytes.map_err(serde::de::Error::custom)?;
        let content = stored.content.as_ref();
        let value = content.map_or(&b""[..], |content| content.value);
        let row = RecordRow::new(stored.namespace, stored.revision, stored.key, value);
        Ok(match stored.content {
            None => RecordRow {
                removed: true,
                ..row
            },
            Some(content) => RecordRow {
                end_ms: content.end_ms,
                lease: content.lease.map(|lease| Box::new(lease.into_owned())),
                ..row
            },
        })
    }
}
