//! A generic keyed table that maintains the sum of its row hashes.

use std::borrow::Cow;
use std::fmt::Debug;
use std::ops::Deref;
use std::sync::Arc;

use imbl::OrdMap;

use super::{InvalidSnapshot, Row, row_hash, visit};
use crate::model::{GroupRow, GroupWindowRow, Name, NamespaceId, QueueId, ScheduleRow, TurnRow};

pub trait Keyed: Clone + Debug {
    type Key: Ord + Clone + Debug;
    /// The table's name in error messages.
    const TABLE: &'static str;

    fn key(&self) -> Self::Key;

    fn row(&self) -> Row<'_>;

    /// The row's approximate memory use, if a limit applies to it.
    fn bytes(&self) -> u64 {
        0
    }
}

macro_rules! keyed {
    ($($table:ident: $row:ty, $key:ty = |$of:ident| $value:expr $(, $bytes:expr)?;)*) => {$(
        impl Keyed for $row {
            type Key = $key;
            const TABLE: &'static str = stringify!($table);

            fn key(&self) -> $key {
                let $of = self;
                $value
            }

            fn row(&self) -> Row<'_> {
                Row::$table(Cow::Borrowed(self))
            }

            $(fn bytes(&self) -> u64 {
                let $of = self;
                $bytes
            })?
        }
    )*};
}

// Each table's row type, key, and size if a limit applies to it.
keyed! {
    Turn: TurnRow, (QueueId, Arc<str>) = |row| (row.queue, row.group.clone());
    GroupWindow: GroupWindowRow, (QueueId, Arc<str>) = |row| (row.queue, row.group.clone());
    Group: GroupRow, (QueueId, Arc<str>) = |row| (row.queue, row.group.clone());
    Schedule: ScheduleRow, (NamespaceId, Name) = |row| (row.namespace, row.name.clone()), row.bytes();
}

#[derive(Debug, Clone)]
pub struct Table<R: Keyed> {
    rows: OrdMap<R::Key, Arc<R>>,
    hash: u128,
    bytes: u64,
}

impl<R: Keyed> Table<R> {
    /// Returns the replaced row.
    pub(crate) fn set(&mut self, row: R, scratch: &mut Vec<u8>) -> Option<Arc<R>> {
        self.hash = self.hash.wrapping_add(row_hash(&row.row(), scratch));
        self.bytes += row.bytes();
        let before = self.rows.insert(row.key(), Arc::new(row))?;
        self.hash = self.hash.wrapping_sub(row_hash(&before.row(), scratch));
        self.bytes -= before.bytes();
        Some(before)
    }

    pub(crate) fn take(&mut self, key: &R::Key, scratch: &mut Vec<u8>) -> Option<Arc<R>> {
        // Removing a missing key would still copy part of the map.
        self.rows.get(key)?;
        let row = self.rows.remove(key)?;
        self.hash = self.hash.wrapping_sub(row_hash(&row.row(), scratch));
        self.bytes -= row.bytes();
        Some(row)
    }

    /// Rejects a snapshot row that is out of order or has no owner.
    pub(crate) fn check_next(&self, row: &R, has_owner: bool) -> Result<(), InvalidSnapshot> {
        let is_next = self.get_max().is_none_or(|(last, _)| *last < row.key());
        match is_next && has_owner {
            true => Ok(()),
            false => Err(InvalidSnapshot(format!(
                "{} row {:?} is out of order, duplicated or orphaned",
                R::TABLE,
                row.key()
            ))),
        }
    }

    pub fn all(&self) -> impl Iterator<Item = Row<'_>> {
        self.rows.values().map(|row| row.row())
    }

    pub fn hash(&self) -> u128 {
        self.hash
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

impl<R: Keyed<Key = (QueueId, Arc<str>)>> Table<R> {
    /// The rows of a queue's groups, from the name `first` on.
    pub(crate) fn of_queue(&self, queue: QueueId, first: &str) -> impl Iterator<Item = &R> {
        let rows = self.rows.range((queue, Arc::<str>::from(first))..);
        rows.inspect(|_| visit())
            .map_while(move |((of, _), row)| (*of == queue).then_some(&**row))
    }
}

impl<R: Keyed> Default for Table<R> {
    fn default() -> Table<R> {
        Table {
            rows: OrdMap::new(),
            hash: 0,
            bytes: 0,
        }
    }
}

/// Read-only, because `set` and `take` must keep the hash up to date.
impl<R: Keyed> Deref for Table<R> {
    type Target = OrdMap<R::Key, Arc<R>>;

    fn deref(&self) -> &OrdMap<R::Key, Arc<R>> {
        visit();
        &self.rows
    }
}
