//! One short scenario for each task feature, run in turn.
//!
//! A fault can expire any lease, and can deliver an abandoned attempt of a request long after its retry. So every
//! scenario has a queue and ids of its own, and asserts only what holds despite both.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use futures::future::LocalBoxFuture;
use overload::tenant::create_in;
use taskstore_api::v1::effect::Effect;
use taskstore_api::v1::{self, TaskState};

use super::queue::{Queue, unless_lease_lost};
use super::records::transaction;
use super::{Workload, now_ms};
use crate::journal::Counter;
use crate::store::{NAMESPACE, Store, unique_id};
use crate::verdict::Violation;
use crate::wait::eventually;

/// Queues with this prefix are deleted after each pass.
pub const QUEUE_PREFIX: &str = "scenario-";
const INTERVAL: Duration = Duration::from_millis(300);

type Scenario = for<'a> fn(&'a Queue<'a>) -> LocalBoxFuture<'a, Result<()>>;

#[rustfmt::skip]
const SCENARIOS: [(&str, Scenario); 17] = [
    ("retry and redrive", |it| Box::pin(retry_and_redrive(it))),
    ("progress",          |it| Box::pin(progress(it))),
    ("lease expiration",  |it| Box::pin(lease_expiration(it))),
    ("timeout",           |it| Box::pin(timeout(it))),
    ("expiration",        |it| Box::pin(expiration(it))),
    ("dependencies",      |it| Box::pin(dependencies(it))),
    ("deduplication",     |it| Box::pin(deduplication(it))),
    ("pause",             |it| Box::pin(pause(it))),
    ("limits",            |it| Box::pin(limits(it))),
    ("follow up",         |it| Box::pin(follow_up(it))),
    ("workflow",          |it| Box::pin(workflow(it))),
    ("group rate limit",  |it| Box::pin(group_rate_limit(it))),
    ("search",            |it| Box::pin(search(it))),
    ("fan out",           |it| Box::pin(fan_out(it))),
    ("group overrides",   |it| Box::pin(group_overrides(it))),
    ("group pause",       |it| Box::pin(group_pause(it))),
    ("unhandled",         |it| Box::pin(unhandled(it))),
];

pub async fn run(workload: Workload<'_>) -> Result<()> {
    loop {
        for (name, scenario) in SCENARIOS {
            let queue = &Queue::new(workload.store, format!("{QUEUE_PREFIX}{}", unique_id()));
            scenario(queue).await.context(name)?;
            workload.journal.count(Counter::Scenarios, 1);
            if !workload.rest(INTERVAL).await {
                return Ok(());
            }
        }
        delete_queues(workload.store).await?;
    }
}

async fn delete_queues(store: &Store) -> Result<()> {
    let list = v1::ListQueuesRequest {
        namespace: NAMESPACE.into(),
        prefix: QUEUE_PREFIX.into(),
        ..Default::default()
    };
    for listed in store.call(list).await?.queues {
        let delete = v1::DeleteQueueRequest {
            namespace: listed.namespace,
            queue: listed.queue,
            with_tasks: true,
            force: true,
        };
        store.call(delete).await.context("delete a queue")?;
    }
    Ok(())
}

fn new_task() -> v1::NewTask {
    v1::NewTask {
        id: unique_id(),
        kind: "scenario".into(),
        payload: "{}".into(),
        content_type: "application/json".into(),
        traceparent: format!("00-{}-00f067aa0ba902b7-01", unique_id()),
        ..Default::default()
    }
}

fn task_in(group: &str) -> v1::NewTask {
    v1::NewTask {
        group: group.into(),
        ..new_task()
    }
}

async fn retry_and_redrive(queue: &Queue<'_>) -> Result<()> {
    let settings = v1::QueueSettings {
        max_attempts: 3,
        max_lease_expirations: 1_000,
        backoff_initial_ms: 20,
        ..Default::default()
    };
    queue.set(settings).await?;
    let id = queue.create(&new_task()).await?.id;
    let fail = async |_: v1::Task, lease: v1::Lease| {
        let request = v1::FailRequest {
            lease: Some(lease),
            error: "planned failure".into(),
            ..Default::default()
        };
        unless_lease_lost(queue.store.call(request).await).map(drop)
    };
    let dead = queue.work_until(&id, TaskState::Discarded, fail).await?;
    ensure!(dead.attempts == 3, "wrong number of attempts: {dead:?}");
    queue.act(v1::Action::Run).await?;
    complete(queue, &id).await.map(drop)
}

async fn complete(queue: &Queue<'_>, id: &str) -> Result<v1::Task> {
    let complete = async |_: v1::Task, lease: v1::Lease| queue.complete(lease).await.map(drop);
    queue.work_until(id, TaskState::Completed, complete).await
}

async fn progress(queue: &Queue<'_>) -> Result<()> {
    let id = queue.create(&new_task()).await?.id;
    let mut is_saved = false;
    let resume = async |task: v1::Task, lease: v1::Lease| {
        if task.progress == "half" {
            return queue.complete(lease).await.map(drop);
        }
        let lost = Violation::LostWrite(format!("the progress of task {}", task.id));
        ensure!(!is_saved, lost);
        let extend = v1::ExtendRequest {
            lease: Some(lease.clone()),
            progress: "half".into(),
            ..Default::default()
        };
        is_saved = unless_lease_lost(queue.store.call(extend).await)?.is_some();
        let release = v1::ReleaseRequest {
            lease: Some(lease),
            delay_ms: 50,
            ..Default::default()
        };
        unless_lease_lost(queue.store.call(release).await).map(drop)
    };
    let completed = queue.work_until(&id, TaskState::Completed, resume);
    completed.await.map(drop)
}

/// The first worker hangs, and tries to complete the task while the second one holds it.
async fn lease_expiration(queue: &Queue<'_>) -> Result<()> {
    let id = queue.create(&new_task()).await?.id;
    let mut first: Option<v1::Lease> = None;
    let take_over = async |task: v1::Task, lease: v1::Lease| {
        let stale = first.get_or_insert_with(|| lease.clone()).clone();
        if stale == lease {
            return Ok(());
        }
        let (id, tokens) = (task.id, vec![stale.lease_token, lease.lease_token]);
        let is_accepted = queue.complete(stale).await?;
        ensure!(!is_accepted, Violation::SettledTwice { id, tokens });
        queue.complete(lease).await.map(drop)
    };
    let completed = queue.work_until(&id, TaskState::Completed, take_over);
    completed.await.map(drop)
}

async fn timeout(queue: &Queue<'_>) -> Result<()> {
    let task = v1::NewTask {
        timeout_ms: 1_000,
        max_attempts: 1,
        ..new_task()
    };
    queue.create(&task).await?;
    let hang = async |_: v1::Task, _: v1::Lease| Ok(());
    let dead = queue.work_until(&task.id, TaskState::Discarded, hang);
    ensure!(
        dead.await?.lease_expirations == 0,
        "the lease expired instead"
    );
    Ok(())
}

async fn expiration(queue: &Queue<'_>) -> Result<()> {
    let task = v1::NewTask {
        expires_ms: now_ms() + 200,
        ..new_task()
    };
    match queue.create(&task).await {
        // A retry may find the task already expired.
        Err(error) if error.reason() == "TASK_DISCARDED" => {}
        created => drop(created?),
    }
    let wait = v1::GetRequest {
        namespace: NAMESPACE.into(),
        id: task.id,
        wait_ms: v1::bounds::GET_WAIT_MS_MAX,
        ..Default::default()
    };
    let expired = async || {
        let task = queue.store.call(wait.clone()).await?;
        ensure!(task.state() == TaskState::Discarded, "it is {task:?}");
        Ok(())
    };
    eventually("the task to expire", expired).await
}

async fn dependencies(queue: &Queue<'_>) -> Result<()> {
    let parent = new_task();
    let child = || v1::NewTask {
        parent: parent.id.clone(),
        ..new_task()
    };
    let tasks = [parent.clone(), child(), child(), child()];
    let creates = tasks.clone().map(|task| create_in(&queue.name, task));
    let written = queue.store.call(transaction(creates)).await?;
    ensure!(written.done, "not committed: {written:?}");
    let fan_in = async |task: v1::Task, lease: v1::Lease| {
        for child in tasks.iter().filter(|child| child.parent == task.id) {
            let state = queue.get(&child.id).await?.state();
            ensure!(state == TaskState::Completed, "a child is {state:?}");
        }
        queue.complete(lease).await.map(drop)
    };
    let completed = queue.work_until(&parent.id, TaskState::Completed, fan_in);
    completed.await.map(drop)
}

/// The first step fails for good, which stops the last one until the workflow is retried.
async fn workflow(queue: &Queue<'_>) -> Result<()> {
    let last = v1::NewTask {
        needs_success: true,
        ..new_task()
    };
    let first = v1::NewTask {
        parent: last.id.clone(),
        ..new_task()
    };
    fail_and_retry(queue, &last, &[], &first).await
}

/// Like `workflow`, with three parallel steps in between.
async fn fan_out(queue: &Queue<'_>) -> Result<()> {
    let step = |parent: &str, waits_with: &str| v1::NewTask {
        parent: parent.into(),
        waits_with: waits_with.into(),
        needs_success: true,
        ..new_task()
    };
    let last = step("", "");
    let left = step(&last.id, "");
    let [middle, right] = [(); 2].map(|()| step(&last.id, &left.id));
    let first = v1::NewTask {
        parent: left.id.clone(),
        ..new_task()
    };
    fail_and_retry(queue, &last, &[&left, &middle, &right], &first).await
}

async fn fail_and_retry(
    queue: &Queue<'_>,
    last: &v1::NewTask,
    between: &[&v1::NewTask],
    first: &v1::NewTask,
) -> Result<()> {
    let steps = [&[last], between, &[first]].concat();
    let creates = steps.iter().map(|&it| create_in(&queue.name, it.clone()));
    let written = queue.store.call(transaction(creates)).await?;
    ensure!(written.done, "not committed: {written:?}");
    let discard = async |task: v1::Task, lease: v1::Lease| {
        ensure!(task.id == first.id, "a step ran after a failure: {task:?}");
        let request = v1::FailRequest {
            lease: Some(lease),
            error: "planned failure".into(),
            discard: true,
            ..Default::default()
        };
        unless_lease_lost(queue.store.call(request).await).map(drop)
    };
    queue
        .work_until(&last.id, TaskState::Cancelled, discard)
        .await?;
    let retry = v1::ActRequest {
        namespace: NAMESPACE.into(),
        action: v1::Action::Run.into(),
        workflow: first.id.clone(),
        ..Default::default()
    };
    queue.store.call(retry).await?;
    complete(queue, &last.id).await?;
    let completed = queue.stats().await?.completed_total;
    ensure!(
        completed == steps.len() as u64,
        "{completed} steps have completed"
    );
    Ok(())
}

/// The window outlasts the scenario, so only one task of the group ever starts.
async fn group_rate_limit(queue: &Queue<'_>) -> Result<()> {
    let settings = v1::QueueSettings {
        group_rate_limit: 1,
        group_rate_period_ms: 3_600_000,
        max_lease_expirations: 1_000,
        ..Default::default()
    };
    queue.set(settings).await?;
    for _ in 0..3 {
        queue.create(&task_in("tenant")).await?;
    }
    let ungrouped = queue.create(&new_task()).await?.id;
    complete(queue, &ungrouped).await?;
    let completed = queue.stats().await?.completed_total;
    ensure!(completed <= 2, "{completed} tasks have completed");
    Ok(())
}

/// One group has its own limits, and another is paused. Deleting the queue must remove both.
async fn group_overrides(queue: &Queue<'_>) -> Result<()> {
    let limit = v1::SetGroupRequest {
        namespace: NAMESPACE.into(),
        queue: queue.name.clone(),
        group: "limited".into(),
        settings: Some(v1::GroupSettings {
            max_concurrency: 1,
            rate_limit: 2,
            rate_period_ms: 200,
        }),
    };
    queue.store.call(limit).await?;
    let pause = v1::PauseGroupRequest {
        namespace: NAMESPACE.into(),
        queue: queue.name.clone(),
        group: "paused".into(),
        duration_ms: 0,
    };
    queue.store.call(pause).await?;
    let mut last = String::new();
    for group in ["paused", "limited", "limited", "limited"] {
        last = queue.create(&task_in(group)).await?.id;
    }
    let work = async |task: v1::Task, lease: v1::Lease| {
        ensure!(task.group == "limited", "claimed from a paused group");
        let running = queue.stats().await?.running;
        ensure!(running <= 1, "{running} tasks run");
        queue.complete(lease).await.map(drop)
    };
    let completed = queue.work_until(&last, TaskState::Completed, work);
    completed.await.map(drop)
}

/// A worker pauses its task's group, and the pause ends by itself.
async fn group_pause(queue: &Queue<'_>) -> Result<()> {
    const PAUSE_MS: u64 = 500;
    let (first, next) = (
        queue.create(&task_in("tenant")).await?.id,
        task_in("tenant"),
    );
    let mut paused_ms = None;
    let pause_once = async |task: v1::Task, lease: v1::Lease| {
        if let Some(paused_ms) = paused_ms {
            ensure!(
                task.started_ms >= paused_ms + PAUSE_MS,
                "started in a paused group: {task:?}"
            );
            return queue.complete(lease).await.map(drop);
        }
        let release = v1::ReleaseRequest {
            lease: Some(lease),
            delay_ms: PAUSE_MS,
            pause_group: true,
            ..Default::default()
        };
        if unless_lease_lost(queue.store.call(release).await)?.is_some() {
            paused_ms = Some(task.started_ms);
            queue.create(&next).await?;
        }
        Ok(())
    };
    let completed = queue.work_until(&first, TaskState::Completed, pause_once);
    completed.await.map(drop)
}

/// Workers without a handler return a task until it has waited for a while. That must not use up its only attempt.
async fn unhandled(queue: &Queue<'_>) -> Result<()> {
    let task = v1::NewTask {
        max_attempts: 1,
        ..new_task()
    };
    queue.create(&task).await?;
    let work = async |task: v1::Task, lease: v1::Lease| {
        if task.unhandled_ms() >= 1_000 {
            return queue.complete(lease).await.map(drop);
        }
        let release = v1::ReleaseRequest {
            lease: Some(lease),
            delay_ms: 200,
            unhandled: true,
            ..Default::default()
        };
        unless_lease_lost(queue.store.call(release).await).map(drop)
    };
    let completed = queue.work_until(&task.id, TaskState::Completed, work);
    completed.await.map(drop)
}

/// Finds a task by its payload.
async fn search(queue: &Queue<'_>) -> Result<()> {
    let wanted = v1::NewTask {
        payload: r#"{"to": "Needle"}"#.into(),
        ..new_task()
    };
    for task in [&new_task(), &wanted] {
        queue.create(task).await?;
    }
    let request = v1::ActRequest {
        namespace: NAMESPACE.into(),
        action: v1::Action::Cancel.into(),
        filter: Some(v1::Filter {
            queue: queue.name.clone(),
            payload_contains: Some("needle".into()),
            ..Default::default()
        }),
        ..Default::default()
    };
    while queue.store.call(request.clone()).await?.more {}
    let (found, stats) = (queue.get(&wanted.id).await?, queue.stats().await?);
    let is_exact = found.state() == TaskState::Cancelled && stats.available == 1;
    ensure!(is_exact, "the wrong tasks were cancelled: {stats:?}");
    Ok(())
}

/// Also cancels and deletes delayed tasks.
async fn deduplication(queue: &Queue<'_>) -> Result<()> {
    let keyed = |replace: bool| v1::NewTask {
        unique_key: "key".into(),
        not_before_ms: now_ms() + 3_600_000,
        replace,
        ..new_task()
    };
    let first = queue.create(&keyed(false)).await?.id;
    let second = queue.create(&keyed(false)).await?;
    ensure!(second.id == first, "not deduplicated: {second:?}");
    let replacement = queue.create(&keyed(true)).await?.id;
    queue.act(v1::Action::Cancel).await?;
    for id in [first, replacement] {
        let task = queue.get(&id).await?;
        let is_cancelled = task.state() == TaskState::Cancelled;
        ensure!(is_cancelled, "not cancelled: {task:?}");
    }
    queue.act(v1::Action::Delete).await
}

async fn pause(queue: &Queue<'_>) -> Result<()> {
    let (namespace, name) = (NAMESPACE.to_owned(), queue.name.clone());
    let pause = v1::PauseQueueRequest {
        namespace: namespace.clone(),
        queue: name.clone(),
    };
    queue.store.call(pause).await?;
    queue.create(&new_task()).await?;
    let claimed = queue.claim().await?;
    ensure!(claimed.is_empty(), "claimed from a paused queue");
    let resume = v1::ResumeQueueRequest {
        namespace,
        queue: name,
    };
    ensure!(!queue.store.call(resume).await?.paused, "still paused");
    Ok(())
}

/// The length, concurrency and rate limits.
async fn limits(queue: &Queue<'_>) -> Result<()> {
    let settings = v1::QueueSettings {
        max_length: 3,
        max_concurrency: 2,
        rate_limit: 2,
        rate_period_ms: 200,
        ..Default::default()
    };
    queue.set(settings).await?;
    let mut last = String::new();
    for _ in 0..settings.max_length {
        last = queue.create(&new_task()).await?.id;
    }
    match queue.create(&new_task()).await {
        Err(error) if error.reason() == "QUEUE_FULL" => {}
        other => bail!("a create in a full queue returned {other:?}"),
    }
    let work = async |_: v1::Task, lease: v1::Lease| {
        let running = queue.stats().await?.running;
        ensure!(
            running <= settings.max_concurrency.into(),
            "{running} tasks run"
        );
        queue.complete(lease).await.map(drop)
    };
    let completed = queue.work_until(&last, TaskState::Completed, work);
    completed.await.map(drop)
}

/// One transaction completes a task and creates the next. A second commit would fail as a duplicate.
async fn follow_up(queue: &Queue<'_>) -> Result<()> {
    let (first, next) = (queue.create(&new_task()).await?.id, new_task());
    let hand_over = async |task: v1::Task, lease: v1::Lease| {
        if task.id != first {
            return Ok(());
        }
        let action = Some(v1::settle::Action::Complete(v1::CompleteRequest {
            lease: Some(lease),
            ..Default::default()
        }));
        let settle = Effect::Settle(v1::Settle { action });
        let request = transaction([settle, create_in(&queue.name, next.clone())]);
        unless_lease_lost(queue.store.call(request).await).map(drop)
    };
    let completed = queue.work_until(&first, TaskState::Completed, hand_over);
    completed.await?;
    complete(queue, &next.id).await.map(drop)
}
