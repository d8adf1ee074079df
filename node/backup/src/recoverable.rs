//! Checks with a few small requests that a restore would work: the newest backup, and the first and the last segment
//! after it. Only a restore test finds a segment that is missing between them.

use std::collections::BTreeSet;

use crate::error::Error;
use crate::heartbeat::require_shipped;
use crate::layout::{Archive, BackupName};
use crate::list::{State, backups};
use crate::log::replay::{RecoveryTarget, replay};
use crate::log::ship::{End, end};
use crate::manifest::Manifest;
use crate::restore::choose_among;
use crate::verify::read_manifest;

#[derive(Default)]
pub struct Check {
    /// The segment that continues this backup. Finding it takes a listing of all later ones.
    first_segment: Option<(BackupName, u64)>,
    choice: Option<Choice>,
}

/// The backup that a restore would start from. Finding it reads every manifest, so it is kept while nothing changes.
struct Choice {
    backup: BackupName,
    directories: Vec<String>,
    unfinished: Vec<BackupName>,
}

impl Choice {
    async fn update(known: Option<Choice>, archive: &Archive) -> Result<Choice, Error> {
        let directories = archive.bucket.dirs(&archive.backups()).await?;
        if let Some(known) = known.filter(|it| it.directories == directories)
            && !known.has_new_manifest(archive).await
        {
            return Ok(known);
        }
        let all = backups(archive).await?;
        let unfinished = all
            .iter()
            .filter(|it| matches!(it.state, State::Unfinished { .. }));
        Ok(Choice {
            directories,
            unfinished: unfinished.map(|it| it.name.clone()).collect(),
            backup: choose_among(archive, RecoveryTarget::Latest, all)
                .await?
                .name,
        })
    }

    async fn has_new_manifest(&self, archive: &Archive) -> bool {
        for name in &self.unfinished {
            if !matches!(
                read_manifest(archive, name).await,
                Err(Error::Missing { .. })
            ) {
                return true;
            }
        }
        false
    }
}

impl Check {
    /// Fails as a restore up to `shipped` would. Returns the end of the log, if it has a segment.
    pub async fn run(&mut self, archive: &Archive, shipped: &End) -> Result<Option<End>, Error> {
        // After a failure, the next check starts from nothing.
        let choice = Choice::update(self.choice.take(), archive).await?;
        let end = self.check_from(archive, &choice.backup, shipped).await?;
        self.choice = Some(choice);
        Ok(end)
    }

    async fn check_from(
        &mut self,
        archive: &Archive,
        backup: &BackupName,
        shipped: &End,
    ) -> Result<Option<End>, Error> {
        let backup = read_manifest(archive, backup).await?;
        check_parts(archive, &backup).await?;
        if shipped.begins_chain() {
            // A restore also reads the segment before the backup, which may have later entries.
            let until = RecoveryTarget::WallTimeMs(backup.wall_time_ms);
            replay(archive, backup.log_id, until, |_, _| Ok(())).await?;
            return Ok(None);
        }
        if shipped.last.index > backup.log_id.index {
            self.check_first_segment(archive, &backup).await?;
        }
        let end = end(archive, shipped.last.index).await?;
        let last_index = end.map_or(0, |it| it.last.index).max(backup.log_id.index);
        require_shipped(archive, last_index, shipped.last.index).map(|()| end)
    }

    async fn check_first_segment(
        &mut self,
        archive: &Archive,
        backup: &Manifest,
    ) -> Result<(), Error> {
        if let Some((name, first_index)) = &self.first_segment
            && *name == backup.name
        {
            return archive.bucket.probe(&archive.segment(*first_index)).await;
        }
        let remember = |first_index, _| {
            self.first_segment = Some((backup.name.clone(), first_index));
            Ok(())
        };
        let next = RecoveryTarget::Index(backup.log_id.index + 1);
        replay(archive, backup.log_id, next, remember)
            .await
            .map(drop)
    }
}

/// One key encrypts all parts, so only the first is read.
async fn check_parts(archive: &Archive, backup: &Manifest) -> Result<(), Error> {
    let listed = archive
        .bucket
        .objects(&archive.backup(&backup.name))
        .await?;
    let listed = BTreeSet::from_iter(listed.into_iter().map(|it| it.path));
    let parts = Vec::from_iter(
        backup
            .parts
            .iter()
            .map(|it| archive.part(&backup.name, &it.name)),
    );
    let missing = parts.iter().find(|part| !listed.contains(*part));
    match missing.or(parts.first()) {
        Some(part) => archive.bucket.probe(part).await,
        None => Ok(()),
    }
}
