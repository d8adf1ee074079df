//! `taskstore queue`: configures, pauses, inspects and deletes queues.

mod args;
mod defaults;
mod groups;
mod unhandled;

use anyhow::bail;
use taskstore_api::{CallError, v1};

pub use self::args::{Action, Selection};
use super::connection::Session;
use super::declared::print_changes;
use super::output::table::{fields, print_lines};
use server::apply::{Desired, Item, Omitted, current_values};
use server::json::values;
use settings::queue_settings;

/// Looking for tasks without a handler takes a request per queue.
const QUEUES_EXAMINED_MAX: usize = 20;
const COLUMNS: [&str; 7] = [
    "queue",
    "available",
    "running",
    "oldest_available",
    "paused",
    "retryable",
    "discarded",
];

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    match action {
        Action::List { queues, columns } => {
            let namespace = if queues.all_namespaces {
                "*"
            } else {
                &store.namespace
            };
            let what = format!("queues in {namespace}/{}", queues.prefix);
            let mut retrying = Vec::new();
            let print = |rows: &[v1::ListedQueue]| {
                columns.print(rows, &queues.columns(&COLUMNS));
                let rows = rows
                    .iter()
                    .filter(|it| it.stats.is_some_and(|stats| stats.retryable > 0));
                retrying.extend(rows.take(QUEUES_EXAMINED_MAX).cloned());
            };
            let rows = |page: v1::ListQueuesResponse| page.queues;
            store
                .list(queues.request(store), rows, &what, print)
                .await?;
            for it in retrying {
                unhandled::report(store, &it.namespace, &it.queue).await;
            }
        }
        Action::Show(it) => {
            let request = it.message(&store.namespace)?;
            store.call(request.clone(), print).await?;
            unhandled::report(store, &request.namespace, &request.queue).await;
            groups::print_largest(store, request.queue).await;
        }
        Action::Groups { queue, overridden } => groups::list(store, queue, overridden).await?,
        Action::Set(args::Set {
            queue,
            group: Some(group),
            settings,
        }) => groups::set(store, queue, group, settings.given).await?,
        Action::Set(set) => {
            let item = Item {
                name: set.queue,
                desired: Desired::Queue(set.settings.given, Omitted::Kept),
            };
            print_changes(store, &item, &item.apply(store).await?);
        }
        Action::Pause {
            on,
            group: Some(group),
            duration,
        } => groups::pause(store, on.queues, &group, duration).await?,
        Action::Resume {
            on,
            group: Some(group),
        } => groups::resume(store, on.queues, &group).await?,
        Action::Pause { on, .. } => set_paused(store, &on.queues, true).await?,
        Action::Resume { on, .. } => set_paused(store, &on.queues, false).await?,
        Action::Delete {
            on,
            with_tasks,
            force,
        } => {
            for queue in on.queues {
                let request = v1::DeleteQueueRequest {
                    namespace: store.namespace.clone(),
                    queue,
                    with_tasks,
                    force,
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
    if !exists(queue) {
        eprintln!("warning: queue {name} does not exist");
    }
    let mut lines = vec![("queue".to_owned(), name)];
    let (set, settings) = (current_values(queue), queue.settings.unwrap_or_default());
    let defaults = values(&defaults::of(&settings));
    lines.extend(queue_settings().map(|it| {
        let text = match (it.value(&set), it.value(&defaults)) {
            (value, _) if value != 0 => it.format(value),
            (_, default) if default != 0 => format!("{} (default)", it.format(default)),
            _ => "unlimited (default)".to_owned(),
        };
        (it.name(), text)
    }));
    lines.extend(fields(&queue.stats.unwrap_or_default()));
    print_lines(&lines);
}

/// The store describes an unknown queue as an empty one.
fn exists(queue: &v1::Queue) -> bool {
    queue.paused
        || queue.settings.unwrap_or_default() != v1::QueueSettings::default()
        || queue.stats.unwrap_or_default() != v1::QueueStatsResponse::default()
}

async fn set_paused(store: &Session, queues: &[String], is_paused: bool) -> anyhow::Result<()> {
    for queue in queues {
        let get = v1::GetQueueRequest {
            namespace: store.namespace.clone(),
            queue: queue.clone(),
        };
        // A caller may be allowed to pause a queue, but not to read it.
        let is_unknown = store.client.call(get).await.is_ok_and(|it| !exists(&it));
        let queue = store.set_paused(queue, is_paused).await?;
        if is_unknown {
            let outcome = match is_paused {
                true => "did not exist, and was created paused",
                false => "does not exist",
            };
            eprintln!(
                "warning: queue {}/{} {outcome}",
                store.namespace, queue.queue
            );
        }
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
    use server::json::message;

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
