//! The actions on a queue's attributes and tags.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_wire::v1;

use super::attributes::{self, Attributes};
use super::batch::Empty;
use super::context::Context;
use super::error::{ErrorCode, SqsError, SqsResult};
use super::queue_record::{Queue, newest, update};
use super::queues::{QueueRequest, check_redrive};
use service::clock::now_ms;

const TAGS_MAX: usize = 50;

async fn change(
    ctx: &Context<'_>,
    url: &str,
    change: impl Fn(&mut Queue) -> SqsResult<()>,
) -> SqsResult<Empty> {
    update(ctx, &ctx.address.parse_url(url), change).await?;
    Ok(Empty {})
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct GetAttributes {
    queue_url: String,
    #[serde(default)]
    attribute_names: Vec<String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct QueueAttributes {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    attributes: Attributes,
}

pub async fn get_attributes(
    ctx: &Context<'_>,
    request: GetAttributes,
) -> SqsResult<QueueAttributes> {
    let queue = newest(ctx, &ctx.address.parse_url(&request.queue_url)).await?;
    if request.attribute_names.is_empty() {
        let attributes = Attributes::new();
        return Ok(QueueAttributes { attributes });
    }
    let stats = v1::QueueStatsRequest {
        namespace: queue.location.namespace.clone(),
        queue: queue.location.queue.clone(),
        min_revision: None,
    };
    let stats = ctx.call(stats).await?;
    let mut all = attributes::reported(&queue.settings.attributes);
    all.insert("QueueArn".into(), ctx.address.arn(&queue.location));
    // Below feature level 11, a requeued message is `RETRYABLE` for a millisecond.
    let visible = stats.available + stats.retryable;
    for (name, number) in [
        ("ApproximateNumberOfMessages", visible),
        ("ApproximateNumberOfMessagesNotVisible", stats.running),
        (
            "ApproximateNumberOfMessagesDelayed",
            stats.scheduled + stats.pending,
        ),
        ("CreatedTimestamp", queue.settings.created_ms / 1_000),
        ("LastModifiedTimestamp", queue.settings.modified),
    ] {
        all.insert(name.into(), number.to_string());
    }
    let names = &request.attribute_names;
    if names.iter().any(|name| name == "All") {
        return Ok(QueueAttributes { attributes: all });
    }
    let unknown = names
        .iter()
        .find(|name| !all.contains_key(*name) && !attributes::is_known(name));
    if let Some(name) = unknown {
        return Err(attributes::unknown(name));
    }
    all.retain(|name, _| names.contains(name));
    Ok(QueueAttributes { attributes: all })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SetAttributes {
    queue_url: String,
    #[serde(default)]
    attributes: Attributes,
}

pub async fn set_attributes(ctx: &Context<'_>, request: SetAttributes) -> SqsResult<Empty> {
    let given = attributes::checked(request.attributes)?;
    let set = given
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let location = ctx.address.parse_url(&request.queue_url);
    check_redrive(ctx, &location, &set.collect()).await?;
    change(ctx, &request.queue_url, |queue| {
        let fifo = given.get(attributes::FIFO);
        if fifo.is_some_and(|fifo| fifo.is_some() != queue.is_fifo()) {
            return Err(match queue.is_fifo() {
                true => SqsError::new(
                    ErrorCode::InvalidAttributeValue,
                    "Invalid value for the parameter FifoQueue. Reason: Modifying queue type is not supported.",
                ),
                false => attributes::unknown(attributes::FIFO),
            });
        }
        let current = &mut queue.settings.attributes;
        for (name, value) in &given {
            match value {
                Some(value) => current.insert(name.clone(), value.clone()),
                None => current.remove(name),
            };
        }
        queue.settings.modified = now_ms() / 1_000;
        Ok(())
    })
    .await
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Tags {
    #[serde(default, skip_serializing)]
    queue_url: String,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<String, String>,
}

pub async fn tags(ctx: &Context<'_>, request: QueueRequest) -> SqsResult<Tags> {
    let queue = newest(ctx, &ctx.address.parse_url(&request.queue_url)).await?;
    Ok(Tags {
        queue_url: request.queue_url,
        tags: queue.settings.tags,
    })
}

pub async fn tag(ctx: &Context<'_>, request: Tags) -> SqsResult<Empty> {
    if request.tags.is_empty() {
        return Err(SqsError::missing("Tags"));
    }
    change(ctx, &request.queue_url, |queue| {
        queue.settings.tags.extend(request.tags.clone());
        match queue.settings.tags.len() > TAGS_MAX {
            true => Err(SqsError::invalid_value(format!(
                "Too many tags added for queue {}.",
                queue.location.queue
            ))),
            false => Ok(()),
        }
    })
    .await
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Untag {
    queue_url: String,
    #[serde(default)]
    tag_keys: Vec<String>,
}

pub async fn untag(ctx: &Context<'_>, request: Untag) -> SqsResult<Empty> {
    if request.tag_keys.is_empty() {
        return Err(SqsError::invalid_value(
            "Tag keys must be between 1 and 128 characters in length.",
        ));
    }
    change(ctx, &request.queue_url, |queue| {
        let tags = &mut queue.settings.tags;
        tags.retain(|key, _| !request.tag_keys.contains(key));
        Ok(())
    })
    .await
}
