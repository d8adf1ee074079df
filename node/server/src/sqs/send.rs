//! `SendMessage` is a create. The task id is derived from the SDK's invocation id, which makes retries idempotent.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_wire::tls::sha256_hex;
use taskstore_wire::v1;
use uuid::{Builder, Uuid};

use super::attributes::{BY_CONTENT, DELAY, RETENTION, SCOPE, SIZE};
use super::batch::{Batch, Results, Single};
use super::context::Context;
use super::error::{ErrorCode, SqsError, SqsResult};
use super::message::{self, Attributes, Message, attributes_md5, digest};
use super::queue_record::{self, Queue, find, newest};
use crate::error::{Problem, Reason};
use limits::PAYLOAD_BYTES_MAX;
use service::clock::now_ms;

const DEDUPLICATION_WINDOW_MS: u64 = 300_000;
/// The key prefix of the records that remember deduplication ids. Authorization in the state crate depends on it.
const DEDUPLICATION_KEYS: &str = "sqs/sent/";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SendEntry {
    #[serde(default)]
    message_body: String,
    delay_seconds: Option<i64>,
    #[serde(default)]
    message_attributes: Attributes,
    #[serde(default)]
    message_system_attributes: Attributes,
    message_deduplication_id: Option<String>,
    message_group_id: Option<String>,
}

#[derive(Serialize)]
pub struct SendResult {
    #[serde(rename = "MessageId")]
    id: String,
    #[serde(rename = "MD5OfMessageBody")]
    digest: String,
    #[serde(
        rename = "MD5OfMessageAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    attributes_digest: Option<String>,
    #[serde(
        rename = "MD5OfMessageSystemAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    system_digest: Option<String>,
    #[serde(rename = "SequenceNumber", skip_serializing_if = "Option::is_none")]
    sequence: Option<String>,
}

pub async fn one(ctx: &Context<'_>, request: Single<SendEntry>) -> SqsResult<SendResult> {
    let queue = find(ctx, &request.queue_url).await?;
    let mut sent = send(ctx, &queue, vec![request.content]).await?;
    sent.pop().expect("each message has a result")
}

pub async fn batch(ctx: &Context<'_>, request: Batch<SendEntry>) -> SqsResult<Results<SendResult>> {
    let queue = find(ctx, &request.queue_url).await?;
    let (ids, new) = request.checked("SendMessageBatchRequestEntry")?;
    let size = |new: &SendEntry| message::size(&new.message_body, &new.message_attributes);
    let bytes: usize = new.iter().map(size).sum();
    if bytes > PAYLOAD_BYTES_MAX {
        let message = format!(
            "Batch requests cannot be longer than {PAYLOAD_BYTES_MAX} bytes. You have sent {bytes} bytes."
        );
        return Err(SqsError::new(ErrorCode::BatchRequestTooLong, message));
    }
    if queue.is_fifo() && new.iter().any(|new| new.message_group_id.is_none()) {
        return Err(SqsError::invalid_value(
            "The request must contain the parameter MessageGroupId.",
        ));
    }
    Ok(Results::new(ids, send(ctx, &queue, new).await?))
}

/// Returns one result per message, in order.
async fn send(
    ctx: &Context<'_>,
    queue: &Queue,
    new: Vec<SendEntry>,
) -> SqsResult<Vec<SqsResult<SendResult>>> {
    if queue.is_fifo() {
        new.iter().try_for_each(|new| check_fifo(queue, new))?;
        return Ok(send_in_order(ctx, queue, new).await);
    }
    let new = new.into_iter().enumerate();
    let mut results: Vec<_> = new
        .map(|(index, new)| prepare(queue, new, request_id(&ctx.invocation, index)))
        .collect();
    let tasks = results.iter_mut().flatten();
    let tasks: Vec<_> = tasks
        .map(|prepared| std::mem::take(&mut prepared.task))
        .collect();
    let create = v1::CreateBatchRequest {
        namespace: queue.location.namespace.clone(),
        queue: queue.location.queue.clone(),
        tasks,
    };
    let mut created = match create.tasks.is_empty() {
        true => Default::default(),
        false => ctx.call(create).await?.results.into_iter(),
    };
    let sent = results.into_iter().map(|prepared| {
        let sent = prepared?.sent;
        let Some(v1::create_result::Result::Error(error)) =
            created.next().and_then(|item| item.result)
        else {
            return Ok(sent);
        };
        let problem = Problem::from(error);
        match problem.reason {
            // An earlier attempt of the same call created the task, perhaps with other timestamps.
            Reason::Duplicate | Reason::TaskDiscarded | Reason::TaskCancelled => Ok(sent),
            _ => Err(problem.into()),
        }
    });
    Ok(sent.collect())
}

/// After a retryable failure, the rest of the group fails too. Otherwise the retry would reorder the group.
async fn send_in_order(
    ctx: &Context<'_>,
    queue: &Queue,
    new: Vec<SendEntry>,
) -> Vec<SqsResult<SendResult>> {
    let (mut results, mut failed_groups) = (Vec::new(), BTreeMap::new());
    for new in new {
        let group = new.message_group_id.clone();
        let prepared = prepare(queue, new, host::time_ordered_uuid());
        let result = match (prepared, failed_groups.get(&group)) {
            (Err(invalid), _) => Err(invalid),
            (Ok(_), Some(&code)) => Err(SqsError::new(
                code,
                "An earlier message of the same group failed.",
            )),
            (Ok(prepared), None) => send_deduplicated(ctx, queue, prepared).await,
        };
        if let Err(error) = &result
            && error.is_retryable()
        {
            failed_groups.insert(group, error.code);
        }
        results.push(result);
    }
    results
}

/// Returns an id that is the same for each retry of a request.
pub fn request_id(invocation: &str, index: usize) -> Uuid {
    if invocation.is_empty() {
        return host::time_ordered_uuid();
    }
    let hash = blake3::hash(format!("{invocation} {index}").as_bytes());
    let bytes = hash.as_bytes().first_chunk().expect("32 bytes");
    Builder::from_random_bytes(*bytes).into_uuid()
}

/// Returns the `SequenceNumber`. FIFO messages have UUIDv7 ids, which increase with time.
pub fn sequence(id: &str) -> Option<String> {
    let id = Uuid::try_parse(id).ok()?;
    Some(id.as_u128().to_string())
}

fn check_fifo(queue: &Queue, new: &SendEntry) -> SqsResult<()> {
    if new.message_group_id.as_deref().is_none_or(str::is_empty) {
        return Err(SqsError::missing("MessageGroupId"));
    }
    if new.message_deduplication_id.is_none() && queue.explicit(BY_CONTENT) != Some("true") {
        return Err(SqsError::invalid_value(
            "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided \
             explicitly",
        ));
    }
    if new.message_deduplication_id.as_deref() == Some("") {
        return Err(SqsError::invalid_value(
            "Value  for parameter MessageDeduplicationId is invalid. Reason: MessageDeduplicationId can only include \
             alphanumeric and punctuation characters. 1 to 128 in length.",
        ));
    }
    match new.delay_seconds {
        None | Some(0) => Ok(()),
        Some(delay) => Err(SqsError::invalid_value(format!(
            "Value {delay} for parameter DelaySeconds is invalid. Reason: The request include parameter that is not \
             valid for this queue type."
        ))),
    }
}

struct PreparedMessage {
    task: v1::NewTask,
    sent: SendResult,
    deduplication: Option<String>,
}

fn prepare(queue: &Queue, new: SendEntry, id: Uuid) -> SqsResult<PreparedMessage> {
    if new.message_body.is_empty() {
        return Err(SqsError::missing("MessageBody"));
    }
    // In a FIFO queue, a message with its own delay of 0 would overtake its group.
    let delay = new.delay_seconds.filter(|_| !queue.is_fifo());
    let delay = delay.unwrap_or(queue.number(DELAY) as i64);
    if !(0..=900).contains(&delay) {
        return Err(SqsError::invalid_value(format!(
            "Value {delay} for parameter DelaySeconds is invalid. Reason: DelaySeconds must be >= 0 and <= 900."
        )));
    }
    message::check(&new.message_attributes)?;
    let deduplication = match new.message_deduplication_id {
        None if queue.is_fifo() => Some(sha256_hex(new.message_body.as_bytes())),
        named => named,
    };
    let message = Message {
        body: new.message_body,
        attributes: new.message_attributes,
        system: new.message_system_attributes,
        deduplication: deduplication.clone(),
    };
    let max = queue.number(SIZE);
    if message.size() as u64 > max {
        return Err(SqsError::invalid_value(format!(
            "One or more parameters are invalid. Reason: Message must be shorter than {max} bytes."
        )));
    }
    let id = id.to_string();
    let sent = SendResult {
        digest: digest(&message.body),
        attributes_digest: attributes_md5(&message.attributes),
        system_digest: attributes_md5(&message.system),
        sequence: sequence(&id).filter(|_| queue.is_fifo()),
        id: id.clone(),
    };
    let (payload, content_type) = message.pack();
    if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(SqsError::invalid_value(format!(
            "One or more parameters are invalid. Reason: Message must be shorter than {PAYLOAD_BYTES_MAX} bytes \
             when encoded as JSON with its attributes, but has {}.",
            payload.len()
        )));
    }
    let task = v1::NewTask {
        id,
        payload,
        content_type: content_type.into(),
        group: new.message_group_id.unwrap_or_default(),
        ..v1::NewTask::default()
    };
    Ok(PreparedMessage {
        task: scheduled(queue, task, delay as u64),
        sent,
        deduplication,
    })
}

/// Applies a delay and the queue's retention period to a task that enters the queue now.
pub fn scheduled(queue: &Queue, task: v1::NewTask, delay_seconds: u64) -> v1::NewTask {
    let now_ms = now_ms();
    let after = |seconds: u64| match seconds {
        0 => 0,
        _ => now_ms + seconds * 1_000,
    };
    v1::NewTask {
        not_before_ms: after(delay_seconds),
        // Messages expire only if `MessageRetentionPeriod` was set explicitly.
        expires_ms: queue
            .explicit(RETENTION)
            .map_or(0, |_| after(queue.number(RETENTION))),
        ..task
    }
}

/// Creates the task unless its deduplication id was used within the window. A record with a TTL, written in the same
/// transaction, remembers the id.
async fn send_deduplicated(
    ctx: &Context<'_>,
    queue: &Queue,
    prepared: PreparedMessage,
) -> SqsResult<SendResult> {
    use v1::{condition::Condition, effect::Effect};
    let PreparedMessage { task, mut sent, .. } = prepared;
    let deduplication = prepared.deduplication.unwrap_or_default();
    let mut reread = None;
    loop {
        let queue = reread.as_ref().unwrap_or(queue);
        let key = deduplication_key(queue, &task.group, &deduplication);
        // The key depends on the queue record, which may have been read before a purge.
        let expected = [
            (key.clone(), 0),
            (queue_record::key(&queue.location), queue.revision),
        ];
        let conditions = expected.map(|(key, revision)| v1::Condition {
            condition: Some(Condition::Record(v1::RecordIs { key, revision })),
        });
        let marker = Effect::Put(v1::Put {
            key: key.clone(),
            value: sent.id.clone().into(),
            ttl_ms: DEDUPLICATION_WINDOW_MS,
        });
        let create = Effect::Create(v1::CreateTask {
            queue: queue.location.queue.clone(),
            task: Some(task.clone()),
        });
        let write = v1::WriteRequest {
            namespace: queue.location.namespace.clone(),
            conditions: conditions.into(),
            effects: [marker, create]
                .map(|it| v1::Effect { effect: Some(it) })
                .into(),
            ..v1::WriteRequest::default()
        };
        let written = ctx.call(write).await?;
        match &written.found[..] {
            _ if written.done => return Ok(sent),
            [before] if before.key == key => {
                sent.id = String::from_utf8_lossy(&before.value).into_owned();
                sent.sequence = sequence(&sent.id);
                return Ok(sent);
            }
            _ => reread = Some(newest(ctx, &queue.location).await?),
        }
    }
}

fn deduplication_key(queue: &Queue, group: &str, id: &str) -> String {
    let scope = match queue.explicit(SCOPE) {
        // Without the length, group `a/b` with id `c` would share a key with group `a` and id `b/c`.
        Some("messageGroup") if group.contains('/') => format!(":{}/{group}", group.len()),
        Some("messageGroup") => format!("/{group}"),
        _ => String::new(),
    };
    // A recreated or purged queue must not see the old ids.
    let (name, created_ms) = (&queue.location.queue, queue.settings.created_ms);
    let purged = queue.settings.purged;
    let purged = purged.map_or_else(String::new, |revision| format!("-{revision}"));
    format!("{DEDUPLICATION_KEYS}{name}/{created_ms}{purged}{scope}/{id}")
}
