//! Inserts, replaces and expires records, keeping the tables, indexes and hash in step.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::state::State;
use crate::format::{ByKey, RecordOrder, Row, SortKey, hash_at};
use crate::model::{Direction, Key, Level, Name, NamespaceId, Part, RecordRow, charge};

impl State {
    /// The record with this key, unless it has expired.
    pub(crate) fn live_record(&self, namespace: NamespaceId, key: &Key) -> Option<&RecordRow> {
        let sort_key = (namespace.into(), 0, key.as_str().as_bytes());
        let row = self.tables.records.live.get(sort_key)?;
        row.is_live(&self.tables.meta).then_some(row)
    }

    pub(crate) fn has_records(&self, namespace: NamespaceId) -> bool {
        let live = &self.tables.records.live;
        live.in_namespace(namespace).next().is_some()
    }

    pub(crate) fn has_row(&self, row: &RecordRow) -> bool {
        let sort_key: SortKey<'_> = ByKey::sort_key(row);
        let records = &self.tables.records;
        records.live.get(sort_key).is_some() || records.tombstones.get(sort_key).is_some()
    }

    pub fn record_rows(&self) -> u64 {
        self.tables.records.live.len() as u64
    }

    /// The total size of all keys and values.
    pub fn record_bytes(&self) -> u64 {
        self.record_index.bytes
    }

    /// The records that were written, leased, released or deleted since the last call.
    pub fn take_changed_records(&mut self) -> BTreeSet<(Name, Key)> {
        let changed = std::mem::take(&mut self.record_index.changed);
        let named = |(namespace, key): (NamespaceId, Key)| {
            Some((self.tables.namespaces.get(&namespace)?.clone(), key))
        };
        changed.into_iter().filter_map(named).collect()
    }

    /// Replaces a key's row with a record or a tombstone.
    pub(crate) fn set_record(&mut self, row: RecordRow) {
        let before = self.take_row(&row);
        // Extending a lease keeps the revision, and wakes no watcher.
        if before.is_none_or(|before| before.revision != row.revision) {
            let changed = (row.namespace, Key::unchecked(row.key()));
            self.record_index.changed.insert(changed);
        }
        let (namespace, is_removed) = (row.namespace, row.removed);
        self.add_row(row);
        self.compact_tombstones();
        if is_removed {
            self.index_if_empty(namespace);
        }
    }

    pub(crate) fn expire_records(&mut self) {
        for _ in 0..self.limits.tick_items_max {
            let first = self.record_index.expirations.first();
            match first.filter(|row| !row.is_live(&self.tables.meta)) {
                Some(row) => self.set_record(row.tombstone(self.revision())),
                None => return,
            }
        }
    }

    pub(crate) fn expire_record_leases(&mut self) {
        for _ in 0..self.limits.tick_items_max {
            let first = self.record_index.leases.first();
            match first.filter(|row| row.lease(&self.tables.meta).is_none()) {
                Some(row) => self.set_record(row.without_lease(self.revision())),
                None => return,
            }
        }
    }

    /// For a new incarnation: ends all leases and makes watchers list again, because a restore may have undone changes.
    pub(crate) fn reset_record_leases(&mut self) {
        while let Some(leased) = self.record_index.leases.first() {
            self.set_record(leased.without_lease(self.revision()));
        }
        while let Some(tombstone) = self.record_index.tombstones.first().cloned() {
            self.take_row(&tombstone);
            self.set_compacted(tombstone.namespace, self.revision());
        }
        let namespaces: Vec<NamespaceId> = self.tables.namespaces.keys().copied().collect();
        for namespace in namespaces {
            let was_compacted = self.tables.records.compacted.contains_key(&namespace);
            if was_compacted || self.has_records(namespace) {
                self.set_compacted(namespace, self.revision());
            }
        }
    }

    /// The key must not have a row.
    pub(crate) fn add_row(&mut self, row: RecordRow) {
        self.change_hash(&Row::Record(Cow::Borrowed(&row)), u128::wrapping_add);
        let row = Arc::new(row);
        self.track_record(Direction::Add, &row);
        match row.removed {
            true => self.tables.records.tombstones.insert(&row),
            false => self.tables.records.live.insert(&row),
        }
    }

    pub(crate) fn take_row(&mut self, of_key: &RecordRow) -> Option<Arc<RecordRow>> {
        let records = &mut self.tables.records;
        let row = records.live.remove(of_key);
        let row = row.or_else(|| records.tombstones.remove(of_key))?;
        self.track_record(Direction::Remove, &row);
        self.change_hash(&Row::Record(Cow::Borrowed(&row)), u128::wrapping_sub);
        Some(row)
    }

    fn track_record(&mut self, direction: Direction, row: &Arc<RecordRow>) {
        self.record_index.track(direction, row);
        let (owner, part) = match row.removed {
            true => (None, Part::History),
            false => (Some(row.namespace), Part::Records),
        };
        self.index
            .accounts
            .charge(direction, owner, part, charge::record(row));
    }

    fn compact_tombstones(&mut self) {
        let (rows_max, bytes_max) = (self.limits.tombstones_max, self.limits.tombstone_bytes_max);
        while self.record_index.tombstones.len() > rows_max
            || self.record_index.tombstone_bytes > bytes_max
        {
            self.drop_oldest_tombstone();
        }
    }

    pub(crate) fn drop_oldest_tombstone(&mut self) {
        if let Some(oldest) = self.record_index.tombstones.first().cloned() {
            self.take_row(&oldest);
            self.set_compacted(oldest.namespace, oldest.revision);
        }
    }

    /// Drops all tombstones of a namespace that is being removed.
    pub(crate) fn remove_tombstones(&mut self, namespace: NamespaceId) {
        let tombstones = self.tables.records.tombstones.in_namespace(namespace);
        for tombstone in tombstones.cloned().collect::<Vec<_>>() {
            self.take_row(&tombstone);
        }
        if let Some(revision) = self.tables.records.compacted.remove(&namespace) {
            self.change_hash(&Row::Compacted(namespace, revision), u128::wrapping_sub);
        }
    }

    /// Watchers from before this revision must list the namespace again.
    pub(crate) fn set_compacted(&mut self, namespace: NamespaceId, revision: u64) {
        let before = self.tables.records.compacted.insert(namespace, revision);
        if let Some(before) = before {
            self.change_hash(&Row::Compacted(namespace, before), u128::wrapping_sub);
        }
        self.change_hash(&Row::Compacted(namespace, revision), u128::wrapping_add);
    }

    /// Converts the state hash from how the level `before` hashes large values.
    pub(crate) fn rehash_large_values(&mut self, before: Level) {
        let records = self.tables.records.live.clone();
        for record in records.iter().filter(|it| it.digest().is_some()) {
            let row = Row::Record(Cow::Borrowed(record));
            let old = hash_at(before, &row, &mut self.scratch);
            self.tables.records.hash = self.tables.records.hash.wrapping_sub(old);
            self.change_hash(&row, u128::wrapping_add);
        }
    }

    /// Adds a row to the state hash, or subtracts it.
    pub(crate) fn change_hash(&mut self, row: &Row<'_>, change: fn(u128, u128) -> u128) {
        let hash = hash_at(self.feature_level(), row, &mut self.scratch);
        self.tables.records.hash = change(self.tables.records.hash, hash);
    }
}
