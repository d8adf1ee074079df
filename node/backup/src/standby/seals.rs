//! The state hashes of seals. The primary publishes them, so that its successor can prove that it has the same state.
//!
//! ```text
//! <prefix>/<cluster id>/<incarnation>/seals/<number of the successor record>.json
//! ```

use object_store::path::Path;
use serde::{Deserialize, Serialize};

use super::markers::{create, get, json};
use crate::error::Error;
use crate::layout::Archive;
use state::model::SealRow;
use storage::background::blocking;

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Published {
    index: u64,
    state_hash: String,
}

impl Published {
    fn of(seal: SealRow) -> Published {
        Published {
            index: seal.index,
            state_hash: format!("{:032x}", seal.state_hash),
        }
    }
}

#[derive(Debug)]
pub enum Comparison {
    Equal,
    NotPublished,
    Different(Error),
}

fn path(archive: &Archive, seal: SealRow) -> Path {
    let name = format!("{:05}.json", seal.record);
    archive.dir().join("seals").join(name)
}

/// The object is encrypted like a segment, because a hash confirms a guess of the state.
pub async fn publish(archive: &Archive, seal: SealRow) -> Result<(), Error> {
    let (path, mut content) = (path(archive, seal), json(&Published::of(seal)));
    if let Some(key) = archive.bucket.newest_key().await? {
        content = key.encrypt(&path, &content)?;
    }
    create(&archive.bucket, &path, content).await
}

pub(super) async fn compare(archive: &Archive, seal: SealRow) -> Result<Comparison, Error> {
    let path = path(archive, seal);
    let Some(content) = get(&archive.bucket, &path).await? else {
        return Ok(Comparison::NotPublished);
    };
    let (keys, object) = (archive.bucket.keys.clone(), archive.name_of(&path));
    blocking(move || {
        let content = keys.decrypt(content, &path, &object)?;
        let found = serde_json::from_slice::<Published>(&content);
        let found = found.map_err(|error| Error::damaged(&object, error.to_string()))?;
        let describe =
            |it: &Published| format!("the state {} at entry {}", it.state_hash, it.index);
        let own = Published::of(seal);
        Ok(match found == own {
            true => Comparison::Equal,
            false => Comparison::Different(Error::Foreign {
                object,
                found: describe(&found),
                expected: format!("{}, which the standby has", describe(&own)),
            }),
        })
    })
    .await
}
