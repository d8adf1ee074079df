//! `--rewrite-from`: gives the volume of a member to another one of a later incarnation, and reports what the
//! volume then holds. The new member is its cluster's only voter, and neither votes nor serves yet. Recovery from
//! a lost majority begins with this, on the member whose log reaches furthest.
//!
//! | The volume is | Done |
//! |---|---|
//! | the former member's | rewritten, then reported |
//! | the new member's | reported, because the rewrite is done |
//! | anything else, or damaged | reported as what it is; nothing is changed |
//!
//! With `--rewrite-any`, the former member is the one that the stamp names, whatever its cluster and its
//! claim were. The operator gives that order only for a volume that the user has named.
//!
//! The rewrite may be interrupted at any moment and repeated: until the switch, the former member can still
//! start on the volume. If the disk is full, everything that can be rebuilt is deleted. If that is not
//! enough, the process ends, to be started again.

use std::io::{self, ErrorKind};
use std::sync::Arc;

use super::disk::{self, of_read, stamped};
use super::inspect;
use member::{Member, Phase};
use storage::background::blocking;
use storage::identity::{Home, Identity, Stamp, Volume};
use storage::log::disk::ReadOnlyDisk;
use storage::log::{LogHooks, end_process};
use storage::log_store::LogOptions;
use storage::rewrite::replay::replay;
use storage::rewrite::{rewrite, spare};
use storage::snapshot::{Look, SnapshotHandle, Surveyed};
use storage::start::{Decision, LogRead, StartError, begin_log, decide, facts_of, read_log};
use storage::version::bounds;

/// Rewrites and reports. Without `before`, any former member will do. An error says nothing about the disk:
/// the next attempt may succeed.
pub async fn run(member: &Arc<Member>, before: Option<u64>) -> anyhow::Result<()> {
    inspect::enter(member, rewrite_and_look(member, before).await)
}

async fn rewrite_and_look(member: &Member, before: Option<u64>) -> Result<Phase, StartError> {
    let volume = &disk::open_volume(member).await?;
    let after = member.config.member.clone();
    let before = before.map(|before| Identity {
        // The configuration was validated, so this is below the member's own incarnation.
        incarnation: (before >> 32) as u16,
        member_id: before,
        ..after.clone()
    });
    let mut has_spared = false;
    while let Some(home) = stamped(volume).await?
        && home.stamp().identity != after
    {
        let (stamp, before) = match &before {
            Some(before) => (home.stamp(), before.clone()),
            None => any_former(home.stamp(), &after)?,
        };
        let former = Former::read(&home, stamp, &before).await?;
        let base = former.snapshot();
        match former.give_to(member, volume).await {
            Err(StartError::Io(full)) if full.kind() == ErrorKind::StorageFull => {
                if has_spared || !make_room(home, base).await? {
                    let reason = format!("the volume has no room for a second directory: {full}");
                    return Err(io::Error::new(ErrorKind::StorageFull, reason).into());
                }
                has_spared = true;
            }
            given => given?,
        }
    }
    let phase = inspect::look(member, volume).await?;
    // The old directory is deleted only after the new one was read completely.
    if let (Phase::Recovering, Some(home)) = (&phase, stamped(volume).await?) {
        disk::finish_switch(volume, &home).await?;
    }
    Ok(phase)
}

/// Deletes everything but the log and this snapshot. Returns false if there is nothing to delete.
async fn make_room(home: Home, kept: Option<SnapshotHandle>) -> Result<bool, StartError> {
    tracing::warn!("the disk is full: what can be had again is removed");
    Ok(blocking(move || spare(&home, kept.as_ref())).await?)
}

/// Accepts whichever member of an earlier incarnation has left the volume, even one that was removed.
fn any_former(mut stamp: Stamp, after: &Identity) -> Result<(Stamp, Identity), StartError> {
    let before = stamp.identity.clone();
    if before.incarnation >= after.incarnation {
        return Err(StartError::Damaged(format!(
            "the volume is stamped with incarnation {}, which is not below {}: tokens only grow",
            before.incarnation, after.incarnation
        )));
    }
    stamp.is_removed = false;
    Ok((stamp, before))
}

fn nothing_to_give() -> StartError {
    let reason = "the log holds no entry: there is nothing to begin a new incarnation with";
    StartError::Damaged(reason.into())
}

/// The volume as the former member would start on it.
struct Former {
    home: Home,
    incarnation: u16,
    read: LogRead<ReadOnlyDisk>,
    surveyed: Vec<Surveyed>,
    decision: Decision,
}

impl Former {
    async fn read(home: &Home, stamp: Stamp, before: &Identity) -> Result<Former, StartError> {
        if let Some(difference) = stamp.identity.difference(before) {
            return Err(StartError::Damaged(difference));
        }
        if stamp.is_removed {
            return Err(StartError::Removed);
        }
        let read = read_log(home, ReadOnlyDisk).await?;
        let log = facts_of(&read).map_err(StartError::Damaged)?;
        let (surveyed, found) = disk::survey(home, before.lineage(), Look::Whole).await?;
        if log.range.last.is_none() && surveyed.is_empty() {
            return Err(nothing_to_give());
        }
        Ok(Former {
            home: home.clone(),
            incarnation: before.incarnation,
            read,
            surveyed,
            decision: decide(&stamp, before, Ok(log), found),
        })
    }

    /// The snapshot that the former member would start from, if it is one.
    fn snapshot(&self) -> Option<SnapshotHandle> {
        let base = self.decision.base()?;
        disk::base_of(&self.surveyed, base)
    }

    async fn give_to(self, member: &Member, volume: &Arc<Volume>) -> Result<(), StartError> {
        let geometry = self.home.stamp().log;
        let (options, hooks) = (LogOptions::default(), LogHooks::only_fatal(end_process()));
        let snapshot = self.snapshot();
        let started = begin_log(self.read, self.decision, options, hooks).await?;
        let replayed = replay(snapshot, started.log, self.incarnation, bounds()).await;
        let replayed = replayed.map_err(|error| of_read("reading the former state", error))?;
        let (rescued, payloads) = replayed.ok_or_else(nothing_to_give)?;
        tracing::info!(
            last = %rescued.last,
            hash = %format_args!("{:032x}", rescued.state.hash()),
            "the former member's state is read"
        );
        let successor = disk::successor(&member.config, geometry);
        let given = rewrite(volume, successor, rescued, payloads, end_process()).await;
        given.map_err(|error| match error.kind() {
            // These errors come from the former snapshot or log. Errors from writing the new directory may be gone
            // at the next attempt.
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => {
                StartError::Damaged(format!("reading the former state: {error}"))
            }
            _ => StartError::Io(error),
        })
    }
}
