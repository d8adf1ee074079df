//! Client and admin sessions.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_api::{Change, Watch, Watched};

use super::error::{Error, Result, done};
use super::store::Store;
use super::table::Table;

const IDLE_MAX: Duration = Duration::from_secs(15 * 60);
const ADMIN_MAX: Duration = Duration::from_secs(3600);
/// With their index entries, this many sessions reach the limit of 1,000 effects per transaction.
const DELETE_BATCH: usize = 500;

/// A client's last write, for read-your-writes consistency.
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

    /// Saves a session and its index entry. Called on every request, which resets the TTL.
    pub async fn touch_session(&self, id: &str, session: &Session) -> Result<()> {
        let entry = format!("sessions-of/{}/{id}", session.index);
        let write = self.records.write().put_for(&entry, id, IDLE_MAX);
        let write = write.put_for(&self.sessions().key(id), session, IDLE_MAX);
        done(write.try_send().await?)
    }

    pub async fn delete_sessions_of(&self, index: &str) -> Result<usize> {
        let prefix = format!("sessions-of/{index}/");
        let entries = self.records.list::<String>(&prefix).await?;
        for batch in entries.chunks(DELETE_BATCH) {
            let write = batch.iter().fold(self.records.write(), |write, entry| {
                let session = self.sessions().key(&entry.value);
                write.delete(&entry.key).delete(&session)
            });
            done(write.try_send().await?)?;
        }
        Ok(entries.len())
    }

    pub fn admin_sessions(&self) -> Table<Admin> {
        self.table("admin-sessions", ADMIN_MAX)
    }

    /// Revokes a session. The record is kept until the session would have expired.
    pub async fn revoke(&self, id: &str) -> Result<()> {
        let mut row = self.admin_sessions().get(id).await?.ok_or(Error::Missing)?;
        row.value.is_revoked = true;
        let left = row.left();
        let write = self.records.write().if_revision(&row.key, row.revision);
        let write = write.put_for(&row.key, &row.value, left);
        done(write.try_send().await?)
    }

    pub async fn is_revoked(&self, id: &str) -> Result<bool> {
        let row = self.admin_sessions().get(id).await?;
        Ok(row.is_none_or(|row| row.value.is_revoked))
    }

    /// Watches for revocations, so that a process need not query the store on each request.
    pub fn revocations(&self) -> Revocations {
        Revocations(self.records.watch(&self.admin_sessions().key("")))
    }
}

pub struct Revocations(Watch<Admin>);

impl Revocations {
    /// Waits for the next watch event, and returns the keys of the revoked sessions in it.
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
