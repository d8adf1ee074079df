//! `CreateQueue`, `GetQueueUrl`, `ListQueues`, `ListDeadLetterSourceQueues`, `DeleteQueue` and `PurgeQueue`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_wire::v1;

use super::attributes::{self, Attributes};
use super::batch::Empty;
use super::context::{Context, QueueRef, is_account_id};
use super::error::{ErrorCode, SqsError, SqsResult};
use super::queue_record::{KEYS, Queue, Settings, find, key, newest, read, sources, update, write};
use crate::error::ApiResult;
use crate::handlers::or_default;
use limits::{ATTEMPTS_MAX, PAGE_SIZE_MAX};
use service::clock::now_ms;
use state::model::Feature;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct QueueRequest {
    pub queue_url: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct CreateQueue {
    #[serde(default)]
    queue_name: String,
    #[serde(default)]
    attributes: Attributes,
    #[serde(default, rename = "tags")]
    tags: BTreeMap<String, String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct QueueUrl {
    queue_url: String,
}

pub async fn create(ctx: &Context<'_>, request: CreateQueue) -> SqsResult<QueueUrl> {
    let given = attributes::checked(request.attributes)?;
    let set = given
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let set: Attributes = set.collect();
    check_name(&request.queue_name, attributes::is_fifo(&set))?;
    let location = ctx.address.named(&request.queue_name);
    check_redrive(ctx, &location, &set).await?;
    let url = QueueUrl {
        queue_url: ctx.address.url(&location),
    };
    loop {
        if let Some(known) = read(ctx, &location, None).await? {
            let current = attributes::all(&known.settings.attributes);
            let differs = |&(name, value): &(&String, &Option<String>)| {
                value.is_some() && current.get(name) != value.as_ref()
            };
            return match given.iter().find(differs) {
                Some((name, _)) => Err(SqsError::new(
                    ErrorCode::QueueNameExists,
                    format!(
                        "A queue already exists with the same name and a different value for attribute {name}"
                    ),
                )),
                None => Ok(url),
            };
        }
        apply_sqs_defaults(ctx, &location, attributes::is_fifo(&set)).await?;
        let created_ms = now_ms();
        let queue = Queue {
            location: location.clone(),
            settings: Settings {
                created_ms,
                modified: created_ms / 1_000,
                attributes: set.clone(),
                tags: request.tags.clone(),
                ..Settings::default()
            },
            revision: 0,
        };
        if write(ctx, &queue).await? {
            return Ok(url);
        }
    }
}

fn check_name(name: &str, is_fifo: bool) -> SqsResult<()> {
    let stem = name.strip_suffix(".fifo").unwrap_or(name);
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if stem.is_empty() || name.len() > 80 || !stem.bytes().all(allowed) {
        return Err(SqsError::invalid_value(
            "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length",
        ));
    }
    match name.ends_with(".fifo") == is_fifo {
        true => Ok(()),
        false => Err(SqsError::invalid_value(
            "A queue name must end in .fifo if and only if the attribute FifoQueue is true.",
        )),
    }
}

/// Checks that the dead-letter queue exists, is in the same namespace and has the same type.
pub async fn check_redrive(
    ctx: &Context<'_>,
    location: &QueueRef,
    set: &Attributes,
) -> SqsResult<()> {
    if !set.contains_key(attributes::REDRIVE) {
        return Ok(());
    }
    let target = attributes::redrive_of(set).map(|redrive| redrive.target);
    if let Some(target) = target.filter(|target| target.namespace == location.namespace)
        && let Some(queue) = read(ctx, &target, None).await?
        && queue.is_fifo() == location.queue.ends_with(".fifo")
    {
        return Ok(());
    }
    Err(SqsError::invalid_value(
        "The dead-letter target must be an existing queue of the same account and type.",
    ))
}

/// Makes a FIFO queue ordered. Until the store redelivers by the rules of SQS, settings come as close as they can.
async fn apply_sqs_defaults(
    ctx: &Context<'_>,
    location: &QueueRef,
    is_fifo: bool,
) -> ApiResult<()> {
    let (namespace, queue) = (location.namespace.clone(), location.queue.clone());
    let mut settings = v1::QueueSettings {
        ordered: is_fifo,
        ..v1::QueueSettings::default()
    };
    if !ctx.feature_level().has(Feature::SqsRedelivery) {
        let get = v1::GetQueueRequest {
            namespace: namespace.clone(),
            queue: queue.clone(),
        };
        let own = ctx.call(get).await?.settings.unwrap_or_default();
        settings.max_attempts = or_default(own.max_attempts, ATTEMPTS_MAX);
        settings.max_lease_expirations = or_default(own.max_lease_expirations, ATTEMPTS_MAX);
        if (own.backoff_initial_ms, own.backoff_max_ms) == (0, 0) {
            (settings.backoff_initial_ms, settings.backoff_max_ms) = (1, 1);
        }
    }
    let update = v1::UpdateQueueRequest {
        namespace,
        queue,
        settings: Some(settings),
        reset: Vec::new(),
    };
    ctx.call(update).await.map(drop)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetQueueUrl {
    queue_name: String,
    #[serde(default, rename = "QueueOwnerAWSAccountId")]
    owner: String,
}

pub async fn url(ctx: &Context<'_>, request: GetQueueUrl) -> SqsResult<QueueUrl> {
    let mut location = ctx.address.named(&request.queue_name);
    if !is_account_id(&request.owner) {
        location.namespace = request.owner;
    }
    newest(ctx, &location).await?;
    Ok(QueueUrl {
        queue_url: ctx.address.url(&location),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListQueues {
    #[serde(default)]
    queue_name_prefix: String,
    #[serde(default)]
    next_token: String,
    max_results: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct QueueList {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    queue_urls: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

pub async fn list(ctx: &Context<'_>, request: ListQueues) -> SqsResult<QueueList> {
    let list = v1::ListRecordsRequest {
        namespace: ctx.address.named("").namespace,
        prefix: format!("{KEYS}{}", request.queue_name_prefix),
        page_size: request.max_results.unwrap_or(PAGE_SIZE_MAX as u32),
        page_token: request.next_token,
        ..v1::ListRecordsRequest::default()
    };
    let page = ctx.call(list).await?;
    let names = page
        .records
        .iter()
        .filter_map(|record| record.key.strip_prefix(KEYS));
    let urls = names.map(|name| ctx.address.url(&ctx.address.named(name)));
    // SQS paginates only if `MaxResults` is set.
    let has_more = request.max_results.is_some() && !page.next_page_token.is_empty();
    Ok(QueueList {
        queue_urls: urls.collect(),
        next_token: has_more.then_some(page.next_page_token),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ListSources {
    queue_url: String,
    /// The name of the last queue on the previous page.
    #[serde(default)]
    next_token: String,
    max_results: Option<usize>,
}

#[derive(Serialize)]
pub struct SourceList {
    #[serde(rename = "queueUrls")]
    queue_urls: Vec<String>,
    #[serde(rename = "NextToken", skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

pub async fn list_sources(ctx: &Context<'_>, request: ListSources) -> SqsResult<SourceList> {
    let target = find(ctx, &request.queue_url).await?.location;
    let mut all = sources(ctx, &target).await?;
    all.retain(|source| source.location.queue > request.next_token);
    let max = request.max_results.unwrap_or(usize::MAX).max(1);
    let urls = all.iter().map(|source| ctx.address.url(&source.location));
    Ok(SourceList {
        queue_urls: urls.take(max).collect(),
        next_token: (all.len() > max).then(|| all[max - 1].location.queue.clone()),
    })
}

pub async fn delete(ctx: &Context<'_>, request: QueueRequest) -> SqsResult<Empty> {
    let location = newest(ctx, &ctx.address.parse_url(&request.queue_url))
        .await?
        .location;
    loop {
        let delete = v1::DeleteQueueRequest {
            namespace: location.namespace.clone(),
            queue: location.queue.clone(),
            with_tasks: true,
            force: false,
        };
        let left = ctx.call(delete).await?.stats.unwrap_or_default();
        if left.scheduled + left.available + left.running + left.retryable + left.pending == 0 {
            break;
        }
    }
    let delete = v1::DeleteRecordRequest {
        key: key(&location),
        namespace: location.namespace,
        ..v1::DeleteRecordRequest::default()
    };
    ctx.call(delete).await?;
    Ok(Empty {})
}

pub async fn purge(ctx: &Context<'_>, request: QueueRequest) -> SqsResult<Empty> {
    let queue = find(ctx, &request.queue_url).await?;
    let location = &queue.location;
    loop {
        let act = v1::ActRequest {
            namespace: location.namespace.clone(),
            filter: Some(v1::Filter {
                queue: location.queue.clone(),
                all: true,
                ..v1::Filter::default()
            }),
            action: v1::Action::Delete.into(),
            ..v1::ActRequest::default()
        };
        if !ctx.call(act).await?.more {
            break;
        }
    }
    if queue.is_fifo() {
        // This comes last, so that no purged message leaves its deduplication id behind.
        let forget_ids = update(ctx, location, |queue| {
            queue.settings.purged = Some(queue.revision);
            Ok(())
        });
        match forget_ids.await {
            // Writing a record with a `RedrivePolicy` takes more than `Manage`, which is enough for a purge.
            Err(error) if error.code == ErrorCode::AccessDenied => {}
            result => result?,
        }
    }
    Ok(Empty {})
}
