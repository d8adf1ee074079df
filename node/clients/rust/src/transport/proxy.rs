//! Recognizes errors that come from a reverse proxy instead of a member.

use std::collections::HashMap;

use http::{Response, StatusCode};
use tonic::body::Body;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use crate::error::{CallError, causes};

/// Replaces a proxy's error page, which tonic would decode as a message.
pub(super) fn without_error_page(response: Response<Body>) -> Response<Body> {
    match response.status() {
        StatusCode::OK => response,
        StatusCode::PAYLOAD_TOO_LARGE => {
            let details =
                ErrorDetails::with_error_info("TOO_LARGE", "taskstore.dev", HashMap::new());
            let message = "a proxy rejected the request with HTTP 413; raise its body size limit";
            Status::with_error_details(Code::InvalidArgument, message, details).into_http()
        }
        _ => response.map(|_| Body::empty()),
    }
}

pub(super) fn unary_error(status: Status) -> CallError {
    // tonic has no error type for this.
    if status.code() == Code::Unknown && status.message().contains("missing grpc-status trailer") {
        return CallError::no_trailers();
    }
    if causes(&status).any(|cause| cause.downcast_ref().is_some_and(is_not_http2)) {
        return CallError::not_http2();
    }
    status.into()
}

/// An HTTP/1.1 status line, like a TLS alert, reads as the header of an oversized frame.
pub(super) fn is_not_http2(error: &h2::Error) -> bool {
    error.is_library() && error.reason() == Some(h2::Reason::FRAME_SIZE_ERROR)
}
