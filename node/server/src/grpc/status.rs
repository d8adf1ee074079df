//! Renders an error as a gRPC status with `google.rpc` details.

use std::collections::HashMap;
use std::time::Duration;

use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};

use crate::error::{ACCEPT_ENCODING_KEY, DOMAIN, Problem, Reason};

impl From<Problem> for Status {
    fn from(problem: Problem) -> Status {
        let mut details = ErrorDetails::new();
        let metadata = problem.metadata.into_iter();
        let metadata: HashMap<_, _> = metadata.map(|(name, it)| (name.to_owned(), it)).collect();
        if problem.reason == Reason::InvalidField
            && let (Some(field), Some(bound)) = (metadata.get("field"), metadata.get("bound"))
        {
            details.add_bad_request_violation(field, bound);
        }
        let accepted = metadata
            .get(ACCEPT_ENCODING_KEY)
            .and_then(|accepted| accepted.parse().ok());
        details.set_error_info(problem.reason.as_str(), DOMAIN, metadata);
        if let Some(retry_after_ms) = problem.retry_after_ms {
            details.set_retry_info(Some(Duration::from_millis(retry_after_ms)));
        }
        let mut status = Status::with_error_details(problem.reason.code(), problem.detail, details);
        if let Some(accepted) = accepted {
            // The encodings that the client can retry with.
            status
                .metadata_mut()
                .insert("grpc-accept-encoding", accepted);
        }
        status
    }
}
