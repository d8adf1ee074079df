//! Deletes received messages, and changes how long they stay hidden: settles and extends leases.

use std::fmt;

use serde::Deserialize;
use taskstore_api::v1;
use taskstore_api::v1::settle::Action;

use super::batch::{Batch, Done, One, Results};
use super::context::Ask;
use super::error::{Fault, Kind};
use super::queue_record::{Queue, find};
use super::queues::Nothing;
use super::receive::bounded;
use crate::error::{Case, Problem};
use state::access::Right;

/// Names a lease on a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Handle {
    token: u64,
    id: String,
}

impl Handle {
    pub fn new(token: u64, id: &str) -> Handle {
        Handle {
            token,
            id: id.to_owned(),
        }
    }

    fn read(text: &str) -> Option<Handle> {
        let (token, id) = text.split_once('-')?;
        let token = token.parse().ok().filter(|token| *token > 0)?;
        (!id.is_empty()).then(|| Handle::new(token, id))
    }

    pub fn lease(&self, queue: &Queue) -> Option<v1::Lease> {
        Some(v1::Lease {
            namespace: queue.place.namespace.clone(),
            id: self.id.clone(),
            lease_token: self.token,
            ..v1::Lease::default()
        })
    }
}

impl fmt::Display for Handle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.token, self.id)
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Received {
    receipt_handle: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Hidden {
    receipt_handle: String,
    visibility_timeout: Option<i64>,
}

pub async fn delete(ask: &Ask<'_>, request: One<Received>) -> Result<Nothing, Fault> {
    let queue = find_for_worker(ask, &request.queue_url).await?;
    check(&request.what.receipt_handle)?;
    only(delete_all(ask, &queue, vec![request.what]).await?)
}

pub async fn delete_batch(ask: &Ask<'_>, request: Batch<Received>) -> Result<Results<Done>, Fault> {
    let queue = find_for_worker(ask, &request.queue_url).await?;
    let (ids, received) = request.checked("DeleteMessageBatchRequestEntry")?;
    Ok(Results::new(ids, delete_all(ask, &queue, received).await?))
}

pub async fn change_visibility(ask: &Ask<'_>, request: One<Hidden>) -> Result<Nothing, Fault> {
    let queue = find_for_worker(ask, &request.queue_url).await?;
    check(&request.what.receipt_handle)?;
    only(hide(ask, &queue, vec![request.what]).await?)
}

pub async fn change_visibility_batch(
    ask: &Ask<'_>,
    request: Batch<Hidden>,
) -> Result<Results<Done>, Fault> {
    let queue = find_for_worker(ask, &request.queue_url).await?;
    let (ids, hidden) = request.checked("ChangeMessageVisibilityBatchRequestEntry")?;
    Ok(Results::new(ids, hide(ask, &queue, hidden).await?))
}

/// A settle names only a task, and the store reports a task that the caller may not see as missing, which would count as
/// deleted. So check the queue in the URL here.
async fn find_for_worker(ask: &Ask<'_>, url: &str) -> Result<Queue, Fault> {
    let queue = find(ask, url).await?;
    ask.authorize(Right::Work, &queue.place)?;
    Ok(queue)
}

/// A request about one message says less about a malformed handle than a batch.
fn check(handle: &str) -> Result<(), Fault> {
    let message = "The input receipt handle is invalid.";
    match Handle::read(handle) {
        Some(_) => Ok(()),
        None => Err(Fault::new(Kind::ReceiptHandleIsInvalid, message)),
    }
}

fn only(mut results: Vec<Result<Done, Fault>>) -> Result<Nothing, Fault> {
    let result = results.pop().expect("each handle has a result");
    result.map(|_| Nothing {})
}

fn in_batch(handle: &str) -> Result<Handle, Fault> {
    let message =
        || format!("The input receipt handle \"{handle}\" is not a valid receipt handle.");
    Handle::read(handle).ok_or_else(|| Fault::new(Kind::ReceiptHandleIsInvalid, message()))
}

/// Completes tasks. A worker whose time has run out has done its work all the same, so its message goes, too.
async fn delete_all(
    ask: &Ask<'_>,
    queue: &Queue,
    received: Vec<Received>,
) -> Result<Vec<Result<Done, Fault>>, Fault> {
    let handles = received.iter().map(|one| in_batch(&one.receipt_handle));
    let handles: Vec<_> = handles.collect();
    let actions = handles.iter().cloned().map(|handle| {
        let lease = handle?.lease(queue);
        Ok(Action::Complete(v1::CompleteRequest {
            lease,
            ..v1::CompleteRequest::default()
        }))
    });
    let mut errors = settle(ask, actions.collect()).await?;
    let stale = handles.into_iter().zip(&mut errors);
    let stale = stale.filter_map(|(handle, error)| {
        let problem = error
            .as_mut()
            .ok()?
            .take_if(|problem| problem.case == Case::LeaseLost);
        problem.and(Some((handle.ok()?.id, error)))
    });
    let (ids, stale): (Vec<_>, Vec<_>) = stale.unzip();
    for (error, problem) in stale.into_iter().zip(delete_by_id(ask, queue, ids).await) {
        // This takes `Manage`. Without it the message is delivered again, as AWS documents for a stale handle.
        *error = Ok(problem.filter(|problem| problem.case != Case::NotAllowed));
    }
    let results = errors.into_iter().map(|error| match error? {
        Some(problem) if !is_gone(&problem) => Err(problem.into()),
        _ => Ok(Done {}),
    });
    Ok(results.collect())
}

/// Deletes tasks regardless of their lease. Returns the error for each id, if any.
async fn delete_by_id(ask: &Ask<'_>, queue: &Queue, ids: Vec<String>) -> Vec<Option<Problem>> {
    let count = ids.len();
    if count == 0 {
        return Vec::new();
    }
    let act = v1::ActRequest {
        namespace: queue.place.namespace.clone(),
        ids,
        action: v1::Action::Delete.into(),
        ..v1::ActRequest::default()
    };
    let error = |item: v1::ActResult| match item.result {
        Some(v1::act_result::Result::Error(error)) => Some(error.into()),
        _ => None,
    };
    match ask.call(act).await {
        Ok(response) => response.results.into_iter().map(error).collect(),
        Err(problem) => vec![Some(problem); count],
    }
}

async fn hide(
    ask: &Ask<'_>,
    queue: &Queue,
    hidden: Vec<Hidden>,
) -> Result<Vec<Result<Done, Fault>>, Fault> {
    let actions = hidden.iter().map(|hidden| {
        let handle = in_batch(&hidden.receipt_handle)?;
        let seconds = bounded("VisibilityTimeout", hidden.visibility_timeout, 0, 43_200)?;
        Ok(match seconds {
            0 => back(queue, &handle),
            seconds => Action::Extend(v1::ExtendRequest {
                lease: handle.lease(queue),
                lease_ms: seconds * 1_000,
                ..v1::ExtendRequest::default()
            }),
        })
    });
    let errors = settle(ask, actions.collect()).await?;
    let results = errors.into_iter().zip(&hidden).map(|(error, hidden)| match error? {
        None => Ok(Done {}),
        Some(error) if is_gone(&error) => Err(Fault::value(format!(
            "Value {} for parameter ReceiptHandle is invalid. Reason: Message does not exist or is not available for \
             visibility timeout change.",
            hidden.receipt_handle
        ))),
        Some(error) => Err(error.into()),
    });
    Ok(results.collect())
}

/// Whether another worker has the message, or nobody any more.
fn is_gone(problem: &Problem) -> bool {
    matches!(problem.case, Case::LeaseLost | Case::TaskNotFound)
}

/// Makes messages visible again at once.
pub async fn show_again(ask: &Ask<'_>, queue: &Queue, handles: Vec<Handle>) -> Result<(), Fault> {
    let actions = handles.iter().map(|handle| Ok(back(queue, handle)));
    settle(ask, actions.collect()).await.map(drop)
}

/// Gives a task back as one attempt. A release would not count, and some frameworks give up by the number of receives.
fn back(queue: &Queue, handle: &Handle) -> Action {
    Action::Fail(v1::FailRequest {
        lease: handle.lease(queue),
        retry_after_ms: Some(0),
        ..v1::FailRequest::default()
    })
}

/// Does what can be done. Returns the error of the store for each of those actions, where there is one.
async fn settle(
    ask: &Ask<'_>,
    actions: Vec<Result<Action, Fault>>,
) -> Result<Vec<Result<Option<Problem>, Fault>>, Fault> {
    let good = actions.iter().flatten().cloned();
    let settles = good.map(|action| v1::Settle {
        action: Some(action),
    });
    let settles: Vec<v1::Settle> = settles.collect();
    let results = match settles.is_empty() {
        true => Vec::new(),
        false => ask.call(v1::SettleBatchRequest { settles }).await?.results,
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
    fn a_handle_names_its_lease() {
        let handle = Handle::new(7, "a-1");
        assert_eq!(Handle::read(&handle.to_string()), Some(handle));
        for wrong in ["", "7", "7-", "0-a", "unknown-stuff", "-a"] {
            assert_eq!(Handle::read(wrong), None, "{wrong}");
        }
    }
}
