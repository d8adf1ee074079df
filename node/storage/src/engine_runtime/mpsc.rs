//! tokio's bounded channel, whose receiver is polled only after a send. openraft's loop polls several channels per
//! wake-up, and most are empty.

use openraft_rt::{Mpsc, MpscReceiver, MpscSender, MpscWeakSender, SendError, TryRecvError};
use taskstore_wire::quiet::Branch;
use tokio::sync::mpsc;

pub struct Channel;

impl Mpsc for Channel {
    type Sender<T: Send> = mpsc::Sender<T>;
    type Receiver<T: Send> = Receiver<T>;
    type WeakSender<T: Send> = mpsc::WeakSender<T>;

    fn channel<T: Send>(capacity: usize) -> (mpsc::Sender<T>, Receiver<T>) {
        let (sender, receiver) = mpsc::channel(capacity);
        (sender, Receiver(receiver, Branch::default()))
    }

    fn buffer_size_range() -> std::ops::RangeInclusive<usize> {
        1..=tokio::sync::Semaphore::MAX_PERMITS
    }
}

impl<T: Send> MpscSender<Channel, T> for mpsc::Sender<T> {
    async fn send(&self, message: T) -> Result<(), SendError<T>> {
        let sent = mpsc::Sender::send(self, message).await;
        sent.map_err(|error| SendError(error.0))
    }

    fn downgrade(&self) -> mpsc::WeakSender<T> {
        mpsc::Sender::downgrade(self)
    }
}

impl<T: Send> MpscWeakSender<Channel, T> for mpsc::WeakSender<T> {
    fn upgrade(&self) -> Option<mpsc::Sender<T>> {
        mpsc::WeakSender::upgrade(self)
    }
}

pub struct Receiver<T>(mpsc::Receiver<T>, Branch);

impl<T: Send> MpscReceiver<T> for Receiver<T> {
    fn recv(&mut self) -> impl Future<Output = Option<T>> + Send {
        let Receiver(receiver, branch) = self;
        branch.next(|cx| receiver.poll_recv(cx))
    }

    fn try_recv(&mut self) -> Result<T, TryRecvError> {
        self.0.try_recv().map_err(|error| match error {
            mpsc::error::TryRecvError::Empty => TryRecvError::Empty,
            mpsc::error::TryRecvError::Disconnected => TryRecvError::Disconnected,
        })
    }
}
