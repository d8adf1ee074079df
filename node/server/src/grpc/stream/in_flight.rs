//! The calls in flight on one stream.
//!
//! This is `FuturesUnordered` with removal by call number. It also reuses its wakers, so a call costs no allocation.

use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, Wake, Waker};

use foldhash::fast::RandomState;
use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::error::ApiResult;
use crate::handlers::dispatch::EncodedResponse;
use crate::net::backpressure::Delivery;
use crate::net::connection::Slot;
use service::pool::Permit;

pub struct Call<'a> {
    pub number: u64,
    pub times_out_at: Instant,
    pub delivery: Delivery,
    pub response: BoxFuture<'a, ApiResult<EncodedResponse>>,
    pub slot: Slot,
    pub _request: Permit,
}

#[derive(Default)]
pub struct InFlight<'a> {
    entries: Vec<Entry<'a>>,
    /// Positions in `entries`: of each call by its number, of the unused entries, and of the calls to poll next.
    by_number: HashMap<u64, usize, RandomState>,
    vacant: Vec<usize>,
    due: VecDeque<usize>,
    woken: Arc<Mutex<Woken>>,
}

/// An earlier call may still wake the entry, which only causes a needless poll.
struct Entry<'a> {
    call: Option<Call<'a>>,
    waker: Waker,
}

#[derive(Default)]
struct Woken {
    positions: VecDeque<usize>,
    session: Option<Waker>,
}

struct EntryWaker {
    position: usize,
    woken: Arc<Mutex<Woken>>,
}

impl Wake for EntryWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let mut woken = lock(&self.woken);
        woken.positions.push_back(self.position);
        if let Some(session) = &woken.session {
            session.wake_by_ref();
        }
    }
}

impl<'a> InFlight<'a> {
    pub fn is_empty(&self) -> bool {
        self.by_number.is_empty()
    }

    pub fn contains(&self, number: u64) -> bool {
        self.by_number.contains_key(&number)
    }

    /// The call starts with `next_finished`.
    pub fn insert(&mut self, call: Call<'a>) {
        let position = self.vacant.pop().unwrap_or_else(|| {
            let (position, woken) = (self.entries.len(), self.woken.clone());
            let waker = Arc::new(EntryWaker { position, woken }).into();
            self.entries.push(Entry { call: None, waker });
            position
        });
        self.by_number.insert(call.number, position);
        self.entries[position].call = Some(call);
        self.due.push_back(position);
    }

    /// Dropping the call cancels it.
    pub fn remove(&mut self, number: u64) -> Option<Call<'a>> {
        let position = self.by_number.remove(&number)?;
        self.vacant.push(position);
        self.entries[position].call.take()
    }

    /// Cancels the calls that have timed out, and returns their numbers.
    pub fn remove_expired(&mut self, now: Instant) -> Vec<u64> {
        let expired = self.iter().filter(|call| call.times_out_at <= now);
        let numbers: Vec<u64> = expired.map(|call| call.number).collect();
        numbers.iter().for_each(|number| drop(self.remove(*number)));
        numbers
    }

    pub fn next_timeout(&self) -> Option<Instant> {
        self.iter().map(|call| call.times_out_at).min()
    }

    fn iter(&self) -> impl Iterator<Item = &Call<'a>> {
        self.entries.iter().filter_map(|entry| entry.call.as_ref())
    }

    /// Makes the calls that were woken due, and has later ones wake `cx`. Call this once per poll of the session, so
    /// that a call that keeps waking itself cannot starve other tasks.
    pub fn collect_woken(&mut self, cx: &Context<'_>) {
        let mut woken = lock(&self.woken);
        woken
            .session
            .get_or_insert_with(|| cx.waker().clone())
            .clone_from(cx.waker());
        while let Some(position) = woken.positions.pop_front() {
            self.due.push_back(position);
        }
    }

    /// Polls the calls that are due, in order, until one finishes.
    pub fn next_finished(&mut self) -> Option<(Call<'a>, ApiResult<EncodedResponse>)> {
        while let Some(position) = self.due.pop_front() {
            if let Entry {
                call: Some(call),
                waker,
            } = &mut self.entries[position]
                && let Poll::Ready(result) =
                    call.response.as_mut().poll(&mut Context::from_waker(waker))
            {
                let number = call.number;
                return Some((self.remove(number)?, result));
            }
        }
        None
    }
}

fn lock(woken: &Mutex<Woken>) -> MutexGuard<'_, Woken> {
    woken.lock().unwrap_or_else(PoisonError::into_inner)
}
