//! The rows of key-value records, their leases and tombstones, and of recent transactions.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::clocks::{DelayTime, LeaseTime};
use super::meta::Meta;
use super::numbers::NamespaceId;
use super::rejection::WriteRejection;

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRow {
    pub revision: u64,
    /// First 128 bits of BLAKE3 over namespace and request id.
    pub id: [u8; 16],
    pub body_hash: [u8; 16],
    /// When the write was applied.
    pub lease_time_ms: LeaseTime,
    pub answer: WriteOutcome,
}

/// Persisted as postcard: variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteOutcome {
    /// The write was done; these are the new values of all adds.
    Done(Box<[i64]>),
    /// Something stood in the direction. A copy is told what does so when it comes.
    NotDone,
    Refused(Box<WriteRejection>),
}

/// Persisted as `StoredRecord`. There are millions of them: each byte here counts.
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
    pub fn tombstone(&self, revision: u64) -> RecordRow {
        RecordRow {
            removed: true,
            ..RecordRow::new(self.namespace, revision, self.key(), b"")
        }
    }

    /// The row after the end of the lease: the record for its next holder, or a mark.
    pub fn without_lease(&self, revision: u64) -> RecordRow {
        match &self.lease {
            Some(lease) if lease.end != LeaseEnd::Keep => self.tombstone(revision),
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
        std::str::from_utf8(self.key_bytes()).expect("keys are UTF-8")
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

    /// Whether there still is a record. One that is history its end is gone, also before time has moved it away.
    pub fn is_live(&self, now: &Meta) -> bool {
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
