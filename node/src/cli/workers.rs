//! `taskstore workers`: lists running tasks by worker.

use std::process::ExitCode;

use clap::Args;
use taskstore_api::v1;

use super::connection::{ClientOptions, PAGE_SIZE, Session};
use super::output::columns::Columns;
use super::queue::Selection;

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
    let columns = args.queues.columns(&["worker", "queue", "id"]);
    let found = v1::ListResponse {
        tasks,
        ..Default::default()
    };
    store.print_view(v1::View::Basic, &found, |found| {
        match found.tasks.is_empty() {
            true => eprintln!("no running tasks"),
            false => args.columns.print(&found.tasks, &columns),
        }
    });
    Ok(())
}
