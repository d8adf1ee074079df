//! The only ways in which the row of a key comes, changes and goes: tables, index and hash move together.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::state::State;
use crate::format::{ByKey, RecordOrder, Row, SortKey, row_hash};
use crate::model::{Direction, Key, Name, NamespaceId, RecordRow};

impl State {
    /// Gives a key its new row: a record, or the mark of one that is gone.
    pub(crate) fn set_record(&mut self, row: RecordRow) {
        let before = self.take_row(&row);
        // An extended lease keeps the revision.
        if before.is_none_or(|before| before.revision != row.revision) {
            let touched = (row.namespace, Key::unchecked(row.key()));
            self.record_index.touched.insert(touched);
        }
        let (namespace, is_removed) = (row.namespace, row.removed);
        self.add_row(row);
        self.compact_tombstones();
        if is_removed {
            self.index_if_empty(namespace);
        }
    }

    pub(crate) fn has_records(&self, namespace: NamespaceId) -> bool {
        let (first, end) = (u64::from(namespace), u64::from(namespace) + 1);
        let kept = &self.tables.records.kept;
        kept.range((first, 0, b""), (end, 0, b"")).next().is_some()
    }

    /// Drops all tombstones of a namespace that is compacted itself.
    pub(crate) fn remove_tombstones(&mut self, namespace: NamespaceId) {
        let (first, end) = (u64::from(namespace), u64::from(namespace) + 1);
        let tombstones = self
            .tables
            .records
            .tombstones
            .range((first, 0, b""), (end, 0, b""));
        for mark in tombstones.cloned().collect::<Vec<_>>() {
            self.take_row(&mark);
        }
        if let Some(revision) = self.tables.records.compacted.remove(&namespace) {
            self.change_hash(&Row::Forgotten(namespace, revision), u128::wrapping_sub);
        }
    }

    /// The key has no row.
    pub(crate) fn add_row(&mut self, row: RecordRow) {
        self.change_hash(&Row::Record(Cow::Borrowed(&row)), u128::wrapping_add);
        let row = Arc::new(row);
        self.record_index.track(Direction::Add, &row);
        match row.removed {
            true => self.tables.records.tombstones.insert(&row),
            false => self.tables.records.kept.insert(&row),
        }
    }

    fn take_row(&mut self, of_key: &RecordRow) -> Option<Arc<RecordRow>> {
        let records = &mut self.tables.records;
        let row = records.kept.remove(of_key);
        let row = row.or_else(|| records.tombstones.remove(of_key))?;
        self.record_index.track(Direction::Remove, &row);
        self.change_hash(&Row::Record(Cow::Borrowed(&row)), u128::wrapping_sub);
        Some(row)
    }

    pub(crate) fn has_row(&self, row: &RecordRow) -> bool {
        let rank: SortKey<'_> = ByKey::rank(row);
        let records = &self.tables.records;
        records.kept.get(rank).is_some() || records.tombstones.get(rank).is_some()
    }

    fn compact_tombstones(&mut self) {
        let (rows_max, bytes_max) = (self.bounds.tombstones_max, self.bounds.tombstone_bytes_max);
        while self.record_index.tombstones.len() > rows_max
            || self.record_index.tombstone_bytes > bytes_max
        {
            let Some(oldest) = self.record_index.tombstones.first().cloned() else {
                return;
            };
            self.take_row(&oldest);
            self.set_compacted(oldest.namespace, oldest.revision);
        }
    }

    /// A watcher that asks for changes since an earlier revision has to list the namespace again.
    pub(crate) fn set_compacted(&mut self, namespace: NamespaceId, revision: u64) {
        let before = self.tables.records.compacted.insert(namespace, revision);
        if let Some(before) = before {
            self.change_hash(&Row::Forgotten(namespace, before), u128::wrapping_sub);
        }
        self.change_hash(&Row::Forgotten(namespace, revision), u128::wrapping_add);
    }

    /// Changes the hash of the state for a row that comes or goes.
    pub(crate) fn change_hash(&mut self, row: &Row<'_>, change: fn(u128, u128) -> u128) {
        let hash = row_hash(row, &mut self.scratch);
        self.tables.records.hash = change(self.tables.records.hash, hash);
    }

    /// A new incarnation: all leases end, and whoever follows changes has to list again, since a restore may have
    /// undone some.
    pub(crate) fn reset_record_leases(&mut self) {
        while let Some(leased) = self.record_index.leases.first().cloned() {
            self.end_lease(&leased);
        }
        while let Some(mark) = self.record_index.tombstones.first().cloned() {
            self.take_row(&mark);
            self.set_compacted(mark.namespace, self.revision());
        }
        let namespaces: Vec<NamespaceId> = self.tables.namespaces.keys().copied().collect();
        for namespace in namespaces {
            let was_forgotten = self.tables.records.compacted.contains_key(&namespace);
            if was_forgotten || self.has_records(namespace) {
                self.set_compacted(namespace, self.revision());
            }
        }
    }

    /// Records that changed since the last call: written, leased, free again or gone.
    pub fn take_changed_records(&mut self) -> BTreeSet<(Name, Key)> {
        let touched = std::mem::take(&mut self.record_index.touched);
        let named = |(namespace, key): (NamespaceId, Key)| {
            Some((self.tables.namespaces.get(&namespace)?.clone(), key))
        };
        touched.into_iter().filter_map(named).collect()
    }

    pub fn record_rows(&self) -> u64 {
        self.tables.records.kept.len() as u64
    }

    /// Bytes of the keys and values of all records.
    pub fn record_bytes(&self) -> u64 {
        self.record_index.bytes
    }

    /// The record of a key, unless it is history its end.
    pub(crate) fn live_record(&self, namespace: NamespaceId, key: &Key) -> Option<&RecordRow> {
        let rank = (namespace.into(), 0, key.as_str().as_bytes());
        let row = self.tables.records.kept.get(rank)?;
        row.is_live(&self.tables.meta).then_some(row)
    }

    pub(crate) fn expire_record_leases(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let first = self.record_index.leases.first();
            match first.filter(|row| row.lease(&self.tables.meta).is_none()) {
                Some(row) => self.end_lease(&row.clone()),
                None => return,
            }
        }
    }

    pub(crate) fn end_lease(&mut self, leased: &RecordRow) {
        self.set_record(leased.without_lease(self.revision()));
    }

    pub(crate) fn expire_records(&mut self) {
        for _ in 0..self.bounds.tick_items_max {
            let first = self.record_index.ends.first();
            match first.filter(|row| !row.is_live(&self.tables.meta)) {
                Some(row) => {
                    let mark = row.tombstone(self.revision());
                    self.set_record(mark);
                }
                None => return,
            }
        }
    }
}
