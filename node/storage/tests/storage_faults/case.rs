//! One test case: opens a volume as a member does, and checks the outcome of the start.

use std::fmt::Debug;

use openraft::storage::{RaftLogReader, RaftLogStorage};
use taskstore_storage::start::StartError;
use taskstore_storage::types::{MemberId, Vote};

use crate::fixture::{self, End, Files, Fixture, Kind, TERM};
use crate::tally::Tally;

/// How a start ends, according to the start table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Row {
    /// The member starts from the snapshot at `base`, or from the start of the log, and gets to the entry
    /// `end`. A fresh volume has neither.
    Starts {
        base: Option<u64>,
        end: Option<u64>,
    },
    /// The start fails with a reason that contains this text.
    Damaged(&'static str),
    Blank,
    Removed,
}

#[derive(Debug)]
enum Outcome {
    Starts {
        base: Option<u64>,
        end: Option<u64>,
        /// `None`: the member never had the state that the volume holds now.
        is: Option<End>,
    },
    Damaged(String),
    Blank,
    Removed,
    /// The start neither succeeds nor finds damage: the process would end and try again.
    Undecided(#[allow(dead_code, reason = "a failing trial tells it")] String),
}

/// Opens the files and records the outcome.
pub async fn run(tally: &mut Tally, fixture: &Fixture, files: &Files, expected: Row, what: &str) {
    let outcome = open(fixture.kind, files).await;
    let (row, is_right) = match (&outcome, expected) {
        (
            Outcome::Starts { base, end, is },
            Row::Starts {
                base: from,
                end: to,
            },
        ) => {
            let should = to.map(|to| &fixture.ends[&to]);
            (
                "starts",
                (*base, *end) == (from, to) && is.as_ref() == should,
            )
        }
        (Outcome::Starts { .. }, _) => ("starts", false),
        (Outcome::Damaged(reason), Row::Damaged(words)) => ("damaged", reason.contains(words)),
        (Outcome::Damaged(_), _) => ("damaged", false),
        (Outcome::Blank, expected) => ("blank", expected == Row::Blank),
        (Outcome::Removed, expected) => ("removed", expected == Row::Removed),
        (Outcome::Undecided(_), _) => ("undecided", false),
    };
    let wrong = format!(
        "{:?}, {what}: {outcome:?}, expected {expected:?}",
        fixture.kind
    );
    // A member that starts must hold what it held before.
    let is_silent = row == "starts" && !is_right;
    tally.note(row, is_silent, (!is_right).then_some(wrong));
}

async fn open(kind: Kind, files: &Files) -> Outcome {
    let root = fixture::written(files);
    let mut member = match fixture::open(root.path()).await {
        Ok(Some(member)) => member,
        Ok(None) => return Outcome::Blank,
        Err(StartError::Damaged(reason)) => return Outcome::Damaged(reason),
        Err(StartError::Removed) => return Outcome::Removed,
        Err(other) => return Outcome::Undecided(other.to_string()),
    };
    let base = member.applied().map(|applied| applied.index);
    let is_whole = member.replay().await;
    let end = member.applied().map(|applied| applied.index);
    let vote = member.log.read_vote().await.unwrap();
    let last = member.log.get_log_state().await.unwrap().last_log_id;
    if last != member.applied() {
        return Outcome::Starts {
            base,
            end,
            is: None,
        };
    }
    member.cut().await;
    let newest = member.store.snapshots().newest();
    let has_vote = vote == (kind != Kind::Fresh).then(|| Vote::new(TERM, MemberId(3)));
    let is = newest
        .filter(|newest| {
            let hash = member.store.read(|state| state.hash());
            is_whole
                && has_vote
                && Some(newest.position().index) == end
                && newest.header.state_hash == hash
        })
        .map(|newest| (newest.header.state_hash, newest.id));
    Outcome::Starts { base, end, is }
}

/// Returns the expected outcome for an undamaged volume.
pub fn untouched(fixture: &Fixture) -> Row {
    crate::snapshots::row(fixture.kind, crate::snapshots::FileStates::default())
}

pub fn name(parts: &[&dyn Debug]) -> String {
    let parts: Vec<String> = parts.iter().map(|part| format!("{part:?}")).collect();
    parts.join(" ")
}
