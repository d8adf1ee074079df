//! Call errors, and which of them are retryable.

use std::error::Error;
use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::StatusExt;

use crate::v1;

pub(crate) const HTTP2_REQUIRED: &str = "HTTP2_REQUIRED";

/// A call failed permanently, or was still failing at its deadline.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{}: {message}", self.reason())]
pub struct CallError {
    pub code: Code,
    /// Empty for transport errors.
    reason: String,
    pub message: String,
    /// Error details from `google.rpc.ErrorInfo`, such as the offending field, limit or id.
    pub facts: Vec<(String, String)>,
    pub retry_after: Option<Duration>,
    /// No member started the request, so it had no effect.
    is_unsent: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryAction {
    Stop,
    Retry,
    FailOver,
}

impl CallError {
    /// Returns the machine-readable reason, such as `LEASE_LOST`. For a transport error, describes the gRPC code.
    pub fn reason(&self) -> &str {
        if self.reason.is_empty() {
            self.code.description()
        } else {
            &self.reason
        }
    }

    /// Whether the lease is lost. The caller must then discard its result.
    pub fn is_lease_lost(&self) -> bool {
        self.reason == "LEASE_LOST" || self.reason == "TASK_NOT_FOUND"
    }

    /// Whether the lease is that of a cancelled step. Its workflow waits while the lease is extended.
    pub(crate) fn is_cancelled_step(&self) -> bool {
        self.facts.iter().any(|(name, _)| name == "cancelled")
    }

    /// Creates an error that originates in the client.
    pub(crate) fn local(code: Code, reason: &str, message: String) -> CallError {
        CallError {
            code,
            reason: reason.to_owned(),
            message,
            facts: Vec::new(),
            retry_after: None,
            is_unsent: false,
        }
    }

    /// Includes the previous attempt's error, which is usually the root cause.
    pub(crate) fn timed_out(previous: Option<&str>) -> CallError {
        let previous = previous.map(|error| format!("; previous error: {error}"));
        let message = "timed out waiting for a response".to_owned() + &previous.unwrap_or_default();
        CallError::local(Code::DeadlineExceeded, "", message)
    }

    pub(crate) fn no_slot() -> CallError {
        let message = "timed out waiting behind this client's other long polls".to_owned();
        CallError {
            retry_after: Some(Duration::ZERO),
            ..CallError::local(Code::ResourceExhausted, "QUOTA", message)
        }
    }

    pub(crate) fn unsent(message: String) -> CallError {
        CallError {
            is_unsent: true,
            ..CallError::connection_lost(message)
        }
    }

    pub(crate) fn connection_lost(message: String) -> CallError {
        CallError::local(Code::Unavailable, "", message)
    }

    pub(crate) fn not_http2() -> CallError {
        let message = "gRPC needs HTTP/2, but the endpoint speaks only HTTP/1.1 or expects TLS";
        CallError {
            is_unsent: true,
            ..CallError::local(Code::Unavailable, HTTP2_REQUIRED, message.to_owned())
        }
    }

    pub(crate) fn no_trailers() -> CallError {
        let message = "a proxy dropped the gRPC trailers; make it connect to the store with HTTP/2, not HTTP/1.1";
        CallError::local(Code::Unavailable, HTTP2_REQUIRED, message.to_owned())
    }

    /// Whether the attempt may have taken effect despite the error.
    pub(crate) fn may_have_applied(&self) -> bool {
        match self.reason.as_str() {
            "OUTCOME_UNKNOWN" => true,
            "" | HTTP2_REQUIRED => !self.is_unsent && self.retry_action() != RetryAction::Stop,
            _ => false,
        }
    }

    /// Whether the error only shows that the last attempt had no effect. That includes a lack of space: a delayed attempt
    /// can arrive once there is room.
    pub(crate) fn is_inconclusive(&self) -> bool {
        self.retry_action() != RetryAction::Stop
            || matches!(self.reason(), "DISK_HIGH_WATER" | "QUEUE_FULL")
            || matches!(self.code, Code::Unauthenticated | Code::PermissionDenied)
    }

    /// For use when an earlier attempt may have taken effect. An inconclusive error becomes OUTCOME_UNKNOWN.
    pub(crate) fn into_outcome_unknown(self) -> CallError {
        if !self.is_inconclusive() {
            return self;
        }
        CallError {
            code: Code::DeadlineExceeded,
            reason: "OUTCOME_UNKNOWN".to_owned(),
            message: unknown_outcome_message(&self.message),
            ..self
        }
    }

    pub(crate) fn is_not_serving(&self) -> bool {
        matches!(
            self.reason.as_str(),
            "NOT_READY" | "NO_LEADER" | "WRONG_INCARNATION"
        )
    }

    pub(crate) fn retry_action(&self) -> RetryAction {
        match (self.code, self.reason.as_str()) {
            // This comes from the leader, and any other member would only forward to it.
            (Code::DeadlineExceeded, "OUTCOME_UNKNOWN") => RetryAction::Retry,
            (Code::Unavailable, _) | (_, "WRONG_INCARNATION") => RetryAction::FailOver,
            // Temporary overload. The request had no effect.
            (Code::ResourceExhausted, "QUOTA") if self.retry_after.is_some() => RetryAction::Retry,
            // A transport error: the connection was lost, or the member is unresponsive.
            (Code::Unknown | Code::Internal | Code::Cancelled | Code::DeadlineExceeded, "") => {
                RetryAction::FailOver
            }
            _ => RetryAction::Stop,
        }
    }
}

/// Does for the tasks of a batch what `CallError::into_outcome_unknown` does for a call.
pub(crate) fn mark_outcomes_unknown(batch: &mut v1::CreateBatchResponse) {
    for item in &mut batch.results {
        if let Some(v1::create_result::Result::Error(error)) = &mut item.result
            && error.reason == "QUEUE_FULL"
        {
            *error = v1::ItemError {
                code: Code::DeadlineExceeded.into(),
                reason: "OUTCOME_UNKNOWN".to_owned(),
                message: unknown_outcome_message(&error.message),
                cancelled: false,
            };
        }
    }
}

fn unknown_outcome_message(last_error: &str) -> String {
    format!("an earlier attempt may have taken effect; last error: {last_error}")
}

impl From<Status> for CallError {
    fn from(status: Status) -> CallError {
        let details = status.get_error_details();
        let info = details.error_info().cloned();
        let (reason, metadata) = info.map(|it| (it.reason, it.metadata)).unwrap_or_default();
        let mut facts = Vec::from_iter(metadata);
        facts.sort();
        // tonic's message is only "transport error"; the cause is in the error's sources.
        let message = with_causes(status.message().to_owned(), &status);
        let is_unsent = causes(&status).any(|cause| cause.is::<tonic::ConnectError>());
        CallError {
            code: status.code(),
            reason,
            message,
            facts,
            retry_after: details.retry_info().and_then(|info| info.retry_delay),
            is_unsent,
        }
    }
}

pub(crate) fn causes(error: &dyn Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |&cause| cause.source())
}

/// Appends the causes that the message does not already include.
pub(crate) fn with_causes(mut message: String, error: &dyn Error) -> String {
    for cause in causes(error).map(ToString::to_string) {
        if !message.contains(&cause) {
            message = format!("{message}: {cause}");
        }
    }
    message
}
