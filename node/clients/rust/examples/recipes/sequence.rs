//! Sequence: allocates unique numbers, singly or in blocks.

use std::ops::RangeInclusive;

use taskstore_api::{CallError, Records};

/// Allocates the next `count` numbers. A caller that crashes leaves a gap.
async fn next(records: &Records, count: i64) -> Result<RangeInclusive<i64>, CallError> {
    let last = records.add("invoices", count).await?;
    Ok(last - count + 1..=last)
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    assert_eq!(next(&records, 1).await?, 1..=1);
    assert_eq!(next(&records, 100).await?, 2..=101);
    Ok(())
}
