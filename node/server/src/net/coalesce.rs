//! The stream of a connection, with write coalescing. Without that, HTTP/2 sends the tail of each larger response in a separate packet.

use std::io;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use http::Version;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::time::Instant;

use super::head_timer::HeadTimer;

/// Larger writes bypass the buffer.
const BUFFER_BYTES_MAX: usize = 16 << 10;
const IDLE_BUFFER_BYTES: usize = 2 << 10;
/// hyper doubles its buffer whenever a read fills it, and keeps it. With this limit, only large headers take it beyond
/// 32 KiB.
const HTTP1_READ_BYTES_MAX: u64 = (32 << 10) - 1;
/// h2 decodes all that it can read before it returns a request, and headers can take 70 times their size on the wire.
const HEADER_BURST_BYTES: usize = 32 << 10;

/// Clones share the stream.
pub struct Coalescing<S>(Arc<Mutex<Inner<S>>>);

struct Inner<S> {
    stream: S,
    /// Bytes that were already read from `stream`.
    unread: Bytes,
    last_read_at: Instant,
    head_timer: HeadTimer,
    buffer: Vec<u8>,
    /// How much of `buffer` is written.
    written: usize,
    /// Whether the inner stream may have buffered data.
    is_unflushed: bool,
}

impl<S> Clone for Coalescing<S> {
    fn clone(&self) -> Coalescing<S> {
        Coalescing(self.0.clone())
    }
}

impl<S> Coalescing<S> {
    /// Reads return `unread` first.
    pub fn new(stream: S, unread: Bytes, version: Version) -> Coalescing<S> {
        let mut head_timer = match version {
            Version::HTTP_2 => HeadTimer::http2(),
            _ => HeadTimer::http1(),
        };
        head_timer.read(&unread, Instant::now());
        Coalescing(Arc::new(Mutex::new(Inner {
            stream,
            unread,
            last_read_at: Instant::now(),
            head_timer,
            buffer: Vec::new(),
            written: 0,
            is_unflushed: false,
        })))
    }

    pub fn last_read_at(&self) -> Instant {
        self.lock().last_read_at
    }

    /// When the headers that are still arriving began.
    pub fn headers_since(&self) -> Option<Instant> {
        self.lock().head_timer.since()
    }

    /// For HTTP/1: whether a request is between its headers and its response.
    pub fn set_serving(&self, is_serving: bool) {
        self.lock().head_timer.set_serving(is_serving);
    }

    /// For HTTP/2: reads pause after a burst of headers, until this reports that their requests have been taken.
    pub fn resume_headers(&self) {
        self.lock().head_timer.header_bytes = 0;
    }

    fn lock(&self) -> MutexGuard<'_, Inner<S>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<S: AsyncWrite + Unpin> Coalescing<S> {
    /// Writes and flushes the buffer.
    pub fn poll_send(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_drain(cx))?;
        if inner.is_unflushed {
            ready!(Pin::new(&mut inner.stream).poll_flush(cx))?;
            inner.is_unflushed = false;
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> Inner<S> {
    fn poll_drain(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.buffer.is_empty() {
            return Poll::Ready(Ok(()));
        }
        self.is_unflushed = true;
        while self.written < self.buffer.len() {
            let rest = &self.buffer[self.written..];
            match ready!(Pin::new(&mut self.stream).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                more => self.written += more,
            }
        }
        self.written = 0;
        self.buffer.clear();
        self.buffer.shrink_to(IDLE_BUFFER_BYTES);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Coalescing<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        if !inner.unread.is_empty() {
            let length = inner.unread.len().min(buffer.remaining());
            buffer.put_slice(&inner.unread.split_to(length));
            return Poll::Ready(Ok(()));
        }
        if inner.head_timer.header_bytes >= HEADER_BURST_BYTES {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }
        let bytes_max = match inner.head_timer.is_http1() {
            true => HTTP1_READ_BYTES_MAX,
            false => u64::MAX,
        };
        let before = buffer.filled().len();
        ready!(Pin::new(&mut (&mut inner.stream).take(bytes_max)).poll_read(cx, buffer))?;
        let now = Instant::now();
        inner.last_read_at = now;
        inner.head_timer.read(&buffer.filled()[before..], now);
        Poll::Ready(Ok(()))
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
            return Pin::new(&mut inner.stream).poll_write_vectored(cx, bytes);
        }
        inner.buffer.reserve(more);
        for slice in bytes {
            inner.buffer.extend_from_slice(slice);
        }
        Poll::Ready(Ok(more))
    }

    fn is_write_vectored(&self) -> bool {
        self.lock().stream.is_write_vectored()
    }

    /// Does nothing: `poll_send` flushes.
    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let mut inner = self.lock();
        ready!(inner.poll_drain(cx))?;
        Pin::new(&mut inner.stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::net::preface::HTTP2_PREFACE;

    #[tokio::test]
    async fn reads_are_short_over_http1_and_pause_after_http2_headers() {
        let headers = [&[0, 0x80, 0, 1, 4, 0, 0, 0, 1][..], &[7; 0x8000]].concat();
        let mut buffer = vec![0; 1 << 20];
        let (near, mut far) = tokio::io::duplex(1 << 20);
        far.write_all(&headers).await.unwrap();
        let mut stream = Coalescing::new(near, Bytes::new(), Version::HTTP_11);
        assert!(stream.read(&mut buffer).await.unwrap() < 32 << 10);

        let (near, mut far) = tokio::io::duplex(1 << 20);
        far.write_all(HTTP2_PREFACE).await.unwrap();
        far.write_all(&headers).await.unwrap();
        let mut stream = Coalescing::new(near, Bytes::new(), Version::HTTP_2);
        assert!(stream.read(&mut buffer).await.unwrap() > headers.len());
        far.write_all(&headers).await.unwrap();
        assert!(stream.read(&mut buffer).now_or_never().is_none());
        stream.resume_headers();
        assert_eq!(stream.read(&mut buffer).await.unwrap(), headers.len());
    }

    #[tokio::test]
    async fn small_writes_are_buffered_and_large_ones_are_not() {
        let (near, mut far) = tokio::io::duplex(1 << 20);
        let mut stream = Coalescing::new(near, Bytes::new(), Version::HTTP_11);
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
