//! The calls on records, locks and watches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use taskstore_api::{Change, Watched};

use crate::Driver;
use crate::protocol::{Command, Result, emit};

impl Driver {
    pub async fn record_call(&self, command: Command) -> Result<Value> {
        let records = if command.any_member {
            &self.follower_records
        } else {
            &self.records
        };
        let key = command.key.as_str();
        let value = || serde_json::from_str::<Value>(&command.value);
        Ok(match command.call.as_str() {
            "record" => match records.get::<Value>(key).await? {
                Some(found) => {
                    json!({"value": found.value.to_string(), "revision": found.revision.to_string()})
                }
                None => Value::Null,
            },
            "records" => {
                let found = records.list::<Value>(&command.prefix).await?;
                found.into_iter().map(|record| record.key).collect()
            }
            "put" if let Some(ttl_ms) = command.ttl_ms => {
                let put = records
                    .write()
                    .put_for(key, &value()?, Duration::from_millis(ttl_ms));
                put.send().await?.revision.to_string().into()
            }
            "put" => records.put(key, &value()?).await?.to_string().into(),
            "delete" => records.delete(key).await?.into(),
            "add" => records
                .add(key, command.by.parse()?)
                .await?
                .to_string()
                .into(),
            call @ ("write" | "commit") => {
                let mut write = records
                    .write()
                    .put(key, &value()?)
                    .create(&command.queue, command.new_task()?);
                if let Some(revision) = &command.revision {
                    write = write.if_revision(key, revision.parse()?);
                }
                let written = match call {
                    "write" => write.try_send().await?,
                    _ => write.send().await?,
                };
                json!({"done": written.done})
            }
            "lock" => {
                self.lock(key, Duration::from_millis(command.lease_ms))
                    .await?
            }
            "unlock" => self.unlock(key).await?.into(),
            _ => self.watch(&command.prefix).await?,
        })
    }

    async fn lock(&self, key: &str, lease: Duration) -> Result<Value> {
        let lock = Arc::new(self.records.lock(key, "driver", lease).await?);
        let (monitored, token) = (lock.clone(), lock.token().to_string());
        let monitor = tokio::spawn(async move {
            monitored.lost().await;
            emit(json!({"event": "lost", "key": monitored.lease().key}));
        });
        self.locks
            .lock()
            .await
            .insert(key.to_owned(), (lock, monitor));
        Ok(json!({"token": token}))
    }

    async fn unlock(&self, key: &str) -> Result<()> {
        let (lock, monitor) = self.locks.lock().await.remove(key).ok_or("no such lock")?;
        monitor.abort();
        let _ = monitor.await;
        let lock = Arc::into_inner(lock).ok_or("the lock is still shared")?;
        Ok(lock.release().await?)
    }

    async fn watch(&self, prefix: &str) -> Result<Value> {
        let mut watch = self.records.watch::<Value>(prefix);
        let mut records = BTreeMap::new();
        loop {
            let changes = match watch.next().await? {
                Watched::Changes(changes) => changes,
                Watched::All(all) => {
                    records.clear();
                    all.into_iter().map(Change::Put).collect()
                }
            };
            for change in changes {
                match change {
                    Change::Put(record) => records.insert(record.key, record.value.to_string()),
                    Change::Removed { key, .. } => records.remove(&key),
                };
            }
            emit(json!({"event": "records", "records": records}));
        }
    }
}
