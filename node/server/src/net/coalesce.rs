//! A stream that sends in one piece what is written to it in several. HTTP/2 would otherwise send the end of each longer
//! answer by itself.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::preface::FirstWords;

/// The most bytes that wait to be sent. A longer write is sent at once.
const GATHERED_BYTES_MAX: usize = 16 << 10;

/// Clones share the stream.
pub struct Gathered<S>(Arc<Mutex<Inner<S>>>);

struct Inner<S> {
    reader: FirstWords<S>,
    waiting: BytesMut,
    /// Whether the stream itself may hold back what it was given.
    is_unflushed: bool,
}

impl<S> Clone for Gathered<S> {
    fn clone(&self) -> Gathered<S> {
        Gathered(self.0.clone())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Gathered<S> {
    pub fn new(reader: FirstWords<S>) -> Gathered<S> {
        Gathered(Arc::new(Mutex::new(Inner {
            reader,
            waiting: BytesMut::new(),
            is_unflushed: false,
        })))
    }

    /// Sends what was written since the last time.
    pub fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_empty(cx))?;
        if inner.is_unflushed {
            ready!(Pin::new(&mut inner.reader.stream).poll_flush(cx))?;
            inner.is_unflushed = false;
        }
        Poll::Ready(Ok(()))
    }

    fn lock(&self) -> MutexGuard<'_, Inner<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: AsyncWrite + Unpin> Inner<S> {
    fn poll_empty(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.waiting.is_empty() {
            return Poll::Ready(Ok(()));
        }
        self.is_unflushed = true;
        while !self.waiting.is_empty() {
            let written = ready!(Pin::new(&mut self.reader.stream).poll_write(cx, &self.waiting))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.waiting.advance(written);
        }
        // A connection at rest keeps no buffer.
        self.waiting = BytesMut::new();
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Gathered<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().reader).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Gathered<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut inner = self.lock();
        let more = bytes.iter().map(|slice| slice.len()).sum::<usize>();
        if inner.waiting.len() + more > GATHERED_BYTES_MAX {
            ready!(inner.poll_empty(cx))?;
        }
        if more > GATHERED_BYTES_MAX {
            inner.is_unflushed = true;
            return Pin::new(&mut inner.reader.stream).poll_write_vectored(cx, bytes);
        }
        for slice in bytes {
            inner.waiting.extend_from_slice(slice);
        }
        Poll::Ready(Ok(more))
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().reader.stream.is_write_vectored()
    }

    /// Leaves the bytes for `poll_send`.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_empty(cx))?;
        Pin::new(&mut inner.reader.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn writes_wait_until_they_are_sent_and_long_ones_do_not() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let mut gathered = Gathered::new(FirstWords::of(near, Duration::from_secs(60)));
        let mut received = vec![0; 1 << 20];
        gathered.write_all(b"head").await.unwrap();
        gathered.flush().await.unwrap();
        gathered.write_all(b" and end").await.unwrap();
        let early = tokio::time::timeout(Duration::from_millis(20), far.read(&mut received)).await;
        assert!(early.is_err(), "{early:?}");
        std::future::poll_fn(|cx| gathered.poll_send(cx))
            .await
            .unwrap();
        let count = far.read(&mut received).await.unwrap();
        assert_eq!(&received[..count], b"head and end");

        gathered.write_all(b"first").await.unwrap();
        gathered
            .write_all(&vec![7; GATHERED_BYTES_MAX + 1])
            .await
            .unwrap();
        let whole = 5 + GATHERED_BYTES_MAX + 1;
        far.read_exact(&mut received[..whole]).await.unwrap();
        assert!(received.starts_with(b"first\x07\x07"));
        gathered.write_all(b"last").await.unwrap();
        gathered.shutdown().await.unwrap();
        far.read_exact(&mut received[..4]).await.unwrap();
        assert!(received.starts_with(b"last"));
    }
}
