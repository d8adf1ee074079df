//! Write coalescing. Without it, HTTP/2 sends the tail of each larger response in a separate packet.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::preface::PrefaceTimeout;

/// Larger writes bypass the buffer.
const BUFFER_BYTES_MAX: usize = 16 << 10;

/// Clones share the stream.
pub struct Coalescing<S>(Arc<Mutex<Inner<S>>>);

struct Inner<S> {
    reader: PrefaceTimeout<S>,
    buffer: BytesMut,
    /// Whether the inner stream may have buffered data.
    is_unflushed: bool,
}

impl<S> Clone for Coalescing<S> {
    fn clone(&self) -> Coalescing<S> {
        Coalescing(self.0.clone())
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> Coalescing<S> {
    pub fn new(reader: PrefaceTimeout<S>) -> Coalescing<S> {
        Coalescing(Arc::new(Mutex::new(Inner {
            reader,
            buffer: BytesMut::new(),
            is_unflushed: false,
        })))
    }

    /// Writes and flushes the buffer.
    pub fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_drain(cx))?;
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
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.buffer.is_empty() {
            return Poll::Ready(Ok(()));
        }
        self.is_unflushed = true;
        while !self.buffer.is_empty() {
            let written = ready!(Pin::new(&mut self.reader.stream).poll_write(cx, &self.buffer))?;
            if written == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.buffer.advance(written);
        }
        // Idle connections keep no buffer.
        self.buffer = BytesMut::new();
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalescing<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.lock().reader).poll_read(cx, buffer)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Coalescing<S> {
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
        if inner.buffer.len() + more > BUFFER_BYTES_MAX {
            ready!(inner.poll_drain(cx))?;
        }
        if more > BUFFER_BYTES_MAX {
            inner.is_unflushed = true;
            return Pin::new(&mut inner.reader.stream).poll_write_vectored(cx, bytes);
        }
        for slice in bytes {
            inner.buffer.extend_from_slice(slice);
        }
        Poll::Ready(Ok(more))
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().reader.stream.is_write_vectored()
    }

    /// Does nothing: `poll_send` flushes.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_drain(cx))?;
        Pin::new(&mut inner.reader.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn small_writes_are_buffered_and_large_ones_are_not() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let mut stream = Coalescing::new(PrefaceTimeout::new(near, Duration::from_secs(60)));
        let mut received = vec![0; 1 << 20];
        stream.write_all(b"head").await.unwrap();
        stream.flush().await.unwrap();
        stream.write_all(b" and end").await.unwrap();
        let early = tokio::time::timeout(Duration::from_millis(20), far.read(&mut received)).await;
        assert!(early.is_err(), "{early:?}");
        std::future::poll_fn(|cx| stream.poll_send(cx))
            .await
            .unwrap();
        let count = far.read(&mut received).await.unwrap();
        assert_eq!(&received[..count], b"head and end");

        stream.write_all(b"first").await.unwrap();
        stream
            .write_all(&vec![7; BUFFER_BYTES_MAX + 1])
            .await
            .unwrap();
        let whole = 5 + BUFFER_BYTES_MAX + 1;
        far.read_exact(&mut received[..whole]).await.unwrap();
        assert!(received.starts_with(b"first\x07\x07"));
        stream.write_all(b"last").await.unwrap();
        stream.shutdown().await.unwrap();
        far.read_exact(&mut received[..4]).await.unwrap();
        assert!(received.starts_with(b"last"));
    }
}
