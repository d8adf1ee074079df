//! Sends an HTTP/2 response, with flow control.

use std::convert::Infallible;
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::future::BoxFuture;
use h2::server::SendResponse;
use h2::{Reason, SendStream};
use http::HeaderMap;
use http::header::{CONTENT_LENGTH, DATE};
use http_body::Body as _;
use taskstore_wire::quiet::Branch;

use crate::net::backpressure::CHUNK_BYTES;

type Produce = Box<dyn FnOnce(ResponseWriter) -> BoxFuture<'static, Result<(), h2::Error>> + Send>;

/// A response extension. It is shared only because extensions must be `Clone`.
#[derive(Clone)]
struct Producer(Arc<Mutex<Option<Produce>>>);

/// Returns a response whose body `produce` writes. Unlike a `Body`, it keeps running while the client does not read.
pub fn streaming_response<F>(produce: impl FnOnce(ResponseWriter) -> F + Send + 'static) -> Response
where
    F: Future<Output = Result<(), h2::Error>> + Send + 'static,
{
    let produce: Produce = Box::new(|writer| Box::pin(produce(writer)));
    let mut response = Response::default();
    let producer = Producer(Arc::new(Mutex::new(Some(produce))));
    response.extensions_mut().insert(producer);
    response
}

/// Waits for a response and sends it. If the client resets the stream, the handler is dropped.
pub async fn send(
    handler: impl Future<Output = Result<Response, Infallible>>,
    mut reply: SendResponse<Bytes>,
) {
    let Ok(response) = tokio::select! {
        biased;
        response = handler => response,
        _ = poll_fn(|cx| reply.poll_reset(cx)) => return,
    };
    let (mut head, body) = response.into_parts();
    let producer = head.extensions.remove::<Producer>();
    let produce = producer.and_then(|producer| producer.0.lock().ok()?.take());
    if produce.is_some() {
        // The router has measured the empty placeholder.
        head.headers.remove(CONTENT_LENGTH);
    }
    let date = httpdate::fmt_http_date(host::wall_time());
    head.headers
        .extend(date.try_into().map(|date| (DATE, date)));
    let is_empty = produce.is_none() && body.is_end_stream();
    let head = http::Response::from_parts(head, ());
    let sent = match (reply.send_response(head, is_empty), produce) {
        (Err(error), _) => Err(error),
        (Ok(_), None) if is_empty => Ok(()),
        (Ok(stream), None) => ResponseWriter::new(stream).pipe(body).await,
        (Ok(stream), Some(produce)) => produce(ResponseWriter::new(stream)).await,
    };
    if let Err(error) = sent {
        tracing::debug!(%error, "failed to send a response");
    }
}

/// Writes a response body. Dropping it before the end resets the stream.
pub struct ResponseWriter {
    stream: SendStream<Bytes>,
    /// Bytes sent since the flow control window was last checked. Checking for each small chunk would double its cost.
    unchecked_bytes: usize,
    resets: Branch,
}

impl ResponseWriter {
    fn new(stream: SendStream<Bytes>) -> ResponseWriter {
        ResponseWriter {
            stream,
            unchecked_bytes: 0,
            resets: Branch::default(),
        }
    }

    /// Queues a chunk even if the writer is not ready.
    pub fn send(&mut self, chunk: Bytes) -> Result<(), h2::Error> {
        self.unchecked_bytes += chunk.len();
        self.stream.send_data(chunk, false)
    }

    pub fn finish(mut self, trailers: HeaderMap) -> Result<(), h2::Error> {
        self.stream.send_trailers(trailers)
    }

    /// Resolves when the client has reset the stream or disconnected.
    pub async fn closed(&mut self) {
        let _ = poll_fn(|cx| self.stream.poll_reset(cx)).await;
    }

    /// Ready while the client keeps up. Whatever it returns, the task is woken when the client resets the stream.
    #[inline]
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        if self.unchecked_bytes >= CHUNK_BYTES {
            ready!(self.poll_window(cx))?;
        }
        self.check_reset(cx).into()
    }

    fn poll_window(&mut self, cx: &mut Context<'_>) -> Poll<Result<(), h2::Error>> {
        // A stream has one waker for both its window and a reset.
        self.resets.mark_woken();
        self.stream.reserve_capacity(1);
        while self.stream.capacity() == 0 {
            ready!(self.stream.poll_capacity(cx)).ok_or(Reason::STREAM_CLOSED)??;
        }
        // A reservation that is kept could starve the other streams.
        self.stream.reserve_capacity(0);
        self.unchecked_bytes = 0;
        Poll::Ready(Ok(()))
    }

    #[inline]
    fn check_reset(&mut self, cx: &mut Context<'_>) -> Result<(), h2::Error> {
        match self.resets.poll(cx, |cx| self.stream.poll_reset(cx)) {
            Poll::Ready(reason) => Err(reason?.into()),
            Poll::Pending => Ok(()),
        }
    }

    async fn pipe(mut self, mut body: Body) -> Result<(), h2::Error> {
        loop {
            let next = poll_fn(|cx| match Pin::new(&mut body).poll_frame(cx) {
                Poll::Ready(frame) => Poll::Ready(Ok::<_, h2::Error>(frame)),
                Poll::Pending => self.check_reset(cx).map(|()| Poll::Pending)?,
            });
            match next
                .await?
                .map(|frame| frame.map(|frame| frame.into_data()))
            {
                Some(Ok(Ok(chunk))) => {
                    poll_fn(|cx| self.poll_ready(cx)).await?;
                    if body.is_end_stream() {
                        return self.stream.send_data(chunk, true);
                    }
                    self.send(chunk)?;
                }
                Some(Ok(Err(frame))) => {
                    return self.finish(frame.into_trailers().unwrap_or_default());
                }
                Some(Err(_)) => {
                    self.stream.send_reset(Reason::INTERNAL_ERROR);
                    return Err(Reason::INTERNAL_ERROR.into());
                }
                None => return self.stream.send_data(Bytes::new(), true),
            }
        }
    }
}
