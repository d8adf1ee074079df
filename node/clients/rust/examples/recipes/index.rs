//! Unique secondary index: a second record, written in the same transaction, maps another key to the first.

use taskstore_api::{CallError, Records};

/// Adds a user, unless the id or the email address is taken.
async fn add_user(records: &Records, id: &str, mail: &str) -> Result<bool, CallError> {
    let (user, by_mail) = (format!("users/{id}"), format!("users-by-mail/{mail}"));
    let write = records.write().if_absent(&user).if_absent(&by_mail);
    let added = write.put(&user, mail).put(&by_mail, id).try_send().await?;
    Ok(added.done)
}

async fn id_of(records: &Records, mail: &str) -> Result<Option<String>, CallError> {
    let entry = records.get(&format!("users-by-mail/{mail}")).await?;
    Ok(entry.map(|entry| entry.value))
}

pub async fn demo(records: Records) -> Result<(), CallError> {
    assert!(add_user(&records, "7", "ada@example.com").await?);
    assert!(!add_user(&records, "8", "ada@example.com").await?);
    assert_eq!(id_of(&records, "ada@example.com").await?, Some("7".into()));
    assert_eq!(records.get::<String>("users/8").await?, None);
    Ok(())
}
