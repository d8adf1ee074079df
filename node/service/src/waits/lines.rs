//! Lets writes that wait for the same record try one after the other, in the order of their arrival. So the end
//! of a lease wakes one waiting write, not a thousand.

use std::collections::{BTreeMap, HashMap};
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::mpsc;

use state::model::{Key, Name};
use storage::store::Store;

type Record = (Name, Key);

/// The lines in front of all records for which writes wait.
pub struct Lines {
    state: Arc<Store>,
    lines: Mutex<HashMap<Record, Line>>,
    next_number: AtomicU64,
}

#[derive(Default)]
struct Line {
    /// The writes by their numbers.
    waiting: BTreeMap<u64, mpsc::UnboundedSender<Turn>>,
    /// Whether a write has its turn.
    is_busy: bool,
    /// The record has changed since that turn began.
    has_changed: bool,
}

/// The right to try. When it is dropped, the next write in the line gets it.
pub struct Turn {
    lines: Arc<Lines>,
    record: Record,
    number: u64,
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.lines.pass_on(&self.record, Some(self.number));
    }
}

/// A write in its lines. It leaves them when this is dropped.
pub struct Entered {
    lines: Arc<Lines>,
    number: u64,
    records: Vec<Record>,
    turns: mpsc::UnboundedReceiver<Turn>,
}

impl Entered {
    pub async fn turn(&mut self) -> Option<Turn> {
        self.turns.recv().await
    }
}

impl Drop for Entered {
    fn drop(&mut self) {
        let mut lines = self.lines.lock();
        for record in &self.records {
            if let Some(line) = lines.get_mut(record) {
                line.waiting.remove(&self.number);
                if line.waiting.is_empty() && !line.is_busy {
                    lines.remove(record);
                }
            }
        }
    }
}

impl Lines {
    pub fn new(state: Arc<Store>) -> Lines {
        Lines {
            state,
            lines: Mutex::default(),
            next_number: AtomicU64::default(),
        }
    }

    pub fn next_number(&self) -> u64 {
        self.next_number.fetch_add(1, Ordering::Relaxed)
    }

    /// Puts a write into the lines of these records.
    pub fn enter(self: &Arc<Self>, number: u64, namespace: &Name, keys: &[Key]) -> Entered {
        let (sender, turns) = mpsc::unbounded_channel();
        let records = keys.iter().map(|key| (namespace.clone(), key.clone()));
        let records: Vec<Record> = records.collect();
        let mut lines = self.lock();
        for record in &records {
            let line = lines.entry(record.clone()).or_default();
            line.waiting.insert(number, sender.clone());
        }
        drop(lines);
        Entered {
            lines: self.clone(),
            number,
            records,
            turns,
        }
    }

    pub fn wake_all(self: &Arc<Self>) {
        let records: Vec<Record> = self.lock().keys().cloned().collect();
        records.into_iter().for_each(|record| self.wake(record));
    }

    /// Lets the first write in the line of a record try, because the record has changed.
    pub fn wake(self: &Arc<Self>, record: Record) {
        {
            let mut lines = self.lock();
            let Some(line) = lines.get_mut(&record) else {
                return;
            };
            if line.is_busy {
                line.has_changed = true;
                return;
            }
            line.is_busy = true;
        }
        self.pass_on(&record, None);
    }

    /// Gives the turn to the next write behind `last`, or to the first one if the record has changed meanwhile.
    fn pass_on(self: &Arc<Self>, record: &Record, mut last: Option<u64>) {
        let (namespace, key) = record;
        let next = loop {
            let found = self.state.read(|state| state.record(namespace, key));
            let is_leased = found.is_some_and(|found| found.lease_token != 0);
            let mut lines = self.lock();
            let Some(line) = lines.get_mut(record) else {
                return;
            };
            if std::mem::take(&mut line.has_changed) {
                last = None;
                continue;
            }
            let behind = last.map_or(Bound::Unbounded, Bound::Excluded);
            let next = line.waiting.range((behind, Bound::Unbounded)).next();
            let next = next.map(|(number, _)| *number);
            // Nothing that waits for a leased record can be done, and the end of the lease is a change.
            if let Some(number) = next.filter(|_| !is_leased) {
                break line.waiting.remove(&number).map(|sender| (number, sender));
            }
            line.is_busy = false;
            if line.waiting.is_empty() {
                lines.remove(record);
            }
            break None;
        };
        if let Some((number, sender)) = next {
            // If the write is gone, the turn is dropped here, and goes to the next one.
            let _ = sender.send(Turn {
                lines: self.clone(),
                record: record.clone(),
                number,
            });
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Record, Line>> {
        self.lines.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
