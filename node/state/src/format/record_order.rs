//! Rows of records in several orders. An order holds pointers, so one more of them costs little.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::sync::Arc;

use equivalent::{Comparable, Equivalent};
use imbl::OrdSet;

use crate::model::{Direction, RecordRow};

/// Two numbers that differ by order, then the bytes of the key.
pub type SortKey<'a> = (u64, u64, &'a [u8]);

pub trait RecordOrder: Clone + 'static {
    fn rank(row: &RecordRow) -> SortKey<'_>;
}

macro_rules! orders {
    ($($(#[$doc:meta])* $name:ident: |$row:ident| ($first:expr, $second:expr);)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default)]
        pub struct $name;

        impl RecordOrder for $name {
            fn rank($row: &RecordRow) -> SortKey<'_> {
                ($first, $second, $row.key_bytes())
            }
        }
    )*};
}

orders! {
    ByKey: |row| (row.namespace.into(), 0);
    /// In a namespace, the last change comes last.
    ByRevision: |row| (row.namespace.into(), row.revision);
    /// In the whole store, the last change comes last.
    ByAge: |row| (row.revision, row.namespace.into());
    ByExpiry: |row| (row.end_ms.0, row.namespace.into());
    ByDeadline: |row| (row.lease.as_ref().map_or(0, |lease| lease.deadline_ms.0), row.namespace.into());
}

/// Rows in one order. No two of them have the same rank.
#[derive(Debug, Clone, Default)]
pub struct SortedRecords<O: RecordOrder>(OrdSet<SortedRow<O>>);

#[derive(Debug, Clone)]
struct SortedRow<O>(Arc<RecordRow>, PhantomData<O>);

/// Finds a row by its rank alone.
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

    pub fn get(&self, rank: SortKey<'_>) -> Option<&Arc<RecordRow>> {
        self.0.get(&Probe(rank)).map(|by| &by.0)
    }

    /// The rows from `first` on that come before `end`.
    pub fn range<'a>(
        &'a self,
        first: SortKey<'_>,
        end: SortKey<'_>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<RecordRow>> + use<'a, O> {
        let rows = (first < end).then(|| self.0.range(Probe(first)..Probe(end)));
        rows.into_iter().flatten().map(|by| &by.0)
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
        self.0.remove(&Probe(O::rank(row))).map(|by| by.0)
    }
}

impl<O: RecordOrder> SortedRow<O> {
    fn rank(&self) -> SortKey<'_> {
        O::rank(&self.0)
    }
}

impl<O: RecordOrder> Ord for SortedRow<O> {
    fn cmp(&self, other: &SortedRow<O>) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl<O: RecordOrder> PartialOrd for SortedRow<O> {
    fn partial_cmp(&self, other: &SortedRow<O>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<O: RecordOrder> PartialEq for SortedRow<O> {
    fn eq(&self, other: &SortedRow<O>) -> bool {
        self.rank() == other.rank()
    }
}

impl<O: RecordOrder> Eq for SortedRow<O> {}

impl<O: RecordOrder> Equivalent<SortedRow<O>> for Probe<'_> {
    fn equivalent(&self, by: &SortedRow<O>) -> bool {
        self.0 == by.rank()
    }
}

impl<O: RecordOrder> Comparable<SortedRow<O>> for Probe<'_> {
    fn compare(&self, by: &SortedRow<O>) -> Ordering {
        self.0.cmp(&by.rank())
    }
}
