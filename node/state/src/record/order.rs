//! Rows of records in several orders. An order holds pointers, so one more of them costs little.

use std::cmp::Ordering;
use std::marker::PhantomData;
use std::sync::Arc;

use equivalent::{Comparable, Equivalent};
use imbl::OrdSet;

use super::row::RecordRow;
use crate::task::index::Way;

/// Two numbers that differ by order, then the bytes of the key.
pub type Rank<'a> = (u64, u64, &'a [u8]);

pub trait Order: Clone + 'static {
    fn rank(row: &RecordRow) -> Rank<'_>;
}

macro_rules! orders {
    ($($(#[$doc:meta])* $name:ident: |$row:ident| ($first:expr, $second:expr);)*) => {$(
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default)]
        pub struct $name;

        impl Order for $name {
            fn rank($row: &RecordRow) -> Rank<'_> {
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
    ByEnd: |row| (row.end_ms.0, row.namespace.into());
    ByDeadline: |row| (row.lease.as_ref().map_or(0, |lease| lease.deadline_ms.0), row.namespace.into());
}

/// Rows in one order. No two of them have the same rank.
#[derive(Debug, Clone, Default)]
pub struct Sorted<O: Order>(OrdSet<By<O>>);

#[derive(Debug, Clone)]
struct By<O>(Arc<RecordRow>, PhantomData<O>);

/// Finds a row by its rank alone.
struct Place<'a>(Rank<'a>);

impl<O: Order> Sorted<O> {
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

    pub fn get(&self, rank: Rank<'_>) -> Option<&Arc<RecordRow>> {
        self.0.get(&Place(rank)).map(|by| &by.0)
    }

    /// The rows from `first` on that come before `end`.
    pub fn range<'a>(
        &'a self,
        first: Rank<'_>,
        end: Rank<'_>,
    ) -> impl DoubleEndedIterator<Item = &'a Arc<RecordRow>> + use<'a, O> {
        let rows = (first < end).then(|| self.0.range(Place(first)..Place(end)));
        rows.into_iter().flatten().map(|by| &by.0)
    }

    pub(super) fn place(&mut self, way: Way, row: &Arc<RecordRow>) {
        match way {
            Way::In => self.insert(row),
            Way::Out => _ = self.remove(row),
        }
    }

    pub(crate) fn insert(&mut self, row: &Arc<RecordRow>) {
        self.0.insert(By(row.clone(), PhantomData));
    }

    pub(crate) fn remove(&mut self, row: &RecordRow) -> Option<Arc<RecordRow>> {
        self.0.remove(&Place(O::rank(row))).map(|by| by.0)
    }
}

impl<O: Order> By<O> {
    fn rank(&self) -> Rank<'_> {
        O::rank(&self.0)
    }
}

impl<O: Order> Ord for By<O> {
    fn cmp(&self, other: &By<O>) -> Ordering {
        self.rank().cmp(&other.rank())
    }
}

impl<O: Order> PartialOrd for By<O> {
    fn partial_cmp(&self, other: &By<O>) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<O: Order> PartialEq for By<O> {
    fn eq(&self, other: &By<O>) -> bool {
        self.rank() == other.rank()
    }
}

impl<O: Order> Eq for By<O> {}

impl<O: Order> Equivalent<By<O>> for Place<'_> {
    fn equivalent(&self, by: &By<O>) -> bool {
        self.0 == by.rank()
    }
}

impl<O: Order> Comparable<By<O>> for Place<'_> {
    fn compare(&self, by: &By<O>) -> Ordering {
        self.0.cmp(&by.rank())
    }
}
