//! Sends messages: creates their tasks. The id of a task follows from that of the client's call, so a call that is sent
//! again creates it once.

use ring::digest::{SHA256, digest as sha};
use serde::{Deserialize, Serialize};
use taskstore_api::v1;
use uuid::{Builder, Uuid};

use super::attributes::{BY_CONTENT, DELAY, RETENTION, SCOPE, SIZE};
use super::batch::{Batch, One, Results};
use super::context::Ask;
use super::error::{Fault, Kind};
use super::message::{self, Attributes, Message, digest, digest_of};
use super::queue_record::{Queue, find};
use crate::auth::sigv4::hex;
use crate::error::{Case, Problem};
use limits::PAYLOAD_BYTES_MAX;
use service::clock::now_ms;

/// How long a FIFO queue takes a message with the same deduplication id for the same message, in milliseconds.
const SAME_MS: u64 = 300_000;
/// The prefix of the records that remember deduplication ids.
const SENT: &str = "sqs/sent/";

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct New {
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
pub struct Sent {
    #[serde(rename = "MessageId")]
    id: String,
    #[serde(rename = "MD5OfMessageBody")]
    digest: String,
    #[serde(
        rename = "MD5OfMessageAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    of_attributes: Option<String>,
    #[serde(
        rename = "MD5OfMessageSystemAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    of_system: Option<String>,
    #[serde(rename = "SequenceNumber", skip_serializing_if = "Option::is_none")]
    sequence: Option<String>,
}

pub async fn one(ask: &Ask<'_>, request: One<New>) -> Result<Sent, Fault> {
    let queue = find(ask, &request.queue_url).await?;
    let mut sent = send(ask, &queue, vec![request.what]).await?;
    sent.pop().expect("each message has a result")
}

pub async fn batch(ask: &Ask<'_>, request: Batch<New>) -> Result<Results<Sent>, Fault> {
    let queue = find(ask, &request.queue_url).await?;
    let (ids, new) = request.checked("SendMessageBatchRequestEntry")?;
    let bytes: usize = new.iter().map(|new| new.message_body.len()).sum();
    if bytes > PAYLOAD_BYTES_MAX {
        let message = format!(
            "Batch requests cannot be longer than {PAYLOAD_BYTES_MAX} bytes. You have sent {bytes} bytes."
        );
        return Err(Fault::new(Kind::BatchRequestTooLong, message));
    }
    Ok(Results::new(ids, send(ask, &queue, new).await?))
}

/// Returns a result for each message, in their order.
async fn send(
    ask: &Ask<'_>,
    queue: &Queue,
    new: Vec<New>,
) -> Result<Vec<Result<Sent, Fault>>, Fault> {
    if queue.is_fifo() {
        new.iter().try_for_each(|new| check_fifo(queue, new))?;
        let mut sent = Vec::new();
        for new in new {
            sent.push(match ready(queue, new, Uuid::now_v7()) {
                Ok(ready) => send_once(ask, queue, ready).await,
                Err(fault) => Err(fault),
            });
        }
        return Ok(sent);
    }
    let new = new.into_iter().enumerate();
    let mut results: Vec<_> = new
        .map(|(index, new)| ready(queue, new, id(&ask.invocation, index)))
        .collect();
    let tasks = results.iter_mut().flatten();
    let tasks: Vec<_> = tasks.map(|ready| std::mem::take(&mut ready.task)).collect();
    let mut created = match tasks.is_empty() {
        true => Vec::new(),
        false => {
            let create = v1::CreateBatchRequest {
                namespace: queue.place.namespace.clone(),
                queue: queue.place.queue.clone(),
                tasks,
            };
            ask.call(create).await?.results
        }
    }
    .into_iter();
    let sent = results.into_iter().map(|ready| {
        let sent = ready?.sent;
        let Some(v1::create_result::Result::Error(error)) =
            created.next().and_then(|item| item.result)
        else {
            return Ok(sent);
        };
        let problem = Problem::from(error);
        match problem.case {
            // An earlier attempt of the same call created the task, perhaps with other timestamps.
            Case::Duplicate | Case::TaskDiscarded | Case::TaskCancelled => Ok(sent),
            _ => Err(problem.into()),
        }
    });
    Ok(sent.collect())
}

fn id(invocation: &str, index: usize) -> Uuid {
    if invocation.is_empty() {
        return Uuid::now_v7();
    }
    let hash = blake3::hash(format!("{invocation} {index}").as_bytes());
    let bytes = hash
        .as_bytes()
        .first_chunk()
        .expect("a BLAKE3 hash has 32 bytes");
    Builder::from_random_bytes(*bytes).into_uuid()
}

/// Returns the number that grows within each group: that of its id, which begins with the time.
pub fn sequence(id: &str) -> Option<String> {
    let id = Uuid::try_parse(id).ok()?;
    Some(id.as_u128().to_string())
}

fn check_fifo(queue: &Queue, new: &New) -> Result<(), Fault> {
    if new
        .message_group_id
        .as_deref()
        .unwrap_or_default()
        .is_empty()
    {
        return Err(Fault::missing("MessageGroupId"));
    }
    if new.message_deduplication_id.is_none() && queue.set(BY_CONTENT) != Some("true") {
        return Err(Fault::value(
            "The queue should either have ContentBasedDeduplication enabled or MessageDeduplicationId provided \
             explicitly",
        ));
    }
    match new.delay_seconds {
        None | Some(0) => Ok(()),
        Some(delay) => Err(Fault::value(format!(
            "Value {delay} for parameter DelaySeconds is invalid. Reason: The request include parameter that is not \
             valid for this queue type."
        ))),
    }
}

/// A task that can be created, and the answer.
struct Ready {
    task: v1::NewTask,
    sent: Sent,
    deduplication: Option<String>,
}

fn ready(queue: &Queue, new: New, id: Uuid) -> Result<Ready, Fault> {
    if new.message_body.is_empty() {
        return Err(Fault::missing("MessageBody"));
    }
    let delay = new.delay_seconds.unwrap_or(queue.number(DELAY) as i64);
    if !(0..=900).contains(&delay) {
        return Err(Fault::value(format!(
            "Value {delay} for parameter DelaySeconds is invalid. Reason: DelaySeconds must be >= 0 and <= 900."
        )));
    }
    message::check(&new.message_attributes)?;
    let by_content = || hex(sha(&SHA256, new.message_body.as_bytes()).as_ref());
    let deduplication = match new.message_deduplication_id {
        None if queue.is_fifo() => Some(by_content()),
        named => named,
    };
    let message = Message {
        body: new.message_body,
        attributes: new.message_attributes,
        system: new.message_system_attributes,
        deduplication: deduplication.clone(),
    };
    let most = queue.number(SIZE);
    let too_long = || {
        Fault::value(format!(
            "One or more parameters are invalid. Reason: Message must be shorter than {most} bytes."
        ))
    };
    if message.size() as u64 > most {
        return Err(too_long());
    }
    let id = id.to_string();
    let sent = Sent {
        digest: digest(&message.body),
        of_attributes: digest_of(&message.attributes),
        of_system: digest_of(&message.system),
        sequence: sequence(&id).filter(|_| queue.is_fifo()),
        id: id.clone(),
    };
    let (payload, content_type) = message.pack();
    if payload.len() > PAYLOAD_BYTES_MAX {
        return Err(too_long());
    }
    let now_ms = now_ms();
    let after = |seconds: u64| {
        if seconds == 0 {
            0
        } else {
            now_ms + seconds * 1_000
        }
    };
    let task = v1::NewTask {
        id,
        payload,
        content_type: content_type.into(),
        not_before_ms: after(delay as u64),
        group: new.message_group_id.unwrap_or_default(),
        // Without a word of the user, messages stay until somebody deletes them.
        start_by_ms: queue
            .set(RETENTION)
            .map_or(0, |_| after(queue.number(RETENTION))),
        ..v1::NewTask::default()
    };
    Ok(Ready {
        task,
        sent,
        deduplication,
    })
}

/// Creates a task, unless one with its deduplication id was created in the last five minutes. A record for each id says
/// so, and is written together with the task.
async fn send_once(ask: &Ask<'_>, queue: &Queue, ready: Ready) -> Result<Sent, Fault> {
    use v1::{condition::Condition as Is, effect::Effect as Do};
    let Ready { task, mut sent, .. } = ready;
    let scope = match (queue.set(SCOPE), &task.group) {
        // Without the length, group `a/b` with id `c` would share a key with group `a` and id `b/c`.
        (Some("messageGroup"), group) if group.contains('/') => format!(":{}/{group}", group.len()),
        (Some("messageGroup"), group) => format!("/{group}"),
        _ => String::new(),
    };
    let deduplication = ready.deduplication.unwrap_or_default();
    // A queue that was deleted and made again knows none of the earlier ids.
    let (name, created_ms) = (&queue.place.queue, queue.settings.created_ms);
    let key = format!("{SENT}{name}/{created_ms}{scope}/{deduplication}");
    let is_new = Is::Record(v1::RecordIs {
        key: key.clone(),
        revision: 0,
    });
    let note = Do::Put(v1::Put {
        key,
        value: sent.id.clone().into(),
        ttl_ms: SAME_MS,
    });
    let create = Do::Create(v1::CreateTask {
        queue: queue.place.queue.clone(),
        task: Some(task),
    });
    let write = v1::WriteRequest {
        namespace: queue.place.namespace.clone(),
        conditions: vec![v1::Condition {
            condition: Some(is_new),
        }],
        effects: [note, create]
            .map(|effect| v1::Effect {
                effect: Some(effect),
            })
            .into(),
        ..v1::WriteRequest::default()
    };
    let written = ask.call(write).await?;
    if let Some(before) = written.found.first().filter(|_| !written.done) {
        sent.id = String::from_utf8_lossy(&before.value).into_owned();
        sent.sequence = sequence(&sent.id);
    }
    Ok(sent)
}
