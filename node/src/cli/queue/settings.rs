//! Updates some settings of a queue and keeps the others.

use anyhow::anyhow;
use prost::Name;
use taskstore_api::{CallError, v1};

use crate::cli::connection::Session;
use crate::cli::fields::{Setting, Values, changes, message, settings, values};
use server::error::Problem;
use server::handlers::RequestContext;
use server::handlers::operations::Call;
use server::protocol;
use service::clock::now_ms;
use state::model::{Level, Rejection};

const PAUSED: &str = "paused";

/// Returns the fields of `QueueRules`, plus `paused`.
pub fn queue_settings() -> impl Iterator<Item = Setting> {
    let rules = settings(protocol::message(v1::QueueRules::NAME));
    let queue = settings(protocol::message(v1::Queue::NAME));
    rules.chain(queue.filter(|setting| setting.field.name == PAUSED))
}

pub fn current_values(queue: &v1::Queue) -> Values {
    let mut set = values(&queue.rules.unwrap_or_default());
    set.insert(PAUSED.to_owned(), queue.paused.into());
    set
}

/// The settings to change, with their new values.
#[derive(Debug, Default)]
pub struct QueueSettings(pub Values);

impl QueueSettings {
    /// Adds the default of every other setting, except `paused` and the fields in `keep`.
    pub fn with_defaults(&self, keep: &[&str]) -> QueueSettings {
        let mut all = values(&v1::QueueRules::default());
        all.retain(|field, _| !keep.contains(&field.as_str()));
        all.extend(self.0.clone());
        QueueSettings(all)
    }

    /// Describes the queue's other settings that differ from their defaults.
    pub fn kept(&self, queue: &v1::Queue) -> Vec<String> {
        let [current, defaults] =
            [queue.rules, None].map(|rules| values(&rules.unwrap_or_default()));
        let others = queue_settings().filter(|it| !self.0.contains_key(it.field.name));
        let kept = others.filter(|it| it.value(&current) != it.value(&defaults));
        kept.map(|it| format!("{} {}", it.name(), it.format(it.value(&current))))
            .collect()
    }

    /// Updates the queue, or only validates the update in a dry run. Returns the resulting queue and the changes.
    pub async fn apply(
        &self,
        store: &Session,
        queue: &str,
        dry_run: bool,
    ) -> anyhow::Result<(v1::Queue, Vec<String>)> {
        let get = v1::GetQueueRequest {
            namespace: store.namespace.clone(),
            queue: queue.to_owned(),
        };
        let before = store.client.get_queue(get.clone()).await?;
        let current = current_values(&before);
        let mut desired = current.clone();
        desired.extend(self.0.clone());
        let changes = changes(queue_settings(), &current, &desired);
        let paused = desired.remove(PAUSED) == Some(true.into());
        let set = v1::SetQueueRequest {
            namespace: store.namespace.clone(),
            queue: queue.to_owned(),
            rules: Some(message(&desired)?),
        };
        let mut after = v1::Queue {
            rules: set.rules,
            paused,
            ..before.clone()
        };
        if dry_run {
            validate(set)?;
            check_order(&before, &after)?;
            return Ok((after, changes));
        }
        // Pause first and resume last, so that no task starts under a half-applied update.
        if paused && !before.paused {
            store.set_paused(queue, true).await?;
        }
        if after.rules != before.rules {
            let change = |rules: &mut v1::QueueRules| *rules = set.rules.unwrap_or_default();
            after.rules = store.client.update_queue(get, change).await?.rules;
        }
        if before.paused && !paused {
            store.set_paused(queue, false).await?;
        }
        Ok((after, changes))
    }
}

/// Rejects a change of `ordered` as the store would, which depends on the queue's tasks.
fn check_order(before: &v1::Queue, after: &v1::Queue) -> anyhow::Result<()> {
    let [was_ordered, is_ordered] = [before, after].map(|it| it.rules.is_some_and(|it| it.ordered));
    let tasks = before.stats.map_or(0, |it| {
        it.scheduled + it.available + it.running + it.retryable + it.pending
    });
    if was_ordered == is_ordered || tasks == 0 {
        return Ok(());
    }
    let queue = state::model::Name::parse(&before.queue)?;
    let problem = Problem::from(Rejection::QueueInUse { queue, tasks });
    Err(CallError::from(tonic::Status::from(problem)).into())
}

/// Validates a request as a member would.
pub fn validate(request: impl Call) -> anyhow::Result<()> {
    let context = RequestContext {
        now_ms: now_ms(),
        level: Level::LATEST,
        sent: &[],
    };
    let checked = request.prepare(context).map(drop);
    checked.map_err(|problem| anyhow!(problem.detail))
}
