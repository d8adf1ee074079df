//! Points out tasks for which no worker has a handler. A queue's counts include them as retryable.

use std::collections::BTreeSet;

use taskstore_api::v1;

use crate::connection::Session;

/// Only the oldest retryable tasks are examined. `task failures` examines all.
const SAMPLE_SIZE: u32 = 200;

/// Says nothing in JSON, or if the caller may not list the tasks.
pub async fn report(store: &Session, namespace: &str, queue: &str) {
    let request = v1::ListRequest {
        namespace: namespace.to_owned(),
        queue: queue.to_owned(),
        states: vec![v1::TaskState::Retryable.into()],
        page_size: SAMPLE_SIZE,
        ..Default::default()
    };
    if !store.is_json
        && let Ok(page) = store.client.list(request).await
    {
        let unhandled = page.tasks.iter().filter(|task| task.unhandled_ms() > 0);
        let kinds = BTreeSet::from_iter(unhandled.map(|task| format!("{:?}", task.kind)));
        if !kinds.is_empty() {
            let kinds = Vec::from_iter(kinds).join(", ");
            eprintln!(
                "warning: tasks in {namespace}/{queue} wait for a worker with a handler for the kind {kinds}"
            );
        }
    }
}
