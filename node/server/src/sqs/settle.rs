//! `DeleteMessage` completes a task, and `ChangeMessageVisibility` extends or ends its lease.

use std::fmt;

use serde::Deserialize;
use taskstore_wire::v1;
use taskstore_wire::v1::settle::Action;

use super::batch::{Batch, Empty, Results, Single};
use super::context::Context;
use super::error::{ErrorCode, SqsError, SqsResult};
use super::queue_record::{Queue, find};
use super::receive::in_range;
use crate::error::{Problem, Reason};
use state::model::Permission;

/// Identifies a task lease.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReceiptHandle {
    token: u64,
    id: String,
}

impl ReceiptHandle {
    pub fn new(token: u64, id: &str) -> ReceiptHandle {
        ReceiptHandle {
            token,
            id: id.to_owned(),
        }
    }

    fn parse(text: &str) -> Option<ReceiptHandle> {
        let (token, id) = text.split_once('-')?;
        let token = token.parse().ok().filter(|token| *token > 0)?;
        (!id.is_empty()).then(|| ReceiptHandle::new(token, id))
    }

    pub fn lease(&self, queue: &Queue) -> Option<v1::Lease> {
        Some(v1::Lease {
            namespace: queue.location.namespace.clone(),
            id: self.id.clone(),
            lease_token: self.token,
            ..v1::Lease::default()
        })
    }
}

impl fmt::Display for ReceiptHandle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.token, self.id)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DeleteEntry {
    receipt_handle: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct VisibilityEntry {
    receipt_handle: String,
    visibility_timeout: Option<i64>,
}

pub async fn delete(ctx: &Context<'_>, request: Single<DeleteEntry>) -> SqsResult<Empty> {
    let queue = find_for_worker(ctx, &request.queue_url).await?;
    check(&request.content.receipt_handle)?;
    let mut results = delete_all(ctx, &queue, vec![request.content]).await?;
    results.remove(0)
}

pub async fn delete_batch(
    ctx: &Context<'_>,
    request: Batch<DeleteEntry>,
) -> SqsResult<Results<Empty>> {
    let queue = find_for_worker(ctx, &request.queue_url).await?;
    let (ids, entries) = request.checked("DeleteMessageBatchRequestEntry")?;
    Ok(Results::new(ids, delete_all(ctx, &queue, entries).await?))
}

pub async fn change_visibility(
    ctx: &Context<'_>,
    request: Single<VisibilityEntry>,
) -> SqsResult<Empty> {
    let queue = find_for_worker(ctx, &request.queue_url).await?;
    check(&request.content.receipt_handle)?;
    let mut results = set_visibility(ctx, &queue, vec![request.content]).await?;
    results.remove(0)
}

pub async fn change_visibility_batch(
    ctx: &Context<'_>,
    request: Batch<VisibilityEntry>,
) -> SqsResult<Results<Empty>> {
    let queue = find_for_worker(ctx, &request.queue_url).await?;
    let (ids, entries) = request.checked("ChangeMessageVisibilityBatchRequestEntry")?;
    Ok(Results::new(
        ids,
        set_visibility(ctx, &queue, entries).await?,
    ))
}

/// A settle names only a task, and the store reports a task that the caller may not see as missing, which would count as
/// deleted. So check the queue in the URL here.
async fn find_for_worker(ctx: &Context<'_>, url: &str) -> SqsResult<Queue> {
    let queue = find(ctx, url).await?;
    ctx.authorize(Permission::Work, &queue.location)?;
    Ok(queue)
}

/// SQS words this error differently for a single message than for a batch entry.
fn check(handle: &str) -> SqsResult<()> {
    let message = "The input receipt handle is invalid.";
    match ReceiptHandle::parse(handle) {
        Some(_) => Ok(()),
        None => Err(SqsError::new(ErrorCode::ReceiptHandleIsInvalid, message)),
    }
}

fn parse_handle(handle: &str) -> SqsResult<ReceiptHandle> {
    let message =
        || format!("The input receipt handle \"{handle}\" is not a valid receipt handle.");
    ReceiptHandle::parse(handle)
        .ok_or_else(|| SqsError::new(ErrorCode::ReceiptHandleIsInvalid, message()))
}

/// Completes tasks. A consumer whose lease has expired has still done the work, so in a standard queue its message is
/// deleted too.
async fn delete_all(
    ctx: &Context<'_>,
    queue: &Queue,
    entries: Vec<DeleteEntry>,
) -> SqsResult<Vec<SqsResult<Empty>>> {
    let handles = entries.iter().map(|one| parse_handle(&one.receipt_handle));
    let handles: Vec<_> = handles.collect();
    let actions = handles.iter().cloned().map(|handle| {
        let lease = handle?.lease(queue);
        Ok(Action::Complete(v1::CompleteRequest {
            lease,
            ..v1::CompleteRequest::default()
        }))
    });
    let mut errors = settle(ctx, actions.collect()).await?;
    let stale = handles.into_iter().zip(&mut errors);
    let stale = stale.filter_map(|(handle, error)| {
        let problem = error.as_mut().ok()?;
        let problem = problem.take_if(|problem| problem.reason == Reason::LeaseLost);
        problem.and(Some((handle.ok()?, error)))
    });
    let (handles, stale): (Vec<_>, Vec<_>) = stale.unzip();
    if queue.is_fifo() {
        // A delete would release the group's next message while another consumer still works on this one.
        for (error, handle) in stale.into_iter().zip(handles) {
            *error = Err(SqsError::invalid_value(format!(
                "Value {handle} for parameter ReceiptHandle is invalid. Reason: The receipt handle has expired."
            )));
        }
    } else {
        let ids = handles.into_iter().map(|handle| handle.id).collect();
        for (error, problem) in stale.into_iter().zip(delete_by_id(ctx, queue, ids).await) {
            // This takes `Manage`. Without it the message is delivered again, as AWS documents for a stale handle.
            *error = Ok(problem.filter(|problem| problem.reason != Reason::NotAllowed));
        }
    }
    let results = errors.into_iter().map(|error| match error? {
        Some(problem) if !is_gone(&problem) => Err(problem.into()),
        _ => Ok(Empty {}),
    });
    Ok(results.collect())
}

/// Deletes tasks regardless of their lease. Returns the error for each id, if any.
async fn delete_by_id(ctx: &Context<'_>, queue: &Queue, ids: Vec<String>) -> Vec<Option<Problem>> {
    let count = ids.len();
    if count == 0 {
        return Vec::new();
    }
    let act = v1::ActRequest {
        namespace: queue.location.namespace.clone(),
        ids,
        action: v1::Action::Delete.into(),
        ..v1::ActRequest::default()
    };
    let error = |item: v1::ActResult| match item.result {
        Some(v1::act_result::Result::Error(error)) => Some(error.into()),
        _ => None,
    };
    match ctx.call(act).await {
        Ok(response) => response.results.into_iter().map(error).collect(),
        Err(problem) => vec![Some(problem); count],
    }
}

async fn set_visibility(
    ctx: &Context<'_>,
    queue: &Queue,
    entries: Vec<VisibilityEntry>,
) -> SqsResult<Vec<SqsResult<Empty>>> {
    let actions = entries.iter().map(|entry| {
        let handle = parse_handle(&entry.receipt_handle)?;
        let seconds = in_range("VisibilityTimeout", entry.visibility_timeout, 0, 43_200)?;
        Ok(hide_for(queue, &handle, seconds))
    });
    let errors = settle(ctx, actions.collect()).await?;
    let results = errors.into_iter().zip(&entries).map(|(error, entry)| match error? {
        None => Ok(Empty {}),
        Some(error) if is_gone(&error) => Err(SqsError::invalid_value(format!(
            "Value {} for parameter ReceiptHandle is invalid. Reason: Message does not exist or is not available for \
             visibility timeout change.",
            entry.receipt_handle
        ))),
        Some(error) => Err(error.into()),
    });
    Ok(results.collect())
}

/// Whether the message was received by another consumer, or deleted.
fn is_gone(problem: &Problem) -> bool {
    matches!(problem.reason, Reason::LeaseLost | Reason::TaskNotFound)
}

pub async fn restart_timeouts(
    ctx: &Context<'_>,
    queue: &Queue,
    handles: Vec<ReceiptHandle>,
    seconds: u64,
) -> SqsResult<()> {
    let actions = handles
        .iter()
        .map(|handle| Ok(hide_for(queue, handle, seconds)));
    settle(ctx, actions.collect()).await.map(drop)
}

fn hide_for(queue: &Queue, handle: &ReceiptHandle, seconds: u64) -> Action {
    let lease = handle.lease(queue);
    match seconds {
        // Unlike a release, this raises the receive count. Some frameworks limit retries by it.
        0 => Action::Fail(v1::FailRequest {
            lease,
            retry_after_ms: Some(0),
            ..v1::FailRequest::default()
        }),
        _ => Action::Extend(v1::ExtendRequest {
            lease,
            lease_ms: seconds * 1_000,
            ..v1::ExtendRequest::default()
        }),
    }
}

/// Sends the valid actions as one batch. An entry is `Err` if it was invalid, and `Ok(Some(_))` if the store rejected
/// it.
async fn settle(
    ctx: &Context<'_>,
    actions: Vec<SqsResult<Action>>,
) -> SqsResult<Vec<SqsResult<Option<Problem>>>> {
    let valid = actions.iter().flatten().cloned();
    let settles = valid.map(|action| v1::Settle {
        action: Some(action),
    });
    let settles: Vec<v1::Settle> = settles.collect();
    let results = match settles.is_empty() {
        true => Vec::new(),
        false => ctx.call(v1::SettleBatchRequest { settles }).await?.results,
    };
    let mut results = results.into_iter();
    let errors = actions.into_iter().map(|action| {
        action?;
        match results.next().and_then(|result| result.result) {
            Some(v1::settle_result::Result::Error(error)) => Ok(Some(error.into())),
            _ => Ok(None),
        }
    });
    Ok(errors.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn receipt_handles_round_trip() {
        let handle = ReceiptHandle::new(7, "a-1");
        assert_eq!(ReceiptHandle::parse(&handle.to_string()), Some(handle));
        for wrong in ["", "7", "7-", "0-a", "unknown-stuff", "-a"] {
            assert_eq!(ReceiptHandle::parse(wrong), None, "{wrong}");
        }
    }
}
