//! Reads records and their changes.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::model::{Caller, DelayTime, Key, KeyRange, Name, RecordRow, Token};
use crate::store::State;
use limits::{LIST_SCAN_ROWS_MAX, RECORD_BYTES_BESIDE};

/// A record as callers see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub key: Key,
    pub value: Bytes,
    pub revision: u64,
    /// Wall time at which the record ends; 0: never.
    pub expires_ms: u64,
    /// The holder, the token and the time left are empty or 0 while the record is free.
    pub holder: String,
    pub lease_token: u64,
    /// Milliseconds left of the lease.
    pub lease_ms: u64,
}

/// The changes since a revision: each changed key once, with its newest value, by revision and key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChanges {
    pub changes: Vec<RecordChange>,
    /// Where the next request goes on: everything up to this revision is here, and of the revision itself
    /// everything up to `last_key`, if that is there.
    pub revision: u64,
    pub last_key: Option<Key>,
    pub more: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChange {
    /// A removed record has only its key and revision.
    pub record: Record,
    pub removed: bool,
}

/// Marks of removed records are gone after this revision: the caller has to list again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compacted;

/// The bytes that a record takes in an answer, about.
pub(crate) fn response_bytes(row: &RecordRow) -> usize {
    let holder = row.lease.as_ref().map_or(0, |lease| lease.holder.len());
    RECORD_BYTES_BESIDE + row.bytes() as usize + holder
}

impl State {
    pub fn record(&self, namespace: &Name, key: &Key) -> Option<Record> {
        let namespace = self.index.namespace(namespace)?;
        Some(self.view_record(self.live_record(namespace, key)?))
    }

    /// Records with a prefix that a caller may read, by key. If there may be more, the key after which they begin comes
    /// with them, and `after` is that key for the next page. A page may be short, even empty, where many records are
    /// history their end and not yet moved away. One record is given whatever its size.
    #[expect(clippy::too_many_arguments, reason = "each says what the page has")]
    pub fn records(
        &self,
        caller: Option<&Caller>,
        namespace: &Name,
        prefix: &str,
        after: Option<&Key>,
        descending: bool,
        records_max: usize,
        bytes_max: usize,
    ) -> (Vec<Record>, Option<Key>) {
        let Some(number) = self.index.namespace(namespace) else {
            return (Vec::new(), None);
        };
        let mut wanted = self.listable_keys(caller, namespace, prefix);
        if descending {
            wanted.reverse();
        }
        let rows = wanted.iter().flat_map(|wanted| {
            let mut keys = wanted.clone();
            match after {
                Some(after) if descending => keys.end = keys.end.min(after.as_str().into()),
                Some(after) => keys.start = keys.start.max(successor(after.as_str())),
                None => {}
            }
            let (first, end) = (&keys.start, &keys.end);
            let kept = &self.tables.records.kept;
            let rows = kept.range((number.into(), 0, first), (number.into(), 0, end));
            let rows: Box<dyn Iterator<Item = &Arc<RecordRow>>> = match descending {
                true => Box::new(rows.rev()),
                false => Box::new(rows),
            };
            rows
        });
        let (mut records, mut bytes, mut last) = (Vec::new(), 0, None::<&RecordRow>);
        for (looked_at, row) in rows.enumerate() {
            let state_now = row.is_live(&self.tables.meta);
            if state_now {
                bytes += response_bytes(row);
            }
            let is_full = looked_at == LIST_SCAN_ROWS_MAX
                || state_now
                    && (records.len() == records_max || !records.is_empty() && bytes > bytes_max);
            if let Some(last) = last.filter(|_| is_full) {
                return (records, Some(Key::unchecked(last.key())));
            }
            if state_now {
                records.push(self.view_record(row));
            }
            last = Some(row);
        }
        (records, None)
    }

    /// The changes of keys in one of these ranges after a revision, and in this revision after `after_key`, if
    /// that is given. A page may be short, even empty, while there are `more`. One change is given whatever its size.
    pub fn changes_of(
        &self,
        namespace: &Name,
        wanted: &[KeyRange],
        (after_revision, after_key): (u64, Option<&str>),
        changes_max: usize,
        bytes_max: usize,
    ) -> Result<RecordChanges, Compacted> {
        let now = self.revision();
        // Revision 0 is before everything, in every incarnation.
        if after_revision != 0 && Token(after_revision).incarnation() != Token(now).incarnation() {
            return Err(Compacted);
        }
        let mut page = RecordChanges {
            changes: Vec::new(),
            revision: now.max(after_revision),
            last_key: None,
            more: false,
        };
        let Some(namespace) = self.index.namespace(namespace) else {
            let compacted = self.tables.meta.namespace_removed_at;
            return match after_revision != 0 && after_revision < compacted {
                true => Err(Compacted),
                false => Ok(page),
            };
        };
        // A page that ended inside a revision told only some of its changes.
        let told = match after_key {
            Some(_) => after_revision.saturating_sub(1),
            None => after_revision,
        };
        let compacted = self.tables.records.compacted.get(&namespace);
        if compacted.is_some_and(|compacted| told < *compacted) {
            return Err(Compacted);
        }
        let first = after_key.map(successor).unwrap_or_default();
        let rows = self.record_index.changes.range(
            (namespace.into(), told.saturating_add(1), &first),
            (u64::from(namespace) + 1, 0, b""),
        );
        let (mut bytes, mut last_revision) = (0, None);
        for (looked_at, row) in rows.enumerate() {
            let is_asked_for = wanted.iter().any(|one| one.covers(row.key()))
                && (row.removed || row.is_live(&self.tables.meta));
            if is_asked_for {
                bytes += response_bytes(row);
            }
            // Keys that were not asked for may be hidden from the caller. So a page ends with a change that it tells, or
            // where a revision ends: a revision has at most as many rows as a tick.
            let is_full = page.changes.len() == changes_max || bytes > bytes_max;
            let told = page.changes.last().filter(|_| is_full);
            let told = told.map(|last| (last.record.revision, Some(last.record.key.clone())));
            let ended = last_revision.filter(|last| *last != row.revision);
            let ended = ended.filter(|_| looked_at >= LIST_SCAN_ROWS_MAX);
            if let Some((revision, last_key)) = told.or(ended.map(|last| (last, None))) {
                return Ok(RecordChanges {
                    revision,
                    last_key,
                    more: true,
                    ..page
                });
            }
            if is_asked_for {
                page.changes.push(RecordChange {
                    record: self.view_record(row),
                    removed: row.removed,
                });
            }
            last_revision = Some(row.revision);
        }
        Ok(page)
    }

    pub(crate) fn view_record(&self, row: &RecordRow) -> Record {
        let meta = &self.tables.meta;
        let lease = row.lease(meta);
        Record {
            key: Key::unchecked(row.key()),
            value: Bytes::copy_from_slice(row.value()),
            revision: row.revision,
            expires_ms: match row.end_ms {
                DelayTime::NONE => 0,
                end_ms => meta.wall_time_at(end_ms).0,
            },
            holder: lease.map_or_else(String::new, |lease| lease.holder.to_string()),
            lease_token: lease.map_or(0, |lease| lease.token),
            lease_ms: lease.map_or(0, |lease| lease.deadline_ms.since(meta.lease_time_ms)),
        }
    }
}

/// The first key after this one.
fn successor(key: &str) -> Vec<u8> {
    [key.as_bytes(), b"\0"].concat()
}
