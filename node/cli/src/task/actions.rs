//! Retries, cancels and deletes tasks, by id or by filter.

use std::mem::take;

use anyhow::ensure;
use taskstore_api::CallError;
use taskstore_api::v1::{self, Action, TaskState};

use super::args::Targets;
use super::confirm;
use super::filter::Filter;
use super::show::{quoted, state_name};
use crate::connection::Session;

const FINISHED: [TaskState; 3] = [
    TaskState::Completed,
    TaskState::Discarded,
    TaskState::Cancelled,
];

pub async fn run(store: &Session, on: Targets, action: Action, force: bool) -> anyhow::Result<()> {
    let Some(queue) = on.queue else {
        return by_id(store, on.ids, action, force).await;
    };
    ensure!(
        action == Action::Run || on.all || on.dry_run || on.filter != Filter::default(),
        "this would apply to every task of the queue {}; add filter options, or --all",
        quoted(&queue)
    );
    let wide = v1::Filter {
        all: on.all || on.include_unfinished,
        ..on.filter.message(queue)
    };
    let filter = match on.include_unfinished {
        true => wide.clone(),
        false => with_finish_times(wide.clone(), action),
    };
    if action != Action::Run && filter.finished_from_ms.is_some() && !is_finished_only(&wide) {
        report_spared(store, &wide, action).await;
    }
    let is_by_error = wide.error.is_some() || wide.fingerprint.is_some();
    if action == Action::Run && wide.states.is_empty() && !is_by_error {
        report_retrying(store, &wide).await;
    }
    if on.dry_run {
        let count = count(store, &filter, action, force).await?;
        store.print(&count, |it| {
            println!(
                "{} would change, {} of them unfinished",
                it.tasks, it.unfinished
            )
        });
        if count.spared > 0 && action == Action::Delete {
            eprintln!(
                "{} more are steps of running or stuck workflows, which only --force deletes",
                count.spared
            );
        }
        if count.needed > 0 && !force {
            eprintln!(
                "warning: a workflow still needs {} of them, and may not finish without them",
                count.needed
            );
        }
        return Ok(());
    }
    let can_ask = !on.yes && confirm::can_ask();
    let confirmed =
        match action == Action::Delete && can_ask && (force || !is_finished_only(&filter)) {
            true => confirm_delete(store, &filter, force).await?,
            false => None,
        };
    let mut request = v1::ActRequest {
        namespace: store.namespace.clone(),
        filter: Some(filter),
        action: action.into(),
        force,
        max_revision: confirmed.map(|count| count.revision),
        max_lease_token: confirmed.map(|count| count.max_lease_token),
        ..Default::default()
    };
    let began_ms = service::clock::now_ms();
    let mut all = store.client.act(request.clone()).await?;
    // Each request starts over, and must not retry the tasks that have failed again.
    if let Some(filter) = request.filter.as_mut().filter(|_| action == Action::Run) {
        filter.before_ms.get_or_insert(began_ms);
    }
    while all.more {
        let next = store.client.act(request.clone()).await?;
        (all.tasks, all.more) = (all.tasks + next.tasks, next.more);
        (all.needed, all.spared) = (all.needed + next.needed, next.spared);
    }
    if let Some(count) = confirmed {
        all.spared = all.spared.max(count.spared);
        if let left @ 1.. = count.tasks.saturating_sub(all.tasks) {
            eprintln!("left out {left} tasks that have changed since they were counted");
        }
    }
    store.print(&all, |all| println!("{} changed", all.tasks));
    if all.spared > 0 && action == Action::Run {
        eprintln!(
            "skipped {} expired tasks and final steps; to run expired tasks anyway, give their ids or `--error expired`",
            all.spared
        );
    } else if all.spared > 0 {
        eprintln!(
            "spared {} steps of running or stuck workflows; cancel those and wait, or add --force",
            all.spared
        );
    }
    if all.needed > 0 && !force {
        eprintln!(
            "warning: a workflow still needed {} of them, and may not finish without them",
            all.needed
        );
    }
    Ok(())
}

/// Stops at the first id that is rejected.
async fn by_id(
    store: &Session,
    ids: Vec<String>,
    action: Action,
    force: bool,
) -> anyhow::Result<()> {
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
            Action::Delete => {
                client
                    .delete(v1::DeleteRequest {
                        namespace,
                        id,
                        force,
                    })
                    .await
            }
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

/// Limits a time range to finished tasks, unless the command asks for others. A cleanup by age then spares the backlog.
fn with_finish_times(mut filter: v1::Filter, action: Action) -> v1::Filter {
    let has_states =
        !filter.states.is_empty() || filter.error.is_some() || filter.fingerprint.is_some();
    let destroys_since = filter.since_ms.is_some() && action != Action::Run;
    if is_finished_only(&filter) || destroys_since || (!has_states && action != Action::Cancel) {
        filter.finished_from_ms = take(&mut filter.since_ms);
        filter.finished_before_ms = take(&mut filter.before_ms);
    }
    filter
}

/// Says nothing if the caller may not read.
async fn report_spared(store: &Session, wide: &v1::Filter, action: Action) {
    let spared = count(store, wide, action, false)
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
    }) = count(store, &retrying, Action::Run, false).await
    {
        eprintln!(
            "{tasks} retrying tasks are left out; --state retrying,dead-lettered selects them too"
        );
    }
}

fn is_finished_only(filter: &v1::Filter) -> bool {
    let by_state = !filter.states.is_empty() && filter.states().all(|it| FINISHED.contains(&it));
    by_state || filter.finished_from_ms.is_some() || filter.finished_before_ms.is_some()
}

async fn count(
    store: &Session,
    filter: &v1::Filter,
    action: Action,
    force: bool,
) -> Result<v1::CountResponse, CallError> {
    let request = v1::CountRequest {
        namespace: store.namespace.clone(),
        filter: Some(filter.clone()),
        action: action.into(),
        force,
    };
    store.client.count(request).await
}

/// Returns the count that the delete must not exceed, if the caller may count. Asks only about unfinished work.
async fn confirm_delete(
    store: &Session,
    filter: &v1::Filter,
    force: bool,
) -> anyhow::Result<Option<v1::CountResponse>> {
    let count = match count(store, filter, Action::Delete, force).await {
        Err(error) if error.reason() == "NOT_ALLOWED" => None,
        count => Some(count?),
    };
    let tasks = match count {
        Some(it) if force && it.needed > 0 => format!(
            "the whole workflows of {} steps, without their cleanup, and {} other tasks",
            it.needed,
            it.tasks - it.needed
        ),
        Some(it) if it.unfinished == 0 => return Ok(count),
        Some(it) => format!(
            "{} unfinished and {} finished tasks",
            it.unfinished,
            it.tasks - it.unfinished
        ),
        None => "all matching tasks, even unfinished ones,".to_owned(),
    };
    let queue = format!("{}/{}", store.namespace, filter.queue);
    let is_confirmed = confirm::ask(&format!("Delete {tasks} in {}?", queue.escape_debug()))?;
    ensure!(
        is_confirmed,
        "nothing was deleted; --yes skips the question"
    );
    Ok(count)
}
