//! Idempotent insert: the first request with a key wins, and later ones get its result.

use taskstore_api::{CallError, Records, v1};

/// Creates the task for an order unless it was created before. Returns the task's id in both cases.
async fn task_for(records: &Records, order: u64, id: &str) -> Result<String, CallError> {
    let key = format!("orders/{order}");
    let task = v1::NewTask {
        id: id.to_owned(),
        ..Default::default()
    };
    let write = records.write().if_absent(&key).put(&key, id);
    if write.create("mail", task).try_send().await?.done {
        return Ok(id.to_owned());
    }
    let first = records.get(&key).await?;
    Ok(first.map_or_else(String::new, |first| first.value))
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    let both = tokio::try_join!(task_for(&records, 7, "a"), task_for(&records, 7, "b"))?;
    assert_eq!(both.0, both.1);
    Ok(())
}
