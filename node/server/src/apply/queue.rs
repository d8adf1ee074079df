//! Plans the settings of a queue.

use taskstore_wire::v1;

use super::store::{Object, Plan, Store, Write};
use crate::error::ApiResult;
use crate::json::{message, values};
use crate::sqs::QUEUE_KEYS;
use settings::{PAUSED, Values, changes, queue_settings};
use state::model::{Rejection, Settings};
use state::validate::REQUEST;

/// The fields of `QueueSettings` that make a queue behave as its SQS clients expect.
const SQS_SETTINGS: [&str; 5] = [
    "max_attempts",
    "max_lease_expirations",
    "backoff_initial_ms",
    "backoff_max_ms",
    "ordered",
];

/// What happens to the settings that are not given.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Omitted {
    Kept,
    /// Except for a pause, and for the settings of an SQS queue.
    Reset,
}

pub fn current_values(queue: &v1::Queue) -> Values {
    let mut set = values(&queue.settings.unwrap_or_default());
    set.insert(PAUSED.to_owned(), queue.paused.into());
    set
}

/// Returns a read of the record that exists if an SQS client created the queue.
pub fn sqs_record(store: &impl Store, queue: &str) -> v1::GetRecordsRequest {
    v1::GetRecordsRequest {
        namespace: store.namespace(),
        keys: vec![format!("{QUEUE_KEYS}{queue}")],
        ..Default::default()
    }
}

pub async fn plan<S: Store>(
    store: &S,
    name: &str,
    settings: &Values,
    omitted: Omitted,
) -> Result<Plan, S::Error> {
    let before = store.queue(name).await?;
    let mut desired = Values::new();
    if omitted == Omitted::Reset {
        desired = values(&v1::QueueSettings::default());
        if store.is_sqs_queue(name).await? {
            desired.retain(|field, _| !SQS_SETTINGS.contains(&field.as_str()));
        }
    }
    desired.extend(settings.clone());
    diff(before, desired).map_err(S::error)
}

fn diff(before: v1::Queue, settings: Values) -> ApiResult<Plan> {
    let current = current_values(&before);
    let mut desired = current.clone();
    settings::update(&mut desired, settings);
    let changes = changes(queue_settings(), &current, &desired);
    let paused = desired.remove(PAUSED) == Some(true.into());
    let settings: v1::QueueSettings = message(&desired)?;
    let names = || (before.namespace.clone(), before.queue.clone());
    let mut writes = Vec::new();
    // Pause first and resume last, so that no task starts under a half-applied update.
    if paused && !before.paused {
        let (namespace, queue) = names();
        writes.push(Write::PauseQueue(v1::PauseQueueRequest {
            namespace,
            queue,
        }));
    }
    if settings != before.settings.unwrap_or_default() {
        desired.retain(|name, value| current.get(name) != Some(value));
        let defaults = values(&v1::QueueSettings::default());
        let reset = desired
            .iter()
            .filter(|(name, value)| defaults.get(*name) == Some(value));
        let (namespace, queue) = names();
        writes.push(Write::UpdateQueue(v1::UpdateQueueRequest {
            namespace,
            queue,
            settings: Some(message(&desired)?),
            reset: reset.map(|(name, _)| name.clone()).collect(),
        }));
    }
    if before.paused && !paused {
        let (namespace, queue) = names();
        writes.push(Write::ResumeQueue(v1::ResumeQueueRequest {
            namespace,
            queue,
        }));
    }
    Ok(Plan {
        changes,
        writes,
        conflict: check(&before, &settings),
        object: Object::Queue(Box::new(v1::Queue {
            settings: Some(settings),
            paused,
            ..before
        })),
    })
}

/// Rejects the resulting settings as the store would. A change of `ordered` depends on the queue's tasks.
fn check(before: &v1::Queue, settings: &v1::QueueSettings) -> ApiResult<()> {
    settings.check().map_err(Rejection::SettingsConflict)?;
    let tasks = before.stats.map_or(0, |it| {
        it.scheduled + it.available + it.running + it.retryable + it.pending
    });
    if before.settings.unwrap_or_default().ordered == settings.ordered || tasks == 0 {
        return Ok(());
    }
    let queue = REQUEST.name("queue", &before.queue)?;
    Err(Rejection::QueueInUse { queue, tasks }.into())
}
