//! `taskstore queue`: configures, pauses, inspects and deletes queues.

mod args;
mod settings;

use anyhow::bail;
use taskstore_api::{CallError, v1};

pub use self::args::Action;
use self::settings::current_values;
pub use self::settings::{QueueSettings, queue_settings, validate};
use super::connection::Session;
use super::output::table::{fields, print_lines};

const COLUMNS: [&str; 5] = [
    "queue",
    "available",
    "running",
    "oldest_available",
    "paused",
];

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    match action {
        Action::List { prefix, columns } => {
            let what = format!("queues in {}/{prefix}", store.namespace);
            let print = |queues: &[v1::ListedQueue]| columns.print(queues, &COLUMNS);
            let queues = |page: v1::ListQueuesResponse| page.queues;
            let request = store.queues(&prefix);
            store.list(request, queues, &what, print).await?;
        }
        Action::Show(it) => store.call(it.message(&store.namespace)?, print).await?,
        Action::Set(set) => {
            let settings = QueueSettings(set.settings.given);
            let (after, changes) = settings.apply(store, &set.queue, false).await?;
            store.print_changes(&format!("queue {}", set.queue), &after, &changes);
        }
        Action::Pause(on) => set_paused(store, &on.queues, true).await?,
        Action::Resume(on) => set_paused(store, &on.queues, false).await?,
        Action::Delete { on, with_tasks } => {
            for queue in on.queues {
                let request = v1::DeleteQueueRequest {
                    namespace: store.namespace.clone(),
                    queue,
                    with_tasks,
                };
                let deleted =
                    delete_until_empty(async || store.client.call(request.clone()).await).await?;
                store.print(&deleted, |queue| println!("{} deleted", queue.queue));
            }
        }
    }
    Ok(())
}

fn print(queue: &v1::Queue) {
    let name = format!("{}/{}", queue.namespace, queue.queue);
    let mut lines = vec![("queue".to_owned(), name)];
    // Show settings in the form that `queue set` accepts.
    let set = current_values(queue);
    lines.extend(queue_settings().map(|one| (one.name(), one.format(one.value(&set)))));
    lines.extend(fields(&queue.stats.unwrap_or_default()));
    print_lines(&lines);
}

async fn set_paused(store: &Session, queues: &[String], is_paused: bool) -> anyhow::Result<()> {
    for queue in queues {
        let queue = store.set_paused(queue, is_paused).await?;
        store.print(&queue, |queue| match queue.paused {
            true => println!("{} is paused", queue.queue),
            false => println!("{} is not paused", queue.queue),
        });
    }
    Ok(())
}

/// Repeats a delete request until the queue is empty. One request may run out of time on a large queue.
async fn delete_until_empty(
    mut delete: impl AsyncFnMut() -> Result<v1::Queue, CallError>,
) -> anyhow::Result<v1::Queue> {
    let mut previous = u64::MAX;
    loop {
        let queue = delete().await?;
        match task_count(&queue.stats.unwrap_or_default()) {
            0 => return Ok(queue),
            remaining if remaining < previous => previous = remaining,
            remaining => bail!(
                "queue {} was not deleted: {remaining} tasks remain; stop its producers and try again",
                queue.queue
            ),
        }
    }
}

pub(super) fn task_count(stats: &v1::QueueStatsResponse) -> u64 {
    let waiting = stats.scheduled + stats.pending + stats.available + stats.retryable;
    waiting + stats.running + stats.completed + stats.discarded + stats.cancelled
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::fields::message;

    /// Deletes a queue whose responses report these task counts in one state. Returns the number of requests.
    async fn delete(state: &str, counts: &[u64]) -> anyhow::Result<usize> {
        let mut requests = 0;
        let respond = async || {
            requests += 1;
            let queue = json!({"queue": "mail", "stats": {state: counts[requests - 1]}});
            Ok(message(queue.as_object().unwrap()).unwrap())
        };
        delete_until_empty(respond).await?;
        Ok(requests)
    }

    #[tokio::test]
    async fn a_delete_repeats_until_no_task_remains_in_any_state() {
        let states = (1..).map_while(|number| v1::TaskState::try_from(number).ok());
        let states: Vec<_> = states
            .map(|it| it.as_str_name().replace("TASK_STATE_", ""))
            .collect();
        assert!(states.len() >= 8, "{states:?}");
        for state in states {
            let requests = delete(&state.to_lowercase(), &[9, 4, 0]).await;
            assert_eq!(requests.unwrap(), 3, "{state}");
        }
    }

    #[tokio::test]
    async fn a_delete_without_progress_fails() {
        for counts in [[9, 4, 4], [9, 2, 4]] {
            let error = delete("retryable", &counts).await.unwrap_err().to_string();
            assert!(
                error.contains("mail was not deleted: 4 tasks remain"),
                "{error}"
            );
        }
    }
}
