//! The rows of records, in persistent maps.

use std::borrow::Cow;

use imbl::{OrdMap, Vector};

use super::record_order::{ByKey, SortedRecords};
use super::row::Row;
use crate::model::{NamespaceId, WriteRow};

#[derive(Debug, Clone, Default)]
pub struct RecordTables {
    pub kept: SortedRecords<ByKey>,
    pub tombstones: SortedRecords<ByKey>,
    /// By namespace, the revision of the newest mark that was dropped.
    pub compacted: OrdMap<NamespaceId, u64>,
    /// Writes of the last minutes, the oldest first.
    pub writes: Vector<WriteRow>,
    /// Sum of the hashes of all rows here.
    pub(crate) hash: u128,
}

impl RecordTables {
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let records = self.kept.iter().chain(self.tombstones.iter());
        let compacted = self.compacted.iter();
        let writes = self.writes.iter();
        records
            .map(|row| Row::Record(Cow::Borrowed(row)))
            .chain(compacted.map(|(namespace, revision)| Row::Forgotten(*namespace, *revision)))
            .chain(writes.map(|row| Row::Write(Cow::Borrowed(row))))
    }
}
