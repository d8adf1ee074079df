//! Ring buffer: N keys hold the last N entries, so nothing has to be deleted.

use std::cmp::Reverse;

use taskstore_api::{CallError, Records};

const ENTRIES: i64 = 3;

async fn push(records: &Records, entry: &str) -> Result<(), CallError> {
    let slot = records.add("checks", 1).await? % ENTRIES;
    records
        .put(&format!("checks/{slot}"), entry)
        .await
        .map(drop)
}

/// Returns the entries, newest first.
async fn newest(records: &Records) -> Result<Vec<String>, CallError> {
    let mut entries = records.list("checks/").await?;
    entries.sort_by_key(|entry| Reverse(entry.revision));
    Ok(entries.into_iter().map(|entry| entry.value).collect())
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    for entry in ["a", "b", "c", "d", "e"] {
        push(&records, entry).await?;
    }
    assert_eq!(newest(&records).await?, ["e", "d", "c"]);
    Ok(())
}
