//! Limits the rate at which a proxy forwards bytes to one member.

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, sleep_until};

const BUFFER_BYTES: usize = 128 << 10;
/// How far the link may run ahead of its limit. Timers are too coarse to wait for every buffer.
const BURST: Duration = Duration::from_millis(10);

#[derive(Default)]
pub struct Link(Mutex<State>);

#[derive(Default)]
struct State {
    bytes_per_second: Option<u64>,
    busy_until: Option<Instant>,
}

impl Link {
    pub fn limit(&self, bytes_per_second: Option<u64>) {
        self.state().bytes_per_second = bytes_per_second;
    }

    pub(crate) async fn copy(
        &self,
        mut from: impl AsyncRead + Unpin,
        mut to: impl AsyncWrite + Unpin,
    ) -> io::Result<()> {
        let mut buffer = vec![0; BUFFER_BYTES];
        while let bytes @ 1.. = from.read(&mut buffer).await? {
            if let Some(due) = self.charge(bytes) {
                sleep_until(due).await;
            }
            to.write_all(&buffer[..bytes]).await?;
        }
        to.shutdown().await
    }

    fn charge(&self, bytes: usize) -> Option<Instant> {
        let (mut state, now) = (self.state(), Instant::now());
        let takes = Duration::from_secs_f64(bytes as f64 / state.bytes_per_second? as f64);
        let end = state.busy_until.map_or(now, |at| at.max(now)) + takes;
        state.busy_until = Some(end);
        Some(end - BURST).filter(|due| *due > now)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
