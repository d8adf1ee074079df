//! The rows of key-value records, their leases and tombstones, and of recent transactions.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_128;

use super::{DelayTime, LeaseTime, Meta, NamespaceId, WriteRejection};

/// Sharing a value allocates about as much as copying one of this size.
const COPIED_BYTES_MAX: usize = 64;
/// A larger value has a digest. The state hash depends on this.
const SMALL_VALUE_BYTES_MAX: usize = 1 << 10;
const DIGEST_BYTES: usize = size_of::<u128>();

/// Persisted as `StoredRecord`. There are millions of these, so every byte matters.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordRow {
    pub revision: u64,
    /// When the TTL ends, or `NONE`. A leased record does not expire.
    pub end_ms: DelayTime,
    pub lease: Option<Box<LeaseRow>>,
    /// The key, the value and any digest, in a single allocation.
    pub(crate) text: Arc<[u8]>,
    pub namespace: NamespaceId,
    pub(crate) key_bytes: u16,
    /// Whether this is a tombstone, which has no value or lease.
    pub removed: bool,
}

impl RecordRow {
    /// An unleased record without a TTL. The key must be at most 512 bytes.
    pub fn new(namespace: NamespaceId, revision: u64, key: &str, value: &[u8]) -> RecordRow {
        let digest = (value.len() > SMALL_VALUE_BYTES_MAX).then(|| xxh3_128(value).to_le_bytes());
        RecordRow {
            revision,
            end_ms: DelayTime::NONE,
            lease: None,
            text: [key.as_bytes(), value, digest.as_slice().as_flattened()]
                .concat()
                .into(),
            namespace,
            key_bytes: key.len() as u16,
            removed: false,
        }
    }

    pub fn tombstone(&self, revision: u64) -> RecordRow {
        RecordRow {
            removed: true,
            ..RecordRow::new(self.namespace, revision, self.key(), b"")
        }
    }

    /// The row after its lease ends: the unleased record, or a tombstone.
    pub fn without_lease(&self, revision: u64) -> RecordRow {
        match self.ends_with_lease() {
            true => self.tombstone(revision),
            false => RecordRow {
                revision,
                lease: None,
                ..self.clone()
            },
        }
    }

    /// Whether the record exists only to hold its lease.
    pub fn is_lease_only(&self) -> bool {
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
        &self.text[self.key_bytes.into()..self.bytes() as usize]
    }

    /// The hash of a large value, so that a change of the lease need not read the value.
    pub(crate) fn digest(&self) -> Option<&[u8; DIGEST_BYTES]> {
        let is_large = self.text.len() - usize::from(self.key_bytes) > SMALL_VALUE_BYTES_MAX;
        self.text.last_chunk().filter(|_| is_large)
    }

    /// Shares a large value with the row, because one entry may return it a thousand times.
    pub fn shared_value(&self) -> Bytes {
        match self.value() {
            value if value.len() <= COPIED_BYTES_MAX => Bytes::copy_from_slice(value),
            value => Bytes::from_owner(self.text.clone()).slice_ref(value),
        }
    }

    /// The size of the key and value.
    pub fn bytes(&self) -> u64 {
        (self.text.len() - self.digest().map_or(0, |it| it.len())) as u64
    }

    /// The lease, unless it has expired.
    pub fn lease(&self, now: &Meta) -> Option<&LeaseRow> {
        let lease = self.lease.as_deref();
        lease.filter(|lease| lease.deadline_ms > now.lease_time_ms)
    }

    /// An expired record counts as absent even before the timer has removed it.
    pub fn is_live(&self, now: &Meta) -> bool {
        let has_time = self.end_ms == DelayTime::NONE || self.end_ms > now.delay_time_ms;
        !self.removed && (self.lease(now).is_some() || has_time && !self.ends_with_lease())
    }

    pub(crate) fn ends_with_lease(&self) -> bool {
        let lease = self.lease.as_ref();
        lease.is_some_and(|lease| lease.end != LeaseEnd::Keep)
    }
}

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaseRow {
    /// The revision of the transaction that acquired the lease.
    pub token: u64,
    pub deadline_ms: LeaseTime,
    /// The duration that was originally granted.
    pub lease_ms: u64,
    /// Informational only: it grants nothing.
    pub holder: Box<str>,
    pub end: LeaseEnd,
}

/// What happens to a record when its lease ends. Persisted as postcard: only append variants.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum LeaseEnd {
    Keep,
    Drop,
    /// Deleted unless it is given a value first. From feature level 5 on.
    DropUnlessPut,
}

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteRow {
    pub revision: u64,
    /// The first 128 bits of BLAKE3 over the namespace and request id.
    pub id: [u8; 16],
    pub body_hash: [u8; 16],
    /// When the transaction was applied.
    pub lease_time_ms: LeaseTime,
    pub outcome: WriteOutcome,
    /// The namespace that is charged for the row, if it exists and the store has budgets. `Row` persists it.
    #[serde(skip)]
    pub namespace: Option<NamespaceId>,
}

/// Persisted as postcard: only append variants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum WriteOutcome {
    /// Applied, with the result of each add.
    Done(Box<[i64]>),
    /// Blocked. A retry reports the records that block it at that time.
    NotDone,
    Rejected(Box<WriteRejection>),
}
