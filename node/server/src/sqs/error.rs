//! Errors in the format of the AWS SDKs: a type in the body, and the legacy query protocol code in a header.

use axum::response::Response;
use http::{HeaderValue, StatusCode};
use serde::Serialize;
use serde_json::json;

use super::respond;
use crate::error::{DETAIL_BYTES_MAX, Problem, Reason};
use state::validate::shortened;

macro_rules! error_codes {
    ($($variant:ident: $name:literal, $code:literal, $status:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum ErrorCode {
            $($variant,)+
        }

        impl ErrorCode {
            /// The type, the legacy code and the HTTP status.
            fn row(self) -> (&'static str, &'static str, u16) {
                match self {
                    $(ErrorCode::$variant => ($name, $code, $status),)+
                }
            }
        }
    };
}

error_codes! {
    QueueDoesNotExist: "QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400;
    QueueNameExists: "QueueNameExists", "QueueAlreadyExists", 400;
    ResourceNotFound: "ResourceNotFoundException", "ResourceNotFoundException", 404;
    ReceiptHandleIsInvalid: "ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400;
    EmptyBatchRequest: "EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400;
    TooManyEntriesInBatchRequest: "TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400;
    BatchRequestTooLong: "BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400;
    BatchEntryIdsNotDistinct: "BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400;
    InvalidBatchEntryId: "InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400;
    InvalidAttributeName: "InvalidAttributeName", "InvalidAttributeName", 400;
    InvalidAttributeValue: "InvalidAttributeValue", "InvalidAttributeValue", 400;
    InvalidParameterValue: "InvalidParameterValueException", "InvalidParameterValue", 400;
    MissingParameter: "MissingRequiredParameterException", "MissingParameter", 400;
    Serialization: "SerializationException", "SerializationException", 400;
    UnsupportedOperation: "UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400;
    UnrecognizedClient: "UnrecognizedClientException", "InvalidClientTokenId", 403;
    AccessDenied: "AccessDeniedException", "AccessDenied", 403;
    RequestThrottled: "RequestThrottled", "RequestThrottled", 429;
    ServiceUnavailable: "ServiceUnavailable", "ServiceUnavailable", 503;
    InternalFailure: "InternalFailure", "InternalFailure", 500;
}

impl ErrorCode {
    /// Errors that all AWS services share are not in the namespace of SQS.
    fn namespace(self) -> &'static str {
        use ErrorCode::*;
        match self {
            InvalidParameterValue
            | MissingParameter
            | Serialization
            | UnrecognizedClient
            | AccessDenied => "com.amazon.coral.service",
            _ => "com.amazonaws.sqs",
        }
    }
}

pub type SqsResult<T> = Result<T, SqsError>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqsError {
    pub code: ErrorCode,
    pub message: String,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct BatchError {
    id: String,
    sender_fault: bool,
    code: &'static str,
    message: String,
}

impl SqsError {
    pub fn new(code: ErrorCode, message: impl Into<String>) -> SqsError {
        SqsError {
            code,
            message: shortened(message.into(), DETAIL_BYTES_MAX),
        }
    }

    pub fn invalid_value(message: impl Into<String>) -> SqsError {
        SqsError::new(ErrorCode::InvalidParameterValue, message)
    }

    pub fn missing(parameter: &str) -> SqsError {
        let message = format!("The request must contain the parameter {parameter}.");
        SqsError::new(ErrorCode::MissingParameter, message)
    }

    pub fn legacy_code(&self) -> &'static str {
        self.code.row().1
    }

    pub fn is_retryable(&self) -> bool {
        matches!(self.code.row().2, 429 | 500..)
    }

    pub fn into_entry(self, id: String) -> BatchError {
        BatchError {
            id,
            sender_fault: !self.is_retryable(),
            code: self.legacy_code(),
            message: self.message,
        }
    }

    pub fn into_response(self) -> Response {
        let (name, code, status) = self.code.row();
        let side = if status < 500 { "Sender" } else { "Receiver" };
        let name = format!("{}#{name}", self.code.namespace());
        let body = json!({"__type": name, "message": self.message});
        let mut response = respond(body.to_string().into());
        *response.status_mut() =
            StatusCode::from_u16(status).expect("the table has valid status codes");
        let code = HeaderValue::from_str(&format!("{code};{side}"));
        let code = code.expect("the table holds ASCII");
        response.headers_mut().insert("x-amzn-query-error", code);
        response
    }
}

impl From<Problem> for SqsError {
    fn from(problem: Problem) -> SqsError {
        let code = match problem.reason {
            Reason::NoLeader
            | Reason::NotReady
            | Reason::OutcomeUnknown
            | Reason::WrongIncarnation => ErrorCode::ServiceUnavailable,
            Reason::QueueFull | Reason::Quota | Reason::DiskHighWater => {
                ErrorCode::RequestThrottled
            }
            Reason::TokenMissing | Reason::TokenExpired | Reason::TokenInvalid => {
                ErrorCode::UnrecognizedClient
            }
            Reason::NotAllowed | Reason::OtherSite => ErrorCode::AccessDenied,
            Reason::FeatureNotActive => ErrorCode::UnsupportedOperation,
            Reason::Internal => ErrorCode::InternalFailure,
            _ => ErrorCode::InvalidParameterValue,
        };
        SqsError::new(code, problem.detail)
    }
}
