//! The body of an HTTP/2 request.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::Bytes;
use h2::RecvStream;
use http::Request;
use http::header::CONTENT_LENGTH;
use http_body::{Frame, SizeHint};

/// Flow control credit is returned in steps of this size, rather than for each small call. h2 returns the rest when the
/// stream closes. All streams together can withhold only a quarter of the connection's window.
const RELEASE_BYTES: usize = 2 << 10;

/// Ignores trailers, which no route uses.
pub struct RequestBody {
    stream: RecvStream,
    /// What remains of the `Content-Length`, which h2 enforces.
    bytes_left: Option<u64>,
    unreleased_bytes: usize,
}

impl RequestBody {
    pub fn wrap(request: Request<RecvStream>) -> Request<RequestBody> {
        let length = request.headers().get(CONTENT_LENGTH);
        let bytes_left = length.and_then(|length| length.to_str().ok()?.parse().ok());
        request.map(|stream| RequestBody {
            stream,
            bytes_left,
            unreleased_bytes: 0,
        })
    }
}

impl http_body::Body for RequestBody {
    type Data = Bytes;
    type Error = h2::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, h2::Error>>> {
        let Some(data) = ready!(self.stream.poll_data(cx)?) else {
            return Poll::Ready(None);
        };
        self.unreleased_bytes += data.len();
        if self.unreleased_bytes >= RELEASE_BYTES {
            let bytes = std::mem::take(&mut self.unreleased_bytes);
            // Fails only if the stream was reset, which the next poll reports.
            let _ = self.stream.flow_control().release_capacity(bytes);
        }
        if let Some(left) = &mut self.bytes_left {
            *left = left.saturating_sub(data.len() as u64);
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.stream.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.bytes_left
            .map_or_else(SizeHint::default, SizeHint::with_exact)
    }
}
