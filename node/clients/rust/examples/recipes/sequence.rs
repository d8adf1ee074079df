//! Sequence: numbers that nobody else gets, one or many at once.

use std::ops::RangeInclusive;

use taskstore_api::{CallError, Records};

/// Takes the next `count` numbers. Those of a caller that dies are never used.
async fn next(records: &Records, count: i64) -> Result<RangeInclusive<i64>, CallError> {
    let last = records.add("invoices", count).await?;
    Ok(last - count + 1..=last)
}

pub async fn show(records: Records) -> Result<(), CallError> {
    assert_eq!(next(&records, 1).await?, 1..=1);
    assert_eq!(next(&records, 100).await?, 2..=101);
    Ok(())
}
