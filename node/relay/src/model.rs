//! Runs two relays against a simulated table and store. Any call may pause, fail or take effect late, relays crash,
//! rows commit out of order, and the store is restored.
//!
//! The store forgets every task at once, so deduplication by id cannot hide a repeat.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use fastrand::Rng;
use futures::future::LocalBoxFuture;
use futures::{FutureExt, pending};
use state::model::Token;
use taskstore_api::v1;

use crate::batch::{InvalidRow, Row};
use crate::cursor::{Cursor, LostRange, Stored};
use crate::error::Error;
use crate::relay::{Outbox, Outcome, Rejection, Relay, Store};

const ROWS: u64 = 24;
const EVENTS: usize = 600;
const LOST: &str = "lost";

#[derive(Debug, Default)]
struct TableRow {
    is_sent: bool,
    revision: Option<u64>,
    error: Option<String>,
}

impl TableRow {
    /// Returns whether the row was lost.
    fn mark_if_lost(&mut self, lost: &[LostRange]) -> bool {
        let revision = self.revision.unwrap_or(0);
        let contains = |range: &LostRange| range.after < revision && revision < range.before;
        let is_lost = self.is_sent && lost.iter().any(contains);
        if is_lost {
            (self.is_sent, self.error) = (false, Some(LOST.into()));
        }
        is_lost
    }
}

#[derive(Debug, Clone)]
struct Transaction {
    expected: u64,
    cursor: Cursor,
    tasks: Vec<v1::CreateTask>,
}

/// A row's id is its sequence number, which also selects its queue.
fn queue_of(seq: u64) -> &'static str {
    match seq % 8 {
        0 => "invalid",
        1 | 2 => "sometimes-full",
        3 if seq == 3 => "id-taken",
        3 => "repeat",
        _ => "open",
    }
}

#[derive(Debug, Default)]
struct World {
    rng: Rng,
    has_faults: bool,
    elapsed: Duration,
    table: BTreeMap<u64, TableRow>,
    /// Whether the retention of sent rows has passed.
    has_expired: bool,
    incarnation: u16,
    index: u64,
    /// The committed transactions that have survived, with their revisions.
    log: Vec<(u64, Transaction)>,
    in_flight: Vec<Transaction>,
}

impl World {
    fn fault(&mut self, one_in: u32) -> bool {
        self.has_faults && self.rng.u32(..one_in) == 0
    }

    fn row(&mut self, id: &str) -> Option<&mut TableRow> {
        self.table.get_mut(&id.parse().unwrap())
    }

    fn stored(&self) -> Stored {
        let last = self.log.last().map(|(revision, transaction)| Stored {
            revision: *revision,
            cursor: transaction.cursor.clone(),
        });
        last.unwrap_or_default()
    }

    fn apply(&mut self, transaction: Transaction) -> Outcome {
        let has = |queue| transaction.tasks.iter().any(|task| task.queue == queue);
        if has("invalid") {
            return Outcome::Rejected(Rejection::Invalid("invalid".into()));
        }
        if transaction.expected != self.stored().revision {
            return Outcome::Conflict;
        }
        if has("id-taken") || has("repeat") {
            return Outcome::Rejected(Rejection::Duplicate("exists".into()));
        }
        if has("sometimes-full") && self.fault(2) {
            return Outcome::Rejected(Rejection::Blocked("full".into()));
        }
        self.index += 1;
        let revision = Token::new(self.incarnation, self.index).0;
        self.log.push((revision, transaction));
        Outcome::Committed { revision }
    }

    fn deliver_late(&mut self) {
        if let Some(index) = self.rng.choice(0..self.in_flight.len()) {
            let transaction = self.in_flight.swap_remove(index);
            self.apply(transaction);
        }
    }

    fn restore(&mut self) {
        let lost = self.rng.usize(..4);
        self.log.truncate(self.log.len().saturating_sub(lost));
        self.incarnation += 1;
    }

    fn resend(&mut self) {
        for row in self.table.values_mut() {
            row.error.take_if(|error| error == LOST);
        }
    }

    /// Returns the rows behind the surviving tasks, in the order of their creation.
    fn created(&self) -> Vec<u64> {
        let tasks = self.log.iter().flat_map(|(_, it)| &it.tasks);
        let ids = tasks.map(|task| task.task.as_ref().unwrap().id.parse().unwrap());
        ids.collect()
    }
}

#[derive(Clone, Copy)]
struct Network<'a>(&'a RefCell<World>);

impl Network<'_> {
    /// Yields before and after the effect, and may lose the request or the response.
    async fn call<T>(self, effect: impl FnOnce(&mut World) -> T) -> Result<T, Error> {
        self.transmit().await?;
        let result = effect(&mut self.0.borrow_mut());
        self.transmit().await?;
        Ok(result)
    }

    async fn transmit(self) -> Result<(), Error> {
        pending!();
        match self.0.borrow_mut().fault(40) {
            true => Err(Error::Timeout),
            false => Ok(()),
        }
    }
}

impl Store for Network<'_> {
    async fn read(&self) -> Result<(Stored, u64), Error> {
        self.call(|world| (world.stored(), Token::new(world.incarnation, world.index).0))
            .await
    }

    async fn commit(
        &self,
        expected: u64,
        cursor: &Cursor,
        tasks: &[v1::CreateTask],
    ) -> Result<Outcome, Error> {
        let transaction = Transaction {
            expected,
            cursor: cursor.clone(),
            tasks: tasks.to_vec(),
        };
        self.call(|world| {
            if world.fault(8) {
                world.in_flight.push(transaction);
                return Err(Error::Timeout);
            }
            Ok(world.apply(transaction))
        })
        .await?
    }

    async fn compare(&self, task: &v1::CreateTask) -> Result<Option<Rejection>, Error> {
        let differs = task.queue == "id-taken";
        self.call(|_| differs.then(|| Rejection::Duplicate("invalid".into())))
            .await
    }
}

impl Outbox for Network<'_> {
    async fn inspect(&mut self) -> Result<(), Error> {
        Ok(())
    }

    async fn pending(&mut self, limit: usize, skipped: &[&str]) -> Result<Vec<Row>, Error> {
        self.call(|world| {
            let pending = world.table.iter().filter(|(seq, row)| {
                !row.is_sent && row.error.is_none() && !skipped.contains(&queue_of(**seq))
            });
            let rows = pending.take(limit).map(|(seq, _)| Row {
                id: seq.to_string(),
                queue: queue_of(*seq).into(),
                task: Some("{}".into()),
            });
            rows.collect()
        })
        .await
    }

    async fn mark_sent(&mut self, rows: &[String], revision: u64) -> Result<(), Error> {
        let revision = Some(revision);
        self.call(|world| {
            for id in rows {
                if let Some(row) = world.row(id)
                    && row.revision != revision
                    && (!row.is_sent || row.revision < revision)
                {
                    (row.is_sent, row.revision, row.error) = (true, revision, None);
                }
            }
        })
        .await
    }

    async fn mark_invalid(&mut self, rows: &[InvalidRow]) -> Result<(), Error> {
        self.call(|world| {
            for invalid in rows {
                if let Some(row) = world.row(&invalid.id).filter(|row| !row.is_sent) {
                    row.error = Some(invalid.error.clone());
                }
            }
        })
        .await
    }

    async fn mark_lost(&mut self, lost: &[LostRange]) -> Result<u64, Error> {
        let mark = |row: &mut TableRow| u64::from(row.mark_if_lost(lost));
        self.call(|world| world.table.values_mut().map(mark).sum())
            .await
    }

    async fn clean_up(&mut self, lost: &[LostRange]) -> Result<bool, Error> {
        self.call(|world| {
            if world.has_expired {
                let table = &mut world.table;
                table.retain(|_, row| row.mark_if_lost(lost) || !row.is_sent);
            }
            false
        })
        .await
    }
}

/// Starts a relay. Each poll advances it by half a call, and dropping it is a crash.
fn start(world: &RefCell<World>, epoch: Instant) -> LocalBoxFuture<'_, ()> {
    let mut relay = Relay::new(Network(world), Network(world));
    let run = async move {
        loop {
            let now = epoch + world.borrow().elapsed;
            let _ = relay.step(now).await;
        }
    };
    run.boxed_local()
}

fn advance(world: &RefCell<World>, relay: &mut LocalBoxFuture<'_, ()>) {
    world.borrow_mut().elapsed += Duration::from_millis(100);
    let polled = relay.poll_unpin(&mut Context::from_waker(Waker::noop()));
    assert_eq!(polled, Poll::Pending);
}

/// Returns the final state, after the rows have committed in this order.
fn simulate(seed: u64, commits: &[u64], has_restores: bool) -> World {
    let mut rng = Rng::with_seed(seed);
    let world = RefCell::new(World {
        rng: rng.fork(),
        has_faults: true,
        incarnation: 1,
        ..World::default()
    });
    let epoch = Instant::now();
    let mut relays = [start(&world, epoch), start(&world, epoch)];
    let (mut commits, mut running) = (commits.iter().map(|seq| (*seq, TableRow::default())), 0);
    for _ in 0..EVENTS {
        match rng.u32(..200) {
            0..10 => world.borrow_mut().table.extend(commits.next()),
            // The other relay is paused meanwhile.
            10..30 => running = 1 - running,
            30..33 => relays[running] = start(&world, epoch),
            33..40 => world.borrow_mut().deliver_late(),
            40 if has_restores => world.borrow_mut().restore(),
            41..43 => world.borrow_mut().resend(),
            _ => advance(&world, &mut relays[running]),
        }
    }
    world.borrow_mut().table.extend(commits);
    world.borrow_mut().has_faults = false;
    // The retention is far longer than a step, so both relays have seen the last restore before a row expires.
    for round in 0..EVENTS {
        relays.iter_mut().for_each(|relay| advance(&world, relay));
        let mut world = world.borrow_mut();
        world.has_expired = round > 20;
        world.deliver_late();
        world.resend();
    }
    drop(relays);
    world.into_inner()
}

fn seeds() -> std::ops::Range<u64> {
    let first = trials::seed("--lib model::");
    first..first + trials::count(300, 20_000)
}

fn valid_rows() -> Vec<u64> {
    (0..ROWS)
        .filter(|seq| matches!(queue_of(*seq), "open" | "sometimes-full"))
        .collect()
}

#[test]
fn each_valid_row_gets_one_surviving_task() {
    for seed in seeds() {
        let mut commits: Vec<u64> = (0..ROWS).collect();
        Rng::with_seed(seed).shuffle(&mut commits);
        let world = simulate(seed, &commits, seed % 4 != 0);
        let mut created = world.created();
        created.sort_unstable();
        assert_eq!(created, valid_rows(), "seed {seed}");
        let kept = world.table.iter();
        let kept: Vec<_> = kept
            .map(|(seq, row)| (*seq, row.error.as_deref()))
            .collect();
        let invalid = [0, 3, 8, 16].map(|seq| (seq, Some("invalid")));
        assert_eq!(kept, invalid, "seed {seed}");
    }
}

#[test]
fn consecutive_commits_keep_their_order_in_each_queue() {
    for seed in seeds() {
        let commits: Vec<u64> = (0..ROWS).collect();
        let mut created = simulate(seed, &commits, false).created();
        let mut expected = valid_rows();
        created.sort_by_key(|seq| queue_of(*seq));
        expected.sort_by_key(|seq| queue_of(*seq));
        assert_eq!(created, expected, "seed {seed}");
    }
}
