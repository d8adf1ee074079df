//! Lets both ends of a snapshot transfer take a checkpoint first, which can make the transfer much smaller.

use std::sync::OnceLock;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::timeout;

/// After this long, the transfer goes ahead with the checkpoint that exists.
const WAIT_MAX: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The log after its checkpoint follows the snapshot, with the payloads of tasks that have finished since.
    Sender,
    /// It is sent every payload that is newer than its checkpoint, even if it has that in its log.
    Receiver,
}

pub struct Request {
    pub side: Side,
    /// Gets the index of the new checkpoint, and is dropped if none is taken.
    pub taken: oneshot::Sender<u64>,
}

#[derive(Default)]
pub struct Checkpoints(OnceLock<mpsc::Sender<Request>>);

impl Checkpoints {
    /// Only the first caller gets requests.
    pub fn requests(&self) -> mpsc::Receiver<Request> {
        let (sender, requests) = mpsc::channel(1);
        let _ = self.0.set(sender);
        requests
    }

    /// Returns the index of the new checkpoint, if one was worth taking.
    pub(super) async fn request(&self, side: Side) -> Option<u64> {
        let (taken, index) = oneshot::channel();
        let ask = async {
            self.0.get()?.send(Request { side, taken }).await.ok()?;
            index.await.ok()
        };
        timeout(WAIT_MAX, ask).await.ok()?
    }
}
