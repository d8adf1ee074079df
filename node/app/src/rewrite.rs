//! `--rewrite-from`: reassigns a volume to a member of a later incarnation and reports its contents, without voting or
//! serving. The new member becomes the only voter. Recovery from quorum loss starts with this step, on the member with
//! the most recent log.
//!
//! | Volume | Action |
//! |---|---|
//! | the former member's | rewrite and report |
//! | the new member's | report; the rewrite has already finished |
//! | anything else, or damaged | report without changing it |
//!
//! With `--rewrite-any`, the former member is the one in the stamp, whatever its cluster and PVC. The operator uses it
//! only for a volume that the user has named.
//!
//! With `--stop-before`, that entry and all later ones are dropped.
//!
//! The rewrite is safe to interrupt and repeat: until the switch, the former member can still start. On a full disk, it
//! deletes everything that can be rebuilt, and exits if that is not enough.

mod stop_before;

use std::io::{self, ErrorKind};
use std::sync::Arc;

use self::stop_before::decide_before;
use super::disk::{self, stamped};
use super::inspect;
use super::termination_log::TerminationLog;
use member::{Member, Phase};
use settings::entry_name::EntryName;
use storage::background::blocking;
use storage::identity::{Identity, Lineage, Stamp, StoreDir, Volume};
use storage::log::disk::ReadOnlyDisk;
use storage::log::{LogHooks, end_process};
use storage::log_store::LogOptions;
use storage::open::{self, classify_read_error};
use storage::rewrite::replay::replay;
use storage::rewrite::rewrite;
use storage::snapshot::{ScannedSnapshot, SnapshotHandle, Verification};
use storage::start::{Decision, LogRead, StartError, begin_log, decide, facts_of, read_log};
use storage::types::MemberId;
use storage::version::bounds;

/// `before` is the former member's id, or `None` for any. An error is not a verdict on the disk, so a restart may
/// succeed.
pub async fn run(member: &Arc<Member>, before: Option<MemberId>) -> anyhow::Result<()> {
    inspect::report(member, rewrite_and_inspect(member, before).await)
}

async fn rewrite_and_inspect(
    member: &Member,
    before: Option<MemberId>,
) -> Result<Phase, StartError> {
    let volume = &disk::open_volume(member).await?;
    let after = member.config.member.clone();
    let before = before.map(|before| Identity {
        // The configuration was validated, so this is below the member's own incarnation.
        incarnation: before.incarnation() as u16,
        member_id: before,
        ..after.clone()
    });
    let mut has_freed_space = false;
    while let Some(home) = stamped(volume).await?
        && home.stamp().identity != after
    {
        let (stamp, before) = match &before {
            Some(before) => (home.stamp(), before.clone()),
            None => any_former(home.stamp(), &after)?,
        };
        let stop_before = member.config.stop_before.as_ref();
        let former = FormerMember::read(&home, stamp, &before, stop_before).await?;
        let base = former.snapshot();
        match former.rewrite_for(member, volume).await {
            Err(StartError::Io(full)) if storage::files::is_full(&full) => {
                let free_space = move || {
                    tracing::warn!("the disk is full; deleting files that can be rebuilt");
                    storage::rewrite::free_space(&home, base.as_ref())
                };
                if has_freed_space || !blocking(free_space).await? {
                    let reason = format!("the volume has no space for a second directory: {full}");
                    return Err(io::Error::new(ErrorKind::StorageFull, reason).into());
                }
                has_freed_space = true;
            }
            rewritten => rewritten?,
        }
    }
    let phase = inspect::inspect_volume(member, volume).await?;
    // Delete the old directory only after the new one has been read in full.
    if let (Phase::Recovering, Some(home)) = (&phase, stamped(volume).await?) {
        disk::finish_switch(volume, &home).await?;
    }
    Ok(phase)
}

/// Accepts any member of an earlier incarnation, even a removed one.
fn any_former(mut stamp: Stamp, after: &Identity) -> Result<(Stamp, Identity), StartError> {
    let before = stamp.identity.clone();
    if before.incarnation >= after.incarnation {
        return Err(StartError::Damaged(format!(
            "the volume is stamped with incarnation {}, which is not below {}: lease tokens must keep increasing",
            before.incarnation, after.incarnation
        )));
    }
    stamp.is_removed = false;
    Ok((stamp, before))
}

fn empty_log() -> StartError {
    let reason = "the log is empty, so it cannot seed a new incarnation";
    StartError::Damaged(reason.into())
}

/// The volume as the former member would start on it.
struct FormerMember {
    home: StoreDir,
    lineage: Lineage,
    read: LogRead<ReadOnlyDisk>,
    scanned: Vec<ScannedSnapshot>,
    decision: Decision,
}

impl FormerMember {
    async fn read(
        home: &StoreDir,
        stamp: Stamp,
        before: &Identity,
        stop_before: Option<&EntryName>,
    ) -> Result<FormerMember, StartError> {
        if let Some(difference) = stamp.identity.difference(before) {
            return Err(StartError::Damaged(difference));
        }
        if stamp.is_removed {
            return Err(StartError::Removed);
        }
        let read = read_log(home, ReadOnlyDisk).await?;
        let log = facts_of(&read)?;
        let (scanned, found) = open::scan(home, before.lineage(), Verification::Full).await?;
        if log.range.last.is_none() && scanned.is_empty() {
            return Err(empty_log());
        }
        let decide = |found| decide(&stamp, before, Ok(log), found);
        let decision = match stop_before {
            None => decide(found),
            Some(entry) => {
                decide_before(entry, before, found, decide).map_err(|it| it.of(entry))?
            }
        };
        Ok(FormerMember {
            home: home.clone(),
            lineage: before.lineage(),
            read,
            scanned,
            decision,
        })
    }

    /// The snapshot that the former member would start from, if any.
    fn snapshot(&self) -> Option<SnapshotHandle> {
        let base = self.decision.base()?;
        open::base_of(&self.scanned, base)
    }

    async fn rewrite_for(self, member: &Member, volume: &Arc<Volume>) -> Result<(), StartError> {
        let geometry = self.home.stamp().log;
        let (options, hooks) = (LogOptions::default(), LogHooks::only_fatal(end_process()));
        let snapshot = self.snapshot();
        let started = begin_log(self.read, self.decision, options, hooks).await?;
        let (incarnation, logged) = (self.lineage.incarnation, started.log.last());
        let end = member.config.stop_before.as_ref().map(|entry| entry.index);
        let termination_log = TerminationLog::open(&member.config);
        let applying = |index| termination_log.name(&self.lineage, index);
        let replayed = replay(snapshot, started.log, incarnation, bounds(), end, applying).await;
        termination_log.clear();
        let replayed =
            replayed.map_err(|error| classify_read_error("reading the former state", error))?;
        let (mut rescued, payloads) = replayed.ok_or_else(empty_log)?;
        tracing::info!(
            last = %rescued.last,
            hash = %format_args!("{:032x}", rescued.state.hash()),
            "loaded the former member's state"
        );
        if let Some(logged) = logged.filter(|logged| logged.index > rescued.last.index) {
            tracing::warn!(
                first = rescued.last.index + 1,
                last = logged.index,
                "dropping log entries as requested; any acknowledged writes in them are lost"
            );
        }
        if member.config.rewrite_any {
            rescued.state.reset_takeover();
            rescued.state.reset_successor_records();
        }
        if let Some(destination) = &member.config.allow_takeover {
            rescued.state.allow_takeover(destination.clone());
        }
        let successor = disk::successor(&member.config, geometry);
        let rewritten = rewrite(volume, successor, rescued, payloads, end_process()).await;
        rewritten.map_err(|error| match error.kind() {
            // These come from the former snapshot or log. Errors from writing the new directory may be transient.
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
                StartError::Damaged(format!("reading the former state: {error}"))
            }
            _ => StartError::Io(error),
        })
    }
}
