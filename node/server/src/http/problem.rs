//! Renders an error as RFC 9457 problem details. Its metadata become extension members.

use axum::response::{IntoResponse, Response};
use http::header::{ACCEPT_ENCODING, ALLOW, CONTENT_TYPE, RETRY_AFTER, WWW_AUTHENTICATE};
use http::{HeaderName, HeaderValue, StatusCode};
use prost::Message as _;
use serde_json::json;

use crate::error::{ACCEPT_ENCODING_KEY, DOMAIN, Problem};
use crate::json::JsonMessage;
use crate::protocol;

/// Metadata that is also sent as a header.
const IN_HEADERS: [(&str, HeaderName); 2] =
    [("allow", ALLOW), (ACCEPT_ENCODING_KEY, ACCEPT_ENCODING)];

impl IntoResponse for Problem {
    fn into_response(self) -> Response {
        let (_, status, reason, title) = self.reason.row();
        let in_headers = self.metadata.iter().filter_map(|(key, value)| {
            let (_, header) = IN_HEADERS.into_iter().find(|(name, _)| name == key)?;
            Some((header, HeaderValue::from_str(value).ok()?))
        });
        let in_headers: Vec<_> = in_headers.collect();
        let mut body = json!({
            "type": format!("tag:{DOMAIN},2026:{reason}"),
            "title": title,
            "status": status,
            "detail": self.detail,
            "reason": reason,
        });
        for (name, value) in self.metadata {
            body[name] = value.into();
        }
        if let Some(record) = self.record {
            let encoded = record.encode_to_vec();
            let json = JsonMessage::new(protocol::message("Record"), &encoded, true);
            body["record"] = json!(json);
        }
        let content_type = [(CONTENT_TYPE, "application/problem+json")];
        let mut response = (self.reason.status(), content_type, body.to_string()).into_response();
        let headers = response.headers_mut();
        headers.extend(in_headers);
        if self.reason.status() == StatusCode::UNAUTHORIZED {
            headers.insert(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if let Some(retry_after_ms) = self.retry_after_ms {
            // The header is in seconds, and 0 would make all clients retry at once.
            headers.insert(RETRY_AFTER, retry_after_ms.div_ceil(1_000).max(1).into());
        }
        response
    }
}
