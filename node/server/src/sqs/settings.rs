//! The actions about the attributes and tags of a queue.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::attributes::{self, Attributes};
use super::context::Ask;
use super::error::Fault;
use super::queue_record::{Queue, newest, write};
use super::queues::{AtUrl, Nothing, check_redrive};
use service::clock::now_ms;

const TAGS_MAX: usize = 50;

async fn change(
    ask: &Ask<'_>,
    url: &str,
    change: impl Fn(&mut Queue) -> Result<(), Fault>,
) -> Result<Nothing, Fault> {
    loop {
        let mut queue = newest(ask, &ask.address.at(url)).await?;
        change(&mut queue)?;
        if write(ask, &queue).await? {
            return Ok(Nothing {});
        }
    }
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
pub struct Shown {
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    attributes: Attributes,
}

pub async fn get_attributes(ask: &Ask<'_>, request: GetAttributes) -> Result<Shown, Fault> {
    let queue = newest(ask, &ask.address.at(&request.queue_url)).await?;
    if request.attribute_names.is_empty() {
        let attributes = Attributes::new();
        return Ok(Shown { attributes });
    }
    let stats = v1::QueueStatsRequest {
        namespace: queue.place.namespace.clone(),
        queue: queue.place.queue.clone(),
        min_revision: None,
    };
    let stats = ask.call(stats).await?;
    let mut all = attributes::all(&queue.settings.attributes);
    all.insert("QueueArn".into(), ask.address.arn(&queue.place));
    // A message that comes back is retryable for a millisecond.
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
        return Ok(Shown { attributes: all });
    }
    let unknown = names
        .iter()
        .find(|name| !all.contains_key(*name) && !attributes::is_known(name));
    if let Some(name) = unknown {
        return Err(attributes::unknown(name));
    }
    all.retain(|name, _| names.contains(name));
    Ok(Shown { attributes: all })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SetAttributes {
    queue_url: String,
    #[serde(default)]
    attributes: Attributes,
}

pub async fn set_attributes(ask: &Ask<'_>, request: SetAttributes) -> Result<Nothing, Fault> {
    let given = attributes::checked(request.attributes)?;
    let set = given
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let place = ask.address.at(&request.queue_url);
    check_redrive(ask, &place, &set.collect()).await?;
    change(ask, &request.queue_url, |queue| {
        let fifo = given.get(attributes::FIFO);
        if fifo.is_some_and(|fifo| fifo.is_some() != queue.is_fifo()) {
            return Err(Fault::value(
                "FifoQueue can be set only when the queue is created.",
            ));
        }
        for (name, value) in &given {
            match value {
                Some(value) => queue
                    .settings
                    .attributes
                    .insert(name.clone(), value.clone()),
                None => queue.settings.attributes.remove(name),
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

pub async fn tags(ask: &Ask<'_>, request: AtUrl) -> Result<Tags, Fault> {
    let queue = newest(ask, &ask.address.at(&request.queue_url)).await?;
    Ok(Tags {
        queue_url: request.queue_url,
        tags: queue.settings.tags,
    })
}

pub async fn tag(ask: &Ask<'_>, request: Tags) -> Result<Nothing, Fault> {
    if request.tags.is_empty() {
        return Err(Fault::missing("Tags"));
    }
    change(ask, &request.queue_url, |queue| {
        queue.settings.tags.extend(request.tags.clone());
        match queue.settings.tags.len() > TAGS_MAX {
            true => Err(Fault::value(format!(
                "Too many tags added for queue {}.",
                queue.place.queue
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

pub async fn untag(ask: &Ask<'_>, request: Untag) -> Result<Nothing, Fault> {
    if request.tag_keys.is_empty() {
        return Err(Fault::value(
            "Tag keys must be between 1 and 128 characters in length.",
        ));
    }
    change(ask, &request.queue_url, |queue| {
        queue
            .settings
            .tags
            .retain(|key, _| !request.tag_keys.contains(key));
        Ok(())
    })
    .await
}
