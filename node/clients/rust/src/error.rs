//! Why a call failed, as clients see it, and whether a retry can help.

use std::time::Duration;

use tonic::{Code, Status};
use tonic_types::StatusExt;

/// The error of a call that the client gave up.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{}: {message}", self.reason())]
pub struct CallError {
    pub code: Code,
    /// The reason from the store's error table; empty when the store did not answer.
    reason: String,
    pub message: String,
    /// The field, limit or id at fault.
    pub facts: Vec<(String, String)>,
    pub retry_after: Option<Duration>,
    /// The request was never sent, because no connection could be opened.
    is_unsent: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Final,
    Retry,
    RetryElsewhere,
}

impl CallError {
    /// Returns the reason from the store's error table, or the name of the code when the store did not answer.
    pub fn reason(&self) -> &str {
        if self.reason.is_empty() {
            self.code.description()
        } else {
            &self.reason
        }
    }

    /// Whether the lease is lost. The caller must then throw away the effects of its work.
    pub fn is_lease_lost(&self) -> bool {
        self.reason == "LEASE_LOST" || self.reason == "TASK_NOT_FOUND"
    }

    /// Makes the error of a call that the client itself refuses or that had no effect, with a reason as in the
    /// store's error table.
    pub(crate) fn of_client(code: Code, reason: &str, message: String) -> CallError {
        CallError {
            code,
            reason: reason.to_owned(),
            message,
            facts: Vec::new(),
            retry_after: None,
            is_unsent: false,
        }
    }

    /// Makes the error of a try that got no answer in time. The error repeats what the client `heard` on an earlier
    /// try, because that is usually the cause.
    pub(crate) fn silence(heard: Option<&str>) -> CallError {
        let heard = heard.map(|words| format!("; before that: {words}"));
        let message = "the member did not answer in time".to_owned() + &heard.unwrap_or_default();
        CallError::of_client(Code::DeadlineExceeded, "", message)
    }

    /// Makes the error of a try that no member has begun.
    pub(crate) fn unsent(message: String) -> CallError {
        CallError {
            is_unsent: true,
            ..CallError::lost(message)
        }
    }

    /// Makes the error of a try whose connection was lost before its answer came.
    pub(crate) fn lost(message: String) -> CallError {
        CallError::of_client(Code::Unavailable, "", message)
    }

    /// Whether this try may have taken effect although it failed.
    pub(crate) fn leaves_doubt(&self) -> bool {
        match self.reason.as_str() {
            "OUTCOME_UNKNOWN" => true,
            // An empty reason means that the store did not answer.
            "" => !self.is_unsent && self.verdict() != Verdict::Final,
            _ => false,
        }
    }

    /// Returns the error to report when an earlier try may have taken effect. An error that only says that the
    /// last try did nothing becomes OUTCOME_UNKNOWN.
    pub(crate) fn after_doubt(self) -> CallError {
        let is_of_this_try = self.verdict() != Verdict::Final || self.reason == "DISK_HIGH_WATER";
        if !is_of_this_try {
            return self;
        }
        CallError {
            code: Code::DeadlineExceeded,
            reason: "OUTCOME_UNKNOWN".to_owned(),
            message: format!(
                "an earlier try may have taken effect; the last one: {}",
                self.message
            ),
            ..self
        }
    }

    /// Whether the member does not serve, or knows no leader.
    pub(crate) fn is_turned_away(&self) -> bool {
        self.reason == "NOT_READY" || self.reason == "NO_LEADER"
    }

    pub(crate) fn verdict(&self) -> Verdict {
        match (self.code, self.reason.as_str()) {
            // The leader itself gave this answer, and any other member would only forward to it.
            (Code::DeadlineExceeded, "OUTCOME_UNKNOWN") => Verdict::Retry,
            (Code::Unavailable, _) | (_, "WRONG_INCARNATION") => Verdict::RetryElsewhere,
            // Too many requests are in flight at the moment, and this one did nothing.
            (Code::ResourceExhausted, "QUOTA") if self.retry_after.is_some() => Verdict::Retry,
            // The store did not answer: the connection was lost, or the member hangs.
            (Code::Unknown | Code::Internal | Code::Cancelled | Code::DeadlineExceeded, "") => {
                Verdict::RetryElsewhere
            }
            _ => Verdict::Final,
        }
    }
}

impl From<Status> for CallError {
    fn from(status: Status) -> CallError {
        let details = status.get_error_details();
        let (reason, facts) = match details.error_info() {
            Some(info) => {
                let mut facts: Vec<_> = info.metadata.clone().into_iter().collect();
                facts.sort();
                (info.reason.clone(), facts)
            }
            None => Default::default(),
        };
        let mut message = status.message().to_owned();
        // tonic's message is only "transport error"; the cause is in the error's sources.
        let mut source = std::error::Error::source(&status);
        let mut is_unsent = false;
        while let Some(error) = source {
            is_unsent |= error.is::<tonic::ConnectError>();
            let said = error.to_string();
            if !message.contains(&said) {
                message = format!("{message}: {said}");
            }
            source = error.source();
        }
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
