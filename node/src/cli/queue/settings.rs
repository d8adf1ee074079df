//! The settings that a user wants a queue to have, and the changes that lead there.

use anyhow::anyhow;
use prost::Name;
use taskstore_api::v1;

use crate::cli::fields::{Setting, Values, changes, message, settings, values};
use crate::cli::connection::Session;
use server::convert::Arrival;
use server::operations::Call;
use server::protocol;
use service::clock::now_ms;
use state::FEATURE_LEVEL;

const PAUSED: &str = "paused";

/// Returns the settings of a queue: its rules and its pause.
pub fn queue_settings() -> impl Iterator<Item = Setting> {
    let rules = settings(protocol::message(v1::QueueRules::NAME));
    let queue = settings(protocol::message(v1::Queue::NAME));
    rules.chain(queue.filter(|setting| setting.field.name == PAUSED))
}

/// Returns the settings of a queue with their values.
pub fn set_values(queue: &v1::Queue) -> Values {
    let mut set = values(&queue.rules.unwrap_or_default());
    set.insert(PAUSED.to_owned(), queue.paused.into());
    set
}

/// Settings with the values that they should have. All others stay as they are.
#[derive(Debug, Default)]
pub struct Wanted(pub Values);

impl Wanted {
    /// Changes the queue in the store, or with `dry_run` only checks whether the store would take the changes. Returns
    /// the queue as it then is, and a description of each change.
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
        let before = store.client.get_queue(get).await?;
        let was = set_values(&before);
        let mut will_be = was.clone();
        will_be.extend(self.0.clone());
        let changes = changes(queue_settings(), &was, &will_be);
        let paused = will_be.remove(PAUSED) == Some(true.into());
        let set = v1::SetQueueRequest {
            namespace: store.namespace.clone(),
            queue: queue.to_owned(),
            rules: Some(message(&will_be)?),
        };
        let mut after = v1::Queue {
            rules: set.rules,
            paused,
            ..before.clone()
        };
        if dry_run {
            check(set)?;
            return Ok((after, changes));
        }
        // The queue is paused while its rules change, so that no task starts by half of what is wanted.
        if paused && !before.paused {
            store.set_paused(queue, true).await?;
        }
        if after.rules != before.rules {
            after.rules = store.client.set_queue(set).await?.rules;
        }
        if before.paused && !paused {
            store.set_paused(queue, false).await?;
        }
        Ok((after, changes))
    }
}

/// Checks a request as a member would.
pub fn check(request: impl Call) -> anyhow::Result<()> {
    let arrival = Arrival {
        now_ms: now_ms(),
        level: FEATURE_LEVEL,
        sent: &[],
    };
    let checked = request.ask(arrival).map(drop);
    checked.map_err(|problem| anyhow!(problem.detail))
}
