//! Sessions of searching clients, and of people who administer the proxy.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_api::{Change, Watch, Watched};

use super::error::{Error, Result, done};
use super::store::Store;
use super::table::Table;

const IDLE_MAX: Duration = Duration::from_secs(15 * 60);
const ADMIN_MAX: Duration = Duration::from_secs(3600);
/// Sessions that one write deletes. With their entries in the index they are 1,000 effects, the most there
/// may be.
const DELETED_AT_ONCE: usize = 500;

/// What a client has written last, so that it reads its own writes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Session {
    pub index: String,
    pub last_task: String,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Admin {
    pub key_sha256: String,
    pub is_revoked: bool,
}

impl Store {
    pub fn sessions(&self) -> Table<Session> {
        self.table("sessions", IDLE_MAX)
    }

    /// Puts a session, and its entry in the index. Each request of a client does this, which starts the time
    /// of the session anew.
    pub async fn touch_session(&self, id: &str, session: &Session) -> Result<()> {
        let entry = format!("sessions-of/{}/{id}", session.index);
        let write = self.records.write().put_for(&entry, id, IDLE_MAX);
        let write = write.put_for(&self.sessions().key(id), session, IDLE_MAX);
        done(write.send().await?)
    }

    pub async fn delete_sessions_of(&self, index: &str) -> Result<usize> {
        let prefix = format!("sessions-of/{index}/");
        let entries = self.records.list::<String>(&prefix).await?;
        for some in entries.chunks(DELETED_AT_ONCE) {
            let write = some.iter().fold(self.records.write(), |write, entry| {
                let session = self.sessions().key(&entry.value);
                write.delete(&entry.key).delete(&session)
            });
            done(write.send().await?)?;
        }
        Ok(entries.len())
    }

    pub fn admin_sessions(&self) -> Table<Admin> {
        self.table("admin-sessions", ADMIN_MAX)
    }

    /// Revokes a session. It stays known as revoked until it would have ended.
    pub async fn revoke(&self, id: &str) -> Result<()> {
        let mut row = self.admin_sessions().get(id).await?.ok_or(Error::Missing)?;
        row.value.is_revoked = true;
        let left = row.left().unwrap_or_default();
        let write = self.records.write().if_revision(&row.key, row.revision);
        let write = write.put_for(&row.key, &row.value, left);
        done(write.send().await?)
    }

    pub async fn is_revoked(&self, id: &str) -> Result<bool> {
        let row = self.admin_sessions().get(id).await?;
        Ok(row.is_none_or(|row| row.value.is_revoked))
    }

    /// Tells a process of revoked sessions, so that it need not ask the store at each request.
    pub fn revocations(&self) -> Revocations {
        Revocations(self.records.watch(&self.admin_sessions().key("")))
    }
}

pub struct Revocations(Watch<Admin>);

impl Revocations {
    /// Waits for news, and returns the keys of the revoked sessions among it.
    pub async fn next(&mut self) -> Result<Vec<String>> {
        let put = |change| match change {
            Change::Put(row) => Some(row),
            Change::Removed { .. } => None,
        };
        let rows = match self.0.next().await? {
            Watched::All(rows) => rows,
            Watched::Changes(changes) => changes.into_iter().filter_map(put).collect(),
        };
        let revoked = rows.into_iter().filter(|row| row.value.is_revoked);
        Ok(revoked.map(|row| row.key).collect())
    }
}
