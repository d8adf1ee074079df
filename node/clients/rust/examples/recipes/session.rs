//! Session: each request prolongs it, it ends by itself, and every process learns at once when it is revoked.
//! A cache works in the same way.

use std::collections::HashMap;
use std::time::Duration;

use taskstore_api::{CallError, Change, Records, Watch, Watched};

const IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// Each put starts the time anew.
async fn touch(records: &Records, id: &str, user: &str) -> Result<(), CallError> {
    let key = format!("sessions/{id}");
    let put = records.write().put_for(&key, user, IDLE_MAX);
    put.send().await.map(drop)
}

/// What one process knows of all sessions: users by key.
struct Sessions {
    users: HashMap<String, String>,
    watch: Watch<String>,
}

impl Sessions {
    /// Waits for news. Call this in a loop of its own.
    async fn follow(&mut self) -> Result<(), CallError> {
        match self.watch.next().await? {
            Watched::All(records) => {
                let users = records.into_iter().map(|record| (record.key, record.value));
                self.users = users.collect();
            }
            Watched::Changes(changes) => changes.into_iter().for_each(|change| match change {
                Change::Put(record) => drop(self.users.insert(record.key, record.value)),
                Change::Removed { key, .. } => drop(self.users.remove(&key)),
            }),
        }
        Ok(())
    }
}

pub async fn show(records: Records) -> Result<(), CallError> {
    touch(&records, "s-1", "ada").await?;
    let mut sessions = Sessions {
        users: HashMap::new(),
        watch: records.watch("sessions/"),
    };
    sessions.follow().await?;
    assert_eq!(sessions.users["sessions/s-1"], "ada");
    records.delete("sessions/s-1").await?;
    sessions.follow().await?;
    assert!(sessions.users.is_empty());
    Ok(())
}
