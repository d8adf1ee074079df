//! The stored form of a record.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;

use crate::model::{DelayTime, LeaseRow, NamespaceId, RecordRow};

/// Persisted as postcard: fields are only ever appended, also in `StoredValue`.
#[derive(Serialize, Deserialize)]
struct StoredRecord<'a> {
    namespace: NamespaceId,
    #[serde(borrow)]
    key: &'a str,
    revision: u64,
    /// `None` in a mark.
    #[serde(borrow)]
    kept: Option<StoredValue<'a>>,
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
        let kept = StoredValue {
            value: Bytes::new(self.value()),
            end_ms: self.end_ms,
            lease: self.lease.as_deref().map(Cow::Borrowed),
        };
        let written = StoredRecord {
            namespace: self.namespace,
            key: self.key(),
            revision: self.revision,
            kept: (!self.removed).then_some(kept),
        };
        written.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for RecordRow {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<RecordRow, D::Error> {
        let written = StoredRecord::deserialize(deserializer)?;
        let key_bytes = u16::try_from(written.key.len());
        key_bytes.map_err(serde::de::Error::custom)?;
        let value = written.kept.as_ref().map_or(&b""[..], |kept| kept.value);
        let row = RecordRow::new(written.namespace, written.revision, written.key, value);
        Ok(match written.kept {
            None => RecordRow {
                removed: true,
                ..row
            },
            Some(kept) => RecordRow {
                end_ms: kept.end_ms,
                lease: kept.lease.map(|lease| Box::new(lease.into_owned())),
                ..row
            },
        })
    }
}
