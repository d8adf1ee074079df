//! A cache that a watch keeps up to date. Each transaction changes a record and an index of all of them, so the cache
//! must always match its copy of the index, even after a restore.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use taskstore_api::{CallError, Change, Record, Watched};

use super::Client;
use crate::checks::Invariant;
use crate::pick;
use crate::run::fail;
use crate::timeline::{Milestone, reach};

const PREFIX: &str = "watched/";
const INDEX: &str = "watched/index";
const KEYS: [&str; 3] = ["watched/a", "watched/b", "watched/c"];

impl Client {
    pub(super) async fn change_watched(&self, name: &str) -> Result<(), CallError> {
        let (records, key) = (self.records(), pick(&KEYS));
        let found = records.get::<Map<String, Value>>(INDEX).await?;
        let (revision, mut index) = found.map(|it| (it.revision, it.value)).unwrap_or_default();
        let write = records.write().if_revision(INDEX, revision);
        let write = if fastrand::bool() && index.remove(key).is_some() {
            write.delete(key)
        } else {
            index.insert(key.into(), json!(name));
            write.put(key, name)
        };
        write.put(INDEX, &index).try_send().await.map(drop)
    }

    /// Never returns.
    pub(super) async fn watch(&self) {
        let mut watch = self.records().watch::<Value>(PREFIX);
        let mut cache = BTreeMap::<String, Record<Value>>::new();
        loop {
            self.pause().await;
            let changes = match watch.next().await {
                Ok(Watched::All(records)) => {
                    if !std::mem::take(&mut cache).is_empty() {
                        reach(Milestone::WatchCompacted);
                    }
                    records.into_iter().map(Change::Put).collect()
                }
                Ok(Watched::Changes(changes)) => changes,
                Err(_) => continue,
            };
            for change in changes {
                let (revision, before) = match change {
                    Change::Put(it) => (it.revision, cache.insert(it.key.clone(), it)),
                    Change::Removed { key, revision } => (revision, cache.remove(&key)),
                };
                if let Some(before) = before.filter(|it| it.revision >= revision) {
                    fail(
                        Invariant::Watches
                            .broken(format!("revision {revision} follows {before:?}")),
                    );
                }
            }
            let mut values =
                Map::from_iter(cache.values().map(|it| (it.key.clone(), it.value.clone())));
            if values.remove(INDEX).unwrap_or(json!({})) != Value::Object(values) {
                fail(Invariant::Watches.broken(format!("{} has cached {cache:?}", self.name)));
            }
        }
    }
}
