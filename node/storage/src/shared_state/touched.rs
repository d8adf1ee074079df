//! Notifies waiting requests of what the applied entries changed.

use std::collections::BTreeSet;

use super::{Shared, SharedState, take};
use state::State;
use state::model::{Key, Name};

/// Limit on individually tracked changes. Beyond it, `Touched::all` replaces them.
const TRACKED_MAX: usize = 100_000;

/// The changes since the last call of `next_touched`.
#[derive(Debug, Default)]
pub struct Touched {
    pub records: BTreeSet<(Name, Key)>,
    /// Tasks that are finished, by their `seq`.
    pub finished: Vec<u64>,
    /// Anything may have changed: the state was replaced, or there were more than `TRACKED_MAX` changes.
    pub all: bool,
}

impl Touched {
    pub(super) fn take(state: &mut State) -> Touched {
        Touched {
            records: state.take_changed_records(),
            finished: state.take_finished(),
            all: false,
        }
    }

    pub(super) fn all() -> Touched {
        Touched {
            all: true,
            ..Touched::default()
        }
    }

    fn is_empty(&self) -> bool {
        self.records.is_empty() && self.finished.is_empty() && !self.all
    }
}

impl SharedState {
    /// Waits for a change since the last call. Only one caller is supported.
    pub async fn next_touched(&self) -> Touched {
        take(&self.shared.touched, |touched| !touched.is_empty()).await
    }
}

impl Shared {
    pub(super) fn touch(&self, touched: Touched) {
        if touched.is_empty() {
            return;
        }
        self.touched.send_modify(|all| {
            all.records.extend(touched.records);
            all.finished.extend(touched.finished);
            all.all |= touched.all;
            if all.records.len() + all.finished.len() > TRACKED_MAX {
                *all = Touched::all();
            }
        });
    }
}
