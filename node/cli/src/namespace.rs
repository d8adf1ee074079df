//! `taskstore namespace`: shows each namespace's share of the load and of the capacity, and deletes namespaces that have moved.

use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use clap::Subcommand;
use serde::Serialize;
use taskstore_api::{CallError, v1};

use super::connection::{PAGE_SIZE, Session};
use super::output::print_json_or;
use super::output::table::print_table;
use super::queue::task_count;
use settings::duration;
use settings::size;

const COLUMNS: [&str; 9] = [
    "namespace",
    "queues",
    "tasks",
    "bytes",
    "events/s",
    "share",
    "memory",
    "storage",
    "history",
];

#[derive(Debug, Clone, Subcommand)]
pub enum Action {
    /// List the namespaces, busiest first, with what they use of their memory and storage limits. An event is a task
    /// that is created, completed or failed; records and reads are not counted.
    List {
        /// How long to count events.
        #[arg(long, default_value = "2s", value_parser = duration::parse, value_name = "DURATION")]
        interval: Duration,
    },
    /// Delete this store's copy of a namespace that a split has moved. Back up the new store first.
    Delete {
        /// Namespace name.
        name: String,
    },
}

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    match action {
        Action::List { interval } => {
            let (began, before) = (Instant::now(), queues(store).await?);
            tokio::time::sleep(interval).await;
            let (elapsed, after) = (began.elapsed(), queues(store).await?);
            let usages = usages(&before, &after, elapsed, namespaces(store).await?);
            print_json_or(store.is_json, &usages, || print(&usages));
        }
        Action::Delete { name } => {
            let request = v1::DeleteNamespaceRequest {
                namespace: name.clone(),
            };
            let mut response = v1::DeleteNamespaceResponse::default();
            while !response.done {
                response = store.client.call(request.clone()).await?;
            }
            store.print(&response, |_| println!("deleted namespace {name}"));
        }
    }
    Ok(())
}

/// Statistics by namespace and queue.
type Queues = HashMap<(String, String), v1::QueueStatsResponse>;

async fn queues(store: &Session) -> Result<Queues, CallError> {
    let request = v1::ListQueuesRequest {
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut queues = Queues::new();
    let entry = |it: v1::ListedQueue| ((it.namespace, it.queue), it.stats.unwrap_or_default());
    let read = |page: v1::ListQueuesResponse| queues.extend(page.queues.into_iter().map(entry));
    store.client.pages(request, read).await?;
    Ok(queues)
}

async fn namespaces(store: &Session) -> Result<Vec<v1::ListedNamespace>, CallError> {
    let request = v1::ListNamespacesRequest {
        page_size: PAGE_SIZE,
        ..Default::default()
    };
    let mut namespaces = Vec::new();
    let read = |page: v1::ListNamespacesResponse| namespaces.extend(page.namespaces);
    store.client.pages(request, read).await?;
    Ok(namespaces)
}

#[derive(Debug, Default, Serialize)]
struct Usage {
    namespace: String,
    queues: u64,
    tasks: u64,
    payload_bytes: u64,
    events_per_second: f64,
    /// Of all listed events, from 0 to 1.
    share: f64,
    memory: Option<Space>,
    storage: Option<Space>,
    history_bytes: u64,
}

#[derive(Debug, Serialize)]
struct Space {
    used_bytes: u64,
    limit_bytes: u64,
    #[serde(skip_serializing_if = "String::is_empty")]
    full_message: String,
}

impl From<v1::NamespaceUsage> for Space {
    fn from(usage: v1::NamespaceUsage) -> Space {
        Space {
            used_bytes: usage.used_bytes,
            limit_bytes: usage.limit_bytes,
            full_message: usage.full_message,
        }
    }
}

fn usages(
    before: &Queues,
    after: &Queues,
    elapsed: Duration,
    listed: Vec<v1::ListedNamespace>,
) -> Vec<Usage> {
    let events =
        |it: &v1::QueueStatsResponse| it.created_total + it.completed_total + it.failed_total;
    let listed = listed.into_iter().map(|it| {
        let usage = Usage {
            namespace: it.namespace.clone(),
            memory: it.memory.map(Space::from),
            storage: it.storage.map(Space::from),
            history_bytes: it.history_bytes,
            ..Usage::default()
        };
        (it.namespace, usage)
    });
    let mut by_name: BTreeMap<String, Usage> = listed.collect();
    for (key @ (namespace, _), stats) in after {
        let usage = by_name.entry(namespace.clone()).or_insert_with(|| Usage {
            namespace: namespace.clone(),
            ..Usage::default()
        });
        // The counters restart if a queue is removed and created again.
        let counted = events(stats).checked_sub(before.get(key).map_or(0, events));
        usage.queues += 1;
        usage.tasks += task_count(stats);
        usage.payload_bytes += stats.payload_bytes;
        usage.events_per_second += counted.unwrap_or(events(stats)) as f64 / elapsed.as_secs_f64();
    }
    let mut usages: Vec<Usage> = by_name.into_values().collect();
    let total: f64 = usages.iter().map(|it| it.events_per_second).sum();
    for usage in usages.iter_mut().filter(|_| total > 0.0) {
        usage.share = usage.events_per_second / total;
    }
    usages.sort_by(|one, other| other.share.total_cmp(&one.share));
    usages
}

fn print(usages: &[Usage]) {
    let mib = |bytes: u64| format!("{:.1}", bytes as f64 / f64::from(1 << 20));
    let of_limit = |usage: &Option<Space>| match usage {
        Some(it) => format!("{}/{}MiB", mib(it.used_bytes), mib(it.limit_bytes)),
        None => String::new(),
    };
    let row = |it: &Usage| {
        let cells = [
            it.namespace.clone(),
            it.queues.to_string(),
            it.tasks.to_string(),
            size::format(it.payload_bytes),
            format!("{:.1}", it.events_per_second),
            format!("{:.0}%", 100.0 * it.share),
            of_limit(&it.memory),
            of_limit(&it.storage),
            format!("{}MiB", mib(it.history_bytes)),
        ];
        COLUMNS.map(str::to_owned).into_iter().zip(cells).collect()
    };
    match usages {
        [] => eprintln!("no queues in any namespace"),
        _ => print_table(usages.iter().map(row), &COLUMNS),
    }
    let all = usages
        .iter()
        .flat_map(|it| it.memory.iter().chain(&it.storage));
    for usage in all.filter(|it| !it.full_message.is_empty()) {
        eprintln!("{}", usage.full_message);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn queues(created: &[(&str, &str, u64)]) -> Queues {
        let entry = |(namespace, queue, created_total): &(&str, &str, u64)| {
            let stats = v1::QueueStatsResponse {
                created_total: *created_total,
                ..Default::default()
            };
            ((namespace.to_string(), queue.to_string()), stats)
        };
        created.iter().map(entry).collect()
    }

    #[test]
    fn shares_count_only_the_interval_and_include_new_queues() {
        let before = queues(&[("a", "old", 900), ("b", "recreated", 50)]);
        let after = queues(&[("a", "old", 902), ("b", "recreated", 4), ("b", "new", 2)]);
        let usages = usages(&before, &after, Duration::from_secs(2), Vec::new());
        let rates = usages
            .iter()
            .map(|it| (&*it.namespace, it.events_per_second, it.share));
        assert_eq!(Vec::from_iter(rates), [("b", 3.0, 0.75), ("a", 1.0, 0.25)]);
    }
}
