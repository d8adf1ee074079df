//! The actions about whole queues: create, find, list, purge and delete them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use taskstore_api::v1;

use super::attributes::{self, Attributes};
use super::context::{Ask, Place};
use super::error::{Fault, Kind};
use super::queue_record::{KEYS, Queue, Settings, find, key, newest, read, write};
use crate::error::Problem;
use limits::{ATTEMPTS_MAX, PAGE_SIZE_MAX};
use service::clock::now_ms;

#[derive(Serialize)]
pub struct Nothing {}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct AtUrl {
    pub queue_url: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Create {
    #[serde(default)]
    queue_name: String,
    #[serde(default)]
    attributes: Attributes,
    #[serde(default, rename = "tags")]
    tags: BTreeMap<String, String>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Url {
    queue_url: String,
}

pub async fn create(ask: &Ask<'_>, request: Create) -> Result<Url, Fault> {
    let given = attributes::checked(request.attributes)?;
    let set = given
        .iter()
        .filter_map(|(name, value)| Some((name.clone(), value.clone()?)));
    let set: Attributes = set.collect();
    check_name(&request.queue_name, attributes::is_fifo(&set))?;
    let place = ask.address.named(&request.queue_name);
    check_redrive(ask, &place, &set).await?;
    let url = Url {
        queue_url: ask.address.url(&place),
    };
    loop {
        if let Some(known) = read(ask, &place, None).await? {
            let holds = attributes::all(&known.settings.attributes);
            let differs = |(name, value): (&String, &Option<String>)| {
                value.is_some() && holds.get(name) != value.as_ref()
            };
            return match given.iter().any(differs) {
                true => Err(Fault::new(
                    Kind::QueueNameExists,
                    "A queue already exists with the same name and a different value for an attribute.",
                )),
                false => Ok(url),
            };
        }
        set_rules(ask, &place, attributes::is_fifo(&set)).await?;
        let created_ms = now_ms();
        let queue = Queue {
            place: place.clone(),
            settings: Settings {
                created_ms,
                modified: created_ms / 1_000,
                attributes: set.clone(),
                tags: request.tags.clone(),
            },
            revision: 0,
        };
        if write(ask, &queue).await? {
            return Ok(url);
        }
    }
}

fn check_name(name: &str, is_fifo: bool) -> Result<(), Fault> {
    let (stem, ends_so) = match name.strip_suffix(".fifo") {
        Some(stem) => (stem, true),
        None => (name, false),
    };
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    if stem.is_empty() || name.len() > 80 || !stem.bytes().all(allowed) {
        return Err(Fault::value(
            "Can only include alphanumeric characters, hyphens, or underscores. 1 to 80 in length",
        ));
    }
    match ends_so == is_fifo {
        true => Ok(()),
        false => Err(Fault::value(
            "A queue name must end in .fifo if and only if the attribute FifoQueue is true.",
        )),
    }
}

/// Checks that the queue for dead letters is there, in the same namespace and of the same kind.
pub async fn check_redrive(ask: &Ask<'_>, place: &Place, set: &Attributes) -> Result<(), Fault> {
    if !set.contains_key(attributes::REDRIVE) {
        return Ok(());
    }
    let target = attributes::redrive_of(set).map(|redrive| redrive.target);
    if let Some(target) = target.filter(|target| target.namespace == place.namespace)
        && let Some(queue) = read(ask, &target, None).await?
        && queue.is_fifo() == place.queue.ends_with(".fifo")
    {
        return Ok(());
    }
    Err(Fault::value(
        "The dead-letter target must be an existing queue of the same account and type.",
    ))
}

/// Lets a task that was not finished run again at once, as SQS does. Rules that somebody has set stay.
async fn set_rules(ask: &Ask<'_>, place: &Place, is_fifo: bool) -> Result<(), Problem> {
    let (namespace, queue) = (place.namespace.clone(), place.queue.clone());
    let get = v1::GetQueueRequest {
        namespace: namespace.clone(),
        queue: queue.clone(),
    };
    let mut rules = ask.call(get).await?.rules.unwrap_or_default();
    for most in [&mut rules.attempts_max, &mut rules.crashes_max] {
        if *most == 0 {
            *most = ATTEMPTS_MAX;
        }
    }
    if (rules.retry_ms_first, rules.retry_ms_max) == (0, 0) {
        (rules.retry_ms_first, rules.retry_ms_max) = (1, 1);
    }
    rules.ordered |= is_fifo;
    let set = v1::SetQueueRequest {
        namespace,
        queue,
        rules: Some(rules),
    };
    ask.call(set).await.map(drop)
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Named {
    queue_name: String,
}

pub async fn url(ask: &Ask<'_>, request: Named) -> Result<Url, Fault> {
    let place = ask.address.named(&request.queue_name);
    newest(ask, &place).await?;
    Ok(Url {
        queue_url: ask.address.url(&place),
    })
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct List {
    #[serde(default)]
    queue_name_prefix: String,
    #[serde(default)]
    next_token: String,
    max_results: Option<u32>,
}

#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub struct Listed {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    queue_urls: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_token: Option<String>,
}

pub async fn list(ask: &Ask<'_>, request: List) -> Result<Listed, Fault> {
    let list = v1::ListRecordsRequest {
        namespace: ask.address.named("").namespace,
        prefix: format!("{KEYS}{}", request.queue_name_prefix),
        page_size: request.max_results.unwrap_or(PAGE_SIZE_MAX as u32),
        page_token: request.next_token,
        ..v1::ListRecordsRequest::default()
    };
    let page = ask.call(list).await?;
    let names = page
        .records
        .iter()
        .filter_map(|record| record.key.strip_prefix(KEYS));
    let urls = names.map(|name| ask.address.url(&ask.address.named(name)));
    // Only clients that ask for pages read further ones.
    let has_more = request.max_results.is_some() && !page.next_page_token.is_empty();
    Ok(Listed {
        queue_urls: urls.collect(),
        next_token: has_more.then_some(page.next_page_token),
    })
}

pub async fn delete(ask: &Ask<'_>, request: AtUrl) -> Result<Nothing, Fault> {
    let place = newest(ask, &ask.address.at(&request.queue_url))
        .await?
        .place;
    loop {
        let delete = v1::DeleteQueueRequest {
            namespace: place.namespace.clone(),
            queue: place.queue.clone(),
            with_tasks: true,
        };
        let left = ask.call(delete).await?.stats.unwrap_or_default();
        if left.scheduled + left.available + left.running + left.retryable + left.pending == 0 {
            break;
        }
    }
    let delete = v1::DeleteRecordRequest {
        key: key(&place),
        namespace: place.namespace,
        ..v1::DeleteRecordRequest::default()
    };
    ask.call(delete).await?;
    Ok(Nothing {})
}

pub async fn purge(ask: &Ask<'_>, request: AtUrl) -> Result<Nothing, Fault> {
    let place = find(ask, &request.queue_url).await?.place;
    loop {
        let act = v1::ActRequest {
            namespace: place.namespace.clone(),
            filter: Some(v1::Filter {
                queue: place.queue.clone(),
                ..v1::Filter::default()
            }),
            action: v1::Action::Delete.into(),
            ..v1::ActRequest::default()
        };
        if !ask.call(act).await?.more {
            return Ok(Nothing {});
        }
    }
}
