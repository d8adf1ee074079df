//! Reads records and their changes.

use std::sync::Arc;

use bytes::Bytes;

use super::command::{Change, Changes, Compacted, Record};
use super::row::RecordRow;
use crate::State;
use crate::access::Caller;
use crate::access::range::KeyRange;
use crate::clocks::DelayTime;
use crate::id::{Key, Name, Token};
use crate::numbers::NamespaceId;
use limits::{LIST_SCAN_ROWS_MAX, RECORD_BYTES_BESIDE};

impl State {
    pub fn record_rows(&self) -> u64 {
        self.tables.records.kept.len() as u64
    }

    /// Bytes of the keys and values of all records.
    pub fn record_bytes(&self) -> u64 {
        self.record_index.bytes
    }

    pub fn record(&self, namespace: &Name, key: &Key) -> Option<Record> {
        let namespace = self.index.namespace(namespace)?;
        Some(self.shown(self.standing(namespace, key)?))
    }

    /// Records with a prefix that a caller may read, by key. If there may be more, the key after which they begin comes
    /// with them, and `after` is that key for the next page. A page may be short, even empty, where many records are
    /// past their end and not yet moved away. One record is given whatever its size.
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
                Some(after) => keys.start = keys.start.max(behind(after.as_str())),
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
            let stands = row.stands(&self.tables.meta);
            if stands {
                bytes += answer_bytes(row);
            }
            let is_full = looked_at == LIST_SCAN_ROWS_MAX
                || stands
                    && (records.len() == records_max || !records.is_empty() && bytes > bytes_max);
            if let Some(last) = last.filter(|_| is_full) {
                return (records, Some(Key::unchecked(last.key())));
            }
            if stands {
                records.push(self.shown(row));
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
    ) -> Result<Changes, Compacted> {
        let now = self.revision();
        // Revision 0 is before everything, in every incarnation.
        if after_revision != 0 && Token(after_revision).incarnation() != Token(now).incarnation() {
            return Err(Compacted);
        }
        let mut page = Changes {
            changes: Vec::new(),
            revision: now.max(after_revision),
            last_key: None,
            more: false,
        };
        let Some(namespace) = self.index.namespace(namespace) else {
            let forgotten = self.tables.meta.namespace_forgotten;
            return match after_revision != 0 && after_revision < forgotten {
                true => Err(Compacted),
                false => Ok(page),
            };
        };
        // A page that ended inside a revision told only some of its changes.
        let told = match after_key {
            Some(_) => after_revision.saturating_sub(1),
            None => after_revision,
        };
        let forgotten = self.tables.records.forgotten.get(&namespace);
        if forgotten.is_some_and(|forgotten| told < *forgotten) {
            return Err(Compacted);
        }
        let first = after_key.map(behind).unwrap_or_default();
        let rows = self.record_index.changes.range(
            (namespace.into(), told.saturating_add(1), &first),
            (u64::from(namespace) + 1, 0, b""),
        );
        let (mut bytes, mut last_revision) = (0, None);
        for (looked_at, row) in rows.enumerate() {
            let is_asked_for = wanted.iter().any(|one| one.covers(row.key()))
                && (row.removed || row.stands(&self.tables.meta));
            if is_asked_for {
                bytes += answer_bytes(row);
            }
            // Keys that were not asked for may be hidden from the caller. So a page ends with a change that it tells, or
            // where a revision ends: a revision has at most as many rows as a tick.
            let is_full = page.changes.len() == changes_max || bytes > bytes_max;
            let told = page.changes.last().filter(|_| is_full);
            let told = told.map(|last| (last.record.revision, Some(last.record.key.clone())));
            let ended = last_revision.filter(|last| *last != row.revision);
            let ended = ended.filter(|_| looked_at >= LIST_SCAN_ROWS_MAX);
            if let Some((revision, last_key)) = told.or(ended.map(|last| (last, None))) {
                return Ok(Changes {
                    revision,
                    last_key,
                    more: true,
                    ..page
                });
            }
            if is_asked_for {
                page.changes.push(Change {
                    record: self.shown(row),
                    removed: row.removed,
                });
            }
            last_revision = Some(row.revision);
        }
        Ok(page)
    }

    /// The record of a key, unless it is past its end.
    pub(crate) fn standing(&self, namespace: NamespaceId, key: &Key) -> Option<&RecordRow> {
        let rank = (namespace.into(), 0, key.as_str().as_bytes());
        let row = self.tables.records.kept.get(rank)?;
        row.stands(&self.tables.meta).then_some(row)
    }

    pub(crate) fn shown(&self, row: &RecordRow) -> Record {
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

/// The bytes that a record takes in an answer, about.
pub(crate) fn answer_bytes(row: &RecordRow) -> usize {
    let holder = row.lease.as_ref().map_or(0, |lease| lease.holder.len());
    RECORD_BYTES_BESIDE + row.bytes() as usize + holder
}

/// The first key after this one.
fn behind(key: &str) -> Vec<u8> {
    [key.as_bytes(), b"\0"].concat()
}
