//! `taskstore task`: creates, claims, settles and inspects tasks.

mod actions;
mod args;
mod confirm;
mod filter;
mod rerun;
mod show;
mod wait_reason;

pub use self::filter::{parser_of_states, state_parser};
pub use self::show::state_name;

use std::io::IsTerminal;

use taskstore_api::v1;

use self::args::List;
pub use self::args::{Action, Payload};
use self::filter::Filter;
pub use self::show::print_created;
use self::show::{print_all, print_claimed, print_failures, print_settled, print_task};
use super::connection::Session;
use super::output::table::{fields, print_lines};
use crate::fields::time::Start;
use settings::duration;

const DEFAULT_WORKER: &str = "taskstore-cli";

pub async fn execute(store: &Session, action: Action) -> anyhow::Result<()> {
    let (client, namespace) = (&store.client, &store.namespace);
    match action {
        Action::Create(create) => {
            let mut task = create.task.message(namespace)?;
            task.payload = create.payload.read_as(&task.content_type)?;
            match create.not_before {
                Some(Start::At(ms)) => task.not_before_ms = ms,
                Some(Start::After(ms)) => task.delay_ms = ms,
                None => task.delay_ms = create.delay.map_or(0, duration::ms),
            }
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
        Action::Retry(on) => actions::run(store, on, v1::Action::Run, false).await?,
        Action::Rerun { id, payload, yes } => rerun::run(store, id, payload, yes).await?,
        Action::Cancel(on) => actions::run(store, on, v1::Action::Cancel, false).await?,
        Action::Delete { on, force } => actions::run(store, on, v1::Action::Delete, force).await?,
        Action::Get { of, full } => {
            let view = view(full);
            let request = v1::GetRequest {
                view: view.into(),
                ..of.message(namespace)?
            };
            let task = client.get(request).await?;
            store.print_view(view, &task, |task| print_task(task, full));
        }
        Action::List(it) => list(store, it).await?,
        Action::Failures {
            queue,
            newest_first,
            columns,
            filter,
        } => {
            let what = describe(store, "failed tasks", &queue, &filter);
            let filter = filter.message(queue);
            let request = v1::ListFailuresRequest {
                namespace: namespace.clone(),
                filter: Some(filter),
                newest_first,
            };
            let failures = client.call(request).await?;
            store.print(&failures, |it| print_failures(it, &columns, &what));
        }
        Action::Stats(it) => {
            let print = |stats: &v1::QueueStatsResponse| print_lines(&fields(stats));
            store.call(it.message(namespace)?, print).await?;
        }
    }
    Ok(())
}

async fn list(store: &Session, list: List) -> anyhow::Result<()> {
    let what = describe(store, "tasks", &list.queue, &list.filter);
    let (filter, view) = (list.filter.message(list.queue), view(list.full));
    let mut request = v1::ListRequest {
        namespace: store.namespace.clone(),
        queue: filter.queue,
        states: filter.states,
        kind: filter.kind,
        labels: filter.labels,
        group: filter.group,
        since_ms: filter.since_ms,
        before_ms: filter.before_ms,
        error: filter.error,
        fingerprint: filter.fingerprint,
        payload_contains: filter.payload_contains,
        newest_first: list.newest_first,
        page_size: list.page_size,
        page_token: list.page_token,
        view: view.into(),
        min_revision: None,
    };
    let mut page = store.client.list(request.clone()).await?;
    // A payload search ends a page early, even if it has found nothing.
    while page.tasks.is_empty() && !page.next_page_token.is_empty() {
        if request.payload_contains.is_some() && std::io::stderr().is_terminal() {
            eprint!("searched {}%\r", page.searched_percent);
        }
        request.page_token = page.next_page_token;
        page = store.client.list(request.clone()).await?;
    }
    store.print_view(view, &page, |page| {
        print_all(page, &list.columns, list.full, &what)
    });
    Ok(())
}

/// Names what a command looked for, in case it finds nothing.
fn describe(store: &Session, items: &str, queue: &str, filter: &Filter) -> String {
    match *filter == Filter::default() {
        true => format!("{items} in {}/{queue}", store.namespace),
        false => format!("matching {items} in {}/{queue}", store.namespace),
    }
}

fn view(full: bool) -> v1::View {
    match full {
        true => v1::View::Full,
        false => v1::View::Basic,
    }
}
