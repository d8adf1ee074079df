//! Receives messages: claims their tasks. The lease is the visibility timeout, and the receipt handle names it.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::attributes::{VISIBILITY, WAIT};
use super::context::{ACCOUNT, Ask};
use super::dead_letters;
use super::error::Fault;
use super::message::{Attributes, Message, digest, digest_of};
use super::queue_record::find;
use super::send::sequence;
use super::settle::{Handle, show_again};

/// The lease of a message that is visible again at once, in milliseconds.
const BRIEF_MS: u64 = 10_000;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Receive {
    queue_url: String,
    /// The older name of `message_system_attribute_names`.
    #[serde(default)]
    attribute_names: Vec<String>,
    #[serde(default)]
    message_system_attribute_names: Vec<String>,
    #[serde(default)]
    message_attribute_names: Vec<String>,
    max_number_of_messages: Option<i64>,
    visibility_timeout: Option<i64>,
    wait_time_seconds: Option<i64>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Received {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    messages: Vec<Shown>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
struct Shown {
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
    of_attributes: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    message_attributes: Attributes,
}

/// Returns a number that a client may have left out, if it is within its bounds.
pub fn bounded(name: &str, value: Option<i64>, default: u64, most: u64) -> Result<u64, Fault> {
    match value.map(u64::try_from) {
        None => Ok(default),
        Some(Ok(value)) if value <= most => Ok(value),
        _ => Err(Fault::value(format!(
            "Value {} for parameter {name} is invalid. Reason: Must be >= 0 and <= {most}, if provided.",
            value.unwrap_or_default()
        ))),
    }
}

pub async fn receive(ask: &Ask<'_>, request: Receive) -> Result<Received, Fault> {
    let queue = find(ask, &request.queue_url).await?;
    let most = bounded("MaxNumberOfMessages", request.max_number_of_messages, 1, 10)?;
    if most == 0 {
        return Err(Fault::value(
            "Value 0 for parameter MaxNumberOfMessages is invalid. Reason: Must be between 1 and 10, if provided.",
        ));
    }
    let visibility = request.visibility_timeout;
    let visibility = bounded(VISIBILITY, visibility, queue.number(VISIBILITY), 43_200)?;
    let wait = bounded(
        "WaitTimeSeconds",
        request.wait_time_seconds,
        queue.number(WAIT),
        20,
    )?;
    let until = Instant::now() + Duration::from_secs(wait);
    let redrive = queue.redrive();
    let mut round = 0;
    let tasks = loop {
        let wait = until.saturating_duration_since(Instant::now());
        let claim = v1::ClaimRequest {
            namespace: queue.place.namespace.clone(),
            queues: vec![queue.place.queue.clone()],
            tasks_max: most as u32,
            wait_ms: wait.as_millis() as u64,
            lease_ms: if visibility == 0 {
                BRIEF_MS
            } else {
                visibility * 1_000
            },
            claim_id: match ask.invocation.as_str() {
                "" => String::new(),
                invocation => format!("{invocation} {round}"),
            },
            worker: ask.worker.clone(),
            ..v1::ClaimRequest::default()
        };
        let claimed = ask.call(claim).await?.tasks;
        let is_dead = |claimed: &v1::ClaimedTask| {
            let receives = claimed.task.as_ref().map_or(0, receives);
            redrive
                .as_ref()
                .is_some_and(|redrive| receives > redrive.receives_max)
        };
        let (dead, alive): (Vec<_>, Vec<_>) = claimed.into_iter().partition(is_dead);
        let none_is_dead = dead.is_empty();
        if let Some(redrive) = &redrive {
            let moved = dead_letters::bury(ask, &queue, &redrive.target, dead).await;
            // The claim has raised the receive count of the other messages, so they must be delivered. The move is
            // retried after the visibility timeout.
            match moved {
                Err(fault) if alive.is_empty() => return Err(fault),
                Err(fault) => tracing::warn!(
                    error = fault.message,
                    "failed to move a message to the dead-letter queue"
                ),
                Ok(()) => {}
            }
        }
        if none_is_dead || !alive.is_empty() {
            break alive;
        }
        round += 1;
    };
    let tasks = tasks
        .into_iter()
        .filter_map(|claimed| Some((claimed.lease_token, claimed.task?)));
    let tasks: Vec<(u64, v1::Task)> = tasks.collect();
    if visibility == 0 && !tasks.is_empty() {
        let handles = tasks
            .iter()
            .map(|(token, task)| Handle::new(*token, &task.id));
        if let Err(fault) = show_again(ask, &queue, handles.collect()).await {
            // Their short lease expires soon.
            tracing::debug!(
                error = fault.message,
                "failed to make messages visible again"
            );
        }
    }
    let messages = tasks
        .iter()
        .map(|(token, task)| show(&request, *token, task, queue.is_fifo()));
    Ok(Received {
        messages: messages.collect(),
    })
}

/// Returns how often a task was given to a worker.
fn receives(task: &v1::Task) -> u32 {
    task.attempts + task.abandonments
}

fn show(request: &Receive, token: u64, task: &v1::Task, is_fifo: bool) -> Shown {
    let Message {
        body,
        mut attributes,
        system,
        deduplication,
    } = Message::of(task);
    attributes.retain(|name, _| {
        request
            .message_attribute_names
            .iter()
            .any(|asked| match asked.strip_suffix(".*") {
                Some(prefix) => name.starts_with(prefix),
                None => asked == "All" || asked == name,
            })
    });
    // The store does not know when a message was received first. It was not earlier.
    let first_ms = task.created_ms.max(task.not_before_ms);
    let facts = [
        ("SenderId", Some(ACCOUNT.to_owned())),
        ("SentTimestamp", Some(task.created_ms.to_string())),
        ("ApproximateReceiveCount", Some(receives(task).to_string())),
        (
            "ApproximateFirstReceiveTimestamp",
            Some(first_ms.to_string()),
        ),
        (
            "MessageGroupId",
            Some(task.group.clone()).filter(|group| !group.is_empty()),
        ),
        ("MessageDeduplicationId", deduplication),
        ("SequenceNumber", sequence(&task.id).filter(|_| is_fifo)),
    ];
    let facts = facts
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)));
    let system = system
        .into_iter()
        .filter_map(|(name, value)| Some((name, value.string_value?)));
    let asked = request
        .attribute_names
        .iter()
        .chain(&request.message_system_attribute_names);
    let is_asked = |name: &str| asked.clone().any(|asked| asked == "All" || asked == name);
    Shown {
        message_id: task.id.clone(),
        receipt_handle: Handle::new(token, &task.id).to_string(),
        digest: digest(&body),
        body,
        attributes: facts
            .chain(system)
            .filter(|(name, _)| is_asked(name))
            .collect(),
        of_attributes: digest_of(&attributes),
        message_attributes: attributes,
    }
}
