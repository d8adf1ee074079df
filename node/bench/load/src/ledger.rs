//! Records what a store has acknowledged, to detect lost tasks and duplicate completions.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use hdrhistogram::Histogram;
use jiff::Timestamp;
use taskstore_api::v1::{Task, TaskState};
use tokio::sync::watch;

use crate::clients::latencies_us;
use crate::queue::Attempt;
use crate::violation::Violation;

/// The calls that are timed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Call {
    Create,
    Claim,
    Complete,
}

impl Call {
    pub const ALL: [Call; 3] = [Call::Create, Call::Claim, Call::Complete];
}

pub struct Ledger {
    seen: Mutex<Seen>,
    pub progress: watch::Sender<Progress>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Producers that may still create tasks.
    pub producers: usize,
    pub created: usize,
    /// Tasks with an accepted result. May briefly exceed `created`.
    pub completed: usize,
}

pub struct Seen {
    /// When the create of each task was acknowledged.
    pub created: BTreeMap<String, Timestamp>,
    /// The lease tokens under which results of each task were accepted, and when.
    pub completed: BTreeMap<String, BTreeMap<u64, Timestamp>>,
    /// Results rejected because the lease was lost.
    pub leases_lost: u64,
    latencies_us: [Histogram<u64>; Call::ALL.len()],
    last_write: Instant,
    longest_gap: Duration,
}

impl Ledger {
    pub(crate) fn new(producers: usize) -> Ledger {
        Ledger {
            seen: Mutex::default(),
            progress: watch::Sender::new(Progress {
                producers,
                ..Progress::default()
            }),
        }
    }

    pub fn seen(&self) -> MutexGuard<'_, Seen> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn record_latency(&self, call: Call, began: Instant) {
        let now = Instant::now();
        let mut seen = self.seen();
        seen.latencies_us[call as usize].saturating_record((now - began).as_micros() as u64);
        // A claim may be a long poll, so only the other calls prove that a write was committed.
        if call != Call::Claim {
            seen.longest_gap = seen.longest_gap.max(now - seen.last_write);
            seen.last_write = now;
        }
    }

    pub(crate) fn created(&self, ids: Vec<String>) {
        let (now, count) = (Timestamp::now(), ids.len());
        let created = ids.into_iter().map(|id| (id, now));
        self.seen().created.extend(created);
        self.progress
            .send_modify(|progress| progress.created += count);
    }

    pub(crate) fn attempted(&self, attempts: Vec<Attempt>) {
        let (now, mut first) = (Timestamp::now(), 0);
        let mut seen = self.seen();
        for attempt in attempts {
            if !attempt.is_accepted {
                seen.leases_lost += 1;
                continue;
            }
            let tokens = seen.completed.entry(attempt.id).or_default();
            first += usize::from(tokens.is_empty());
            tokens.insert(attempt.lease_token, now);
        }
        drop(seen);
        self.progress
            .send_modify(|progress| progress.completed += first);
    }

    /// Returns and resets the longest gap between acknowledged writes, including one that is still open.
    pub fn take_gap(&self) -> Duration {
        let mut seen = self.seen();
        let open = seen.last_write.elapsed();
        std::mem::take(&mut seen.longest_gap).max(open)
    }

    /// Returns and resets the latencies of a call, including retries.
    pub fn take_latencies_us(&self, call: Call) -> Histogram<u64> {
        std::mem::replace(&mut self.seen().latencies_us[call as usize], latencies_us())
    }
}

impl Default for Seen {
    fn default() -> Seen {
        Seen {
            created: BTreeMap::new(),
            completed: BTreeMap::new(),
            leases_lost: 0,
            latencies_us: Call::ALL.map(|_| latencies_us()),
            last_write: Instant::now(),
            longest_gap: Duration::ZERO,
        }
    }
}

impl Seen {
    /// Checks that the tasks, by id, have everything that was acknowledged before `moment`, and that none was completed
    /// twice.
    pub fn check(
        &self,
        stored: &BTreeMap<String, Task>,
        moment: Timestamp,
    ) -> Result<(), Violation> {
        for (id, at) in &self.created {
            if *at < moment && !stored.contains_key(id) {
                let facts = format!("task {id} was created at {at}, but is missing");
                return Err(Violation::LostWrite(facts));
            }
        }
        for (id, tokens) in &self.completed {
            let before = tokens.iter().filter(|(_, at)| **at < moment);
            let tokens = Vec::from_iter(before.map(|(token, _)| *token));
            let kept = stored.get(id).map(|task| (task.state(), task.lease_token));
            match tokens[..] {
                [token] if kept != Some((TaskState::Completed, token)) => {
                    let facts = format!(
                        "task {id} was completed under the lease token {token}, but is {kept:?}"
                    );
                    return Err(Violation::LostWrite(facts));
                }
                [] | [_] => {}
                _ => {
                    return Err(Violation::SettledTwice {
                        id: id.clone(),
                        tokens,
                    });
                }
            }
        }
        Ok(())
    }

    pub fn latencies_us(&self, call: Call) -> &Histogram<u64> {
        &self.latencies_us[call as usize]
    }

    /// Returns the tasks with more than one accepted result.
    pub fn completed_twice(&self) -> impl Iterator<Item = &String> {
        let all = self.completed.iter();
        all.filter(|(_, tokens)| tokens.len() > 1).map(|(id, _)| id)
    }
}
