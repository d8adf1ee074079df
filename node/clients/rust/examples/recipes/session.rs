//! Sessions with a sliding expiration, and a watch that notifies every process of revocations. A cache works the same
//! way.

use std::collections::HashMap;
use std::time::Duration;

use taskstore_api::{CallError, Change, Records, Watch, Watched};

const IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// Each put resets the TTL.
async fn touch(records: &Records, id: &str, user: &str) -> Result<(), CallError> {
    let key = format!("sessions/{id}");
    let put = records.write().put_for(&key, user, IDLE_MAX);
    put.send().await.map(drop)
}

/// A local cache of all sessions, from key to user.
struct Sessions {
    users: HashMap<String, String>,
    watch: Watch<String>,
}

impl Sessions {
    /// Applies the next watch event. Call this in a background loop.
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

pub async fn demo(records: Records) -> Result<(), CallError> {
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
