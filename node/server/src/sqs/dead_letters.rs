//! Moves messages that were received too often into the queue for dead letters.

use taskstore_api::v1;
use uuid::Uuid;

use super::context::{Ask, Place};
use super::error::Fault;
use super::queue_record::Queue;
use super::settle::Handle;
use crate::error::Case;

/// Completes each task and creates another one in the target, both or neither.
pub async fn bury(
    ask: &Ask<'_>,
    queue: &Queue,
    target: &Place,
    dead: Vec<v1::ClaimedTask>,
) -> Result<(), Fault> {
    use v1::effect::Effect as Do;
    for claimed in dead {
        let Some(task) = claimed.task else {
            continue;
        };
        let complete = v1::CompleteRequest {
            lease: Handle::new(claimed.lease_token, &task.id).lease(queue),
            ..v1::CompleteRequest::default()
        };
        let settle = Do::Settle(v1::Settle {
            action: Some(v1::settle::Action::Complete(complete)),
        });
        let create = Do::Create(v1::CreateTask {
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
            namespace: queue.place.namespace.clone(),
            effects: [settle, create]
                .map(|effect| v1::Effect {
                    effect: Some(effect),
                })
                .into(),
            ..v1::WriteRequest::default()
        };
        match ask.call(write).await {
            // Somebody else has the message by now.
            Err(problem) if problem.case == Case::LeaseLost => {}
            written => {
                written?;
            }
        }
    }
    Ok(())
}
