//! The one memory limit for requests, proposals and responses in flight.
//!
//! A reservation is granted while its class, and the pool as a whole, stay below these marks:
//!
//! | Class | Large | Small |
//! |---|---|---|
//! | Claims, settles and extends | 15/16 of the pool | 16/16 |
//! | Everything else | 10/16 for the class, 15/16 of the pool | 11/16 and 15/16 |
//!
//! So producers leave room for workers. One client gets seven eighths of what the others leave below a mark. The
//! responses of claims are reserved before their client is known, so all workers count as one client for them.
//!
//! Under overload, smaller requests take freed memory before a large one fits. So a large request may exceed its marks
//! while no other of about its size is in flight. Such loans hold at most 3/16 of the pool.

use std::sync::Arc;
use std::sync::atomic::{AtomicIsize, AtomicUsize, Ordering::Relaxed};

use bytes::Bytes;

use crate::error::overloaded;
use crate::request::Error;

/// The copies of a request while it is decoded and encoded.
pub const REQUEST_COPIES: usize = 4;
/// The same for a response.
pub const RESPONSE_COPIES: usize = 3;
/// The futures and decoded fields of a call.
pub const CALL_BYTES: usize = 4 << 10;
/// A response up to this size is always sent, because it may be the client's only proof that a write was applied.
pub const SMALL_RESPONSE_BYTES: usize = 16 << 10;
const SMALL_RESERVATION_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Priority {
    Normal,
    /// Requests that drain the store.
    Worker,
    /// The response of a claim, which is in the class of workers.
    Claim,
}

#[derive(Debug)]
pub struct Pool {
    bytes_max: usize,
    total: Usage,
    /// The part of the total that was reserved in the class of workers.
    workers: Usage,
    /// The part that was lent. It counts against neither class.
    loans: Usage,
    /// The number of large permits with [`Priority::Normal`], by the binary logarithm of their size.
    by_size: [AtomicUsize; usize::BITS as usize],
    /// The transactions that wait on the leader for other members count as one client.
    pub(crate) forwarded_waits: Arc<Usage>,
}

/// The bytes in use by one client, or by all. A refund can make it negative for a moment.
#[derive(Debug, Default)]
pub struct Usage(AtomicIsize);

/// Bytes of a pool, released on drop.
#[derive(Debug)]
pub struct Permit {
    pool: Arc<Pool>,
    client: Option<Arc<Usage>>,
    bytes: isize,
    worker_bytes: isize,
    lent_bytes: isize,
    /// Its index in `by_size`.
    size: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("limit exceeded: {bytes_max} {UNIT}")]
pub struct Exhausted {
    bytes_max: usize,
}

const UNIT: &str = "bytes of requests and responses in flight";

impl From<Exhausted> for Error {
    fn from(Exhausted { bytes_max }: Exhausted) -> Error {
        overloaded(bytes_max, UNIT)
    }
}

impl Pool {
    pub fn new(bytes_max: usize) -> Arc<Pool> {
        Arc::new(Pool {
            bytes_max,
            total: Usage::default(),
            workers: Usage::default(),
            loans: Usage::default(),
            by_size: std::array::from_fn(|_| AtomicUsize::new(0)),
            forwarded_waits: Arc::default(),
        })
    }

    pub fn bytes_max(&self) -> usize {
        self.bytes_max
    }

    pub fn used_bytes(&self) -> usize {
        self.total.0.load(Relaxed).max(0) as usize
    }

    pub fn exhausted(&self) -> Exhausted {
        let bytes_max = self.bytes_max;
        Exhausted { bytes_max }
    }

    /// Returns an empty permit, whose bytes will also count against `client`.
    #[inline]
    pub fn permit(self: &Arc<Self>, client: Option<&Arc<Usage>>) -> Permit {
        Permit {
            pool: self.clone(),
            client: client.cloned(),
            bytes: 0,
            worker_bytes: 0,
            lent_bytes: 0,
            size: None,
        }
    }

    #[inline]
    pub fn reserve(
        self: &Arc<Self>,
        client: Option<&Arc<Usage>>,
        bytes: usize,
        priority: Priority,
    ) -> Result<Permit, Exhausted> {
        let mut permit = self.permit(client);
        permit.grow_to(bytes, priority).map(|()| permit)
    }

    /// Reserves the copies of a response, unless it is small. `reserved` is what the caller has for it already.
    #[inline]
    pub fn reserve_response(
        self: &Arc<Self>,
        bytes: usize,
        reserved: Option<Permit>,
        priority: Priority,
    ) -> Result<Option<Permit>, Exhausted> {
        if bytes <= SMALL_RESPONSE_BYTES {
            return Ok(None);
        }
        let mut permit = reserved.unwrap_or_else(|| self.permit(None));
        permit.grow_to(RESPONSE_COPIES * bytes, priority)?;
        Ok(Some(permit))
    }

    /// Counts bytes without a permit and without a check. The caller must `release` them.
    pub(crate) fn charge(&self, bytes: usize) {
        self.total.0.fetch_add(bytes as isize, Relaxed);
    }

    pub(crate) fn release(&self, bytes: usize) {
        self.total.0.fetch_sub(bytes as isize, Relaxed);
    }

    /// `total` and `own` already include the `more` bytes of a permit that grows to `bytes`.
    fn admits(
        &self,
        (bytes, more): (usize, isize),
        priority: Priority,
        (total, own): (isize, isize),
    ) -> bool {
        let is_small = usize::from(bytes <= SMALL_RESERVATION_BYTES);
        // The same as `own <= 7/8 * (mark - others)`.
        let is_below = |used: isize, own: isize, sixteenths: usize| {
            used + own / 7 <= (self.bytes_max / 16 * sixteenths) as isize
        };
        let workers = || self.workers.0.load(Relaxed);
        match priority {
            Priority::Worker => is_below(total, own, 15 + is_small),
            Priority::Claim => is_below(total, workers() + more, 15),
            Priority::Normal => {
                let others = workers() + self.loans.0.load(Relaxed);
                is_below(total - others, own, 10 + is_small) && is_below(total, own, 15)
            }
        }
    }
}

impl Permit {
    /// Grows to `bytes` in total, or stays as it is. No permit needs more than half the pool, so that the largest
    /// request can be served at any memory limit.
    #[inline]
    pub fn grow_to(&mut self, bytes: usize, priority: Priority) -> Result<(), Exhausted> {
        let more = bytes.min(self.pool.bytes_max / 2) as isize - self.bytes;
        if more <= 0 {
            return Ok(());
        }
        let usage = self.add(more);
        let is_large = priority == Priority::Normal && bytes > SMALL_RESERVATION_BYTES;
        let size = is_large.then(|| bytes.ilog2() as u8);
        if self.pool.admits((bytes, more), priority, usage)
            || size.is_some_and(|size| self.borrow(more, size))
        {
            self.set_size(size);
            if priority != Priority::Normal {
                self.count_for_workers(more);
            }
            return Ok(());
        }
        self.add(-more);
        Err(self.pool.exhausted())
    }

    /// Tries to turn the last `more` bytes into a loan.
    #[cold]
    fn borrow(&mut self, more: isize, size: u8) -> bool {
        let (pool, sixteenth) = (&self.pool, self.pool.bytes_max as isize / 16);
        let within_limit = |lent| Some(lent + more).filter(|lent| *lent <= 3 * sixteenth);
        let is_lent = pool.by_size[usize::from(size)].load(Relaxed)
            == usize::from(self.size == Some(size))
            && pool.total.0.load(Relaxed) <= 14 * sixteenth
            && pool
                .loans
                .0
                .try_update(Relaxed, Relaxed, within_limit)
                .is_ok();
        self.lent_bytes += if is_lent { more } else { 0 };
        is_lent
    }

    #[inline]
    fn set_size(&mut self, size: Option<u8>) {
        if let Some(size) = size {
            self.pool.by_size[usize::from(size)].fetch_add(1, Relaxed);
        }
        if let Some(old) = std::mem::replace(&mut self.size, size) {
            self.pool.by_size[usize::from(old)].fetch_sub(1, Relaxed);
        }
    }

    /// Counts memory that cannot be rejected.
    #[inline]
    pub fn force(mut self, bytes: usize) -> Permit {
        self.add(bytes as isize);
        self
    }

    /// Like `force`, in the class of workers.
    pub fn force_for_worker(mut self, bytes: usize) -> Permit {
        self.count_for_workers(bytes as isize);
        self.force(bytes)
    }

    #[inline]
    fn count_for_workers(&mut self, bytes: isize) {
        self.worker_bytes += bytes;
        self.pool.workers.0.fetch_add(bytes, Relaxed);
    }

    /// Gives back bytes of another permit until this one is dropped, because another limit covers them meanwhile.
    #[inline]
    pub fn refund(mut self, bytes: usize) -> Permit {
        self.add(-(bytes as isize));
        self
    }

    /// `other` must belong to the same pool and client.
    #[inline]
    pub fn merge(&mut self, other: &mut Permit) {
        self.bytes += std::mem::take(&mut other.bytes);
        self.worker_bytes += std::mem::take(&mut other.worker_bytes);
        self.lent_bytes += std::mem::take(&mut other.lent_bytes);
    }

    /// Returns bytes that hold this permit until their last clone is dropped.
    pub fn attach(self, bytes: Bytes) -> Bytes {
        Bytes::from_owner(Reserved {
            bytes,
            _permit: self,
        })
    }

    /// Returns the new usage of the pool and of the client.
    #[inline]
    fn add(&mut self, bytes: isize) -> (isize, isize) {
        let add = |usage: &Usage| usage.0.fetch_add(bytes, Relaxed) + bytes;
        self.bytes += bytes;
        (add(&self.pool.total), self.client.as_deref().map_or(0, add))
    }
}

impl Drop for Permit {
    #[inline]
    fn drop(&mut self) {
        if self.bytes != 0 {
            self.add(-self.bytes);
        }
        if self.worker_bytes != 0 {
            self.pool.workers.0.fetch_sub(self.worker_bytes, Relaxed);
        }
        if self.lent_bytes != 0 {
            self.pool.loans.0.fetch_sub(self.lent_bytes, Relaxed);
        }
        self.set_size(None);
    }
}

struct Reserved {
    bytes: Bytes,
    _permit: Permit,
}

impl AsRef<[u8]> for Reserved {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use limits::{BufferPlan, REQUEST_BYTES_MAX};

    const MIB: usize = 1 << 20;

    fn fill(
        pool: &Arc<Pool>,
        client: Option<&Arc<Usage>>,
        bytes: usize,
        priority: Priority,
    ) -> Vec<Permit> {
        std::iter::from_fn(|| pool.reserve(client, bytes, priority).ok()).collect()
    }

    #[test]
    fn each_class_leaves_room_for_the_next() {
        let pool = Pool::new(64 * MIB);
        let mut held = Vec::new();
        for (bytes, priority, mark_mib) in [
            (MIB, Priority::Normal, 40),
            (CALL_BYTES, Priority::Normal, 44),
            (MIB, Priority::Worker, 60),
            (CALL_BYTES, Priority::Worker, 64),
        ] {
            held.extend(fill(&pool, None, bytes, priority));
            assert_eq!(pool.used_bytes(), mark_mib * MIB);
        }
        drop(held);
        assert_eq!(pool.used_bytes(), 0);
    }

    #[test]
    fn a_flood_of_smaller_requests_does_not_starve_a_large_one() {
        for flood_bytes in [CALL_BYTES, MIB / 4, MIB] {
            let pool = Pool::new(64 * MIB);
            let mut flood = fill(&pool, None, flood_bytes, Priority::Normal);
            for _ in 0..3 {
                let large = fill(&pool, None, 6 * MIB, Priority::Normal);
                assert_eq!(large.len(), 1, "beside requests of {flood_bytes} bytes");
                flood.pop();
                flood.push(pool.reserve(None, flood_bytes, Priority::Normal).unwrap());
                assert!(pool.reserve(None, 8 * MIB, Priority::Normal).is_err());
                assert!(pool.reserve(None, 8 * MIB, Priority::Worker).is_ok());
            }
        }
    }

    #[test]
    fn one_client_leaves_room_for_others() {
        let pool = Pool::new(64 * MIB);
        let held = [(); 2].map(|()| fill(&pool, Some(&Arc::default()), MIB, Priority::Normal));
        assert_eq!(held.map(|permits| permits.len()), [35, 4]);
    }

    #[test]
    fn one_worker_leaves_room_for_producers() {
        let pool = Pool::new(64 * MIB);
        let held = fill(&pool, Some(&Arc::default()), MIB, Priority::Worker);
        assert_eq!(held.len(), 52);
        let create = pool.reserve(
            Some(&Arc::default()),
            REQUEST_COPIES * MIB,
            Priority::Normal,
        );
        assert!(create.is_ok());
        drop((held, create));
        assert_eq!(fill(&pool, None, MIB, Priority::Normal).len(), 40);
    }

    #[test]
    fn the_responses_of_claims_leave_room_for_producers() {
        let pool = Pool::new(64 * MIB);
        let held = fill(&pool, None, MIB, Priority::Claim);
        assert_eq!(held.len(), 52);
        assert!(
            pool.reserve(None, REQUEST_COPIES * MIB, Priority::Normal)
                .is_ok()
        );
    }

    #[test]
    fn the_largest_request_fits_at_any_memory_limit() {
        for limit_mib in [64, 256, 512] {
            let pool = Pool::new(BufferPlan::for_limit(Some(limit_mib << 20)).pool_bytes);
            let bytes = CALL_BYTES + REQUEST_COPIES * REQUEST_BYTES_MAX;
            let reserved = pool.reserve(Some(&Arc::default()), bytes, Priority::Normal);
            assert!(reserved.is_ok(), "{limit_mib}");
        }
    }
}
