//! FIFO queues of transactions that are blocked on the same record. They retry one at a time, which avoids a thundering
//! herd when a lock is released.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use tokio::sync::mpsc;

use crate::lock::lock;
use state::model::{Key, Name};
use storage::shared_state::SharedState;

type Record = (Name, Key);

/// One queue for each record that blocks a transaction.
pub struct WriteQueues {
    state: Arc<SharedState>,
    queues: Mutex<BTreeMap<Record, WriteQueue>>,
    next_ticket: AtomicU64,
}

#[derive(Default)]
struct WriteQueue {
    /// Blocked transactions by ticket.
    waiting: BTreeMap<u64, mpsc::UnboundedSender<Turn>>,
    /// Whether a transaction holds the turn.
    is_busy: bool,
    /// Whether the record has changed since that turn began.
    has_changed: bool,
}

/// Permission to retry. Dropping it passes the turn to the next transaction.
pub struct Turn {
    queues: Arc<WriteQueues>,
    record: Record,
    ticket: u64,
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.queues.pass_on(&self.record, Some(self.ticket));
    }
}

/// A transaction's membership in its queues. Dropping it leaves them.
pub struct QueuedWrite {
    queues: Arc<WriteQueues>,
    ticket: u64,
    records: Vec<Record>,
    turns: mpsc::UnboundedReceiver<Turn>,
}

impl QueuedWrite {
    pub async fn turn(&mut self) -> Option<Turn> {
        self.turns.recv().await
    }
}

impl Drop for QueuedWrite {
    fn drop(&mut self) {
        let mut queues = lock(&self.queues.queues);
        for record in &self.records {
            if let Some(queue) = queues.get_mut(record) {
                queue.waiting.remove(&self.ticket);
                if queue.waiting.is_empty() && !queue.is_busy {
                    queues.remove(record);
                }
            }
        }
    }
}

impl WriteQueues {
    pub fn new(state: Arc<SharedState>) -> WriteQueues {
        WriteQueues {
            state,
            queues: Mutex::default(),
            next_ticket: AtomicU64::default(),
        }
    }

    pub fn next_ticket(&self) -> u64 {
        self.next_ticket.fetch_add(1, Ordering::Relaxed)
    }

    pub fn enter(self: &Arc<Self>, ticket: u64, namespace: &Name, keys: &[Key]) -> QueuedWrite {
        let (sender, turns) = mpsc::unbounded_channel();
        let records = keys.iter().map(|key| (namespace.clone(), key.clone()));
        let records: Vec<Record> = records.collect();
        let mut queues = lock(&self.queues);
        for record in &records {
            let queue = queues.entry(record.clone()).or_default();
            queue.waiting.insert(ticket, sender.clone());
        }
        drop(queues);
        QueuedWrite {
            queues: self.clone(),
            ticket,
            records,
            turns,
        }
    }

    pub fn wake_all(self: &Arc<Self>) {
        let records: Vec<Record> = lock(&self.queues).keys().cloned().collect();
        records.into_iter().for_each(|record| self.wake(record));
    }

    /// Gives the turn to the first transaction waiting for a record that has changed.
    pub fn wake(self: &Arc<Self>, record: Record) {
        {
            let mut queues = lock(&self.queues);
            let Some(queue) = queues.get_mut(&record) else {
                return;
            };
            if queue.is_busy {
                queue.has_changed = true;
                return;
            }
            queue.is_busy = true;
        }
        self.pass_on(&record, None);
    }

    /// Passes the turn to the transaction after `last`, or to the first one if the record has changed again.
    fn pass_on(self: &Arc<Self>, record: &Record, mut last: Option<u64>) {
        let (namespace, key) = record;
        let next = loop {
            let found = self.state.read(|state| state.record(namespace, key));
            let is_leased = found.is_some_and(|found| found.lease_token != 0);
            let mut queues = lock(&self.queues);
            let Some(queue) = queues.get_mut(record) else {
                return;
            };
            if std::mem::take(&mut queue.has_changed) {
                last = None;
                continue;
            }
            let behind = last.map_or(Bound::Unbounded, Bound::Excluded);
            let next = queue.waiting.range((behind, Bound::Unbounded)).next();
            let next = next.map(|(ticket, _)| *ticket);
            // Nothing can proceed while the record is leased, and the end of the lease wakes the queue again.
            if let Some(ticket) = next.filter(|_| !is_leased) {
                break queue.waiting.remove(&ticket).map(|sender| (ticket, sender));
            }
            queue.is_busy = false;
            if queue.waiting.is_empty() {
                queues.remove(record);
            }
            break None;
        };
        if let Some((ticket, sender)) = next {
            // If the transaction has left, the turn is dropped here and passes to the next one.
            let _ = sender.send(Turn {
                queues: self.clone(),
                record: record.clone(),
                ticket,
            });
        }
    }
}
