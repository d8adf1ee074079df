//! Errors as the SDKs of Amazon read them: by a name in the body, and by an older code in a header.

use axum::response::Response;
use http::{HeaderValue, StatusCode};
use serde::Serialize;
use serde_json::json;

use super::respond;
use crate::error::{Case, DETAIL_BYTES_MAX, Problem};
use state::validate::shortened;

macro_rules! kinds {
    ($($kind:ident: $name:literal, $code:literal, $status:literal;)+) => {
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Kind {
            $($kind,)+
        }

        impl Kind {
            /// The name in the body, the older code, and the status.
            fn row(self) -> (&'static str, &'static str, u16) {
                match self {
                    $(Kind::$kind => ($name, $code, $status),)+
                }
            }
        }
    };
}

kinds! {
    QueueDoesNotExist: "QueueDoesNotExist", "AWS.SimpleQueueService.NonExistentQueue", 400;
    QueueNameExists: "QueueNameExists", "QueueAlreadyExists", 400;
    ReceiptHandleIsInvalid: "ReceiptHandleIsInvalid", "ReceiptHandleIsInvalid", 400;
    EmptyBatchRequest: "EmptyBatchRequest", "AWS.SimpleQueueService.EmptyBatchRequest", 400;
    TooManyEntriesInBatchRequest: "TooManyEntriesInBatchRequest", "AWS.SimpleQueueService.TooManyEntriesInBatchRequest", 400;
    BatchRequestTooLong: "BatchRequestTooLong", "AWS.SimpleQueueService.BatchRequestTooLong", 400;
    BatchEntryIdsNotDistinct: "BatchEntryIdsNotDistinct", "AWS.SimpleQueueService.BatchEntryIdsNotDistinct", 400;
    InvalidBatchEntryId: "InvalidBatchEntryId", "AWS.SimpleQueueService.InvalidBatchEntryId", 400;
    InvalidAttributeName: "InvalidAttributeName", "InvalidAttributeName", 400;
    InvalidAttributeValue: "InvalidAttributeValue", "InvalidAttributeValue", 400;
    InvalidParameterValue: "InvalidParameterValue", "InvalidParameterValue", 400;
    MissingParameter: "MissingParameter", "MissingParameter", 400;
    Serialization: "SerializationException", "SerializationException", 400;
    UnsupportedOperation: "UnsupportedOperation", "AWS.SimpleQueueService.UnsupportedOperation", 400;
    UnrecognizedClient: "UnrecognizedClientException", "UnrecognizedClientException", 403;
    AccessDenied: "AccessDeniedException", "AccessDeniedException", 403;
    RequestThrottled: "RequestThrottled", "RequestThrottled", 429;
    ServiceUnavailable: "ServiceUnavailable", "ServiceUnavailable", 503;
    InternalFailure: "InternalFailure", "InternalFailure", 500;
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    pub kind: Kind,
    pub message: String,
}

/// The error of one entry of a batch.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Failed {
    id: String,
    sender_fault: bool,
    code: &'static str,
    message: String,
}

impl Fault {
    pub fn new(kind: Kind, message: impl Into<String>) -> Fault {
        Fault {
            kind,
            message: shortened(message.into(), DETAIL_BYTES_MAX),
        }
    }

    pub fn value(message: impl Into<String>) -> Fault {
        Fault::new(Kind::InvalidParameterValue, message)
    }

    pub fn missing(parameter: &str) -> Fault {
        let message = format!("The request must contain the parameter {parameter}.");
        Fault::new(Kind::MissingParameter, message)
    }

    fn is_of_sender(&self) -> bool {
        self.kind.row().2 < 500
    }

    pub fn into_entry(self, id: String) -> Failed {
        Failed {
            id,
            sender_fault: self.is_of_sender(),
            code: self.kind.row().1,
            message: self.message,
        }
    }

    pub fn into_response(self) -> Response {
        let (name, code, status) = self.kind.row();
        let side = if self.is_of_sender() {
            "Sender"
        } else {
            "Receiver"
        };
        let body = json!({"__type": format!("com.amazonaws.sqs#{name}"), "message": self.message});
        let mut response = respond(body.to_string().into());
        *response.status_mut() =
            StatusCode::from_u16(status).expect("the table holds valid statuses");
        let code = HeaderValue::from_str(&format!("{code};{side}"));
        let code = code.expect("the table holds ASCII");
        response.headers_mut().insert("x-amzn-query-error", code);
        response
    }
}

impl From<Problem> for Fault {
    fn from(problem: Problem) -> Fault {
        let kind = match problem.case {
            Case::NoLeader | Case::NotReady | Case::OutcomeUnknown | Case::WrongIncarnation => {
                Kind::ServiceUnavailable
            }
            Case::QueueFull | Case::Quota | Case::DiskHighWater => Kind::RequestThrottled,
            Case::TokenMissing | Case::TokenExpired | Case::TokenInvalid => {
                Kind::UnrecognizedClient
            }
            Case::NotAllowed | Case::OtherSite => Kind::AccessDenied,
            Case::FeatureNotActive => Kind::UnsupportedOperation,
            Case::Internal => Kind::InternalFailure,
            _ => Kind::InvalidParameterValue,
        };
        Fault::new(kind, problem.detail)
    }
}
