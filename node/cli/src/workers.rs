//! `taskstore workers`: lists workers and their running tasks.

use std::collections::BTreeSet;
use std::process::ExitCode;

use clap::Args;
use prost::{Message, Name};
use serde_json::{Value, json};
use taskstore_api::v1;

use super::connection::{ClientOptions, PAGE_SIZE, Session};
use super::output::columns::Columns;
use super::output::print_json_or;
use super::queue::Selection;
use server::json::JsonMessage;
use server::protocol;

#[derive(Debug, Clone, Args)]
pub struct WorkersArgs {
    #[command(flatten)]
    pub queues: Selection,
    #[command(flatten)]
    pub columns: Columns<v1::Task>,
    #[command(flatten)]
    pub common: ClientOptions,
}

pub async fn run(args: WorkersArgs) -> anyhow::Result<ExitCode> {
    let show = async |store: &Session| show(store, &args).await;
    args.common.run(show).await
}

async fn show(store: &Session, args: &WorkersArgs) -> anyhow::Result<()> {
    let mut queues = Vec::new();
    let read = |page: v1::ListQueuesResponse| queues.extend(page.queues);
    store.client.pages(args.queues.request(store), read).await?;
    queues.retain(|queue| queue.stats.is_some_and(|stats| stats.running > 0));
    let mut tasks = Vec::new();
    for queue in queues {
        let running = v1::ListRequest {
            namespace: queue.namespace,
            queue: queue.queue,
            states: vec![v1::TaskState::Running.into()],
            page_size: PAGE_SIZE,
            view: v1::View::Basic.into(),
            ..Default::default()
        };
        let read = |page: v1::ListResponse| tasks.extend(page.tasks);
        store.client.pages(running, read).await?;
    }
    tasks.sort_by_cached_key(|it: &v1::Task| {
        [&it.namespace, &it.worker, &it.queue, &it.id].map(String::clone)
    });
    let workers = idle_workers(store, args, &tasks).await?;
    let (running, idle) = (
        v1::ListResponse {
            tasks,
            ..Default::default()
        },
        v1::ListWorkersResponse { workers },
    );
    let mut all = to_json(&running);
    all["idle_workers"] = to_json(&idle)["workers"].take();
    print_json_or(store.is_json, &all, || {
        print(args, running.tasks, idle.workers)
    });
    Ok(())
}

/// Returns each worker with the queues that it claims from but runs no task of.
async fn idle_workers(
    store: &Session,
    args: &WorkersArgs,
    running: &[v1::Task],
) -> anyhow::Result<Vec<v1::ListedWorker>> {
    let namespace = args.queues.request(store).namespace;
    let request = v1::ListWorkersRequest { namespace };
    let mut workers = store.client.call(request).await?.workers;
    let busy = BTreeSet::from_iter(
        running
            .iter()
            .map(|it| [&it.namespace, &it.worker, &it.queue]),
    );
    workers.retain(|it| {
        it.queue.starts_with(&args.queues.prefix)
            && !busy.contains(&[&it.namespace, &it.worker, &it.queue])
    });
    Ok(workers)
}

fn print(args: &WorkersArgs, mut rows: Vec<v1::Task>, idle: Vec<v1::ListedWorker>) {
    if rows.is_empty() {
        eprintln!("no running tasks");
    }
    // A script that chooses columns expects a task in each row.
    if args.columns.is_default() {
        rows.extend(idle.into_iter().map(|it| v1::Task {
            namespace: it.namespace,
            worker: it.worker,
            queue: it.queue,
            id: "(idle)".into(),
            ..Default::default()
        }));
    }
    if !rows.is_empty() {
        args.columns
            .print(&rows, &args.queues.columns(&["worker", "queue", "id"]));
    }
}

fn to_json<M: Message + Name>(message: &M) -> Value {
    json!(JsonMessage::new(
        protocol::message(M::NAME),
        &message.encode_to_vec(),
        false
    ))
}
