//! Tests what callers hear when the connection behind their stream ends.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::*;

/// A connection that the member has closed: writes fail, but no read has noticed yet.
struct Closed {
    writes_left: usize,
}

impl AsyncRead for Closed {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        _: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

impl AsyncWrite for Closed {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Some(left) = self.writes_left.checked_sub(1) else {
            return Poll::Ready(Err(io::ErrorKind::BrokenPipe.into()));
        };
        self.writes_left = left;
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[tokio::test]
async fn a_failed_write_ends_a_call_before_the_member_counts_as_silent() {
    for writes_left in 0..3 {
        let origin = Uri::from_static("http://store/");
        let dial = async move { Ok(Box::new(Closed { writes_left }) as Box<dyn Duplex>) };
        let stream = Stream::open(dial, origin, Toward::Address, Latest::default());
        let until = Instant::now() + Duration::from_secs(60);
        let answer = stream.call("/a/method", Bytes::new(), until, 0, None).await;
        let Err(Failed::Call(error)) = answer else {
            panic!("{answer:?}");
        };
        assert!(
            error.message.contains("broken pipe"),
            "{writes_left} writes: {error}"
        );
    }
}
