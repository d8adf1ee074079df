//! A schedule that every client sets again and again, as applications do when they start. Its tasks are deleted oldest
//! first, so those in the queue are always consecutive.

use taskstore_api::{CallError, v1};

use super::Client;
use crate::checks::Invariant;
use crate::run::{fail, history};
use crate::timeline::{Milestone, reach};

/// Of the schedule, and of its queue.
const NAME: &str = "ticks";
const EVERY_MS: u64 = 4_000;

impl Client {
    pub(super) async fn follow_schedule(&self) -> Result<(), CallError> {
        let set = v1::SetScheduleRequest {
            namespace: self.namespace.into(),
            name: NAME.into(),
            queue: NAME.into(),
            every_ms: EVERY_MS,
            task: Some(v1::NewTask::default()),
            ..Default::default()
        };
        self.client.set_schedule(set).await?;
        let mut tasks = self.unfinished_tasks(NAME).await?;
        if !history().has_clock_jumped() {
            tasks.windows(2).for_each(|pair| check(&pair[0], &pair[1]));
        }
        tasks.pop();
        if !tasks.is_empty() {
            let delete = v1::ActRequest {
                namespace: self.namespace.into(),
                ids: tasks.into_iter().map(|task| task.id).collect(),
                action: v1::Action::Delete.into(),
                ..Default::default()
            };
            self.client.act(delete).await?;
        }
        Ok(())
    }

    /// Whether a tick is overdue, although there is room for its task.
    pub async fn is_schedule_stuck(&self) -> bool {
        let (namespace, name) = (self.namespace.to_owned(), NAME.to_owned());
        let run = v1::RunScheduleRequest {
            namespace: namespace.clone(),
            name: name.clone(),
            ..Default::default()
        };
        let found = self
            .client
            .call(v1::GetScheduleRequest { namespace, name })
            .await;
        let has_true_time = !history().has_clock_jumped();
        has_true_time
            && found.is_ok_and(|it| it.next_ms + EVERY_MS < host::unix_ms())
            && self.client.run_schedule(run).await.is_ok()
    }
}

/// A late task covers the ticks that were due when it was created, and no others.
fn check(before: &v1::Task, task: &v1::Task) {
    let tick_ms = |task: &v1::Task| task.id[NAME.len() + 1..].parse::<u64>().expect("a time");
    let (before_ms, due_ms) = (tick_ms(before), tick_ms(task));
    let latest_ms = task.created_ms.min(before.created_ms + EVERY_MS);
    if !(before_ms + 1..=latest_ms).contains(&due_ms) || due_ms % EVERY_MS != before_ms % EVERY_MS {
        let [before, task] =
            [before, task].map(|it| format!("{} (created at {})", it.id, it.created_ms));
        fail(Invariant::Schedules.broken(format!("{task} follows {before}")));
    }
    if due_ms > before_ms + EVERY_MS {
        reach(Milestone::TicksMissed);
    }
}
