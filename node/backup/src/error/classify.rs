//! Classifies object store errors by the response behind them.
//!
//! The client library distinguishes few responses: a denied listing, a denied bulk delete and a busy server are all one
//! error kind, and every 409 means that the object exists. But the text of its innermost error contains the response's
//! status and body, and the body contains an error code.

use std::error::Error as StdError;
use std::io;

use object_store::Error as Store;
use quick_xml::escape::unescape;
use serde::Deserialize;

use crate::error::Access;
use limits::BACKUP_REASON_CHARS_MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorClass {
    /// A retry may succeed.
    Transient,
    /// A concurrent write to the same object. An immediate retry succeeds or finds the object.
    Conflict,
    /// A retry succeeds once the clock skew between this machine and the object store is fixed.
    Clock,
    /// The credentials lack the permission, or a bucket policy denies it to everyone.
    Forbidden,
    Missing,
    Taken,
    Unsupported,
    /// A field of the destination, and what is wrong with it.
    Invalid(&'static str, &'static str),
}

/// The credentials are unknown or expired.
const CREDENTIALS: ErrorClass = ErrorClass::Invalid("credentials", "are not accepted");
const NO_CREDENTIALS: ErrorClass = ErrorClass::Invalid(
    "credentials",
    "are missing: none were given, and this machine has no cloud identity",
);
const REGION: ErrorClass = ErrorClass::Invalid("region", "does not match the bucket");
const ENDPOINT: ErrorClass = ErrorClass::Invalid("endpoint", "does not match the object store");
const NO_BUCKET: ErrorClass =
    ErrorClass::Invalid("url", "names a bucket or directory that does not exist");

/// Error codes that are more specific than their status. Google uses the S3 codes.
const CODES: &[(ErrorClass, &[&str])] = &[
    (
        ErrorClass::Transient,
        &[
            "AccountBeingCreated",
            "BlobBeingRehydrated",
            "ContainerBeingDeleted",
        ],
    ),
    (
        ErrorClass::Conflict,
        &["ConditionalRequestConflict", "OperationAborted"],
    ),
    (ErrorClass::Clock, &["RequestTimeTooSkewed"]),
    // A denied item of a bulk delete has no status.
    (ErrorClass::Forbidden, &["AccessDenied"]),
    (
        CREDENTIALS,
        &[
            "AuthenticationFailed",
            "ExpiredToken",
            "InvalidAccessKeyId",
            "InvalidAuthenticationInfo",
            "InvalidSecurity",
            "InvalidToken",
            "SignatureDoesNotMatch",
            "TokenRefreshRequired",
            "XAdminUserNotFound",
        ],
    ),
    (
        REGION,
        &["IllegalLocationConstraintException", "PermanentRedirect"],
    ),
    (
        NO_BUCKET,
        &["ContainerNotFound", "InvalidBucketName", "NoSuchBucket"],
    ),
    (
        ErrorClass::Unsupported,
        &[
            "EntityTooLarge",
            "InvalidArgument",
            "InvalidRequest",
            "KeyTooLongError",
            "NotImplemented",
        ],
    ),
];

/// URL fragments of the clouds' instance metadata services.
const MACHINE_IDENTITY: [&str; 4] = [
    "/latest/api/token",
    "/latest/meta-data/iam/",
    "/computeMetadata/",
    "/metadata/identity/",
];
/// The addresses of the AWS container credentials endpoints.
const POD_IDENTITY: [&str; 2] = ["://169.254.170.", "://[fd00:ec2::23]"];

/// A redirect to the bucket's real location.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Redirect {
    #[error("the bucket is in {0}")]
    Region(String),
    #[error("it redirects to {0}")]
    Host(String),
    #[error("the object store redirects to an unnamed location")]
    Unknown,
}

/// Returns the error's class and a one-line reason.
pub fn classify(access: Access, error: &Store) -> (ErrorClass, String) {
    if let Some(redirect) = causes(error).find_map(|cause| cause.downcast_ref::<Redirect>()) {
        let class = match redirect {
            Redirect::Region(_) | Redirect::Unknown => REGION,
            Redirect::Host(_) => ENDPOINT,
        };
        return (class, redirect.to_string());
    }
    let request = error.to_string();
    let root = causes(error).last().unwrap_or(error).to_string();
    let mut response = Response::read(&root);
    response.is_of_identity |= POD_IDENTITY.iter().any(|part| request.contains(part));
    let mut reason = response.reason();
    // Outside a cloud there is no metadata service, so no response means the same as a denial.
    let is_denied = response.status.is_none_or(|status| status < 429);
    if is_denied && MACHINE_IDENTITY.iter().any(|part| request.contains(part)) {
        return (NO_CREDENTIALS, reason);
    }
    // The reason for a failed connection does not name the host.
    if response.status.is_none()
        && response.code.is_none()
        && let Some(host) = host(&request)
    {
        reason = format!("{host}: {reason}");
    }
    let class = response.class(access);
    (class.unwrap_or_else(|| of_kind(access, error)), reason)
}

/// A response, as far as it can be recovered from the client's error.
#[derive(Debug, Default)]
struct Response<'a> {
    status: Option<u16>,
    code: Option<String>,
    message: Option<String>,
    /// The whole text, for a response without a code.
    text: &'a str,
    body: &'a str,
    /// The response came from a service that issues credentials.
    is_of_identity: bool,
}

/// An OAuth error response (RFC 6749, section 5.2).
#[derive(Deserialize)]
struct OAuthError {
    error: String,
    error_description: String,
}

impl<'a> Response<'a> {
    fn read(text: &'a str) -> Response<'a> {
        if let Some((message, code)) = bulk_delete_error(text) {
            return Response {
                status: code.parse().ok(),
                code: Some(code.into()),
                message: Some(message.into()),
                text,
                ..Response::default()
            };
        }
        let response = text.strip_prefix("Server returned non-2xx status code: ");
        let (status, body) = match response {
            Some(response) => response.split_once(": ").unwrap_or((response, "")),
            None => ("", text),
        };
        let mut response = Response {
            status: status.get(..3).and_then(|status| status.parse().ok()),
            text: response.map_or(text, |response| response.trim_end_matches([':', ' '])),
            body,
            ..Response::default()
        };
        if let Ok(rejected) = serde_json::from_str::<OAuthError>(body) {
            response.code = Some(rejected.error);
            response.message = Some(rejected.error_description);
            response.is_of_identity = true;
            return response;
        }
        // Google names the missing permission in the details. Azure appends lines that differ in every response.
        let message = [element(body, "Message"), element(body, "Details")];
        let mut message: Vec<String> = message.into_iter().flatten().collect();
        for part in &mut message {
            part.truncate(part.find("\nRequestId:").unwrap_or(part.len()));
        }
        response.code = element(body, "Code");
        response.message = Some(message.join(" ")).filter(|message| !message.is_empty());
        response.is_of_identity = body.contains("//sts.amazonaws.com/");
        response
    }

    /// The reason in one line. With an error code, only the code and the message are used, because the rest repeats the
    /// request and its signature.
    fn reason(&self) -> String {
        match (&self.code, &self.message) {
            (Some(code), Some(message)) => shortened(&format!("{code}: {message}")),
            (Some(code), None) => shortened(code),
            _ => shortened(self.text),
        }
    }

    /// Returns `None` if there was no response, or if neither its code nor its status is conclusive.
    fn class(&self, access: Access) -> Option<ErrorClass> {
        let status = self.status.unwrap_or_default();
        if self.is_of_identity {
            let is_denied = (400..500).contains(&status) && status != 429;
            return is_denied.then_some(CREDENTIALS);
        }
        let code = self.code.as_deref().unwrap_or_default();
        let known = CODES.iter().find(|(_, codes)| codes.contains(&code));
        let by_status = || match (status, access) {
            (401, _) => Some(CREDENTIALS),
            (403, _) => Some(ErrorClass::Forbidden),
            (404, _) => Some(missing(access)),
            (405, _) => Some(ErrorClass::Unsupported),
            (304 | 409 | 412, Access::Create) => Some(ErrorClass::Taken),
            // The object is archived or immutable.
            (409, _) => Some(ErrorClass::Forbidden),
            _ => None,
        };
        match code {
            "AuthenticationFailed" if self.body.contains("date header too old") => {
                Some(ErrorClass::Clock)
            }
            "AuthorizationHeaderMalformed" if self.body.contains("region") => Some(REGION),
            "AuthorizationHeaderMalformed" => Some(CREDENTIALS),
            _ => known.map(|(class, _)| *class).or_else(by_status),
        }
    }
}

/// Parses the error for one item of a bulk delete, `… request failed for key <key>: <message> (code: <code>)`, into
/// message and code. Azure's code is an HTTP status.
fn bulk_delete_error(text: &str) -> Option<(&str, &str)> {
    let (_, failed) = text.split_once(" request failed for key ")?;
    let (failed, code) = failed.strip_suffix(')')?.rsplit_once(" (code: ")?;
    let (_, message) = failed.split_once(": ")?;
    Some((message, code))
}

/// Classifies an error by its kind, if the response is not conclusive.
fn of_kind(access: Access, error: &Store) -> ErrorClass {
    use io::ErrorKind::{PermissionDenied, ReadOnlyFilesystem};
    let is_denied = |cause: &(dyn StdError + 'static)| {
        let kind = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        matches!(kind, Some(PermissionDenied | ReadOnlyFilesystem))
    };
    match error {
        Store::NotFound { .. } => missing(access),
        Store::AlreadyExists { .. } => ErrorClass::Taken,
        Store::PermissionDenied { .. } => ErrorClass::Forbidden,
        Store::Unauthenticated { .. } => CREDENTIALS,
        Store::NotSupported { .. } | Store::NotImplemented { .. } => ErrorClass::Unsupported,
        error if causes(error).any(is_denied) => ErrorClass::Forbidden,
        _ => ErrorClass::Transient,
    }
}

/// Classifies "not found". Writing and listing need no existing object, so for them the bucket or directory is missing.
fn missing(access: Access) -> ErrorClass {
    match access {
        Access::Write | Access::Create | Access::List => NO_BUCKET,
        Access::Read | Access::Delete => ErrorClass::Missing,
    }
}

/// Returns the error and its causes, the innermost one last.
fn causes(error: &Store) -> impl Iterator<Item = &(dyn StdError + 'static)> {
    let first: &(dyn StdError + 'static) = error;
    std::iter::successors(Some(first), |&error| error.source())
}

fn host(request: &str) -> Option<&str> {
    let (_, request) = request.split_once("Error performing ")?;
    let (_, url) = request.split_once("://")?;
    url.split(['/', '?', ' ']).next()
}

fn element(xml: &str, name: &str) -> Option<String> {
    let (_, rest) = xml.split_once(&format!("<{name}>"))?;
    let (content, _) = rest.split_once(&format!("</{name}>"))?;
    let plain = unescape(content).unwrap_or(content.into());
    Some(plain.into_owned())
}

/// Returns the text as one line of limited length.
pub fn shortened(reason: &str) -> String {
    let line = reason.split_whitespace().collect::<Vec<_>>().join(" ");
    match line.char_indices().nth(BACKUP_REASON_CHARS_MAX) {
        Some((at, _)) => format!("{} …", &line[..at]),
        None => line,
    }
}
