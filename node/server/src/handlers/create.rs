//! Validates new tasks and builds the command that creates them.

use bytes::Bytes;
use prost::Message;
use taskstore_wire::v1;

use super::unknown_fields::RawTask;
use super::{RequestContext, new_id, queue_name};
use crate::error::ApiResult;
use limits::*;
use service::request::Request;
use state::commands::Command;
use state::model::{Carried, CreateTasks, Creation, Name, carried};
use state::validate::{Fields, Invalid, REQUEST, each};

pub fn create(request: v1::CreateRequest, context: RequestContext) -> ApiResult<Request> {
    let missing = || REQUEST.invalid("task", "is required");
    let task = request.task.ok_or_else(missing)?;
    let (namespace, queue) = queue_name(&request.namespace, &request.queue)?;
    let tasks = vec![standalone_task(REQUEST, task, context)?];
    Ok(create_all(namespace, queue, tasks))
}

pub fn create_batch(
    request: v1::CreateBatchRequest,
    context: RequestContext,
) -> ApiResult<Request> {
    let (namespace, queue) = queue_name(&request.namespace, &request.queue)?;
    let tasks = each("tasks", request.tasks, |at, task| {
        standalone_task(at, task, context)
    })?;
    let bytes = tasks.iter().map(Creation::bytes).sum();
    REQUEST.fits("tasks", bytes, BATCH_BYTES_MAX)?;
    Ok(create_all(namespace, queue, tasks))
}

fn standalone_task(at: Fields, task: v1::NewTask, context: RequestContext) -> ApiResult<Creation> {
    if !task.waits_with.is_empty() {
        return Err(at
            .invalid("waits_with", "can be set only in a transaction")
            .into());
    }
    new_task(at, task, context)
}

fn create_all(namespace: Name, queue: Name, tasks: Vec<Creation>) -> Request {
    Request::Write(Command::CreateTasks(CreateTasks {
        namespace,
        queue,
        tasks,
    }))
}

pub fn labels(at: Fields, labels: &[String]) -> ApiResult<()> {
    let is_malformed = |label: &String| label.is_empty() || label.contains(',');
    if labels.iter().any(is_malformed) {
        let constraint = "must not be empty strings or contain commas";
        return Err(at.invalid("labels", constraint).into());
    }
    Ok(())
}

/// Validates a task whose size limits are already checked, and fills in a missing id and the end of its delay.
pub fn new_task(at: Fields, mut task: v1::NewTask, context: RequestContext) -> ApiResult<Creation> {
    if task.unique_key.is_empty() && (task.unique_running || task.replace) {
        return Err(at
            .invalid("unique_key", "is required with unique_running or replace")
            .into());
    }
    if !task.parent.is_empty() {
        at.task_id("parent", &task.parent)?;
        if task.parent == task.id {
            return Err(at.invalid("parent", "must not be the task itself").into());
        }
    }
    if !task.waits_with.is_empty() {
        at.task_id("waits_with", &task.waits_with)?;
    }
    check_step(at, &task)?;
    labels(at, &task.labels)?;
    if task.delay_ms != 0 && task.not_before_ms != 0 {
        return Err(at
            .invalid("delay_ms", "cannot be combined with not_before_ms")
            .into());
    }
    let mut message = message(&task, context.sent.get(at.index()));
    if task.id.is_empty() || task.delay_ms != 0 {
        let mut filled = v1::NewTask::default();
        if task.id.is_empty() {
            task.id = new_id();
            filled.id.clone_from(&task.id);
        }
        if task.delay_ms != 0 {
            task.not_before_ms = context.now_ms + task.delay_ms;
            filled.not_before_ms = task.not_before_ms;
        }
        // Protobuf keeps the last value of a field, so appending one sets it.
        message = [&message[..], &filled.encode_to_vec()].concat().into();
    }
    at.time_ms("expires_ms", task.expires_ms, context.now_ms)?;
    if task.expires_ms != 0 && task.expires_ms < task.not_before_ms {
        let constraint = match task.delay_ms {
            0 => "must not be before not_before_ms",
            _ => "must not be before delay_ms",
        };
        return Err(at.invalid("expires_ms", constraint).into());
    }
    at.new_task_id(&task.id)?;
    at.time_ms("not_before_ms", task.not_before_ms, context.now_ms)?;
    let new = Creation::from_message(task, message);
    if let Some(details) = &new.options.details {
        let whole = "labels, traceparent and tracestate together";
        at.fits(whole, details.bytes(), DETAILS_BYTES_MAX)?;
    }
    Ok(new)
}

fn check_step(at: Fields, task: &v1::NewTask) -> Result<(), Invalid> {
    let has_delay = task.delay_ms != 0 || task.not_before_ms != 0;
    let (field, constraint) = match task {
        _ if task.cleanup && task.always => ("cleanup", "cannot be combined with always"),
        _ if task.cleanup && task.needs_success => {
            ("cleanup", "cannot be combined with needs_success")
        }
        _ if task.always && task.needs_success => {
            ("always", "cannot be combined with needs_success")
        }
        _ if task.cleanup && task.expires_ms != 0 => (
            "cleanup",
            "cannot be combined with an expiration, because it must run",
        ),
        _ if task.held && (task.parent.is_empty() || !has_delay) => {
            ("held", "requires parent and a delay")
        }
        _ => return Ok(()),
    };
    Err(at.invalid(field, constraint))
}

/// Returns the bytes to write to the log, normally as the client sent them. Protobuf allows repeating a field or
/// splitting a message, so such a task is re-encoded: the log gets only what was validated.
fn message(task: &v1::NewTask, sent: Option<&RawTask>) -> Bytes {
    let carried = match sent {
        None | Some(RawTask::Absent) => return task.encode_to_vec().into(),
        Some(RawTask::Parts(parts)) => Carried::of(parts),
        Some(RawTask::Whole(message)) => {
            let labels: usize = task.labels.iter().map(String::len).sum();
            let allowed = task.payload.len() + labels + TASK_MESSAGE_BYTES_BESIDE;
            if message.len() <= allowed {
                return message.clone();
            }
            let carried = Carried::of(message);
            if message.len() <= allowed + carried.bytes().len() {
                return message.clone();
            }
            carried
        }
    };
    let encoded = task.encode_to_vec();
    let typed = carried::typed_fields(&encoded).map(|(_, field)| field);
    typed.chain([carried.bytes()]).flatten().copied().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::handlers::Handling;
    use crate::handlers::operations::Call;
    use crate::handlers::tasks::tests::fits;

    const CONTEXT: RequestContext = RequestContext {
        now_ms: 0,
        sent: &[],
        handling: Handling::Strict,
    };

    /// Every field has its maximum size.
    #[test]
    fn the_largest_batch_of_creates_fits_into_an_entry() {
        let bytes = BATCH_BYTES_MAX / BATCH_ITEMS_MAX;
        fits(create_batch(batch(vec![7; bytes], String::new()), CONTEXT).unwrap());
        // The field's tag and length take five bytes.
        let mut largest = batch(Vec::new(), "s".repeat(bytes - 5));
        for task in &mut largest.tasks {
            (task.timeout_ms, task.expires_ms) = (u64::MAX, NOT_BEFORE_AHEAD_MS_MAX);
        }
        let create = |batch| create_batch(batch, CONTEXT);
        fits(create(largest).unwrap());
        assert!(create(batch(vec![7; bytes], "s".into())).is_err());
    }

    #[test]
    fn a_batch_whose_tasks_repeat_fields_fits_into_an_entry() {
        let mut batch = batch(Vec::new(), String::new());
        let payload = Bytes::from(vec![7; BATCH_BYTES_MAX / BATCH_ITEMS_MAX]);
        batch.tasks.fill(v1::NewTask {
            payload,
            priority: 1,
            ..Default::default()
        });
        let priority = v1::NewTask {
            priority: 1,
            ..Default::default()
        };
        // The payload's tag and length take three bytes, and each priority two.
        for repeats in [(TASK_MESSAGE_BYTES_BESIDE - 5) / 2, 2_000] {
            let message = [
                batch.tasks[0].encode_to_vec(),
                priority.encode_to_vec().repeat(repeats),
            ];
            let message = Bytes::from(message.concat());
            let sent = batch.tasks.iter().map(|_| RawTask::Whole(message.clone()));
            let sent = &sent.collect::<Vec<_>>();
            fits(create_batch(batch.clone(), RequestContext { sent, ..CONTEXT }).unwrap());
        }
    }

    fn batch(payload: Vec<u8>, tracestate: String) -> v1::CreateBatchRequest {
        let kind = "k".repeat(NEW_TASK_KIND_BYTES_MAX);
        let payload = Bytes::from(payload);
        let tasks = (0..BATCH_ITEMS_MAX).map(|n| v1::NewTask {
            id: format!("{n:0width$}", width = TASK_ID_BYTES_MAX),
            kind: kind.clone(),
            content_type: kind.clone(),
            payload: payload.clone(),
            priority: NEW_TASK_PRIORITY_MAX as u32,
            not_before_ms: NOT_BEFORE_AHEAD_MS_MAX,
            lease_ms: NEW_TASK_LEASE_MS_MAX,
            max_attempts: ATTEMPTS_MAX,
            unique_key: kind.clone(),
            unique_running: true,
            replace: true,
            group: kind.clone(),
            parent: "p".repeat(TASK_ID_BYTES_MAX),
            tracestate: tracestate.clone(),
            ..Default::default()
        });
        v1::CreateBatchRequest {
            namespace: "n".repeat(NAME_CHARS_MAX),
            queue: "q".repeat(NAME_CHARS_MAX),
            tasks: tasks.collect(),
        }
    }

    #[test]
    fn string_limits_count_bytes() {
        let kind = "\u{1f980}".repeat(NEW_TASK_KIND_BYTES_MAX / 4 + 1);
        let request = v1::CreateRequest {
            namespace: "n".into(),
            queue: "q".into(),
            task: Some(v1::NewTask {
                kind,
                ..v1::NewTask::default()
            }),
        };
        assert!(request.prepare(CONTEXT).is_err());
    }
}
