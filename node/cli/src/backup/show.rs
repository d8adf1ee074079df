//! Text and JSON output for backups.

use std::path::Path;

use serde_json::{Value, json};
use taskstore_api::v1;

use crate::output::table::{line, print_table};
use crate::output::{print_json_or, time};
use backup::list::{Listed, State};
use backup::log::replay::ReplaySummary;
use backup::manifest::Manifest;
use backup::restore::RestoreSummary;
use backup::restore_test::RestoreTestReport;
use storage::identity::Lineage;

const COLUMNS: [&str; 9] = [
    "name",
    "state",
    "created_at",
    "modified",
    "index",
    "tasks",
    "bytes",
    "key_id",
    "error",
];

pub fn restored(is_json: bool, facts: &RestoreSummary, data_dir: &Path) {
    print_json_or(is_json, facts, || {
        println!(
            "restored {} up to index {}, {}: {} tasks, state hash {}",
            facts.backup,
            facts.log_id.index,
            time(facts.wall_time_ms),
            facts.tasks,
            facts.state_hash
        );
        let start = format!(
            "start it with: taskstore dev --data-dir {}",
            data_dir.display()
        );
        match facts.had_access_rules {
            true => println!(
                "{start} --access FILE\nthe old store had access rules; without --access, this one is open to all"
            ),
            false => println!("{start}"),
        }
    });
}

pub fn listed(is_json: bool, all: &[(Lineage, Vec<Listed>)]) {
    let rows = all.iter().flat_map(|(lineage, listed)| {
        let rows = listed.iter();
        rows.map(move |listed| row(lineage, listed))
    });
    print_json_or(is_json, &rows.collect::<Vec<_>>(), || {
        if all.is_empty() {
            eprintln!("no backups");
        }
        for (lineage, listed) in all {
            let store = listed.iter().find_map(|listed| match &listed.state {
                State::Complete(manifest) => manifest.store(),
                _ => None,
            });
            match store {
                Some(store) => println!("{lineage} ({})", store.escape_debug()),
                None => println!("{lineage}"),
            }
            let rows = listed.iter().map(|listed| row(lineage, listed));
            let lines = |row: Value| {
                let members = row.as_object().into_iter().flatten();
                members.map(|(name, value)| line(name, value)).collect()
            };
            print_table(rows.map(lines), &COLUMNS);
        }
    });
}

fn row(lineage: &Lineage, listed: &Listed) -> Value {
    let mut row = match &listed.state {
        State::Complete(manifest) => json!({
            "state": "complete",
            "store": manifest.store(),
            "created_at_ms": manifest.created_at_ms,
            "index": manifest.log_id.index,
            "tasks": manifest.counts.tasks,
            "bytes": manifest.snapshot.bytes,
            "key_id": manifest.encryption.as_ref().map(|with| &with.key_id),
        }),
        State::Unfinished { modified_ms } => {
            json!({ "state": "unfinished", "modified_ms": modified_ms })
        }
        State::Unreadable(error) => json!({ "state": "unreadable", "error": error.to_string() }),
    };
    row["cluster_id"] = json!(lineage.cluster_id);
    row["incarnation"] = json!(lineage.incarnation);
    row["name"] = json!(listed.name);
    row
}

pub fn verified(is_json: bool, manifest: &Manifest, log: Option<ReplaySummary>) {
    let found = json!({
        "verified": true,
        "name": manifest.name,
        "checksum": manifest.checksum,
        "state_hash": manifest.snapshot.state_hash,
        "parts": manifest.parts.len(),
        "bytes": manifest.snapshot.bytes,
        "log": log.as_ref().map(|log| json!({
            "segments": log.segments,
            "index": log.last.index,
            "wall_time_ms": log.wall_time_ms,
            "begins_anew_at": log.starts_chain,
        })),
    });
    print_json_or(is_json, &found, || {
        let with = manifest.encryption.as_ref();
        let encrypted = with.map(|with| format!(", encrypted with key {}", with.key_id));
        println!(
            "{} verified: {} parts, {} bytes, {} tasks{}{}",
            manifest.name,
            manifest.parts.len(),
            manifest.snapshot.bytes,
            manifest.counts.tasks,
            state(&manifest.snapshot.state_hash),
            encrypted.unwrap_or_default()
        );
        let Some(log) = log else { return };
        println!(
            "shipped log verified: {} segments up to index {}, {}",
            log.segments,
            log.last.index,
            time(log.wall_time_ms.max(manifest.wall_time_ms))
        );
        if let Some(index) = log.starts_chain {
            println!("the log has a gap there, and resumes at index {index} after another backup");
        }
    });
}

pub fn restore_tested(is_json: bool, tested: &RestoreTestReport) {
    print_json_or(is_json, tested, || {
        let restorable = &tested.restorable;
        let backup = &restorable.backup;
        println!(
            "restored {backup} and its shipped log: {} tasks at index {}, {}, state hash {}",
            restorable.tasks,
            restorable.log_id.index,
            time(restorable.wall_time_ms),
            restorable.state_hash
        );
        match (&tested.compared, &tested.gap) {
            (Some(before), _) => {
                println!("replaying the log over {before} reproduces {backup}")
            }
            (None, Some(gap)) => {
                println!(
                    "the log between the previous backup and {backup} has a gap: {gap} is missing"
                )
            }
            (None, None) => println!("{backup} is the only backup"),
        }
    });
}

pub fn created(is_json: bool, facts: &v1::BackupFacts) {
    let index = facts.log_id.unwrap_or_default().index;
    let of = facts.r#ref.clone().unwrap_or_default();
    let found = json!({
        "name": of.name,
        "checksum": of.checksum,
        "cluster_id": facts.cluster_id,
        "incarnation": facts.incarnation,
        "index": index,
        "bytes": facts.bytes,
        "state_hash": facts.state_hash,
    });
    print_json_or(is_json, &found, || {
        println!(
            "{} complete: index {index}, {} tasks, {} bytes{}",
            of.name,
            facts.tasks,
            facts.bytes,
            state(&facts.state_hash)
        );
    });
}

/// The hash is unknown for an encrypted backup.
fn state(hash: &str) -> String {
    match hash {
        "" => String::new(),
        hash => format!(", state {hash}"),
    }
}
