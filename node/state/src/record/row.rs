//! The row of a key: its record, or the mark that a removed record leaves.

use std::borrow::Cow;
use std::sync::Arc;

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_bytes::Bytes;

use crate::clocks::{DelayTime, LeaseTime};
use crate::numbers::NamespaceId;
use crate::tables::Meta;

/// Persisted as `Written`. There are millions of them: each byte here counts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordRow {
    pub revision: u64,
    /// `NONE`: the record never ends. While it is leased, it does not end either.
    pub end_ms: DelayTime,
    pub lease: Option<Box<LeaseRow>>,
    /// The key, and behind it the value: one piece of the heap instead of two.
    pub(crate) text: Arc<[u8]>,
    pub namespace: NamespaceId,
    pub(crate) key_bytes: u16,
    /// The row is a mark: it has neither value nor lease.
    pub removed: bool,
}

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRow {
    /// Revision of the write that acquired the lease.
    pub token: u64,
    pub deadline_ms: LeaseTime,
    /// Length of the lease when it was granted.
    pub lease_ms: u64,
    /// The holder's name is only shown, and gives no right.
    pub holder: Box<str>,
    pub end: LeaseEnd,
}

/// The fate of a record at the end of its lease. Persisted as postcard: variants are only ever appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseEnd {
    /// The record stays for the next holder.
    Keep,
    /// The record goes.
    Drop,
    /// The record goes, since it never had a value. One that is put keeps it. From feature level 5 on.
    DropUnlessPut,
}

impl RecordRow {
    /// A record that is free and never ends. The key has at most 512 bytes.
    pub fn new(namespace: NamespaceId, revision: u64, key: &str, value: &[u8]) -> RecordRow {
        RecordRow {
            revision,
            end_ms: DelayTime::NONE,
            lease: None,
            text: [key.as_bytes(), value].concat().into(),
            namespace,
            key_bytes: key.len() as u16,
            removed: false,
        }
    }

    /// The mark that this record leaves.
    pub fn mark(&self, revision: u64) -> RecordRow {
        RecordRow {
            removed: true,
            ..RecordRow::new(self.namespace, revision, self.key(), b"")
        }
    }

    /// The row after the end of the lease: the record for its next holder, or a mark.
    pub fn without_lease(&self, revision: u64) -> RecordRow {
        match &self.lease {
            Some(lease) if lease.end != LeaseEnd::Keep => self.mark(revision),
            _ => RecordRow {
                revision,
                lease: None,
                ..self.clone()
            },
        }
    }

    /// Whether the record is there for its lease alone.
    pub fn has_no_value(&self) -> bool {
        let lease = self.lease.as_ref();
        lease.is_some_and(|lease| lease.end == LeaseEnd::DropUnlessPut)
    }

    pub fn key(&self) -> &str {
        std::str::from_utf8(self.key_bytes()).expect("the row was made with a text")
    }

    pub fn key_bytes(&self) -> &[u8] {
        &self.text[..self.key_bytes.into()]
    }

    pub fn value(&self) -> &[u8] {
        &self.text[self.key_bytes.into()..]
    }

    /// Bytes of key and value.
    pub fn bytes(&self) -> u64 {
        self.text.len() as u64
    }

    /// The lease, unless it has run out.
    pub fn lease(&self, now: &Meta) -> Option<&LeaseRow> {
        let lease = self.lease.as_deref();
        lease.filter(|lease| lease.deadline_ms > now.lease_time_ms)
    }

    /// Whether there still is a record. One that is past its end is gone, also before time has moved it away.
    pub fn stands(&self, now: &Meta) -> bool {
        if self.removed {
            return false;
        }
        if self.lease(now).is_some() {
            return true;
        }
        let goes_with_lease = self
            .lease
            .as_ref()
            .is_some_and(|lease| lease.end != LeaseEnd::Keep);
        !goes_with_lease && (self.end_ms == DelayTime::NONE || self.end_ms > now.delay_time_ms)
    }
}

/// Persisted as postcard: fields are only ever appended, also in `Kept`.
#[derive(Serialize, Deserialize)]
struct Written<'a> {
    namespace: NamespaceId,
    #[serde(borrow)]
    key: &'a str,
    revision: u64,
    /// `None` in a mark.
    #[serde(borrow)]
    kept: Option<Kept<'a>>,
}

#[derive(Serialize, Deserialize)]
struct Kept<'a> {
    #[serde(borrow)]
    value: &'a Bytes,
    end_ms: DelayTime,
    lease: Option<Cow<'a, LeaseRow>>,
}

impl Serialize for RecordRow {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let kept = Kept {
            value: Bytes::new(self.value()),
            end_ms: self.end_ms,
            lease: self.lease.as_deref().map(Cow::Borrowed),
        };
        let written = Written {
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
        let written = Written::deserialize(deserializer)?;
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
