//! Renders an error as a gRPC status with `google.rpc` details.

use std::collections::HashMap;
use std::time::Duration;

use tonic::Status;
use tonic_types::{ErrorDetails, StatusExt};

use crate::error::{ACCEPTED, Case, DOMAIN, Problem};

impl From<Problem> for Status {
    fn from(problem: Problem) -> Status {
        let mut details = ErrorDetails::new();
        let facts: HashMap<String, String> = problem
            .facts
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()))
            .collect();
        if problem.case == Case::InvalidField
            && let (Some(field), Some(bound)) = (facts.get("field"), facts.get("bound"))
        {
            details.add_bad_request_violation(field, bound);
        }
        let accepted = facts
            .get(ACCEPTED)
            .and_then(|accepted| accepted.parse().ok());
        details.set_error_info(problem.case.reason(), DOMAIN, facts);
        if let Some(retry_after_ms) = problem.retry_after_ms {
            details.set_retry_info(Some(Duration::from_millis(retry_after_ms)));
        }
        let mut status = Status::with_error_details(problem.case.code(), problem.detail, details);
        if let Some(accepted) = accepted {
            // Clients that compress look here for what else they can send.
            let metadata = status.metadata_mut();
            metadata.insert("grpc-accept-encoding", accepted);
        }
        status
    }
}
