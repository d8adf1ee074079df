//! The rules for overdue attempts.
//!
//! A client cannot tell a dead member from a slow one. So it resends a small request early, but keeps the overdue attempt
//! open, and falls back on its response.

use std::any::Any;

use crate::error::{CallError, mark_outcomes_unknown};
use crate::method::Method;
use crate::v1;

const SMALL_REQUEST_BYTES: usize = 64 << 10;

pub(crate) type CallOutcome<Q> = Result<<Q as Method>::Answer, CallError>;

/// Whether the store needs only one small commit or lookup. Bulk actions and searches can take seconds.
pub(crate) fn is_small<Q: Method>(request: &Q) -> bool {
    const PATHS: [&str; 11] = [
        v1::CreateRequest::PATH,
        v1::CreateBatchRequest::PATH,
        v1::ClaimRequest::PATH,
        v1::ExtendRequest::PATH,
        v1::CompleteRequest::PATH,
        v1::FailRequest::PATH,
        v1::ReleaseRequest::PATH,
        v1::SettleBatchRequest::PATH,
        v1::WriteRequest::PATH,
        v1::GetRequest::PATH,
        v1::GetRecordsRequest::PATH,
    ];
    PATHS.contains(&Q::PATH) && request.encoded_len() < SMALL_REQUEST_BYTES
}

/// Whether the outcome of a resend is worth less than what the overdue attempt may still get.
pub(crate) fn needs_late_response<Q: Method>(resent: &mut CallOutcome<Q>) -> bool {
    match resent {
        // The overdue attempt may have created the task that its resend found.
        Ok(response) => created(response).iter().flatten().any(|task| task.existed),
        Err(error) => error.is_inconclusive(),
    }
}

/// Combines the outcome of a resend with the late response to the overdue attempt.
pub(crate) fn combine<Q: Method>(resent: CallOutcome<Q>, late: CallOutcome<Q>) -> CallOutcome<Q> {
    match (resent, late) {
        (Ok(mut response), Ok(mut late)) => {
            for pair in created(&mut response).into_iter().zip(created(&mut late)) {
                if let (Some(task), Some(first)) = pair
                    && !first.existed
                {
                    task.clone_from(first);
                }
            }
            Ok(response)
        }
        (Err(_), Ok(mut late)) => {
            if let Some(batch) = (&mut late as &mut dyn Any).downcast_mut() {
                mark_outcomes_unknown(batch);
            }
            Ok(late)
        }
        (Err(error), Err(late)) if error.is_inconclusive() => Err(match Q::CHANGES {
            true => late.into_outcome_unknown(),
            false => late,
        }),
        (resent, Err(_)) => resent,
    }
}

/// Returns the result for each task of a create, or `None` for a rejected task.
fn created(response: &mut dyn Any) -> Vec<Option<&mut v1::CreateResponse>> {
    if response.is::<v1::CreateResponse>() {
        return vec![response.downcast_mut()];
    }
    let batch = response.downcast_mut::<v1::CreateBatchResponse>();
    let items = batch.into_iter().flat_map(|batch| &mut batch.results);
    let tasks = items.map(|item| match &mut item.result {
        Some(v1::create_result::Result::Created(task)) => Some(task),
        _ => None,
    });
    tasks.collect()
}
