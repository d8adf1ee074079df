//! HTTP headers that modify a request: idempotency keys, preconditions and preferences.

use http::header::{ACCEPT, CONTENT_ENCODING, IF_MATCH, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue};

use crate::error::{ApiResult, Problem};
use crate::grpc::{IDEMPOTENCY_KEY, reject_idempotency_key};
use crate::handlers::Handling;
use crate::json::{self, Value};
use crate::protocol::{Field, Message};

pub const PROTOBUF: &str = "application/protobuf";

/// Header and field name.
const FIELD_HEADERS: [(&str, &str); 3] = [
    ("Idempotency-Key", "request_id"),
    ("If-Match", "if_revision"),
    ("If-None-Match", "if_revision"),
];

/// Returns the headers that a request type accepts.
pub fn of_request(of: &'static Message) -> impl Iterator<Item = (&'static str, &'static Field)> {
    let all = FIELD_HEADERS.into_iter();
    all.filter_map(|(header, field)| Some((header, of.field(field)?)))
}

/// Rejects `Idempotency-Key` if the request has no `request_id`, because it must not be silently ignored.
pub fn reject_unsupported(of: &Message, headers: &HeaderMap) -> ApiResult<()> {
    match of.field("request_id") {
        Some(_) => Ok(()),
        None => reject_idempotency_key(headers),
    }
}

/// Returns the value of the `handling` preference of RFC 7240.
pub fn handling_preference(headers: &HeaderMap) -> Option<String> {
    let lists = headers.get_all("prefer").iter();
    let mut preferences = lists
        .flat_map(HeaderValue::to_str)
        .flat_map(|it| it.split(','));
    preferences.find_map(|it| {
        Some(
            it.trim()
                .to_lowercase()
                .strip_prefix("handling=")?
                .to_owned(),
        )
    })
}

pub fn handling(headers: &HeaderMap) -> Handling {
    match handling_preference(headers).as_deref() {
        Some("lenient") => Handling::Lenient,
        _ => Handling::Strict,
    }
}

/// Appends the header values to an encoded request.
pub fn append_fields(of: &Message, headers: &HeaderMap, encoded: &mut Vec<u8>) -> ApiResult<()> {
    if let (Some(field), Some(key)) = (of.field("request_id"), headers.get(IDEMPOTENCY_KEY)) {
        let key = text(IDEMPOTENCY_KEY, key)?;
        if key.is_empty() || json::has(encoded, field.number) {
            let constraint = "must not be empty or combined with request_id";
            return Err(Problem::field(IDEMPOTENCY_KEY, constraint));
        }
        json::put(field, Value::Bytes(key.as_bytes()), encoded);
    }
    let Some(field) = of.field("if_revision") else {
        return Ok(());
    };
    let (if_match, if_none) = (headers.get(IF_MATCH), headers.get(IF_NONE_MATCH));
    let revision = match (if_match, if_none) {
        (None, None) => return Ok(()),
        (Some(etag), _) => revision(text(IF_MATCH.as_str(), etag)?).ok_or_else(|| {
            let constraint = "must be the ETag of the record, such as \"281474976710663\"";
            Problem::field(IF_MATCH.as_str(), constraint)
        })?,
        (None, Some(etag)) if etag == "*" => 0,
        (None, Some(_)) => {
            let constraint = "must be *, meaning that the record must not exist";
            return Err(Problem::field(IF_NONE_MATCH.as_str(), constraint));
        }
    };
    if if_match.is_some() && if_none.is_some() || json::has(encoded, field.number) {
        let constraint = "must be set only once, as a header or as a parameter";
        return Err(Problem::field("if_revision", constraint));
    }
    json::put(field, Value::Number(revision), encoded);
    Ok(())
}

/// Whether protobuf comes first in `Accept`, and has no weight.
pub fn prefers_protobuf(headers: &HeaderMap) -> bool {
    let accepted = headers.get(ACCEPT).and_then(|it| it.to_str().ok());
    accepted
        .and_then(|it| it.split(',').next())
        .is_some_and(|first| first.trim().eq_ignore_ascii_case(PROTOBUF))
}

/// Matters only for JSON bodies: a record value is stored as sent.
pub fn is_compressed(headers: &HeaderMap) -> bool {
    let encoding = headers.get(CONTENT_ENCODING);
    encoding.is_some_and(|encoding| !encoding.is_empty() && encoding != "identity")
}

fn text<'a>(name: &str, value: &'a HeaderValue) -> ApiResult<&'a str> {
    let text = value.to_str();
    text.map_err(|_| Problem::field(name, "must contain only visible ASCII characters"))
}

/// Parses a strong or weak ETag.
fn revision(etag: &str) -> Option<u64> {
    let etag = etag.strip_prefix("W/").unwrap_or(etag);
    etag.strip_prefix('"')?.strip_suffix('"')?.parse().ok()
}

/// Responses with the same strong ETag are byte-identical. A weak one guarantees only the same revision.
pub fn etag(revision: u64, is_weak: bool) -> HeaderValue {
    let weak = if is_weak { "W/" } else { "" };
    let etag = format!("{weak}\"{revision}\"");
    HeaderValue::from_str(&etag).expect("digits in quotes are a valid header")
}

/// Whether `If-None-Match` lists this revision.
pub fn matches_etag(revision: u64, headers: &HeaderMap) -> bool {
    let mut etags = headers
        .get_all(IF_NONE_MATCH)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .flat_map(|value| value.split(','));
    etags.any(|etag| etag.trim() == "*" || self::revision(etag.trim()) == Some(revision))
}

#[cfg(test)]
mod tests {
    use http::HeaderName;
    use prost::Message as _;
    use taskstore_wire::v1;

    use super::*;
    use crate::protocol;

    fn encoded(headers: &[(&'static str, &'static str)]) -> Option<v1::PutRecordRequest> {
        let headers = headers.iter().map(|(name, value)| {
            (
                HeaderName::from_static(name),
                HeaderValue::from_static(value),
            )
        });
        let (of, mut encoded) = (protocol::message("PutRecordRequest"), Vec::new());
        append_fields(of, &headers.collect(), &mut encoded).ok()?;
        v1::PutRecordRequest::decode(&encoded[..]).ok()
    }

    #[test]
    fn conditions_and_the_request_id_come_from_headers() {
        let of = |revision| {
            Some(v1::PutRecordRequest {
                if_revision: revision,
                ..Default::default()
            })
        };
        assert_eq!(encoded(&[]), of(None));
        assert_eq!(encoded(&[("if-match", "\"7\"")]), of(Some(7)));
        assert_eq!(encoded(&[("if-match", "W/\"7\"")]), of(Some(7)));
        assert_eq!(encoded(&[("if-none-match", "*")]), of(Some(0)));
        for invalid in ["*", "7", "\"a\"", "\"7\", \"8\""] {
            assert_eq!(encoded(&[("if-match", invalid)]), None, "{invalid}");
        }
        assert_eq!(encoded(&[("if-none-match", "\"7\"")]), None);
        assert_eq!(
            encoded(&[("if-none-match", "*"), ("if-match", "\"7\"")]),
            None
        );
        let keyed = encoded(&[("idempotency-key", "k-1")]).unwrap();
        assert_eq!(keyed.request_id, "k-1");
        assert_eq!(encoded(&[("idempotency-key", "")]), None);
    }

    #[test]
    fn if_none_match_may_list_several_etags() {
        let matches = |header: &'static str| {
            let header = (IF_NONE_MATCH, HeaderValue::from_static(header));
            matches_etag(7, &HeaderMap::from_iter([header]))
        };
        assert!(matches("\"7\"") && matches("\"6\", W/\"7\"") && matches("*"));
        assert!(!matches("\"77\"") && !matches("7"));
    }
}
