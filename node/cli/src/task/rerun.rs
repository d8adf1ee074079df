//! Runs a task again, as a new task.

use anyhow::ensure;
use taskstore_api::v1;

use super::args::Payload;
use super::confirm;
use super::show::{print_created, quoted};
use crate::connection::Session;

pub async fn run(store: &Session, id: String, payload: Payload, yes: bool) -> anyhow::Result<()> {
    let request = v1::GetRequest {
        namespace: store.namespace.clone(),
        id,
        view: v1::View::Full.into(),
        ..Default::default()
    };
    let task = store.client.get(request).await?;
    if task.step {
        eprintln!(
            "warning: {} is a step of a workflow, and its copy runs outside it; to resume the workflow, use `taskstore workflow retry {}`",
            task.id,
            quoted(&task.id)
        );
        ensure!(
            yes || !confirm::can_ask() || confirm::ask("Run a copy anyway?")?,
            "nothing was created; --yes skips the question"
        );
    }
    let payload = if payload.is_given() {
        payload.read_as(&task.content_type)?
    } else {
        ensure!(
            task.payload.len() as u64 == task.payload_bytes,
            "the payload of {} is no longer stored; pass --payload, and see `queue set --keep-payloads true`",
            task.id
        );
        task.payload
    };
    let copy = v1::NewTask {
        payload,
        kind: task.kind,
        content_type: task.content_type,
        priority: task.priority,
        lease_ms: task.lease_ms,
        max_attempts: task.max_attempts,
        group: task.group,
        labels: task.labels,
        timeout_ms: task.timeout_ms,
        ..Default::default()
    };
    let request = v1::CreateRequest {
        namespace: task.namespace,
        queue: task.queue,
        task: Some(copy),
    };
    store.print(&store.client.create(request).await?, print_created);
    Ok(())
}
