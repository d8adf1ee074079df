//! Records the clients' requests and responses, and checks them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard};
use std::time::Instant;

use tokio::sync::watch;

use super::call::{Call, Effect, Event, Outcome, Seen, Write};
use super::export::export;
use super::search::{is_linearizable, shortest};
use crate::support::TIMEOUT;

/// Records in use at a time.
const RECORDS: usize = 4;
/// After this many calls a new record takes the place of one, because long histories are hard to read.
const CALLS_EACH: usize = 100;

pub struct History {
    began: Instant,
    /// Calls so far, for each place of a record in use.
    calls: [AtomicUsize; RECORDS],
    records: Mutex<BTreeMap<String, RecordHistory>>,
    writes_done: watch::Sender<usize>,
}

/// What clients observed of one record.
#[derive(Default)]
pub struct RecordHistory {
    calls: Vec<Call>,
    by_any: Vec<ReadByAny>,
}

/// A read that any member could serve once it had applied a revision.
#[derive(Debug)]
pub struct ReadByAny {
    pub min_revision: u64,
    /// The revision of the member that served it.
    pub revision: u64,
    pub seen: Option<Seen>,
}

impl History {
    pub fn new() -> History {
        History {
            began: Instant::now(),
            calls: Default::default(),
            records: Mutex::default(),
            writes_done: watch::Sender::new(0),
        }
    }

    pub fn now(&self) -> u64 {
        self.began.elapsed().as_micros() as u64
    }

    /// Returns the key for the next call.
    pub fn key(&self, rng: &mut fastrand::Rng) -> String {
        let place = rng.usize(..RECORDS);
        let call = self.calls[place].fetch_add(1, Ordering::Relaxed);
        format!("{place}/{}", call / CALLS_EACH)
    }

    pub fn keys(&self) -> Vec<String> {
        self.records().keys().cloned().collect()
    }

    pub fn note(&self, key: &str, call: Call) {
        let is_done = call.done().is_some();
        self.records()
            .entry(key.into())
            .or_default()
            .calls
            .push(call);
        if is_done {
            self.writes_done.send_modify(|writes| *writes += 1);
        }
    }

    pub fn note_read_by_any(&self, key: &str, read: ReadByAny) {
        let mut records = self.records();
        records.entry(key.into()).or_default().by_any.push(read);
    }

    /// Returns once this many further writes are done.
    pub async fn writes(&self, more: usize) {
        let mut done = self.writes_done.subscribe();
        let enough = *done.borrow() + more;
        let wait = done.wait_for(|done| *done >= enough);
        let waited = tokio::time::timeout(TIMEOUT, wait).await;
        assert!(waited.is_ok(), "the members that are left do no writes");
    }

    fn records(&self) -> MutexGuard<'_, BTreeMap<String, RecordHistory>> {
        self.records.lock().unwrap()
    }

    /// Checks all records, and returns a line that sums up what was recorded.
    pub fn check(&self) -> String {
        let records = self.records();
        for (key, record) in records.iter() {
            export(&record.calls);
            record
                .check()
                .unwrap_or_else(|wrong| panic!("record {key}: {wrong}"));
        }
        let calls = || records.values().flat_map(|record| &record.calls);
        let unknown = |call: &&Call| call.until() == u64::MAX;
        format!(
            "{} records, {} calls, {} writes done, {} of unknown outcome, {} reads by any member",
            records.len(),
            calls().count(),
            calls().filter_map(Call::done).count(),
            calls().filter(unknown).count(),
            records
                .values()
                .map(|record| record.by_any.len())
                .sum::<usize>(),
        )
    }
}

impl RecordHistory {
    fn check(&self) -> Result<(), String> {
        self.check_tokens()?;
        let stale = self.by_any.iter().find(|read| !self.allows(read));
        if let Some(read) = stale {
            let calls = lines(&self.calls);
            return Err(format!("older than asked for: {read:?}, after\n{calls}"));
        }
        if is_linearizable(&self.calls) {
            return Ok(());
        }
        let calls = lines(&shortest(&self.calls));
        Err(format!("no order explains these calls:\n{calls}"))
    }

    /// Checks that no two holders had the same token, and that each had a greater one than those before.
    fn check_tokens(&self) -> Result<(), String> {
        let holders = self.calls.iter().filter_map(|call| match call.done()? {
            (write, token) if matches!(write.effect, Effect::Acquire { .. }) => Some((call, token)),
            _ => None,
        });
        let (holders, mut tokens) = (Vec::from_iter(holders), BTreeSet::new());
        for (call, token) in &holders {
            let mut later = holders
                .iter()
                .filter(|(later, _)| later.sent > call.answered);
            let is_greater = later.all(|(_, later)| later > token);
            if !tokens.insert(*token) || !is_greater {
                let holders = holders.iter().map(|(call, _)| (*call).clone());
                let holders = lines(&Vec::from_iter(holders));
                return Err(format!(
                    "token {token} does not grow, or has two holders:\n{holders}"
                ));
            }
        }
        Ok(())
    }

    /// Whether the response shows every write up to its revision, and that revision is at least the one that was asked
    /// for.
    fn allows(&self, read: &ReadByAny) -> bool {
        let writes = self.calls.iter().filter_map(Call::done);
        let before = writes.filter(|(_, revision)| *revision <= read.revision);
        let last = before.max_by_key(|(_, revision)| *revision);
        let is_lost_delete = |call: &Call| match call.event {
            Event::Write(Write { effect, .. }, Outcome::Unknown) => effect == Effect::Delete,
            _ => false,
        };
        let is_complete = match (&read.seen, last) {
            (Some(seen), Some((write, revision))) => {
                let is_other = |value| seen.value != Some(value);
                let is_wrong = matches!(write.effect, Effect::Put(value) if is_other(value));
                seen.revision > revision || seen.revision == revision && !is_wrong
            }
            (None, Some((write, _))) => match write.effect {
                // A record that never had a value goes with its lease.
                Effect::Delete | Effect::Acquire { .. } | Effect::Release => true,
                Effect::Put(_) | Effect::Add(_) => self.calls.iter().any(is_lost_delete),
            },
            (_, None) => true,
        };
        let seen = read.seen.as_ref().map_or(0, |seen| seen.revision);
        read.revision >= read.min_revision.max(seen) && is_complete
    }
}

fn lines(calls: &[Call]) -> String {
    let lines = calls.iter().map(|call| format!("{call}\n"));
    lines.collect()
}
