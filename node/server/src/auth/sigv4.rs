//! AWS Signature Version 4. The access key is the name of a static token, and the secret key is the token.

use http::header::{AUTHORIZATION, HOST};
use http::request::Parts;
use http::{HeaderMap, Uri};
use jiff::Timestamp;
use ring::hmac::{self, HMAC_SHA256, Key};
use taskstore_wire::tls::sha256_hex;

use crate::error::{ApiResult, Problem, Reason};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const DATE: &str = "x-amz-date";
const CLOCK_SKEW_MS_MAX: u64 = 15 * 60 * 1_000;

/// Parsed from `AWS4-HMAC-SHA256 Credential=NAME/SCOPE, SignedHeaders=a;b, Signature=…`.
pub struct Signature<'a> {
    /// The access key.
    pub name: &'a str,
    /// Date, region, service and `aws4_request`.
    scope: &'a str,
    headers: &'a str,
    date: &'a str,
    signature: Vec<u8>,
}

impl<'a> Signature<'a> {
    pub fn parse(headers: &'a HeaderMap) -> ApiResult<Signature<'a>> {
        let detail = "authentication required: sign the request with a token's name as the access key and the token as \
                      the secret key";
        parse_header(headers).ok_or_else(|| Problem::new(Reason::TokenMissing, detail))
    }

    /// Checks that the request was recently signed with `secret`. An unknown access key (`None`) takes the same time to
    /// reject as a wrong signature.
    pub fn check(
        &self,
        secret: Option<&str>,
        head: &Parts,
        body: &[u8],
        now_ms: u64,
    ) -> ApiResult<()> {
        let signed = self.date.parse::<Timestamp>().ok();
        let signed_ms = signed.and_then(|time| u64::try_from(time.as_millisecond()).ok());
        let is_recent = signed_ms.is_some_and(|ms| ms.abs_diff(now_ms) <= CLOCK_SKEW_MS_MAX);
        if !is_recent {
            let detail = "invalid signature: its timestamp differs from the store's clock by more than 15 minutes";
            return Err(Problem::new(Reason::TokenExpired, detail));
        }
        let hash = sha256_hex(self.canonical_request(head, body).as_bytes());
        let text = format!("{ALGORITHM}\n{}\n{}\n{hash}", self.date, self.scope);
        let key = format!("AWS4{}", secret.unwrap_or_default()).into_bytes();
        let key = self.scope.split('/').fold(key, |key, part| {
            let key = Key::new(HMAC_SHA256, &key);
            hmac::sign(&key, part.as_bytes()).as_ref().to_vec()
        });
        let key = Key::new(HMAC_SHA256, &key);
        let verified = hmac::verify(&key, text.as_bytes(), &self.signature);
        match verified.is_ok() && secret.is_some() {
            true => Ok(()),
            false => Err(rejected()),
        }
    }

    fn canonical_request(&self, head: &Parts, body: &[u8]) -> String {
        let mut text = format!(
            "{}\n{}\n{}\n",
            head.method,
            head.uri.path().replace('%', "%25"),
            head.uri.query().unwrap_or_default()
        );
        for name in self.headers.split(';') {
            let value = header_value(&head.headers, &head.uri, name);
            let words: Vec<_> = value.split_whitespace().collect();
            text += &format!("{name}:{}\n", words.join(" "));
        }
        text + &format!("\n{}\n{}", self.headers, sha256_hex(body))
    }
}

fn parse_header(headers: &HeaderMap) -> Option<Signature<'_>> {
    let given = headers
        .get(AUTHORIZATION)?
        .to_str()
        .ok()?
        .strip_prefix(ALGORITHM)?;
    let part = |name: &str| {
        let mut parts = given.split(',');
        parts.find_map(|part| part.trim().strip_prefix(name)?.strip_prefix('='))
    };
    let (name, scope) = part("Credential")?.split_once('/')?;
    let signature = part("Signature")?;
    let bytes = (0..signature.len()).step_by(2);
    let bytes = bytes.map(|at| u8::from_str_radix(signature.get(at..at + 2)?, 16).ok());
    Some(Signature {
        name,
        scope,
        headers: part("SignedHeaders")?,
        date: headers.get(DATE)?.to_str().ok()?,
        signature: bytes.collect::<Option<_>>()?,
    })
}

/// In HTTP/2, the host comes from the URI authority.
fn header_value(headers: &HeaderMap, uri: &Uri, name: &str) -> String {
    let values = headers.get_all(name).iter();
    let values: Vec<_> = values
        .map(|value| String::from_utf8_lossy(value.as_bytes()))
        .collect();
    match uri.authority() {
        Some(authority) if values.is_empty() && name == HOST => authority.to_string(),
        _ => values.join(","),
    }
}

/// Does not reveal whether the access key exists.
pub fn rejected() -> Problem {
    let detail =
        "invalid signature: use a token's name as the access key and the token as the secret key";
    Problem::new(Reason::TokenInvalid, detail)
}

pub fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
