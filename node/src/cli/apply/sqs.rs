//! Protects the settings that make a queue behave as its SQS clients expect.

use taskstore_api::{CallError, v1};
use tonic::Code;

use crate::cli::connection::Session;

/// The fields of `QueueRules` that `CreateQueue` sets.
pub const SETTINGS: [&str; 5] = [
    "attempts_max",
    "crashes_max",
    "retry_ms_first",
    "retry_ms_max",
    "ordered",
];

/// Whether an SQS client created the queue.
pub async fn is_sqs_queue(store: &Session, queue: &str) -> Result<bool, CallError> {
    let request = v1::GetRecordsRequest {
        namespace: store.namespace.clone(),
        keys: vec![format!("{}{queue}", server::SQS_QUEUE_KEYS)],
        ..Default::default()
    };
    match store.client.get_records(request).await {
        // Managing queues requires no permission on records. The name still reveals a FIFO queue.
        Err(error) if error.code == Code::PermissionDenied => Ok(queue.ends_with(".fifo")),
        found => Ok(!found?.records.is_empty()),
    }
}
