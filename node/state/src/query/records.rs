//! Gets, lists and watches records.

use std::sync::Arc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::data::State;
use crate::model::{Caller, DelayTime, Key, KeyRange, Name, RecordRow, Token};
use limits::{LIST_SCAN_ROWS_MAX, RECORD_OVERHEAD_BYTES};

/// A record as callers see it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    pub key: Key,
    pub value: Bytes,
    pub revision: u64,
    /// The wall time at which the record expires, or 0.
    pub expires_ms: u64,
    /// `holder`, `lease_token` and `lease_ms` are empty or 0 if the record is not leased.
    pub holder: String,
    pub lease_token: u64,
    /// The remaining lease time.
    pub lease_ms: u64,
}

/// The changes after a revision: each changed key once with its newest value, ordered by revision and key.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChanges {
    pub changes: Vec<RecordChange>,
    /// The cursor for the next request. All changes up to this revision are included, or only up to `last_key` within
    /// it if that is set.
    pub revision: u64,
    pub last_key: Option<Key>,
    pub more: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordChange {
    /// A deleted record has only its key and revision.
    pub record: Record,
    pub removed: bool,
}

/// Tombstones after the requested revision were dropped, so the caller must list again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Compacted;

impl State {
    pub fn record(&self, namespace: &Name, key: &Key) -> Option<Record> {
        let namespace = self.index.namespace(namespace)?;
        Some(self.view_record(self.live_record(namespace, key)?))
    }

    /// Lists the records with a prefix that the caller may read, by key. If there may be more, also returns the `after`
    /// key for the next page. A page may be short or even empty where many expired records await removal. The first
    /// record is returned whatever its size.
    #[expect(clippy::too_many_arguments, reason = "they are all page parameters")]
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
        let Some(namespace_id) = self.index.namespace(namespace) else {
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
            let sort_key = |key| (namespace_id.into(), 0, key);
            let (first, end) = (sort_key(&keys.start[..]), sort_key(&keys.end[..]));
            let rows = self.tables.records.live.range(first, end);
            let rows: Box<dyn Iterator<Item = &Arc<RecordRow>>> = match descending {
                true => Box::new(rows.rev()),
                false => Box::new(rows),
            };
            rows
        });
        let (mut records, mut bytes, mut last) = (Vec::new(), 0, None::<&RecordRow>);
        for (scanned, row) in rows.enumerate() {
            let is_live = row.is_live(&self.tables.meta);
            if is_live {
                bytes += response_bytes(row);
            }
            let is_full = scanned == LIST_SCAN_ROWS_MAX
                || is_live
                    && (records.len() == records_max || !records.is_empty() && bytes > bytes_max);
            if let Some(last) = last.filter(|_| is_full) {
                return (records, Some(Key::unchecked(last.key())));
            }
            if is_live {
                records.push(self.view_record(row));
            }
            last = Some(row);
        }
        (records, None)
    }

    /// Returns the changes in these key ranges after a revision, or after `after_key` within it. A page may be short or
    /// even empty while `more` is set. The first change is returned whatever its size.
    pub fn changes_of(
        &self,
        namespace: &Name,
        wanted: &[KeyRange],
        (after_revision, after_key): (u64, Option<&str>),
        changes_max: usize,
        bytes_max: usize,
    ) -> Result<RecordChanges, Compacted> {
        let now = self.revision();
        // Revision 0 precedes everything in every incarnation.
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
        // A page that ended within a revision reported only some of its changes.
        let complete_to = match after_key {
            Some(_) => after_revision.saturating_sub(1),
            None => after_revision,
        };
        let compacted = self.tables.records.compacted.get(&namespace);
        if compacted.is_some_and(|compacted| complete_to < *compacted) {
            return Err(Compacted);
        }
        let first = after_key.map(successor).unwrap_or_default();
        let rows = self.record_index.changes.range(
            (namespace.into(), complete_to.saturating_add(1), &first),
            (u64::from(namespace) + 1, 0, b""),
        );
        let (mut bytes, mut last_revision) = (0, None);
        for (scanned, row) in rows.enumerate() {
            let is_wanted = wanted.iter().any(|one| one.covers(row.key()))
                && (row.removed || row.is_live(&self.tables.meta));
            if is_wanted {
                bytes += response_bytes(row);
            }
            // Other keys may be hidden from the caller, so a page ends only at a reported change or at the end of a
            // revision. A revision has a bounded number of rows.
            let is_full = page.changes.len() == changes_max || bytes > bytes_max;
            let last_change = page.changes.last().filter(|_| is_full);
            let last_change =
                last_change.map(|last| (last.record.revision, Some(last.record.key.clone())));
            let ended = last_revision.filter(|last| *last != row.revision);
            let ended = ended.filter(|_| scanned >= LIST_SCAN_ROWS_MAX);
            if let Some((revision, last_key)) = last_change.or(ended.map(|last| (last, None))) {
                return Ok(RecordChanges {
                    revision,
                    last_key,
                    more: true,
                    ..page
                });
            }
            if is_wanted {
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
            value: row.shared_value(),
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

/// A record's approximate size in a response.
pub(crate) fn response_bytes(row: &RecordRow) -> usize {
    let holder = row.lease.as_ref().map_or(0, |lease| lease.holder.len());
    RECORD_OVERHEAD_BYTES + row.bytes() as usize + holder
}

/// The smallest key greater than this one.
fn successor(key: &str) -> Vec<u8> {
    [key.as_bytes(), b"\0"].concat()
}
