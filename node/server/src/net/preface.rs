//! A timeout for HTTP version detection, which hyper does not limit.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::Sleep;

pub const HTTP2_PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Fails reads if the client does not reveal its HTTP version in time. After that, the timeouts of that version apply.
pub struct PrefaceTimeout<S> {
    pub stream: S,
    /// The number of HTTP/2 preface bytes read, and the timer. `None` once the version is known.
    pending: Option<(usize, Pin<Box<Sleep>>)>,
}

impl<S> PrefaceTimeout<S> {
    pub fn new(stream: S, limit: Duration) -> PrefaceTimeout<S> {
        PrefaceTimeout {
            stream,
            pending: Some((0, Box::pin(tokio::time::sleep(limit)))),
        }
    }

    fn advance(&mut self, bytes: &[u8]) {
        let Some((pending, _)) = &mut self.pending else {
            return;
        };
        let rest = &HTTP2_PREFACE[*pending..];
        match rest.starts_with(bytes) && rest.len() > bytes.len() {
            true => *pending += bytes.len(),
            false => self.pending = None,
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for PrefaceTimeout<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(cx, buffer);
        match (read, &mut self.pending) {
            (Poll::Pending, Some((_, limit))) => {
                let expired = limit.as_mut().poll(cx);
                expired.map(|()| Err(io::ErrorKind::TimedOut.into()))
            }
            (read, _) => {
                self.advance(&buffer.filled()[before..]);
                read
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn bytes_that_are_not_the_preface_stop_the_timer() {
        let mut stream = PrefaceTimeout::new(&b"PRI * GET"[..], Duration::from_secs(60));
        stream.read_to_end(&mut Vec::new()).await.unwrap();
        assert!(stream.pending.is_none());
    }
}
