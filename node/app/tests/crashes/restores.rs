//! Crashes during a restore. Afterwards the volume is blank, or it is the new member's with everything that was
//! asked for. A repeated restore gives the same state.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tempfile::TempDir;

use super::crash_test::{CrashTest, Report, scratch};
use super::history::History;
use super::member::{GEOMETRY, Rig};
use super::rewrites::{NEW_MEMBER, is_begun};
use super::volume::CrashedVolume;
use app::disk;
use app::restore_volume::fill;
use backup::bucket::credentials::Credentials;
use backup::bucket::destination::Destination;
use backup::error::Error;
use backup::layout::{self, Archive, BackupName};
use backup::log::replay::RecoveryTarget;
use backup::log::ship::{End, Source, Step, step};
use backup::manifest::{Creator, Manifest};
use backup::progress::ProgressReporter;
use backup::restore::{RestoreSource, RestoreSummary};
use backup::write::{BackupSpec, write};
use member::config::RestoreRequest;
use storage::identity::{Content, Lineage, Volume};
use storage::types::Entry;

const SEGMENT_ENTRIES: usize = 7;

/// A bucket with backups of the history, and its log up to some entry.
pub struct Written {
    directory: TempDir,
    encryption_keys: Option<PathBuf>,
    pub backups: Vec<Manifest>,
}

/// The history as a source for shipping, committed up to and including this index.
struct Committed<'a>(&'a History, u64);

impl Source for Committed<'_> {
    async fn committed(&self, from: u64, _bytes_max: usize) -> io::Result<Option<Vec<Entry>>> {
        let upto = (from + SEGMENT_ENTRIES as u64).min(self.1 + 1);
        Ok(Some(self.0.slice(from..upto.max(from))))
    }
}

pub fn lineage() -> Lineage {
    layout::lineage("c", 1).unwrap()
}

impl Written {
    /// Writes a backup at each of these entries, named `b-1` and so on, and ships the log after the first one.
    pub async fn new(history: &History, backups: &[u64], last: u64) -> Written {
        Written::encrypted(history, backups, last, None).await
    }

    pub async fn encrypted(
        history: &History,
        backups: &[u64],
        last: u64,
        encryption_keys: Option<PathBuf>,
    ) -> Written {
        let mut written = Written {
            directory: scratch(),
            encryption_keys,
            backups: Vec::new(),
        };
        let archive = written.archive().await;
        for (n, index) in backups.iter().enumerate() {
            let directory = scratch();
            let snapshot = history.snapshot(directory.path(), *index).await;
            let order = BackupSpec {
                name: BackupName::parse(&format!("b-{}", n + 1)).unwrap(),
                asked_by: None,
                previous: None,
                created_at_ms: 0,
                created_by: Creator {
                    member_id: NEW_MEMBER,
                    version: String::new(),
                },
                bytes_per_second_max: None,
            };
            let manifest = write(&archive, &snapshot, &order, &ProgressReporter::default()).await;
            written.backups.push(manifest.unwrap());
        }
        written.ship_behind(history, 0, last).await;
        written
    }

    /// Ships the log after this backup, up to the entry `last`, in a chain of its own.
    pub async fn ship_behind(&self, history: &History, backup: usize, last: u64) {
        let archive = self.archive().await;
        let first = &self.backups[backup];
        let mut end = End::of_backup(first.log_id, first.wall_time_ms);
        let source = Committed(history, last);
        while let Step::Shipped(next) = step(&archive, &end, &source).await.unwrap() {
            end = next;
        }
    }

    pub async fn archive(&self) -> Archive {
        let order = self.latest();
        Archive {
            bucket: order.from.connect(&order.credentials).await.unwrap(),
            lineage: order.wanted.lineage,
        }
    }

    pub fn path(&self) -> &Path {
        self.directory.path()
    }

    pub fn latest(&self) -> RestoreRequest {
        self.order(RecoveryTarget::Latest)
    }

    pub fn at_index(&self, index: u64) -> RestoreRequest {
        self.order(RecoveryTarget::Index(index))
    }

    pub fn order(&self, upto: RecoveryTarget) -> RestoreRequest {
        RestoreRequest {
            from: Destination {
                url: format!("file://{}", self.path().display()),
                encryption_keys: self.encryption_keys.clone(),
                ..Destination::default()
            },
            credentials: Credentials::Environment,
            wanted: RestoreSource {
                lineage: lineage(),
                backup: None,
                upto,
            },
            claims_incarnation: true,
            is_closed: false,
            follows: false,
            namespaces: Default::default(),
            allow_takeover: None,
        }
    }
}

impl Rig {
    /// Restores to a blank volume as the process does, but with a small log.
    pub async fn restore(
        &self,
        root: &Path,
        order: &RestoreRequest,
    ) -> Result<RestoreSummary, Error> {
        let volume = Arc::new(Volume::open(root)?);
        let config = self.config_of(root, NEW_MEMBER);
        let successor = disk::successor(&config, GEOMETRY);
        fill(&volume, successor, order, &ProgressReporter::default()).await
    }
}

/// Checks that the new member starts with the restored state.
pub async fn is_restored(rig: &Rig, root: &Path, index: u64) -> Result<(), String> {
    let last = rig.history.id(index);
    is_begun(rig, root, last, last.leader_id.term, "store-1").await
}

pub async fn restore(rig: &Rig, report: &mut Report) {
    let written = Written::new(&rig.history, &[20], 41).await;
    let mut test = CrashTest::blank(rig, "restore");
    test.watch();
    let order = written.latest();
    rig.restore(test.root(), &order).await.unwrap();
    let recorded = test.recorded();
    report.scenarios += 1;
    report.count(&recorded);
    for (crashed, how) in recorded.distinct_volumes() {
        if let Err(wrong) = resume(rig, crashed, &order, report).await {
            report.wrong.push(format!("{}: {how}: {wrong}", test.name));
        }
    }
}

async fn resume(
    rig: &Rig,
    crashed: &CrashedVolume,
    order: &RestoreRequest,
    report: &mut Report,
) -> Result<(), String> {
    let volume = scratch();
    crashed.tree().write_to(volume.path());
    report.starts += 1;
    let content = Volume::open(volume.path()).map(|volume| volume.content());
    let content = content.map_err(|error| error.to_string())?;
    if let Content::Blank = content.map_err(|error| error.to_string())? {
        let restored = rig.restore(volume.path(), order).await;
        restored.map_err(|error| error.to_string())?;
    }
    is_restored(rig, volume.path(), 41).await
}
