//! Responses with a misleading status, and responses from services that issue credentials.

use std::error::Error as StdError;

use object_store::Error as Store;

use crate::error::classify::{ErrorClass, classify, shortened};
use crate::error::{Access, Error};
use limits::BACKUP_REASON_CHARS_MAX;

/// An error of the client, which repeats its cause.
#[derive(Debug, thiserror::Error)]
#[error("Error performing {asked} in 12ms - {source}")]
struct Failed {
    asked: &'static str,
    source: Box<dyn StdError + Send + Sync>,
}

/// Returns the error of a listing whose request gets this response.
fn listing_error(asked: &'static str, response: &str) -> Error {
    let source = Box::new(Failed {
        asked,
        source: response.into(),
    });
    let error = Store::Generic {
        store: "test",
        source,
    };
    Error::of_store(Access::List, "s3://b".into(), &error)
}

#[test]
fn a_denial_by_an_identity_service_is_a_credentials_error() {
    let token = "Server returned non-2xx status code: 400 Bad Request: ";
    let rows = [
        (
            "POST https://login.microsoftonline.com/t/oauth2/v2.0/token",
            r#"{"error": "invalid_client", "error_description": "AADSTS7000215: Invalid client secret."}"#,
            "credentials are not accepted: invalid_client: AADSTS7000215: Invalid client secret.",
        ),
        (
            "POST REDACTED",
            "<ErrorResponse xmlns=\"https://sts.amazonaws.com/doc/2011-06-15/\"><Error>\
             <Code>InvalidIdentityToken</Code><Message>No OpenIDConnect provider found</Message>\
             </Error></ErrorResponse>",
            "credentials are not accepted: InvalidIdentityToken: No OpenIDConnect provider found",
        ),
        (
            "PUT http://169.254.169.254/latest/api/token",
            "",
            "credentials are missing: none were given, and this machine has no cloud identity: \
             400 Bad Request",
        ),
    ];
    for (asked, response, expected) in rows {
        assert_eq!(
            listing_error(asked, &format!("{token}{response}")).to_string(),
            expected
        );
    }
}

#[test]
fn clock_skew_is_not_reported_as_a_wrong_key() {
    let rows = [
        "<Code>RequestTimeTooSkewed</Code><Message>The difference is too large.</Message>",
        "<Code>AuthenticationFailed</Code><Message>Server failed to authenticate the request.</Message>\
         <AuthenticationErrorDetail>Request date header too old: 'x'</AuthenticationErrorDetail>",
    ];
    for response in rows {
        let response = format!("Server returned non-2xx status code: 403 Forbidden: {response}");
        let found = listing_error("GET https://b.s3.amazonaws.com", &response);
        assert!(!found.is_final(), "{found}");
        assert!(found.to_string().contains("the clocks of"), "{found}");
    }
}

#[test]
fn an_unreachable_host_is_named() {
    let asked = "GET https://acme2.blob.core.windows.net/box?restype=container";
    let found = listing_error(asked, "failed to lookup address information").to_string();
    let expected = "cannot list s3://b now: acme2.blob.core.windows.net: \
                    failed to lookup address information";
    assert_eq!(found, expected);
}

#[test]
fn an_archived_object_is_forbidden_and_not_a_conflict() {
    let response = "Server returned non-2xx status code: 409 Conflict: <Code>BlobArchived</Code>";
    let error = Store::AlreadyExists {
        path: "a".into(),
        source: response.into(),
    };
    for (access, class) in [
        (Access::Read, ErrorClass::Forbidden),
        (Access::Create, ErrorClass::Taken),
    ] {
        assert_eq!(classify(access, &error), (class, "BlobArchived".into()));
    }
}

#[test]
fn a_reason_is_one_short_line_without_the_request() {
    let response = "Server returned non-2xx status code: 403 Forbidden: <?xml?>\n<Error>\
                  <Code>AccessDenied</Code><Message>You may\nnot &#34;put&#34; &amp;quot;.</Message>\
                  <StringToSign>AWS4</StringToSign></Error>";
    let error = Store::PermissionDenied {
        path: "a".into(),
        source: response.into(),
    };
    let shown = Error::of_store(Access::Write, "s3://b/a".into(), &error).to_string();
    let expected = "no permission to write s3://b/a: AccessDenied: You may not \"put\" &quot;.";
    assert_eq!(shown, expected);
    assert!(shortened(&"word ".repeat(1_000)).len() <= BACKUP_REASON_CHARS_MAX + " …".len());
}
