//! Crashes during a rewrite of the identity. Afterwards the former member starts with everything that it had, or
//! the volume is the new member's. A repeated rewrite gives the same state.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex};

use openraft::storage::RaftLogReader;

use super::crash_test::{CrashTest, Report, scratch};
use super::expected::{Expected, VolumeState};
use super::history::MEMBER;
use super::member::{Driver, Rig};
use super::volume::CrashedVolume;
use app::rewrite;
use member::config::Config;
use member::{Member, Phase};
use storage::step::Step;
use storage::types::{LogId, MemberId, Vote};

pub const NEW_MEMBER: MemberId = MemberId::new(2, 1);
/// A term above all those of the history.
const VOTED: u64 = 4;

impl Rig {
    /// Rewrites the identity as the process does. An error reports what the volume turned out to be, or that the
    /// rewrite must be retried.
    pub async fn rewrite(
        &self,
        root: &Path,
        from: MemberId,
        to: MemberId,
    ) -> Result<Arc<Member>, String> {
        let mut config = self.config_of(root, to);
        config.rewrite_from = Some(from);
        config.validate().map_err(|error| error.to_string())?;
        let member = self.member(config);
        let done = rewrite::run(&member, Some(from)).await;
        done.map_err(|error| format!("{error:#}"))?;
        match member.health.phase() {
            Phase::Recovering => Ok(member),
            refused => Err(format!("{refused:?}")),
        }
    }

    pub async fn start_as(&self, root: &Path, member_id: MemberId) -> Result<Driver, String> {
        self.start_with(self.config_of(root, member_id)).await
    }

    pub async fn start_with(&self, config: Config) -> Result<Driver, String> {
        let expected = Arc::new(Mutex::new(Expected::of(VolumeState::Member)));
        let started = self.try_start_as(config, expected).await?;
        started.ok_or_else(|| "it was removed".into())
    }
}

/// Prepares a volume with snapshots, a purged log, and last entries that the member does not know to be committed.
async fn volume<'a>(rig: &'a Rig, name: &'static str) -> (CrashTest<'a>, LogId) {
    let test = CrashTest::formatted(rig, name);
    let mut member = test.start().await;
    for part in 0..3 {
        member
            .agree(rig.history.slice(part * 12..part * 12 + 12))
            .await;
        if part < 2 {
            member.cut().await.unwrap();
        }
    }
    member.purge_behind_the_older(&rig.history).await;
    member.vote(Vote::new_committed(VOTED, MemberId(9))).await;
    member.append(rig.history.slice(36..42)).await;
    member.stop();
    (test, rig.history.id(41))
}

async fn crashed(mut test: CrashTest<'_>, last: LogId, report: &mut Report) {
    let recorded = test.recorded();
    report.scenarios += 1;
    report.count(&recorded);
    for (crashed, how) in recorded.distinct_volumes() {
        if let Err(wrong) = start_all(&test, crashed, last, report).await {
            report.wrong.push(format!("{}: {how}: {wrong}", test.name));
        }
    }
}

async fn start_all(
    test: &CrashTest<'_>,
    crashed: &CrashedVolume,
    last: LogId,
    report: &mut Report,
) -> Result<(), String> {
    let rig = test.rig;
    let again = || {
        let volume = scratch();
        crashed.tree().write_to(volume.path());
        volume
    };
    report.starts += 3;
    let volume = again();
    rig.rewrite(volume.path(), MEMBER, NEW_MEMBER).await?;
    is_rewritten(rig, volume.path(), last, VOTED).await?;
    let volume = again();
    match rig.start_as(volume.path(), MEMBER).await {
        Ok(mut former) => {
            former
                .apply_all()
                .await
                .map_err(|error| error.to_string())?;
            if former.hash() != rig.history.hash(Some(last)) {
                return Err("the former member has another state".into());
            }
            former.stop();
            rig.rewrite(volume.path(), MEMBER, NEW_MEMBER).await?;
        }
        Err(refused) if refused.contains("stamped with incarnation 2") => {}
        Err(refused) => return Err(refused),
    }
    is_rewritten(rig, volume.path(), last, VOTED).await
}

/// Checks that the new member starts with what it should have, and that nothing else is left. `voted` is the
/// highest term that the former member knew.
pub async fn is_rewritten(rig: &Rig, root: &Path, last: LogId, voted: u64) -> Result<(), String> {
    is_begun(rig, root, last, voted, "store-2").await
}

/// Like `is_rewritten`, for a store in this directory.
pub async fn is_begun(
    rig: &Rig,
    root: &Path,
    last: LogId,
    voted: u64,
    directory: &str,
) -> Result<(), String> {
    let mut member = rig.start_as(root, NEW_MEMBER).await?;
    let vote = member.disk.log.read_vote().await.unwrap();
    if vote != Some(Vote::new(voted + 1, NEW_MEMBER)) {
        return Err(format!("votes {vote:?}"));
    }
    if (member.last().await, member.applied()) != (Some(last), Some(last)) {
        return Err(format!("ends at {:?}", member.last().await));
    }
    if member.hash() != rig.history.hash_rewritten(last, NEW_MEMBER) {
        return Err("the new member has another state".into());
    }
    if let Some(seq) = member.task_without_payload().await {
        return Err(format!("task {seq} lacks its payload"));
    }
    member.stop();
    let names = std::fs::read_dir(root).unwrap();
    let names = names.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut stores: Vec<_> = names.filter(|name| name.starts_with("store-")).collect();
    match stores.pop().as_deref() {
        Some(only) if only == directory && stores.is_empty() => Ok(()),
        _ => Err(format!("another directory is left: {stores:?}")),
    }
}

pub async fn rewrite(rig: &Rig, report: &mut Report) {
    let (mut test, last) = volume(rig, "rewrite").await;
    test.watch();
    rig.rewrite(test.root(), MEMBER, NEW_MEMBER).await.unwrap();
    crashed(test, last, report).await;
}

/// The rewrite deletes the older snapshot, and what an earlier version has left, to make room, and tries again.
pub async fn rewrite_on_a_full_disk(rig: &Rig, report: &mut Report) {
    let (mut test, last) = volume(rig, "rewrite on a full disk").await;
    test.leave_an_image();
    let recorder = test.watch();
    recorder.fail_once(Step::SnapshotWrite, io::ErrorKind::StorageFull);
    rig.rewrite(test.root(), MEMBER, NEW_MEMBER).await.unwrap();
    crashed(test, last, report).await;
}
