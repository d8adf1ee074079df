//! Moves messages that exceed `maxReceiveCount` to the dead-letter queue.

use taskstore_api::v1;
use uuid::Uuid;

use super::context::{Context, QueueRef};
use super::error::SqsResult;
use super::queue_record::Queue;
use super::settle::ReceiptHandle;
use crate::error::Reason;

/// Completes each task and creates its copy in `target`, in one transaction per message.
pub async fn move_all(
    ctx: &Context<'_>,
    queue: &Queue,
    target: &QueueRef,
    dead: Vec<v1::ClaimedTask>,
) -> SqsResult<()> {
    use v1::effect::Effect;
    for claimed in dead {
        let Some(task) = claimed.task else {
            continue;
        };
        let complete = v1::CompleteRequest {
            lease: ReceiptHandle::new(claimed.lease_token, &task.id).lease(queue),
            ..v1::CompleteRequest::default()
        };
        let settle = Effect::Settle(v1::Settle {
            action: Some(v1::settle::Action::Complete(complete)),
        });
        let create = Effect::Create(v1::CreateTask {
            queue: target.queue.clone(),
            task: Some(v1::NewTask {
                id: Uuid::now_v7().to_string(),
                kind: task.kind,
                payload: task.payload,
                content_type: task.content_type,
                group: task.group,
                ..v1::NewTask::default()
            }),
        });
        let write = v1::WriteRequest {
            namespace: queue.location.namespace.clone(),
            effects: [settle, create]
                .map(|it| v1::Effect { effect: Some(it) })
                .into(),
            ..v1::WriteRequest::default()
        };
        match ctx.call(write).await {
            // Another consumer has received the message since.
            Err(problem) if problem.reason == Reason::LeaseLost => {}
            written => {
                written?;
            }
        }
    }
    Ok(())
}
