//! Unary gRPC calls: checks the metadata, and passes the message to the dispatcher.

pub mod standard;
mod status;
pub mod stream;

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Response};
use taskstore_wire::frames::{self, Frames};
use tonic::Status;

use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::dispatch::{Deadline, Dispatcher};
use crate::handlers::operations::Operation;
use crate::net::body::MeteredBody;
use limits::REQUEST_BYTES_MAX;

pub const MEDIA_TYPE: HeaderValue = HeaderValue::from_static("application/grpc");

pub const IDEMPOTENCY_KEY: &str = "idempotency-key";

/// An idempotency key must not be silently ignored. It has the same name in gRPC metadata and HTTP headers.
pub fn reject_idempotency_key(headers: &HeaderMap) -> ApiResult<()> {
    if !headers.contains_key(IDEMPOTENCY_KEY) {
        return Ok(());
    }
    let detail = "Idempotency-Key applies only to record writes over HTTP; a create is idempotent by its id, a \
                  settle by its lease token, a claim by its claim id, and a gRPC transaction by its request_id";
    Err(Problem::new(Reason::FeatureNotActive, detail))
}

/// Parses `grpc-timeout`: up to eight digits and a unit.
fn client_timeout(headers: &HeaderMap) -> ApiResult<Option<Duration>> {
    let Some(value) = headers.get("grpc-timeout") else {
        return Ok(None);
    };
    let parse = || {
        let text = value.to_str().ok()?;
        let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
        let is_valid = digits.len() <= 8 && digits.bytes().all(|byte| byte.is_ascii_digit());
        let amount: u64 = digits.parse().ok().filter(|_| is_valid)?;
        match unit {
            "H" => Some(Duration::from_secs(amount * 3600)),
            "M" => Some(Duration::from_secs(amount * 60)),
            "S" => Some(Duration::from_secs(amount)),
            "m" => Some(Duration::from_millis(amount)),
            "u" => Some(Duration::from_micros(amount)),
            "n" => Some(Duration::from_nanos(amount)),
            _ => None,
        }
    };
    let constraint = "must be up to eight digits and one of H, M, S, m, u, n";
    let invalid = || Problem::field("grpc-timeout", constraint);
    parse().map(Some).ok_or_else(invalid)
}

pub async fn serve(
    dispatcher: &Dispatcher,
    operation: Option<&'static Operation>,
    request: Request<MeteredBody<'_>>,
) -> ApiResult<Response<Bytes>> {
    let operation = require_operation(operation)?;
    let (head, body) = request.into_parts();
    let deadline = client_timeout(&head.headers).map(Deadline::new);
    let body = body.read_message().await;
    dispatcher.authenticate(Some(operation))?;
    reject_idempotency_key(&head.headers)?;
    reject_compression(&head.headers)?;
    let deadline = deadline?;
    let encoded = dispatcher
        .serve(operation, message(body?)?, deadline)
        .await?;
    let mut framed = BytesMut::new();
    frames::put_bytes(&encoded.bytes, &mut framed);
    let mut response = Response::new(framed.freeze());
    response.headers_mut().insert(CONTENT_TYPE, MEDIA_TYPE);
    Ok(response)
}

pub fn require_operation(operation: Option<&'static Operation>) -> ApiResult<&'static Operation> {
    operation.ok_or_else(|| Problem::new(Reason::PathNotFound, "unknown gRPC method"))
}

pub fn reject_compression(headers: &HeaderMap) -> ApiResult<()> {
    match headers.get("grpc-encoding") {
        Some(encoding) if encoding != "identity" => {
            Err(Problem::compressed(Reason::FeatureNotActive, "the message"))
        }
        _ => Ok(()),
    }
}

/// Strips the length prefix.
fn message(body: Bytes) -> ApiResult<Bytes> {
    let mut frames = Frames::new(REQUEST_BYTES_MAX);
    frames.push(body);
    match frames.next_bytes() {
        Ok(Some(message)) if frames.is_empty() => Ok(message),
        Ok(_) => Err(Problem::field("message", "must be exactly one message")),
        Err(malformed) => Err(Problem::malformed("message", malformed)),
    }
}

pub fn trailers(status: &Status) -> HeaderMap {
    let mut trailers = HeaderMap::new();
    // `add_header` writes the code first, and fails only on a message that is not a valid header value.
    let _ = status.add_header(&mut trailers);
    trailers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn grpc_timeout_is_parsed_in_every_unit() {
        let read = |text: &str| {
            let mut headers = HeaderMap::new();
            headers.insert("grpc-timeout", text.parse().unwrap());
            client_timeout(&headers).ok().flatten()
        };
        assert_eq!(read("2H"), Some(Duration::from_secs(7_200)));
        assert_eq!(read("99999999S"), Some(Duration::from_secs(99_999_999)));
        assert_eq!(read("1500m"), Some(Duration::from_millis(1_500)));
        assert_eq!(read("7u"), Some(Duration::from_micros(7)));
        for malformed in ["", "S", "5", "-5S", "123456789S", "5s", "5 S"] {
            assert_eq!(read(malformed), None, "{malformed}");
        }
        assert_eq!(client_timeout(&HeaderMap::new()), Ok(None));
    }
}
