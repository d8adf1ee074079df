//! The only ways in which the row of a key comes, changes and goes: tables, index and hash move together.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::order::{ByKey, Order, Rank};
use super::row::RecordRow;
use crate::id::{Key, Name};
use crate::numbers::NamespaceId;
use crate::row::Row;
use crate::task::index::Way;
use crate::{State, hash};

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
        self.drop_marks();
        if is_removed {
            self.note_empty(namespace);
        }
    }

    pub(crate) fn has_records(&self, namespace: NamespaceId) -> bool {
        let (first, end) = (u64::from(namespace), u64::from(namespace) + 1);
        let kept = &self.tables.records.kept;
        kept.range((first, 0, b""), (end, 0, b"")).next().is_some()
    }

    /// Drops all marks of a namespace that is forgotten itself.
    pub(crate) fn forget_marks(&mut self, namespace: NamespaceId) {
        let (first, end) = (u64::from(namespace), u64::from(namespace) + 1);
        let marks = self
            .tables
            .records
            .marks
            .range((first, 0, b""), (end, 0, b""));
        for mark in marks.cloned().collect::<Vec<_>>() {
            self.take_row(&mark);
        }
        if let Some(revision) = self.tables.records.forgotten.remove(&namespace) {
            self.change_hash(&Row::Forgotten(namespace, revision), u128::wrapping_sub);
        }
    }

    /// The key has no row.
    pub(crate) fn add_row(&mut self, row: RecordRow) {
        self.change_hash(&Row::Record(Cow::Borrowed(&row)), u128::wrapping_add);
        let row = Arc::new(row);
        self.record_index.place(Way::In, &row);
        match row.removed {
            true => self.tables.records.marks.insert(&row),
            false => self.tables.records.kept.insert(&row),
        }
    }

    fn take_row(&mut self, of_key: &RecordRow) -> Option<Arc<RecordRow>> {
        let records = &mut self.tables.records;
        let row = records.kept.remove(of_key);
        let row = row.or_else(|| records.marks.remove(of_key))?;
        self.record_index.place(Way::Out, &row);
        self.change_hash(&Row::Record(Cow::Borrowed(&row)), u128::wrapping_sub);
        Some(row)
    }

    pub(crate) fn has_row(&self, row: &RecordRow) -> bool {
        let rank: Rank<'_> = ByKey::rank(row);
        let records = &self.tables.records;
        records.kept.get(rank).is_some() || records.marks.get(rank).is_some()
    }

    fn drop_marks(&mut self) {
        let (rows_max, bytes_max) = (self.bounds.marks_max, self.bounds.marks_bytes_max);
        while self.record_index.marks.len() > rows_max || self.record_index.marks_bytes > bytes_max
        {
            let Some(oldest) = self.record_index.marks.first().cloned() else {
                return;
            };
            self.take_row(&oldest);
            self.set_forgotten(oldest.namespace, oldest.revision);
        }
    }

    /// A watcher that asks for changes since an earlier revision has to list the namespace again.
    pub(crate) fn set_forgotten(&mut self, namespace: NamespaceId, revision: u64) {
        let before = self.tables.records.forgotten.insert(namespace, revision);
        if let Some(before) = before {
            self.change_hash(&Row::Forgotten(namespace, before), u128::wrapping_sub);
        }
        self.change_hash(&Row::Forgotten(namespace, revision), u128::wrapping_add);
    }

    /// Changes the hash of the state for a row that comes or goes.
    pub(super) fn change_hash(&mut self, row: &Row<'_>, change: fn(u128, u128) -> u128) {
        let hash = hash::of(row, &mut self.scratch);
        self.tables.records.hash = change(self.tables.records.hash, hash);
    }

    /// A new incarnation: all leases end, and whoever follows changes has to list again, since a restore may have
    /// undone some.
    pub(crate) fn renew_records(&mut self) {
        while let Some(leased) = self.record_index.leases.first().cloned() {
            self.end_lease(&leased);
        }
        while let Some(mark) = self.record_index.marks.first().cloned() {
            self.take_row(&mark);
            self.set_forgotten(mark.namespace, self.revision());
        }
        let namespaces: Vec<NamespaceId> = self.tables.namespaces.keys().copied().collect();
        for namespace in namespaces {
            let was_forgotten = self.tables.records.forgotten.contains_key(&namespace);
            if was_forgotten || self.has_records(namespace) {
                self.set_forgotten(namespace, self.revision());
            }
        }
    }

    /// Records that changed since the last call: written, leased, free again or gone.
    pub fn take_touched(&mut self) -> BTreeSet<(Name, Key)> {
        let touched = std::mem::take(&mut self.record_index.touched);
        let named = |(namespace, key): (NamespaceId, Key)| {
            Some((self.tables.namespaces.get(&namespace)?.clone(), key))
        };
        touched.into_iter().filter_map(named).collect()
    }
}
