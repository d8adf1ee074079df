//! The relay loop, over an abstract table and store. A step may fail, or be abandoned, at any point.

use std::time::{Duration, Instant};

use jiff::Timestamp;
use taskstore_api::v1;
use tracing::warn;

use crate::batch::{self, Batch, InvalidRow, Row};
use crate::blocked::{BlockedQueues, SlowQueues};
use crate::cursor::{Cursor, LostRange, Stored};
use crate::error::Error;

/// How often the relay rereads the cursor and deletes expired rows.
const MAINTENANCE_INTERVAL: Duration = Duration::from_secs(5);

pub trait Store {
    /// Returns the cursor, and the store's revision at the time of the read.
    async fn read(&self) -> Result<(Stored, u64), Error>;

    /// Creates the tasks and replaces the cursor atomically, if it still has the `expected` revision. After an
    /// error, the transaction may still commit.
    async fn commit(
        &self,
        expected: u64,
        cursor: &Cursor,
        tasks: &[v1::CreateTask],
    ) -> Result<Outcome, Error>;

    /// Compares a task with the one that has its id. Returns `None` if it is a harmless repeat.
    async fn compare(&self, task: &v1::CreateTask) -> Result<Option<Rejection>, Error>;
}

#[derive(Debug)]
pub enum Outcome {
    Committed {
        revision: u64,
    },
    /// The cursor has changed.
    Conflict,
    /// One of the tasks caused this.
    Rejected(Rejection),
}

#[derive(Debug)]
pub enum Rejection {
    /// A task with this id exists, in any state.
    Duplicate(String),
    /// The task will never be accepted.
    Invalid(String),
    /// The queue is full, or the relay has no permission on it.
    Blocked(String),
}

pub trait Outbox {
    /// Fails if the other methods might silently miss rows.
    async fn inspect(&mut self) -> Result<(), Error>;

    /// Returns the first rows that are neither sent nor failed, in order, without those of the `skipped` queues.
    async fn pending(&mut self, limit: usize, skipped: &[&str]) -> Result<Vec<Row>, Error>;

    /// Marks rows as sent, durably. The highest revision wins, because a paused relay may report a lost batch late.
    async fn mark_sent(&mut self, rows: &[String], revision: u64) -> Result<(), Error>;

    /// Sets the error of each row that is still unsent.
    async fn mark_invalid(&mut self, rows: &[InvalidRow]) -> Result<(), Error>;

    /// Marks the rows sent in these ranges as unsent and failed. Returns their number.
    async fn mark_lost(&mut self, lost: &[LostRange]) -> Result<u64, Error>;

    /// Deletes some expired rows, but marks those in `lost` instead. Returns whether more may have expired.
    async fn clean_up(&mut self, lost: &[LostRange]) -> Result<bool, Error>;
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// This many rows were sent, possibly none, and more work may be ready.
    Sent(usize),
    Idle,
    /// Another relay is active.
    Conflict,
}

pub struct Relay<O, S> {
    outbox: O,
    store: S,
    /// The last cursor seen, if its rows are known to be marked.
    marked: Option<Stored>,
    maintenance_due: Option<Instant>,
    /// The ranges that were last passed to `mark_lost`, which scans the table.
    lost: Vec<LostRange>,
    /// Halves after a rejection, until one row fails alone, and doubles after a success.
    batch_size: usize,
    blocked: BlockedQueues,
    slow: SlowQueues,
}

impl<O: Outbox, S: Store> Relay<O, S> {
    pub fn new(outbox: O, store: S) -> Self {
        Relay {
            outbox,
            store,
            marked: None,
            maintenance_due: None,
            lost: Vec::new(),
            batch_size: batch::ROWS_MAX,
            blocked: BlockedQueues::default(),
            slow: SlowQueues::default(),
        }
    }

    /// Sends at most one batch.
    pub async fn step(&mut self, now: Instant) -> Result<Step, Error> {
        // After an early return, `marked` stays empty and the next step starts from the store's cursor.
        let is_fresh = self.maintenance_due.is_some_and(|due| now < due);
        let stored = match self.marked.take() {
            Some(stored) if is_fresh => stored,
            _ => self.synchronize(now).await?,
        };
        // Otherwise queues that keep every batch full would starve a slow one.
        if !is_fresh {
            self.slow = SlowQueues::default();
        }
        let mut skipped = self.blocked.at(now);
        skipped.extend(self.slow.waiting());
        let rows = self.outbox.pending(self.batch_size, &skipped).await?;
        let is_idle = rows.is_empty() && self.slow.waiting().next().is_none();
        if !batch::is_full(&rows, self.batch_size) {
            self.slow = SlowQueues::default();
        }
        if is_idle {
            self.marked = Some(stored);
            return Ok(Step::Idle);
        }
        let batch = Batch::new(rows, Timestamp::now().as_millisecond().unsigned_abs());
        if let Some(queue) = &batch.ended_by {
            self.slow.count(queue);
        }
        self.mark_invalid(&batch.invalid).await?;
        if batch.rows.is_empty() {
            self.marked = Some(stored);
            return Ok(Step::Sent(0));
        }
        self.send(stored, batch, now).await
    }

    /// Reads the cursor, and brings the table up to date with it.
    async fn synchronize(&mut self, now: Instant) -> Result<Stored, Error> {
        self.outbox.inspect().await?;
        let (stored, revision) = self.store.read().await?;
        let rows = &stored.cursor.rows;
        self.outbox.mark_sent(rows, stored.revision).await?;
        let lost = stored.lost(revision);
        if lost != self.lost {
            let rows = self.outbox.mark_lost(&lost).await?;
            if rows > 0 {
                warn!(rows, "a restore of the store lost the tasks of some rows");
            }
            self.lost = lost;
        }
        let has_more = self.outbox.clean_up(&self.lost).await?;
        self.maintenance_due = (!has_more).then(|| now + MAINTENANCE_INTERVAL);
        Ok(stored)
    }

    async fn send(&mut self, stored: Stored, batch: Batch, now: Instant) -> Result<Step, Error> {
        let (cursor, tasks) = (stored.next(batch.rows), batch.tasks);
        let (store, first, rows) = (&self.store, &tasks[0], cursor.rows.len());
        let mut outcome = store.commit(stored.revision, &cursor, &tasks).await?;
        if batch.is_uniform
            && let Outcome::Rejected(rejection) = &outcome
        {
            self.slow.count(&first.queue);
            if let Rejection::Duplicate(_) = rejection {
                outcome = match store.compare(first).await? {
                    Some(rejection) => Outcome::Rejected(rejection),
                    None => store.commit(stored.revision, &cursor, &[]).await?,
                };
            }
        }
        match outcome {
            Outcome::Committed { revision } => {
                self.outbox.mark_sent(&cursor.rows, revision).await?;
                for task in &tasks {
                    self.blocked.unblock(&task.queue);
                }
                self.batch_size = (self.batch_size * 2).min(batch::ROWS_MAX);
                self.marked = Some(Stored { revision, cursor });
                return Ok(Step::Sent(rows));
            }
            Outcome::Conflict => return Ok(Step::Conflict),
            Outcome::Rejected(_) if !batch.is_uniform => self.batch_size = rows / 2,
            Outcome::Rejected(Rejection::Invalid(error) | Rejection::Duplicate(error)) => {
                let invalid = |id| InvalidRow {
                    id,
                    error: error.clone(),
                };
                let invalid: Vec<_> = cursor.rows.into_iter().map(invalid).collect();
                self.mark_invalid(&invalid).await?;
            }
            Outcome::Rejected(Rejection::Blocked(error)) => {
                warn!(queue = first.queue, error, "postponing the rows of a queue");
                self.blocked.block(&first.queue, now);
            }
        }
        self.marked = Some(stored);
        Ok(Step::Sent(0))
    }

    async fn mark_invalid(&mut self, rows: &[InvalidRow]) -> Result<(), Error> {
        if rows.is_empty() {
            return Ok(());
        }
        for row in rows {
            warn!(row = row.id, error = row.error, "invalid row");
        }
        self.outbox.mark_invalid(rows).await
    }
}
