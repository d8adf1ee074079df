//! Reads payloads for responses, without holding the state lock.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use host::thread::spawn_blocking;

use super::{Shared, SharedState};
use crate::watchdog::Call;
use state::model::TaskView;

/// A call into sled that takes longer is considered hung, and the process exits.
pub(super) const HANG_TIMEOUT: Duration = Duration::from_secs(120);
/// Up to this much, a read from the page cache costs less than the switch to another thread and back.
const INLINE_READ_BYTES_MAX: usize = 16 << 10;

impl SharedState {
    /// Returns the payloads of these tasks in order, with `None` for tasks that have finished meanwhile, and
    /// for damaged payloads.
    pub async fn payloads<'a>(
        &self,
        tasks: impl ExactSizeIterator<Item = &'a TaskView>,
    ) -> io::Result<Vec<Option<Bytes>>> {
        self.payloads_of(tasks.map(|task| task.seq)).await
    }

    pub async fn payloads_of(
        &self,
        tasks: impl ExactSizeIterator<Item = u64>,
    ) -> io::Result<Vec<Option<Bytes>>> {
        let mut payloads = vec![None; tasks.len()];
        // Pairs of an index in the result and the payload to read for it.
        let mut wanted = Vec::new();
        let cold = {
            let data = self.shared.data();
            for (index, seq) in tasks.enumerate() {
                if let Some(payload) = data.state.tables().payload(seq) {
                    payloads[index] = data.payloads.fresh(seq);
                    if payloads[index].is_none() {
                        wanted.push((index, payload));
                    }
                }
            }
            data.payloads.cold.clone()
        };
        if wanted.iter().map(|(_, it)| it.bytes).sum::<usize>() <= INLINE_READ_BYTES_MAX {
            wanted.retain(|(index, payload)| {
                payloads[*index] = cold.cached_payload(payload);
                payloads[*index].is_none()
            });
        }
        if wanted.is_empty() {
            return Ok(payloads);
        }
        // Boxed, because this future would otherwise be moved with that of every claim.
        Box::pin(async move {
            let watchdog = self.shared.scratch.watchdog.clone();
            let read = self.shared.read_payloads(move || {
                let read = |(index, payload)| {
                    let _timer = watchdog.time(Call::Read);
                    Ok((index, cold.intact_payload(&payload)?))
                };
                wanted.into_iter().map(read).collect::<io::Result<Vec<_>>>()
            });
            for (index, payload) in read.await? {
                payloads[index] = payload;
            }
            Ok(payloads)
        })
        .await
    }

    /// Returns the blocking work of one round of a scrub.
    pub fn scrub(&self, round: u64) -> impl FnOnce() -> io::Result<()> + use<> {
        let data = self.shared.data();
        let (tables, cold) = (data.state.tables().clone(), data.payloads.cold.clone());
        move || cold.scrub(tables, round)
    }
}

impl Shared {
    /// Runs `work` off the async threads. An error, a panic or a hang exits the process, and the next start re-reads
    /// the disk.
    pub(super) async fn read_payloads<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let done = match tokio::time::timeout(HANG_TIMEOUT, spawn_blocking(work)).await {
            Ok(Ok(done)) => done,
            // The runtime is shutting down.
            Ok(Err(ended)) if ended.is_cancelled() => return Err(io::Error::other(ended)),
            Ok(Err(panicked)) => Err(io::Error::other(panicked)),
            Err(elapsed) => Err(io::Error::new(io::ErrorKind::TimedOut, elapsed)),
        };
        done.inspect_err(|error| (self.fatal)("reading a payload", error))
    }
}
