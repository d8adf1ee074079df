//! `taskstore queue`: the rules and pauses of queues, for people and shell scripts.

mod args;
mod wanted;

use taskstore_api::v1;

pub use self::args::Action;
use self::wanted::set_values;
pub use self::wanted::{Wanted, check, queue_settings};
use super::output::table::{fields, print_lines};
use super::connection::Session;

const COLUMNS: [&str; 5] = [
    "queue",
    "available",
    "running",
    "oldest_available",
    "paused",
];

/// Runs one action and prints its answer.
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
            let wanted = Wanted(set.rules.given);
            let (after, changes) = wanted.apply(store, &set.queue, false).await?;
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
                store.call(request, print_deleted).await?;
            }
        }
    }
    Ok(())
}

fn print(queue: &v1::Queue) {
    let name = format!("{}/{}", queue.namespace, queue.queue);
    let mut lines = vec![("queue".to_owned(), name)];
    // A rule is shown as `queue set` takes it.
    let set = set_values(queue);
    lines.extend(queue_settings().map(|one| (one.name(), one.shown(one.value(&set)))));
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

fn print_deleted(queue: &v1::Queue) {
    let stats = queue.stats.unwrap_or_default();
    match stats.available + stats.scheduled + stats.running + stats.completed {
        0 => println!("{} deleted", queue.queue),
        _ => println!("{} still has tasks", queue.queue),
    }
}
