//! Sorted sets of records. Each holds only pointers, so an extra sort order is cheap.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::sync::Arc;

use equivalent::{Comparable, Equivalent};
use imbl::OrdSet;

use super::visit;
use crate::model::{Direction, NamespaceId, RecordRow};

/// Two numbers that depend on the order, then the record's key.
pub type SortKey<'a> = (u64, u64, &'a [u8]);

pub trait RecordOrder: Clone + 'static {
    fn sort_key(row: &RecordRow) -> SortKey<'_>;
}

macro_rules! orders {
    ($($(#[$doc:meta])* $name:ident: |$row:ident| ($first:expr, $second:expr);)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default)]
        pub struct $name;

        impl RecordOrder for $name {
            fn sort_key($row: &RecordRow) -> SortKey<'_> {
                ($first, $second, $row.key_bytes())
            }
        }
    )*};
}

orders! {
    ByKey: |row| (row.namespace.into(), 0);
    /// By namespace, then revision.
    ByRevision: |row| (row.namespace.into(), row.revision);
    /// By revision across all namespaces.
    ByAge: |row| (row.revision, row.namespace.into());
    ByExpiry: |row| (row.end_ms.0, row.namespace.into());
    ByDeadline: |row| (row.lease.as_ref().map_or(0, |lease| lease.deadline_ms.0), row.namespace.into());
}

/// Records in one sort order. Sort keys are unique.
#[derive(Debug, Clone, Default)]
pub struct SortedRecords<O: RecordOrder>(OrdSet<SortedRow<O>>);

#[derive(Debug, Clone)]
struct SortedRow<O>(Arc<RecordRow>, PhantomData<O>);

/// Looks up a row by its sort key alone.
struct Probe<'a>(SortKey<'a>);

impl<O: RecordOrder> SortedRecords<O> {
    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn first(&self) -> Option<&Arc<RecordRow>> {
        self.0.get_min().map(|by| &by.0)
    }

    pub fn iter(&self) -> impl Iterator<Item = &Arc<RecordRow>> {
        self.0.iter().map(|by| &by.0)
    }

    pub fn get(&self, sort_key: SortKey<'_>) -> Option<&Arc<RecordRow>> {
        visit();
        self.0.get(&Probe(sort_key)).map(|by| &by.0)
    }

    /// The rows from `first` (inclusive) to `end` (exclusive).
    pub fn range<'a>(
        &'a self,
        first: SortKey<'_>,
        end: SortKey<'_>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<RecordRow>> + use<'a, O> {
        let rows = (first < end).then(|| self.0.range(Probe(first)..Probe(end)));
        rows.into_iter().flatten().map(|by| &by.0)
    }

    /// The rows of one namespace, for orders that sort by it first.
    pub fn in_namespace(&self, id: NamespaceId) -> impl Iterator<Item = &Arc<RecordRow>> {
        self.range((id.into(), 0, b""), (u64::from(id) + 1, 0, b""))
    }

    pub(crate) fn track(&mut self, direction: Direction, row: &Arc<RecordRow>) {
        match direction {
            Direction::Add => self.insert(row),
            Direction::Remove => _ = self.remove(row),
        }
    }

    pub(crate) fn insert(&mut self, row: &Arc<RecordRow>) {
        self.0.insert(SortedRow(row.clone(), PhantomData));
    }

    pub(crate) fn remove(&mut self, row: &RecordRow) -> Option<Arc<RecordRow>> {
        self.0.remove(&Probe(O::sort_key(row))).map(|by| by.0)
    }
}

impl<O: RecordOrder> SortedRow<O> {
    fn sort_key(&self) -> SortKey<'_> {
        O::sort_key(&self.0)
    }
}

impl<O: RecordOrder> Ord for SortedRow<O> {
    fn cmp(&self, other: &SortedRow<O>) -> Ordering {
        self.sort_key().cmp(&other.sort_key())
    }
}

impl<O: RecordOrder> PartialOrd for SortedRow<O> {
    fn partial_cmp(&self, other: &SortedRow<O>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<O: RecordOrder> PartialEq for SortedRow<O> {
    fn eq(&self, other: &SortedRow<O>) -> bool {
        self.sort_key() == other.sort_key()
    }
}

impl<O: RecordOrder> Eq for SortedRow<O> {}

impl<O: RecordOrder> Equivalent<SortedRow<O>> for Probe<'_> {
    fn equivalent(&self, by: &SortedRow<O>) -> bool {
        self.0 == by.sort_key()
    }
}

impl<O: RecordOrder> Comparable<SortedRow<O>> for Probe<'_> {
    fn compare(&self, by: &SortedRow<O>) -> Ordering {
        self.0.cmp(&by.sort_key())
    }
}
