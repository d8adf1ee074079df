//! Records what the bucket holds and what status says about it, and checks the two after each change.

use std::time::UNIX_EPOCH;

use backup::encryption::{decrypt, is_encrypted};
use backup::log::segment;
use bytes::Bytes;
use object_store::path::Path;
use serde_json::Value;
use storage::identity::Lineage;

use super::keys;
use crate::checks::restorable::{self, Archive, Backup, Promise};
use crate::kubernetes::api::{items, text};
use crate::run::{fail, history};
use crate::timeline::{Milestone, reach};

pub fn written(path: &Path, content: Bytes) {
    let Some(lineage) = lineage(path) else { return };
    let (name, json) = (path.to_string(), || {
        serde_json::from_slice::<Value>(&content).expect("JSON")
    });
    update(lineage.incarnation, |archive| {
        archive.objects.insert(name.clone());
        if let Some(dir) = name.strip_suffix("/manifest.json") {
            let manifest = json();
            let parts = items(&manifest["parts"]).iter();
            let backup = Backup {
                index: manifest["log_id"]["index"].as_u64().expect("an index"),
                parts: parts
                    .map(|it| format!("{dir}/{}", text(it, "/name")))
                    .collect(),
                is_requested: manifest["asked_by"].is_string(),
            };
            archive.backups.insert(name, backup);
        } else if let Some(first) = super::first_index(path) {
            let decoded = segment::decode(&plain(path, &content), &name, &lineage, first);
            let entries = decoded
                .expect("a member writes valid segments")
                .entries
                .len() as u64;
            archive.segments.insert(name, first..=first + entries - 1);
            archive.written_at = sim_os::now();
        } else if name.ends_with("/heartbeat") {
            archive.shipped = json()["shipped"].as_u64().expect("an index");
            archive.written_at = sim_os::now();
        }
    });
}

pub fn deleted(path: &Path) {
    if super::first_index(path).is_some() {
        reach(Milestone::LogPruned);
    }
    if let Some(lineage) = lineage(path) {
        update(lineage.incarnation, |archive| {
            _ = archive.objects.remove(path.as_ref())
        });
    }
}

pub fn damaged(path: &Path) {
    if let Some(lineage) = lineage(path) {
        update(lineage.incarnation, |archive| archive.is_damaged = true);
    }
}

/// `store` is a `TaskStoreCluster` that the operator has just written.
pub fn promised(store: &Value) {
    let Some(incarnation) = store["status"]["identity"]["incarnation"].as_u64() else {
        return;
    };
    let ms = |time: &Value| {
        let time = time
            .as_str()
            .and_then(|it| it.parse::<jiff::Timestamp>().ok());
        time.map_or(0, |it| it.as_millisecond() as u64)
    };
    let status = &store["status"]["backup"];
    let gaps = items(&status["gaps"]).iter();
    let run_started = (sim_os::wall_time() - sim_os::now()).duration_since(UNIX_EPOCH);
    let keep = store["spec"]["backup"]["keep"].clone();
    let keep: crds::backup_policy::Keep = serde_json::from_value(keep).expect("a retention");
    let promise = Promise {
        run_started_ms: run_started.expect("a recent time").as_millis() as u64,
        keep_count: keep.max_count().expect("a count") as usize,
        from_ms: status.get("recoverableFrom").map_or(u64::MAX, ms),
        // The time of a backup is rounded up to a whole second.
        to_ms: ms(&status["recoverableTo"]).saturating_sub(1_000),
        gaps_ms: gaps.map(|gap| ms(&gap["from"])..=ms(&gap["to"])).collect(),
    };
    if !promise.gaps_ms.is_empty() {
        reach(Milestone::LogGap);
    }
    update(incarnation as u16, |archive| archive.promise = promise);
}

fn update(incarnation: u16, change: impl FnOnce(&mut Archive)) {
    change(history().archives.entry(incarnation).or_default());
    let checked = restorable::check(&history(), incarnation);
    checked.unwrap_or_else(|violation| fail(violation));
}

/// `None` outside the directory of an incarnation.
fn lineage(path: &Path) -> Option<Lineage> {
    let mut names = path.as_ref().split('/').skip(1);
    Some(Lineage {
        cluster_id: names.next()?.into(),
        incarnation: names.next()?.parse().ok()?,
    })
}

fn plain(path: &Path, content: &Bytes) -> Bytes {
    if !is_encrypted(content) {
        return content.clone();
    }
    let within_prefix = Path::from_iter(path.parts().skip(1));
    let open = |key| decrypt(content.clone(), &within_prefix, "", |_| Ok(key)).ok();
    keys::all()
        .into_iter()
        .find_map(open)
        .expect("a member uses one of the user's keys")
}
