//! The record that holds an SQS queue's attributes and tags. The queue exists exactly as long as its record does.
//!
//! Authorization in the state crate depends on the key and on the JSON format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_wire::v1;

use super::attributes::{self, Attributes};
use super::context::{Context, QueueRef};
use super::error::{ErrorCode, SqsError, SqsResult};
use super::move_tasks::MoveTask;
use crate::error::{ApiResult, Reason};
use limits::PAGE_SIZE_MAX;

/// The key prefix of queue records.
pub const KEYS: &str = "sqs/queues/";

/// The record's value, stored as JSON.
#[derive(Default, Serialize, Deserialize)]
pub struct Settings {
    pub created_ms: u64,
    /// Unix time in seconds.
    pub modified: u64,
    pub attributes: Attributes,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, String>,
    /// The record's revision at the last purge of a FIFO queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purged: Option<u64>,
    /// The latest move tasks out of this queue, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub move_tasks: Vec<MoveTask>,
}

pub struct Queue {
    pub location: QueueRef,
    pub settings: Settings,
    /// 0 if the record does not exist yet.
    pub revision: u64,
}

impl Queue {
    fn parse(location: QueueRef, record: &v1::Record) -> Queue {
        Queue {
            location,
            // Another client may have overwritten the record. Then the defaults apply.
            settings: serde_json::from_slice(&record.value).unwrap_or_default(),
            revision: record.revision,
        }
    }

    pub fn number(&self, name: &str) -> u64 {
        attributes::number(&self.settings.attributes, name)
    }

    pub fn is_fifo(&self) -> bool {
        attributes::is_fifo(&self.settings.attributes)
    }

    /// Returns an attribute only if it was set explicitly.
    pub fn explicit(&self, name: &str) -> Option<&str> {
        self.settings.attributes.get(name).map(String::as_str)
    }

    pub fn redrive(&self) -> Option<attributes::Redrive> {
        attributes::redrive_of(&self.settings.attributes)
    }
}

/// Reads the queue from this member's state, which may be slightly stale.
pub async fn find(ctx: &Context<'_>, url: &str) -> SqsResult<Queue> {
    let location = ctx.address.parse_url(url);
    match read(ctx, &location, Some(0)).await? {
        Some(queue) => Ok(queue),
        // The queue may be too new for this member.
        None => newest(ctx, &location).await,
    }
}

pub async fn newest(ctx: &Context<'_>, location: &QueueRef) -> SqsResult<Queue> {
    let queue = read(ctx, location, None).await?;
    let message = "The specified queue does not exist.";
    queue.ok_or_else(|| SqsError::new(ErrorCode::QueueDoesNotExist, message))
}

pub async fn read(
    ctx: &Context<'_>,
    location: &QueueRef,
    min_revision: Option<u64>,
) -> ApiResult<Option<Queue>> {
    let request = v1::GetRecordsRequest {
        namespace: location.namespace.clone(),
        keys: vec![key(location)],
        min_revision,
    };
    let found = ctx.call(request).await?.records.pop();
    Ok(found.map(|record| Queue::parse(location.clone(), &record)))
}

/// Returns the queues that dead-letter to `target` and on which the caller has a permission, sorted by name.
pub async fn sources(ctx: &Context<'_>, target: &QueueRef) -> ApiResult<Vec<Queue>> {
    let (mut sources, mut page_token) = (Vec::new(), String::new());
    loop {
        let list = v1::ListRecordsRequest {
            namespace: target.namespace.clone(),
            prefix: KEYS.into(),
            page_size: PAGE_SIZE_MAX as u32,
            page_token,
            ..v1::ListRecordsRequest::default()
        };
        let page = ctx.call(list).await?;
        sources.extend(page.records.iter().filter_map(|record| {
            let queue = Queue::parse(target.sibling(record.key.strip_prefix(KEYS)?), record);
            (queue.redrive()?.target == *target).then_some(queue)
        }));
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(sources);
        }
    }
}

pub fn key(location: &QueueRef) -> String {
    format!("{KEYS}{}", location.queue)
}

/// Compare-and-swap. Returns `false` if the record has changed since it was read.
pub async fn write(ctx: &Context<'_>, queue: &Queue) -> ApiResult<bool> {
    let value = serde_json::to_vec(&queue.settings).expect("settings serialize to JSON");
    let request = v1::PutRecordRequest {
        namespace: queue.location.namespace.clone(),
        key: key(&queue.location),
        value: value.into(),
        if_revision: Some(queue.revision),
        ..v1::PutRecordRequest::default()
    };
    match ctx.call(request).await {
        Ok(_) => Ok(true),
        Err(problem) if problem.reason == Reason::RevisionMismatch => Ok(false),
        Err(problem) => Err(problem),
    }
}

/// Applies `edit` to the newest record, and repeats it after a concurrent change.
pub async fn update<T>(
    ctx: &Context<'_>,
    location: &QueueRef,
    edit: impl Fn(&mut Queue) -> SqsResult<T>,
) -> SqsResult<T> {
    loop {
        let mut queue = newest(ctx, location).await?;
        let result = edit(&mut queue)?;
        if write(ctx, &queue).await? {
            return Ok(result);
        }
    }
}
