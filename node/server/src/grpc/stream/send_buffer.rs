//! The responses of one stream. Those that are ready at the same time are sent together.

use std::task::{Context, Poll};

use tonic::Status;

use super::envelope::Response;
use crate::net::backpressure::{CHUNK_BYTES, ResponseBody, ResponsePermit};
use crate::net::connection::Slot;
use crate::net::http2::ResponseWriter;
use limits::STREAM_BACKLOG_MAX;

pub struct SendBuffer {
    writer: ResponseWriter,
    bytes: Vec<u8>,
    /// Covers `bytes`. `None` while there are none.
    permit: Option<ResponsePermit>,
    /// Calls count against the connection's limit until the client keeps up with their responses.
    slots: Vec<Slot>,
    /// Responses, including rejections, since the client last kept up.
    backlog: usize,
}

impl SendBuffer {
    pub fn new(writer: ResponseWriter) -> SendBuffer {
        SendBuffer {
            writer,
            bytes: Vec::new(),
            permit: None,
            slots: Vec::new(),
            backlog: 0,
        }
    }

    pub fn push(&mut self, response: &Response, permit: ResponsePermit, slot: Option<Slot>) {
        response.put(&mut self.bytes);
        match &mut self.permit {
            Some(earlier) => earlier.join(permit),
            None => self.permit = Some(permit),
        }
        self.slots.extend(slot);
        self.backlog += 1;
    }

    /// Whether to flush before adding more.
    pub fn is_full(&self) -> bool {
        self.bytes.len() >= CHUNK_BYTES
    }

    #[inline]
    pub fn flush(&mut self) -> Result<(), h2::Error> {
        let Some(permit) = self.permit.take() else {
            return Ok(());
        };
        let is_one_chunk = !self.is_full();
        let bytes = std::mem::take(&mut self.bytes);
        if is_one_chunk {
            return self.writer.send(permit.into_chunk(bytes));
        }
        let mut body = ResponseBody::new(bytes.into(), permit, None);
        std::iter::from_fn(|| body.chunk()).try_for_each(|chunk| self.writer.send(chunk))
    }

    /// Ready while there is room for more responses. Fails once it is gone.
    #[inline]
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        if self.writer.poll_ready(cx)?.is_ready() {
            self.slots.clear();
            self.backlog = 0;
        }
        match self.backlog < STREAM_BACKLOG_MAX {
            true => Poll::Ready(Ok(())),
            false => Poll::Pending,
        }
    }

    pub fn finish(self, status: &Status) -> Result<(), h2::Error> {
        self.writer.finish(crate::grpc::trailers(status))
    }
}
