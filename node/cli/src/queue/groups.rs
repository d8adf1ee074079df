//! The parts of `taskstore queue` that concern single groups.

use std::time::Duration;

use anyhow::{anyhow, bail};
use taskstore_api::v1::{self, Wait};

use super::defaults;
use crate::connection::Session;
use crate::output::table::{Line, fields, is_set, print_table};
use crate::output::{escaped, time};
use server::json::{message, values};
use settings::{Values, duration, names};

const COLUMNS: [&str; 9] = [
    "group",
    "unfinished",
    "available",
    "running",
    "max_concurrency",
    "rate_limit",
    "rate_period",
    "waits_for",
    "waits_until",
];
const LARGEST_SHOWN: u32 = 10;

fn request(store: &Session, queue: String) -> v1::ListGroupsRequest {
    v1::ListGroupsRequest {
        namespace: store.namespace.clone(),
        queue,
        ..Default::default()
    }
}

/// The period of a group that has a rate limit of its own, but no period.
async fn default_period_ms(store: &Session, queue: &str) -> anyhow::Result<u64> {
    let get = v1::GetQueueRequest {
        namespace: store.namespace.clone(),
        queue: queue.into(),
    };
    let settings = store.client.call(get).await?.settings.unwrap_or_default();
    Ok(match settings.group_rate_period_ms {
        ms @ 1.. if settings.group_rate_limit > 0 => ms,
        _ => defaults::of(&settings).group_rate_period_ms,
    })
}

pub async fn list(store: &Session, queue: String, overridden: bool) -> anyhow::Result<()> {
    let period_ms = default_period_ms(store, &queue).await?;
    let print = |groups: &[v1::Group]| print(groups, period_ms);
    let request = v1::ListGroupsRequest {
        overridden,
        ..request(store, queue)
    };
    Ok(store
        .list(request, |page| page.groups, "groups", print)
        .await?)
}

/// Prints nothing if the queue has no groups, or they cannot be listed.
pub async fn print_largest(store: &Session, queue: String) {
    let request = v1::ListGroupsRequest {
        page_size: LARGEST_SHOWN,
        ..request(store, queue.clone())
    };
    if !store.is_json
        && let Ok(listed) = store.client.call(request).await
        && !listed.groups.is_empty()
        && let Ok(period_ms) = default_period_ms(store, &queue).await
    {
        println!("\nLargest groups, of {}:", listed.active_groups);
        print(&listed.groups, period_ms);
    }
}

/// Keeps the limits that are not `given`.
pub async fn set(
    store: &Session,
    queue: String,
    group: String,
    given: Values,
) -> anyhow::Result<()> {
    let defaults = values(&v1::GroupSettings::default());
    if let Some(field) = given.keys().find(|field| !defaults.contains_key(*field)) {
        let flag = names::name(field).replace('_', "-");
        bail!(
            "--{flag} cannot be set for one group; use --max-concurrency, --rate-limit or --rate-period"
        );
    }
    let period_ms = default_period_ms(store, &queue).await?;
    let reset = given.iter().filter(|(_, value)| **value == 0);
    let set = v1::UpdateGroupRequest {
        namespace: store.namespace.clone(),
        queue,
        group,
        settings: Some(message(&given).map_err(|problem| anyhow!(problem.detail))?),
        reset: reset.map(|(name, _)| name.clone()).collect(),
    };
    Ok(store
        .call(set, |it| print(std::slice::from_ref(it), period_ms))
        .await?)
}

pub async fn pause(
    store: &Session,
    queues: Vec<String>,
    group: &str,
    duration: Option<Duration>,
) -> anyhow::Result<()> {
    for queue in queues {
        let request = v1::PauseGroupRequest {
            namespace: store.namespace.clone(),
            queue: queue.clone(),
            group: group.into(),
            // The API takes 0 for a pause without an end.
            duration_ms: duration.map_or(0, |it| duration::ms(it).max(1)),
        };
        store.call(request, |it| print_pause(&queue, it)).await?;
    }
    Ok(())
}

pub async fn resume(store: &Session, queues: Vec<String>, group: &str) -> anyhow::Result<()> {
    for queue in queues {
        let request = v1::ResumeGroupRequest {
            namespace: store.namespace.clone(),
            queue: queue.clone(),
            group: group.into(),
        };
        store.call(request, |it| print_pause(&queue, it)).await?;
    }
    Ok(())
}

fn print_pause(queue: &str, group: &v1::Group) {
    let state = match (group.paused, group.paused_until_ms) {
        (false, _) => "not paused".to_owned(),
        (true, 0) => "paused".to_owned(),
        (true, ms) => format!("paused until {}", time(ms)),
    };
    let (name, tasks) = (escaped(&group.group), group.unfinished);
    println!("group {name} of {queue} is {state}; unfinished tasks: {tasks}");
}

fn print(groups: &[v1::Group], default_period_ms: u64) {
    let row = |mut group: v1::Group| {
        if let Some(limits) = &mut group.settings
            && limits.rate_limit > 0
            && limits.rate_period_ms == 0
        {
            limits.rate_period_ms = default_period_ms;
        }
        let is_shown = |line: &Line| match &*line.0 {
            "group" | "unfinished" | "available" | "running" => true,
            "waits_for" => group.waits_for() != Wait::Unspecified,
            _ => is_set(line),
        };
        fields(&group).into_iter().filter(is_shown).collect()
    };
    print_table(groups.iter().cloned().map(row), &COLUMNS);
}
