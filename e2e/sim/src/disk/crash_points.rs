//! Aims crashes at the kinds of file step. Faults at random times seldom meet the rare ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Mutex;

use serde::{Deserialize, Serialize};
use storage::step::Step;

use crate::lock;

static ARMED: Mutex<Option<Armed>> = Mutex::new(None);
/// How many crashes there were at each kind of step that has run.
static CRASHES: Mutex<BTreeMap<Step, u64>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Aim {
    /// A third of the kinds, so that the store also has time for other faults.
    SomeSteps,
    AllSteps,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    Before,
    After,
}

struct Armed {
    aim: Aim,
    /// The kinds that have had their turn.
    done: BTreeSet<Step>,
}

/// From now on, each kind of step gets at most one crash.
pub fn arm(aim: Aim) {
    let done = BTreeSet::new();
    *lock(&ARMED) = Some(Armed { aim, done });
}

pub fn disarm() {
    *lock(&ARMED) = None;
}

/// Returns when the member must crash, if at this step.
pub(super) fn arrive(step: Step) -> Option<Moment> {
    lock(&CRASHES).entry(step).or_default();
    let mut armed = lock(&ARMED);
    let Armed { aim, done } = armed.as_mut()?;
    // Some are let through, so that a crash also meets the later steps of a kind.
    let has_turn = fastrand::u8(..3) > 0 && done.insert(step);
    let is_hit = has_turn && (*aim == Aim::AllSteps || fastrand::u8(..3) == 0);
    is_hit.then(|| crate::pick(&[Moment::Before, Moment::After]))
}

pub(super) fn record(step: Step) {
    *lock(&CRASHES).entry(step).or_default() += 1;
}

pub fn crashes() -> u64 {
    lock(&CRASHES).values().sum()
}

/// The crashes of one or more runs, by the name of each step that has run.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Coverage(BTreeMap<String, u64>);

pub fn coverage() -> Coverage {
    let by_name = |(step, crashes): (&Step, &u64)| (format!("{step:?}"), *crashes);
    Coverage(lock(&CRASHES).iter().map(by_name).collect())
}

impl Coverage {
    pub fn add(&mut self, other: Coverage) {
        for (step, crashes) in other.0 {
            *self.0.entry(step).or_default() += crashes;
        }
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let missed = self.0.iter().filter(|(_, crashes)| **crashes == 0);
        let missed = Vec::from_iter(missed.map(|(step, _)| step));
        let (crashes, run) = (self.0.values().sum::<u64>(), self.0.len());
        let hit = run - missed.len();
        write!(
            f,
            "{crashes} crashes hit {hit} of the {run} kinds of file step that ran. Not hit: {missed:?}"
        )
    }
}
