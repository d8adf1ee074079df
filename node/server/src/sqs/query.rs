//! Tells clients of the older Query protocol what to upgrade. They can only parse errors in XML.

use axum::response::{IntoResponse, Response};
use http::header::{AUTHORIZATION, CONTENT_TYPE};
use http::{HeaderMap, StatusCode};

const ERROR: &str = "<?xml version=\"1.0\"?>\
    <ErrorResponse xmlns=\"http://queue.amazonaws.com/doc/2012-11-05/\"><Error>\
    <Type>Sender</Type>\
    <Code>AWS.SimpleQueueService.UnsupportedOperation</Code>\
    <Message>This client uses the SQS Query protocol, but TaskStore supports only the JSON protocol. Upgrade to at \
    least boto3 1.34.90, the AWS SDK for JavaScript 3.447 or async-aws/sqs 2, or to a current version of another \
    SDK.</Message>\
    </Error></ErrorResponse>";

/// The content type cannot identify a Query request, because `curl -d` sends the same one to the HTTP API.
pub fn is_signed_for_sqs(headers: &HeaderMap) -> bool {
    let authorization = headers.get(AUTHORIZATION);
    let authorization = authorization.and_then(|value| value.to_str().ok());
    authorization
        .is_some_and(|value| value.starts_with("AWS4-") && value.contains("/sqs/aws4_request"))
}

pub fn unsupported() -> Response {
    (StatusCode::BAD_REQUEST, [(CONTENT_TYPE, "text/xml")], ERROR).into_response()
}
