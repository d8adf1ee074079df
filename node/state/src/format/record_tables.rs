//! The tables of records, tombstones and recent transactions.

use std::borrow::Cow;

use imbl::{OrdMap, Vector};

use super::{ByKey, Row, SortedRecords};
use crate::model::{NamespaceId, WriteRow};

#[derive(Debug, Clone, Default)]
pub struct RecordTables {
    pub live: SortedRecords<ByKey>,
    pub tombstones: SortedRecords<ByKey>,
    /// The revision of the newest dropped tombstone in each namespace.
    pub compacted: OrdMap<NamespaceId, u64>,
    /// Recent transactions, oldest first.
    pub writes: Vector<WriteRow>,
    /// The sum of the hashes of these rows.
    pub(crate) hash: u128,
}

impl RecordTables {
    pub fn rows(&self) -> impl Iterator<Item = Row<'_>> {
        let records = self.live.iter().chain(self.tombstones.iter());
        let compacted = self.compacted.iter();
        let writes = self.writes.iter();
        records
            .map(|row| Row::Record(Cow::Borrowed(row)))
            .chain(compacted.map(|(namespace, revision)| Row::Compacted(*namespace, *revision)))
            .chain(writes.map(WriteRow::row))
    }
}
