//! `taskstore task`: creates, claims, settles and inspects tasks.

mod args;
mod show;
mod wait_reason;

use taskstore_api::v1;

use self::args::Targets;
pub use self::args::{Action, Payload};
pub use self::show::print_created;
use self::show::{print_all, print_claimed, print_settled, print_task, state_name};
use super::connection::Session;
use super::output::table::{fields, print_lines};

const DEFAULT_WORKER: &str = "taskstore-cli";

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    let (client, namespace) = (&store.client, &store.namespace);
    match action {
        Action::Create(create) => {
            let task = v1::NewTask {
                payload: create.payload.read()?,
                ..create.task.message(namespace)?
            };
            let request = v1::CreateRequest {
                namespace: namespace.clone(),
                queue: create.queue,
                task: Some(task),
            };
            store.print(&client.create(request).await?, print_created);
        }
        Action::Claim(claim) => {
            let mut request = claim.message(namespace)?;
            if request.worker.is_empty() {
                request.worker = DEFAULT_WORKER.to_owned();
            }
            store.print(&client.claim(request).await?, print_claimed);
        }
        Action::Complete(it) => store.call(it.message(namespace)?, print_settled).await?,
        Action::Fail(it) => store.call(it.message(namespace)?, print_settled).await?,
        Action::Release(it) => store.call(it.message(namespace)?, print_settled).await?,
        Action::Extend(it) => {
            let print = |extended: &v1::ExtendResponse| {
                println!("leased for {} ms from now", extended.lease_ms);
            };
            store.call(it.message(namespace)?, print).await?;
        }
        Action::Retry(on) => bulk_action(store, on, v1::Action::Run).await?,
        Action::Cancel(on) => bulk_action(store, on, v1::Action::Cancel).await?,
        Action::Delete(on) => bulk_action(store, on, v1::Action::Delete).await?,
        Action::Get { of, full } => {
            let view = view(full);
            let request = v1::GetRequest {
                view: view.into(),
                ..of.message(namespace)?
            };
            let task = client.get(request).await?;
            store.print_view(view, &task, |task| print_task(task, full));
        }
        Action::List { of, columns, full } => {
            let view = view(full);
            let request = v1::ListRequest {
                view: view.into(),
                ..of.message(namespace)?
            };
            let of = format!("{namespace}/{}", request.queue);
            let page = client.list(request).await?;
            store.print_view(view, &page, |page| print_all(page, &columns, full, &of));
        }
        Action::Stats(it) => {
            let print = |stats: &v1::QueueStatsResponse| print_lines(&fields(stats));
            store.call(it.message(namespace)?, print).await?;
        }
    }
    Ok(())
}

/// Applies an action to all tasks that match the filter, or to each id until one is rejected.
async fn bulk_action(store: &Session, on: Targets, action: v1::Action) -> anyhow::Result<()> {
    let (client, namespace) = (&store.client, &store.namespace);
    if on.ids.is_empty() {
        let filter = v1::Filter {
            finished_from_ms: on.since.unwrap_or(0),
            ..on.filter.message(namespace)?
        };
        let request = v1::ActRequest {
            namespace: namespace.clone(),
            filter: Some(filter),
            action: action.into(),
            ..v1::ActRequest::default()
        };
        let mut all = client.act(request.clone()).await?;
        while all.more {
            let next = client.act(request.clone()).await?;
            (all.tasks, all.more) = (all.tasks + next.tasks, next.more);
        }
        store.print(&all, |all| println!("{} changed", all.tasks));
        return Ok(());
    }
    for id in on.ids {
        let print = |settled: &v1::SettleResponse| match action {
            v1::Action::Delete => println!("{id} deleted"),
            _ => println!("{id} {}", state_name(settled.state)),
        };
        let (namespace, id) = (namespace.clone(), id.clone());
        let settled = match action {
            v1::Action::Cancel => client.cancel(v1::CancelRequest { namespace, id }).await,
            v1::Action::Delete => client.delete(v1::DeleteRequest { namespace, id }).await,
            _ => client.run(v1::RunRequest { namespace, id }).await,
        };
        store.print(&settled?, print);
    }
    Ok(())
}

fn view(full: bool) -> v1::View {
    match full {
        true => v1::View::Full,
        false => v1::View::Basic,
    }
}
