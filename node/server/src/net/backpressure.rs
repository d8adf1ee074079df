//! Limits answers that their callers have not read yet: how much memory those of one connection, and all
//! together, may take, and how long a connection may read nothing. Without these limits, a client that asks
//! and never reads would have all its answers kept in memory, and it may send a thousand requests at a time.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use http::HeaderMap;
use http_body::{Frame, SizeHint};

use super::connection::OfConnection;
use crate::error::{Case, Problem};
use limits::{UNREAD_BYTES_MAX, UNREAD_CONNECTION_BYTES_MAX};

/// A connection that reads nothing of its answers for this long is closed.
pub const STANDSTILL: Duration = Duration::from_secs(30);
/// An answer is sent in pieces of this size. Each piece that is sent shows that the connection still reads.
pub const PIECE_BYTES: usize = 64 << 10;
/// An answer up to this size is always sent, because only the answer tells the caller that a change was made.
const SMALL_BYTES: usize = 16 << 10;
/// Retry advice, in milliseconds. Other answers may be read by then.
const RETRY_MS: u64 = 1_000;

/// Bytes of all unread answers of one port.
#[derive(Clone, Default)]
pub struct Unread(Arc<AtomicUsize>);

/// The memory that one answer takes. Its pieces share one buffer, which is freed when the last of them is
/// sent or dropped.
pub struct Room {
    bytes: usize,
    all: Unread,
    connection: Arc<OfConnection>,
}

impl Room {
    fn is_left(all: &Unread, connection: &OfConnection) -> bool {
        all.0.load(Ordering::Relaxed) < UNREAD_BYTES_MAX
            && connection.unread_bytes.load(Ordering::Relaxed) < UNREAD_CONNECTION_BYTES_MAX
    }

    /// Returns `None` if the limits leave no room for `bytes`.
    fn take(bytes: usize, all: &Unread, connection: &Arc<OfConnection>) -> Option<Room> {
        let of_all = all.0.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let of_connection = connection.unread_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes;
        let room = Room {
            bytes,
            all: all.clone(),
            connection: connection.clone(),
        };
        let fits = of_all <= UNREAD_BYTES_MAX && of_connection <= UNREAD_CONNECTION_BYTES_MAX;
        (fits || bytes <= SMALL_BYTES).then_some(room)
    }

    /// Adds the memory of another answer of the same connection, which is sent together with this one.
    pub fn join(&mut self, mut other: Room) {
        self.bytes += std::mem::take(&mut other.bytes);
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.all.0.fetch_sub(self.bytes, Ordering::Relaxed);
        let of_connection = &self.connection.unread_bytes;
        of_connection.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

struct Piece {
    bytes: Bytes,
    room: Arc<Room>,
}

impl AsRef<[u8]> for Piece {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        let taken = &self.room.connection.pieces_taken;
        taken.fetch_add(1, Ordering::Relaxed);
    }
}

/// An answer on its way out.
pub struct Answer {
    rest: Bytes,
    room: Arc<Room>,
    trailers: Option<HeaderMap>,
}

impl Answer {
    pub fn new(bytes: Bytes, room: Room, trailers: Option<HeaderMap>) -> Answer {
        Answer {
            rest: bytes,
            room: Arc::new(room),
            trailers,
        }
    }

    /// Returns the next piece, or none after the last one.
    pub fn piece(&mut self) -> Option<Bytes> {
        if self.rest.is_empty() {
            return None;
        }
        let bytes = self.rest.split_to(self.rest.len().min(PIECE_BYTES));
        let room = self.room.clone();
        Some(Bytes::from_owner(Piece { bytes, room }))
    }
}

impl http_body::Body for Answer {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        let frame = match self.piece() {
            Some(piece) => Some(Frame::data(piece)),
            None => self.trailers.take().map(Frame::trailers),
        };
        Poll::Ready(frame.map(Ok))
    }

    fn is_end_stream(&self) -> bool {
        self.rest.is_empty() && self.trailers.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        match self.trailers {
            // An answer of gRPC announces no length.
            Some(_) => SizeHint::default(),
            None => SizeHint::with_exact(self.rest.len() as u64),
        }
    }
}

impl Unread {
    /// Refuses a request that may have a long answer while there is no room for one. Requests that are about one
    /// task are always served, so that a client that reads no answers cannot keep others from settling.
    pub fn admit(&self, is_brief: bool, connection: &OfConnection) -> Result<(), Problem> {
        match is_brief || Room::is_left(self, connection) {
            true => Ok(()),
            false => Err(over(Case::Quota)),
        }
    }

    /// Takes room for an answer. If there is none, the answer has to be dropped. If the request made a change, the
    /// caller is then told that the outcome is unknown, and gets the same answer when it sends the same ids again.
    pub fn take(
        &self,
        bytes: usize,
        is_read: bool,
        connection: &Arc<OfConnection>,
    ) -> Result<Room, Problem> {
        let room = Room::take(bytes, self, connection);
        connection.answered.notify_one();
        room.ok_or_else(|| {
            over(match is_read {
                true => Case::Quota,
                false => Case::OutcomeUnknown,
            })
        })
    }
}

fn over(case: Case) -> Problem {
    let bound = format!(
        "limit exceeded: {UNREAD_CONNECTION_BYTES_MAX} bytes of unread responses per connection, \
         {UNREAD_BYTES_MAX} in total"
    );
    Problem::new(case, bound).retry_after_ms(RETRY_MS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_connection_stands_still_that_has_answers_and_takes_nothing() {
        let (all, connection) = (Unread::default(), Arc::new(OfConnection::default()));
        let room = Room::take(2 * PIECE_BYTES, &all, &connection).expect("room");
        let mut answer = Answer::new(vec![7; 2 * PIECE_BYTES].into(), room, None);
        connection.answered.notify_one();
        let mut stands_still = Box::pin(connection.stands_still(Duration::ZERO));
        assert!(futures::poll!(&mut stands_still).is_pending());
        // This piece is sent while the connection is watched.
        drop(answer.piece());
        tokio::time::sleep(Duration::from_millis(2)).await;
        assert!(futures::poll!(&mut stands_still).is_pending());
        stands_still.await;
        // The pieces share one buffer, so a piece that was sent frees nothing.
        assert_eq!(all.0.load(Ordering::Relaxed), 2 * PIECE_BYTES);
        drop(answer);
        assert_eq!(all.0.load(Ordering::Relaxed), 0);
        connection.answered.notify_one();
        let mut rests = Box::pin(connection.stands_still(Duration::ZERO));
        assert!(futures::poll!(&mut rests).is_pending());
        tokio::time::sleep(Duration::from_millis(2)).await;
        assert!(futures::poll!(&mut rests).is_pending(), "nothing to take");
    }

    #[test]
    fn many_connections_hold_no_more_than_all_may() {
        let all = Unread::default();
        let hold = || Room::take(UNREAD_CONNECTION_BYTES_MAX, &all, &Arc::default());
        let held: Vec<Room> = std::iter::from_fn(hold).take(100).collect();
        assert_eq!(held.len(), UNREAD_BYTES_MAX / UNREAD_CONNECTION_BYTES_MAX);
        drop(held);
        assert!(hold().is_some());
    }
}
