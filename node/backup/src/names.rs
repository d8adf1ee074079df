//! Each store's record, which gives its name and its descent. A store writes it again every hour, so it outlasts a
//! lifecycle rule that expires the backups.
//!
//! ```text
//! <prefix>/_names/<Kubernetes namespace>/<name>/<cluster id>.json
//! ```

use std::collections::BTreeMap;

use object_store::path::Path;
use serde::{Deserialize, Serialize};

use crate::bucket::Bucket;
use crate::error::Error;
use crate::layout::Archive;
use crate::tip::Tip;
use limits::BACKUP_CLAIM_BYTES_MAX;

const DIR: &str = "_names";
/// So many fit the size limit of a record.
pub const SOURCES_MAX: usize = 12;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Record {
    /// The latest one that has served, or was about to.
    pub incarnation: u16,
    /// The stores with this name that it was restored from, with their tips at the time.
    #[serde(default)]
    pub from: BTreeMap<String, Vec<Tip>>,
    /// The location that the store has left this bucket for. A search by the store itself removes it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved_to: Option<String>,
}

pub struct Listed {
    /// `NAMESPACE/NAME`
    pub store: String,
    pub modified_ms: u64,
}

/// Lists the records of all stores, each with its cluster id.
pub async fn list(bucket: &Bucket) -> Result<Vec<(String, Listed)>, Error> {
    let objects = bucket.objects(&DIR.into()).await?.into_iter();
    let listed = objects.filter_map(|object| {
        let (store, file) = object.path.as_ref().strip_prefix(DIR)?.rsplit_once('/')?;
        let listed = Listed {
            store: store.strip_prefix('/')?.to_owned(),
            modified_ms: object.modified_ms,
        };
        Some((file.strip_suffix(".json")?.to_owned(), listed))
    });
    Ok(listed.collect())
}

/// A damaged record still gives its store's name.
pub async fn read(bucket: &Bucket, store: &str, cluster_id: &str) -> Result<Record, Error> {
    match bucket
        .get(&path(store, cluster_id), BACKUP_CLAIM_BYTES_MAX)
        .await
    {
        Ok(content) => Ok(serde_json::from_slice(&content).unwrap_or_default()),
        Err(error) if error.is_final_or_forbidden() => Ok(Record::default()),
        Err(error) => Err(error),
    }
}

pub async fn write(
    bucket: &Bucket,
    store: &str,
    cluster_id: &str,
    record: &Record,
) -> Result<(), Error> {
    let json = serde_json::to_vec(record).expect("a record is valid JSON");
    bucket.renew(&path(store, cluster_id), json.into()).await
}

/// Notes in the store's record that its newer data is at another location.
pub async fn mark_moved(Archive { bucket, lineage }: &Archive, to: &str) -> Result<(), Error> {
    for (id, Listed { store, .. }) in list(bucket).await? {
        if id == lineage.cluster_id {
            let record = Record {
                moved_to: Some(to.into()),
                ..read(bucket, &store, &id).await?
            };
            write(bucket, &store, &id, &record).await?;
        }
    }
    Ok(())
}

fn path(store: &str, cluster_id: &str) -> Path {
    format!("{DIR}/{store}/{cluster_id}.json").into()
}
