//! Moves messages that exceed `maxReceiveCount` to the dead-letter queue.
//!
//! A task cannot change its queue, so a dead letter is a new task. Its labels hold what SQS preserves, which leaves the
//! payload as native clients expect it.

use taskstore_wire::v1;

use super::context::{Context, QueueRef};
use super::error::SqsResult;
use super::queue_record::Queue;
use super::settle::ReceiptHandle;
use crate::error::{ApiResult, Reason};
use limits::NEW_TASK_LABELS_BYTES_MAX;

const ID: &str = "sqs.id=";
const SENT: &str = "sqs.sent=";
const RECEIVES: &str = "sqs.receives=";
const SOURCE: &str = "sqs.source=";

/// A message's identity and history, including its time in earlier queues.
pub struct History<'a> {
    pub id: &'a str,
    pub sent_ms: u64,
    pub receives: u32,
    /// The queue that dead-lettered the message.
    pub source: Option<&'a str>,
}

impl History<'_> {
    pub fn of(task: &v1::Task) -> History<'_> {
        let label = |prefix: &str| task.labels.iter().find_map(|it| it.strip_prefix(prefix));
        let earlier = label(RECEIVES).and_then(|count| count.parse().ok());
        let sent_ms = label(SENT).and_then(|ms| ms.parse().ok());
        History {
            id: label(ID).unwrap_or(&task.id),
            sent_ms: sent_ms.unwrap_or(task.created_ms),
            receives: receive_count(task).saturating_add(earlier.unwrap_or(0)),
            source: label(SOURCE),
        }
    }
}

/// Counts only the receives from the task's own queue.
pub fn receive_count(task: &v1::Task) -> u32 {
    task.attempts + task.lease_expirations
}

fn labels(task: &v1::Task, source: &QueueRef) -> Vec<String> {
    let history = History::of(task);
    let labels = [
        format!("{ID}{}", history.id),
        format!("{SENT}{}", history.sent_ms),
        // No consumer sees the receive that moves the message.
        format!("{RECEIVES}{}", history.receives.saturating_sub(1)),
        format!("{SOURCE}{}", source.queue),
    ];
    // The id of a native task may not fit in a label.
    let fits = |label: &String| label.len() <= NEW_TASK_LABELS_BYTES_MAX && !label.contains(',');
    labels.into_iter().filter(fits).collect()
}

pub async fn move_all(
    ctx: &Context<'_>,
    queue: &Queue,
    target: &QueueRef,
    dead: Vec<v1::ClaimedTask>,
) -> SqsResult<()> {
    for task in dead.into_iter().filter_map(leased_task) {
        if task.step {
            discard(ctx, queue, &task).await?;
            continue;
        }
        let labelled = v1::NewTask {
            labels: labels(&task, &queue.location),
            ..copy(&task)
        };
        transfer(ctx, queue, &task, target, labelled).await?;
    }
    Ok(())
}

/// Dead-letters a workflow step in its own queue. A move would complete it, and so start the next step.
async fn discard(ctx: &Context<'_>, queue: &Queue, task: &v1::Task) -> ApiResult<()> {
    let fail = v1::FailRequest {
        lease: ReceiptHandle::new(task.lease_token, &task.id).lease(queue),
        error: "the message was received more often than maxReceiveCount".into(),
        discard: true,
        ..v1::FailRequest::default()
    };
    match ctx.call(fail).await {
        Err(problem) if problem.reason != Reason::LeaseLost => Err(problem),
        _ => Ok(()),
    }
}

pub fn leased_task(claimed: v1::ClaimedTask) -> Option<v1::Task> {
    Some(v1::Task {
        lease_token: claimed.lease_token,
        ..claimed.task?
    })
}

/// Returns the task's message with a new id and no history.
pub fn copy(task: &v1::Task) -> v1::NewTask {
    v1::NewTask {
        id: host::time_ordered_uuid().to_string(),
        kind: task.kind.clone(),
        payload: task.payload.clone(),
        content_type: task.content_type.clone(),
        group: task.group.clone(),
        ..v1::NewTask::default()
    }
}

/// Completes a claimed task and creates `copy` in `target`, in one transaction. Returns `false` if another consumer has
/// received the message since.
pub async fn transfer(
    ctx: &Context<'_>,
    queue: &Queue,
    task: &v1::Task,
    target: &QueueRef,
    copy: v1::NewTask,
) -> ApiResult<bool> {
    use v1::effect::Effect;
    let complete = v1::CompleteRequest {
        lease: ReceiptHandle::new(task.lease_token, &task.id).lease(queue),
        ..v1::CompleteRequest::default()
    };
    let settle = Effect::Settle(v1::Settle {
        action: Some(v1::settle::Action::Complete(complete)),
    });
    let create = Effect::Create(v1::CreateTask {
        queue: target.queue.clone(),
        task: Some(copy),
    });
    let write = v1::WriteRequest {
        namespace: queue.location.namespace.clone(),
        effects: [settle, create]
            .map(|it| v1::Effect { effect: Some(it) })
            .into(),
        ..v1::WriteRequest::default()
    };
    match ctx.call(write).await {
        Ok(_) => Ok(true),
        Err(problem) if problem.reason == Reason::LeaseLost => Ok(false),
        Err(problem) => Err(problem),
    }
}
