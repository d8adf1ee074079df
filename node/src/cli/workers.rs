//! `taskstore workers`: lists running tasks by worker.

use std::process::ExitCode;

use clap::Args;
use taskstore_api::v1;

use super::connection::{ClientOptions, PAGE_SIZE, Session};
use super::output::columns::Columns;

#[derive(Debug, Clone, Args)]
pub struct WorkersArgs {
    #[command(flatten)]
    pub common: ClientOptions,
    /// Only queues with this name prefix.
    #[arg(default_value = "", hide_default_value = true)]
    pub prefix: String,
    #[command(flatten)]
    pub columns: Columns<v1::Task>,
}

pub async fn run(args: WorkersArgs) -> anyhow::Result<ExitCode> {
    let show = async |store: &Session| show(store, &args).await;
    args.common.run(show).await
}

async fn show(store: &Session, args: &WorkersArgs) -> anyhow::Result<()> {
    let mut queues = Vec::new();
    let read = |page: v1::ListQueuesResponse| queues.extend(page.queues);
    store.client.pages(store.queues(&args.prefix), read).await?;
    queues.retain(|queue| queue.stats.is_some_and(|stats| stats.running > 0));
    let mut tasks = Vec::new();
    for queue in queues {
        let running = v1::ListRequest {
            namespace: store.namespace.clone(),
            queue: queue.queue,
            states: vec![v1::TaskState::Running.into()],
            page_size: PAGE_SIZE,
            view: v1::View::Basic.into(),
            ..Default::default()
        };
        let read = |page: v1::ListResponse| tasks.extend(page.tasks);
        store.client.pages(running, read).await?;
    }
    tasks
        .sort_by(|a: &v1::Task, b| (&a.worker, &a.queue, &a.id).cmp(&(&b.worker, &b.queue, &b.id)));
    let found = v1::ListResponse {
        tasks,
        ..Default::default()
    };
    store.print_view(v1::View::Basic, &found, |found| {
        match found.tasks.is_empty() {
            true => eprintln!("no running tasks"),
            false => args.columns.print(&found.tasks, &["worker", "queue", "id"]),
        }
    });
    Ok(())
}
