//! Retries, cancels and deletes tasks, by id or by filter.

use std::mem::take;

use anyhow::ensure;
use taskstore_api::CallError;
use taskstore_api::v1::{self, Action, TaskState};

use super::args::Targets;
use super::show::{quoted, state_name};
use super::{confirm, version};
use crate::connection::Session;

const FINISHED: [TaskState; 3] = [
    TaskState::Completed,
    TaskState::Discarded,
    TaskState::Cancelled,
];

pub async fn run(store: &Session, on: Targets, action: Action) -> anyhow::Result<()> {
    let Some(queue) = on.queue else {
        return by_id(store, on.ids, action).await;
    };
    let wide = on.filter.message(queue);
    version::check_payload_search(store, &wide).await?;
    let mut filter = match on.include_unfinished {
        true => wide.clone(),
        false => with_finish_times(wide.clone(), action),
    };
    if let Some(ms) = on.finished_before.or(on.finished_before_ms) {
        filter.finished_before_ms = ms;
    }
    if action != Action::Run && filter.finished_from_ms > 0 && !is_finished_only(&wide) {
        report_spared(store, &wide, action).await;
    }
    let is_by_error = !(wide.error.is_empty() && wide.fingerprint.is_empty());
    if action == Action::Run && wide.states.is_empty() && !is_by_error {
        report_retrying(store, &wide).await;
    }
    if on.dry_run {
        let count = version::explain(count(store, &filter, action).await, "--dry-run")?;
        store.print(&count, |it| {
            println!(
                "{} would change, {} of them unfinished",
                it.tasks, it.unfinished
            )
        });
        if count.needed > 0 {
            eprintln!(
                "warning: a workflow still needs {} of them, and may not finish without them",
                count.needed
            );
        }
        return Ok(());
    }
    if let Some(flag) = version::new_flag(&filter) {
        version::check_write(store, flag).await?;
    }
    let can_ask = !on.yes && confirm::can_ask();
    if action == Action::Delete && can_ask && !is_finished_only(&filter) {
        confirm_delete(store, &mut filter).await?;
    }
    let mut request = v1::ActRequest {
        namespace: store.namespace.clone(),
        filter: Some(filter),
        action: action.into(),
        ..Default::default()
    };
    let began_ms = service::clock::now_ms();
    let mut all = store.client.act(request.clone()).await?;
    // Each request starts over, and must not retry the tasks that have failed again.
    if let Some(filter) = request
        .filter
        .as_mut()
        .filter(|it| action == Action::Run && it.before_ms == 0 && version::new_flag(it).is_some())
    {
        filter.before_ms = began_ms;
    }
    while all.more {
        let next = store.client.act(request.clone()).await?;
        (all.tasks, all.more) = (all.tasks + next.tasks, next.more);
        (all.needed, all.spared) = (all.needed + next.needed, next.spared);
    }
    store.print(&all, |all| println!("{} changed", all.tasks));
    if all.spared > 0 {
        eprintln!(
            "spared {} tasks that a workflow still needs; `taskstore workflow delete` deletes a whole workflow",
            all.spared
        );
    }
    if all.needed > 0 {
        eprintln!(
            "warning: a workflow still needed {} of them, and may not finish without them",
            all.needed
        );
    }
    Ok(())
}

/// Stops at the first id that is rejected.
async fn by_id(store: &Session, ids: Vec<String>, action: Action) -> anyhow::Result<()> {
    let client = &store.client;
    for id in ids {
        let print = |settled: &v1::SettleResponse| match action {
            Action::Delete => println!("{id} deleted"),
            _ => println!("{id} {}", state_name(settled.state)),
        };
        let step = quoted(&id);
        let (namespace, id) = (store.namespace.clone(), id.clone());
        let settled = match action {
            Action::Cancel => client.cancel(v1::CancelRequest { namespace, id }).await,
            Action::Delete => client.delete(v1::DeleteRequest { namespace, id }).await,
            _ => client.run(v1::RunRequest { namespace, id }).await,
        };
        let settled = settled?;
        store.print(&settled, print);
        if settled.workflow_continues {
            eprintln!(
                "warning: other steps of its workflow can still run; to stop them, run `taskstore workflow cancel {step}`"
            );
        }
    }
    Ok(())
}

/// Limits a time range to finished tasks, unless the command asks for others. A cleanup by age then spares the backlog,
/// and works on an older store.
fn with_finish_times(mut filter: v1::Filter, action: Action) -> v1::Filter {
    let has_states =
        !(filter.states.is_empty() && filter.error.is_empty() && filter.fingerprint.is_empty());
    let destroys_since = filter.since_ms > 0 && action != Action::Run;
    if is_finished_only(&filter) || destroys_since || (!has_states && action != Action::Cancel) {
        filter.finished_from_ms = take(&mut filter.since_ms);
        filter.finished_before_ms = take(&mut filter.before_ms);
    }
    filter
}

/// Says nothing if the store is too old to count, or the caller may not read.
async fn report_spared(store: &Session, wide: &v1::Filter, action: Action) {
    let spared = count(store, wide, action)
        .await
        .map_or(0, |it| it.unfinished);
    if spared > 0 {
        eprintln!(
            "--since spares {spared} unfinished tasks; --include-unfinished selects them too"
        );
    }
}

/// The web UI retries these too. Says nothing if they cannot be counted.
async fn report_retrying(store: &Session, wide: &v1::Filter) {
    let retrying = v1::Filter {
        states: vec![TaskState::Retryable.into()],
        ..wide.clone()
    };
    if let Ok(v1::CountResponse {
        tasks: tasks @ 1.., ..
    }) = count(store, &retrying, Action::Run).await
    {
        eprintln!(
            "{tasks} retrying tasks are left out; --state retrying,dead-lettered selects them too"
        );
    }
}

fn is_finished_only(filter: &v1::Filter) -> bool {
    let by_state = !filter.states.is_empty() && filter.states().all(|it| FINISHED.contains(&it));
    by_state || filter.finished_from_ms > 0 || filter.finished_before_ms > 0
}

async fn count(
    store: &Session,
    filter: &v1::Filter,
    action: Action,
) -> Result<v1::CountResponse, CallError> {
    let request = v1::CountRequest {
        namespace: store.namespace.clone(),
        filter: Some(filter.clone()),
        action: action.into(),
    };
    store.client.count(request).await
}

async fn confirm_delete(store: &Session, filter: &mut v1::Filter) -> anyhow::Result<()> {
    let tasks = match count(store, filter, Action::Delete).await {
        Ok(count) if count.unfinished == 0 => {
            // Nobody is asked, so tasks that are created after the count must be spared.
            filter.finished_from_ms = 1;
            return Ok(());
        }
        Ok(it) => format!(
            "{} unfinished and {} finished tasks",
            it.unfinished,
            it.tasks - it.unfinished
        ),
        Err(error) if matches!(error.reason(), "PATH_NOT_FOUND" | "NOT_ALLOWED") => {
            "all matching tasks, even unfinished ones,".to_owned()
        }
        Err(error) => return Err(error.into()),
    };
    let queue = format!("{}/{}", store.namespace, filter.queue);
    let is_confirmed = confirm::ask(&format!("Delete {tasks} in {}?", queue.escape_debug()))?;
    ensure!(
        is_confirmed,
        "nothing was deleted; --yes skips the question"
    );
    Ok(())
}
