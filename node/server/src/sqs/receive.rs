//! `ReceiveMessage` is a claim. The visibility timeout is the lease, and the receipt handle identifies it.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use taskstore_wire::tls::sha256_hex;
use taskstore_wire::v1;
use tokio::time::Instant;

use super::attributes::{Redrive, VISIBILITY, WAIT};
use super::context::{ACCOUNT, Address, Context};
use super::dead_letters::{self, History, leased_task, receive_count};
use super::error::{ErrorCode, SqsError, SqsResult};
use super::message::{Attributes, Message, attributes_md5, digest};
use super::queue_record::{Queue, find};
use super::send::sequence;
use super::settle::{ReceiptHandle, restart_timeouts};

/// The lease for a visibility timeout of 0, until the message is requeued.
const SHORT_LEASE_MS: u64 = 10_000;
/// How long after its wait time a receive may keep looking for a message behind dead letters.
const OVERTIME: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Receive {
    queue_url: String,
    /// The deprecated name of `message_system_attribute_names`.
    #[serde(default)]
    attribute_names: Vec<String>,
    #[serde(default)]
    message_system_attribute_names: Vec<String>,
    #[serde(default)]
    message_attribute_names: Vec<String>,
    max_number_of_messages: Option<i64>,
    visibility_timeout: Option<i64>,
    wait_time_seconds: Option<i64>,
    #[serde(default)]
    receive_request_attempt_id: String,
}

/// The tasks of a receive. Their payloads hold the memory for its response.
pub struct Received {
    request: Receive,
    queue: Queue,
    address: Address,
    tasks: Vec<v1::Task>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Messages {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    messages: Vec<ReceivedMessage>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct ReceivedMessage {
    message_id: String,
    receipt_handle: String,
    #[serde(rename = "MD5OfBody")]
    digest: String,
    body: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    attributes: BTreeMap<String, String>,
    #[serde(
        rename = "MD5OfMessageAttributes",
        skip_serializing_if = "Option::is_none"
    )]
    attributes_digest: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    message_attributes: Attributes,
}

/// Validates an optional parameter against `0..=max`.
pub fn in_range(name: &str, value: Option<i64>, default: u64, max: u64) -> SqsResult<u64> {
    match value.map(u64::try_from) {
        None => Ok(default),
        Some(Ok(value)) if value <= max => Ok(value),
        _ => Err(SqsError::invalid_value(format!(
            "Value {} for parameter {name} is invalid. Reason: Must be >= 0 and <= {max}, if provided.",
            value.unwrap_or_default()
        ))),
    }
}

pub async fn receive(ctx: &Context<'_>, request: Receive) -> SqsResult<Received> {
    let queue = find(ctx, &request.queue_url).await?;
    let max = match request.max_number_of_messages.unwrap_or(1) {
        max @ 1..=10 => max as u64,
        max => {
            return Err(SqsError::invalid_value(format!(
                "Value {max} for parameter MaxNumberOfMessages is invalid. Reason: Must be between 1 and 10, if provided."
            )));
        }
    };
    let visibility = request.visibility_timeout;
    let visibility = in_range(VISIBILITY, visibility, queue.number(VISIBILITY), 43_200)?;
    let wait = in_range(
        "WaitTimeSeconds",
        request.wait_time_seconds,
        queue.number(WAIT),
        20,
    )?;
    let attempt = &request.receive_request_attempt_id;
    let has_attempt_id = queue.is_fifo() && !attempt.is_empty();
    let claim_id = match has_attempt_id {
        // Claim ids are shorter, and are shared by a whole namespace.
        true => sha256_hex(format!("{} {attempt}", queue.location.queue).as_bytes()),
        false => ctx.invocation.clone(),
    };
    let claim = v1::ClaimRequest {
        namespace: queue.location.namespace.clone(),
        queues: vec![queue.location.queue.clone()],
        max_tasks: max as u32,
        wait_ms: wait * 1_000,
        lease_ms: match visibility {
            0 => SHORT_LEASE_MS,
            seconds => seconds * 1_000,
        },
        claim_id,
        worker: ctx.worker.clone(),
        ..v1::ClaimRequest::default()
    };
    let tasks = match queue.redrive() {
        Some(redrive) => claim_deliverable(ctx, &queue, &redrive, claim).await?,
        None => ctx.call(claim).await?.tasks,
    };
    // A repeated claim returns what is left of its leases, but a repeated receive restarts the timeout.
    let is_repeat = has_attempt_id
        && tasks
            .iter()
            .any(|claimed| claimed.lease_ms != visibility * 1_000);
    let tasks: Vec<_> = tasks.into_iter().filter_map(leased_task).collect();
    if visibility == 0 || is_repeat {
        let handles = tasks
            .iter()
            .map(|task| ReceiptHandle::new(task.lease_token, &task.id));
        if let Err(error) =
            restart_timeouts(&ctx.renewed(), &queue, handles.collect(), visibility).await
        {
            // The leases of the claim still apply.
            tracing::debug!(
                error = error.message,
                "failed to set the visibility timeout"
            );
        }
    }
    let address = ctx.address.clone();
    Ok(Received {
        request,
        queue,
        address,
        tasks,
    })
}

impl Received {
    pub fn bytes(&self) -> usize {
        self.tasks.iter().map(|task| task.payload.len()).sum()
    }

    /// Decodes and hashes every payload.
    pub fn messages(&self) -> Messages {
        let message = |task| to_message(&self.address, &self.request, &self.queue, task);
        let messages = self.tasks.iter().map(message).collect();
        Messages { messages }
    }
}

/// Claims until it has a message to deliver, and moves those past `maxReceiveCount` to the dead-letter queue. A message
/// that cannot be moved keeps its lease, so the move is retried after the visibility timeout.
async fn claim_deliverable(
    ctx: &Context<'_>,
    queue: &Queue,
    redrive: &Redrive,
    mut claim: v1::ClaimRequest,
) -> SqsResult<Vec<v1::ClaimedTask>> {
    let until = Instant::now() + Duration::from_millis(claim.wait_ms);
    let is_dead = |claimed: &v1::ClaimedTask| {
        claimed.task.as_ref().map_or(0, receive_count) > redrive.receives_max
    };
    let mut failure = None;
    let alive = loop {
        // Each call needs its own deadline, because a long poll can outlast that of the request.
        let claimed = ctx.renewed().call(claim.clone()).await?.tasks;
        let (dead, alive): (Vec<_>, Vec<_>) = claimed.into_iter().partition(is_dead);
        let mut is_done = dead.is_empty() || !alive.is_empty();
        let moved = dead_letters::move_all(&ctx.renewed(), queue, &redrive.target, dead).await;
        if let Err(error) = moved {
            is_done |= error.code == ErrorCode::ServiceUnavailable;
            failure = Some(error);
            // The same id would return the same messages. A retry of this receive derives the same new id.
            if !claim.claim_id.is_empty() {
                claim.claim_id = sha256_hex(claim.claim_id.as_bytes());
            }
        }
        let now = Instant::now();
        if is_done || now > until + OVERTIME {
            break alive;
        }
        claim.wait_ms = until.saturating_duration_since(now).as_millis() as u64;
    };
    if let Some(error) = failure {
        // A consumer should learn of a missing permission, but not back off because another queue is full.
        if alive.is_empty() && error.code != ErrorCode::RequestThrottled {
            return Err(error);
        }
        tracing::warn!(
            error = error.message,
            "failed to move a message to the dead-letter queue"
        );
    }
    Ok(alive)
}

fn to_message(
    address: &Address,
    request: &Receive,
    queue: &Queue,
    task: &v1::Task,
) -> ReceivedMessage {
    let Message {
        body,
        mut attributes,
        system,
        deduplication,
    } = Message::of(task);
    attributes.retain(|name, _| {
        let mut requested = request.message_attribute_names.iter();
        requested.any(|requested| match requested.strip_suffix(".*") {
            Some(prefix) => name.starts_with(prefix),
            None => ["All", "*", name.as_str()].contains(&requested.as_str()),
        })
    });
    // The store does not record the first receive, so report the earliest possible time.
    let first_ms = task.created_ms.max(task.not_before_ms);
    let history = History::of(task);
    let source = history.source.map(|name| queue.location.sibling(name));
    let source_arn = source.map(|source| address.arn(&source));
    let computed = [
        ("DeadLetterQueueSourceArn", source_arn),
        ("SenderId", Some(ACCOUNT.to_owned())),
        ("SentTimestamp", Some(history.sent_ms.to_string())),
        (
            "ApproximateReceiveCount",
            Some(history.receives.to_string()),
        ),
        (
            "ApproximateFirstReceiveTimestamp",
            Some(first_ms.to_string()),
        ),
        (
            "MessageGroupId",
            Some(task.group.clone()).filter(|group| !group.is_empty()),
        ),
        ("MessageDeduplicationId", deduplication),
        (
            "SequenceNumber",
            sequence(&task.id).filter(|_| queue.is_fifo()),
        ),
    ];
    let computed = computed
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let system = system
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.string_value?)));
    let requested = request
        .attribute_names
        .iter()
        .chain(&request.message_system_attribute_names);
    let is_requested = |name: &str| requested.clone().any(|it| it == "All" || it == name);
    ReceivedMessage {
        message_id: history.id.to_owned(),
        receipt_handle: ReceiptHandle::new(task.lease_token, &task.id).to_string(),
        digest: digest(&body),
        body,
        attributes: computed
            .chain(system)
            .filter(|(name, _)| is_requested(name))
            .collect(),
        attributes_digest: attributes_md5(&attributes),
        message_attributes: attributes,
    }
}
