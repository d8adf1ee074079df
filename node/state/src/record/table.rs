//! The rows of records, in persistent maps.

use std::borrow::Cow;

use imbl::{OrdMap, Vector};

use super::order::{ByKey, Sorted};
use super::remembered::WriteRow;
use crate::numbers::NamespaceId;
use crate::row::Row;

#[derive(Debug, Clone, Default)]
pub struct Records {
    pub kept: Sorted<ByKey>,
    pub marks: Sorted<ByKey>,
    /// By namespace, the revision of the newest mark that was dropped.
    pub forgotten: OrdMap<NamespaceId, u64>,
    /// Writes of the last minutes, the oldest first.
    pub writes: Vector<WriteRow>,
    /// Sum of the hashes of all rows here.
    pub(crate) hash: u128,
}

impl Records {
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let records = self.kept.iter().chain(self.marks.iter());
        let forgotten = self.forgotten.iter();
        let writes = self.writes.iter();
        records
            .map(|row| Row::Record(Cow::Borrowed(row)))
            .chain(forgotten.map(|(namespace, revision)| Row::Forgotten(*namespace, *revision)))
            .chain(writes.map(|row| Row::Write(Cow::Borrowed(row))))
    }
}
