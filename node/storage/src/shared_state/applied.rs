//! The data that a store keeps under one lock. Rows, payloads and the applied log id change together (I3).

use std::io;

use super::{Decoded, DecodedEntry, Progress, meta_of};
use crate::snapshot::{Loaded, SnapshotHandle, load};
use crate::tiers::Tiers;
use crate::types::{LogId, StoredMembership};
use state::State;
use state::commands::Outcome;
use state::model::{Limits, LogPosition};

pub struct AppliedState {
    pub state: State,
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    pub payloads: Tiers,
}

impl AppliedState {
    /// The state before the first entry.
    pub fn new(limits: Limits) -> AppliedState {
        AppliedState {
            state: State::with_limits(limits),
            applied: None,
            membership: StoredMembership::default(),
            payloads: Tiers::default(),
        }
    }

    pub fn load(handle: &SnapshotHandle, limits: Limits) -> io::Result<AppliedState> {
        AppliedState::of(load(handle, limits)?)
    }

    pub fn of(loaded: Loaded) -> io::Result<AppliedState> {
        let (mut state, snapshot) = (loaded.state, loaded.snapshot);
        let meta = meta_of(&snapshot.header)?;
        state.note_members(meta.last_membership.nodes().map(|(id, _)| id.0));
        Ok(AppliedState {
            state,
            applied: meta.last_log_id,
            membership: meta.last_membership,
            payloads: Tiers::of(snapshot),
        })
    }

    /// Returns no outcomes unless they are awaited.
    pub fn step(&mut self, incarnation: u16, step: DecodedEntry) -> io::Result<Vec<Outcome>> {
        let mut outcomes = Vec::new();
        match step.content {
            Decoded::Blank => {}
            Decoded::Membership(membership) => {
                let sets = membership.get_joint_config().iter();
                let sets = sets.map(|voters| Vec::from_iter(voters.iter().map(|id| id.0)));
                tracing::trace!(
                    target: crate::VOTERS,
                    incarnation,
                    index = step.log_id.index(),
                    sets = ?Vec::from_iter(sets),
                );
                self.state
                    .note_members(membership.nodes().map(|(id, _)| id.0));
                self.membership = StoredMembership::new(Some(step.log_id), membership);
            }
            Decoded::Commands(mut entry) => {
                crate::faults::trigger(&self.state, &mut entry);
                let at = LogPosition::new(incarnation, step.log_id.index());
                let mut effects = Vec::new();
                if step.is_awaited {
                    outcomes.reserve_exact(entry.commands.len());
                }
                let mut keep = |outcome| outcomes.extend(step.is_awaited.then_some(outcome));
                self.state
                    .apply_with(at, entry, &mut effects, &mut keep)
                    .map_err(io::Error::other)?;
                self.payloads.note(effects);
            }
        }
        self.applied = Some(step.log_id);
        tracing::trace!(
            target: crate::APPLIED,
            incarnation,
            index = step.log_id.index(),
            term = step.log_id.leader_id.term,
            revision = self.state.revision(),
            hash = self.state.hash(),
            wall_time_ms = self.state.wall_time_ms(),
            evicted_tasks = (self.state.tables().capacity)
                .map_or(0, |row| row.evicted[state::model::Evicted::Tasks as usize]),
        );
        Ok(outcomes)
    }

    pub fn progress(&self) -> Progress {
        Progress {
            applied: self.applied,
            deadlines: self.state.next_deadlines(),
        }
    }
}
