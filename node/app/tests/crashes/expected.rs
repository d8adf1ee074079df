//! What a restart may find: everything that was acknowledged, and any part of the later requests, in their order.

use super::member::Driver;
use storage::snapshot::Position;
use storage::types::{LogId, Vote};

/// The state of a volume when a member starts on it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VolumeState {
    Blank,
    Member,
    Removed,
}

/// The values that a restart may find, in the order of the requests. The first one was acknowledged last.
#[derive(Debug, Clone, PartialEq)]
pub struct Expected {
    pub volume_states: Vec<VolumeState>,
    pub lasts: Vec<Option<LogId>>,
    pub votes: Vec<Option<Vote>>,
    /// The valid snapshots, newest first.
    pub snapshots: Vec<Vec<Position>>,
}

impl Expected {
    pub fn of(volume_state: VolumeState) -> Expected {
        Expected {
            volume_states: vec![volume_state],
            lasts: vec![None],
            votes: vec![None],
            snapshots: vec![Vec::new()],
        }
    }

    /// Returns which expectation is violated, if any.
    pub fn violation(&self, found: &Found) -> Option<String> {
        if let Some(wrong) = &found.wrong {
            return Some(wrong.clone());
        }
        if !self.volume_states.contains(&found.volume_state) {
            return Some(format!("is {:?}", found.volume_state));
        }
        if found.volume_state != VolumeState::Member {
            return None;
        }
        if !self.lasts.contains(&found.last) {
            return Some(format!("ends at {:?}", found.last));
        }
        if !self.votes.contains(&found.vote) {
            return Some(format!("votes {:?}", found.vote));
        }
        if !self.snapshots.contains(&found.snapshots) {
            return Some(format!("has the snapshots {:?}", found.snapshots));
        }
        None
    }
}

/// What a restart has found.
#[derive(Debug, Clone)]
pub struct Found {
    pub volume_state: VolumeState,
    pub last: Option<LogId>,
    pub vote: Option<Vote>,
    pub snapshots: Vec<Position>,
    /// Why the state is wrong, whatever was expected.
    pub wrong: Option<String>,
}

impl Found {
    /// Returns what the next restart must find. A member that has started never forgets what it found.
    pub fn expected_next(&self, started: Option<&Driver>) -> Expected {
        let Some(started) = started else {
            return Expected::of(self.volume_state);
        };
        Expected {
            volume_states: vec![VolumeState::Member],
            lasts: vec![self.last],
            votes: vec![self.vote],
            snapshots: vec![started.disk.store.snapshots().positions()],
        }
    }

    pub fn wrong(what: String) -> Found {
        Found {
            volume_state: VolumeState::Member,
            last: None,
            vote: None,
            snapshots: Vec::new(),
            wrong: Some(what),
        }
    }
}
