//! Tests the errors that callers get when the connection ends.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::*;

/// A connection that the member has closed: writes fail, but no read has noticed yet.
struct ClosedSocket {
    writes_left: usize,
}

impl AsyncRead for ClosedSocket {
    fn poll_read(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        _: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Pending
    }
}

impl AsyncWrite for ClosedSocket {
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
async fn a_write_error_fails_the_call_before_the_keepalive_timeout() {
    for writes_left in 0..3 {
        let origin = Uri::from_static("http://store/");
        let dial = async move { Ok(Box::new(ClosedSocket { writes_left }) as Box<dyn Socket>) };
        let stream = Stream::open(dial, origin, Route::Endpoint, ClusterView::default());
        let deadline = Instant::now() + Duration::from_secs(60);
        let result = stream
            .call("/a/method", Bytes::new(), deadline, 0, None)
            .await;
        let Err(StreamError::Call(error)) = result else {
            panic!("{result:?}");
        };
        assert!(
            error.message.contains("broken pipe"),
            "{writes_left} writes: {error}"
        );
    }
}
