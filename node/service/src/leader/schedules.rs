//! Runs schedules. The leader sleeps until the earliest tick, creates its task and computes the next tick. Schedules
//! that are due together share an entry, up to the batch size.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::Instant;

use super::{Leader, with_caller};
use crate::error::AttemptError;
use crate::request::Error;
use crate::schedules::{after, queue_of, schedule, task_of, tick_of};
use limits::{BATCH_BYTES_MAX, BATCH_ITEMS_MAX, CALL_MS_MAX};
use raft::consensus::Role;
use state::State;
use state::commands::{Command, Outcome, ScheduleChange};
use state::model::{
    Caller, CreateTasks, Name, Permission, Rejection, ScheduleTick, TaskId, WallTime,
};

/// The minimum pause between checks, so that many ticks share one entry.
const BATCH_PAUSE: Duration = Duration::from_millis(20);
/// Limits the sleep, because the system clock may jump.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// Runs until the leader is dropped.
pub async fn run(weak: Weak<Leader>) {
    let watch = |leader: Arc<Leader>| (leader.consensus.watch_role(), leader.state.progress());
    let Some((mut role, mut progress)) = weak.upgrade().map(watch) else {
        return;
    };
    loop {
        let leads = role.wait_for(Role::is_leader);
        if leads.await.is_err() {
            return;
        }
        let Some(leader) = weak.upgrade() else {
            return;
        };
        let due_ms = progress.borrow_and_update().deadlines.schedule_ms;
        let Some(now) = leader.clock.stamp() else {
            continue;
        };
        let wait_ms = due_ms.map(|due_ms| due_ms.since(WallTime(now.wall_time_ms)));
        let has_failed = wait_ms == Some(0) && leader.tick(now.wall_time_ms).await.is_err();
        drop(leader);
        let sleep = match wait_ms {
            Some(0) if has_failed => SLEEP_MAX,
            Some(0) => Duration::ZERO,
            Some(wait_ms) => Duration::from_millis(wait_ms).min(SLEEP_MAX),
            None => SLEEP_MAX,
        };
        tokio::select! {
            () = tokio::time::sleep(sleep) => {}
            changed = progress.changed(), if !has_failed => if changed.is_err() { return },
            changed = role.changed() => if changed.is_err() { return },
        }
        tokio::time::sleep(BATCH_PAUSE).await;
    }
}

impl Leader {
    pub(super) async fn change_schedule(
        &self,
        mut change: ScheduleChange,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Outcome, AttemptError> {
        loop {
            let stamp = self.clock.stamp().ok_or(AttemptError::NotLeader)?;
            self.set_first_tick(&mut change, stamp.wall_time_ms);
            let command = with_caller(Command::Schedule(change.clone()), by);
            match self.write(&command, deadline).await? {
                // The schedule has changed since its tick was computed.
                Outcome::Schedule(Ok(Some(row)))
                    if matches!(change, ScheduleChange::Resume { .. }) && row.pause().paused => {}
                outcome => return Ok(outcome),
            }
        }
    }

    fn set_first_tick(&self, change: &mut ScheduleChange, now_ms: u64) {
        match change {
            ScheduleChange::Set(set) | ScheduleChange::Redefine(set) => {
                set.next_ms = after(&schedule(&set.definition), now_ms, now_ms);
            }
            ScheduleChange::Resume {
                namespace,
                name,
                revision,
                next_ms,
            } => {
                if let Some(row) = self
                    .state
                    .read(|state| state.schedule(namespace, name).cloned())
                {
                    let mut resumed = schedule(&row.definition);
                    resumed.paused = false;
                    (*revision, *next_ms) = (row.revision, after(&resumed, now_ms, now_ms));
                }
            }
            _ => {}
        }
    }

    /// Creates an extra task for a schedule, without affecting its ticks.
    pub(super) async fn run_schedule(
        &self,
        namespace: &Name,
        name: &Name,
        id: &TaskId,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Outcome, AttemptError> {
        self.confirm(deadline).await?;
        let row = self.state.read(|state| {
            for permission in [Permission::Manage, Permission::Create] {
                state.check_schedule_of(by, permission, namespace, name)?;
            }
            let row = state.schedule(namespace, name).cloned();
            row.ok_or_else(|| Rejection::ScheduleNotFound { name: name.clone() })
        });
        let schedule = schedule(&row.map_err(Error::Rejected)?.definition);
        let create = CreateTasks {
            namespace: namespace.clone(),
            queue: queue_of(&schedule),
            tasks: vec![task_of(schedule, id)],
        };
        self.write(&Command::CreateTasks(create), deadline).await
    }

    /// Whether a change may add rows. An existing schedule can be paused even when the disk is full.
    pub(super) fn may_grow_by(&self, change: &ScheduleChange) -> bool {
        match change {
            ScheduleChange::Set(set) | ScheduleChange::Redefine(set) => {
                let is_new = |state: &State| state.schedule(&set.namespace, &set.name).is_none();
                self.state.read(is_new)
            }
            ScheduleChange::Tick(_) | ScheduleChange::TickAll(_) => true,
            ScheduleChange::Delete { .. }
            | ScheduleChange::Pause { .. }
            | ScheduleChange::Resume { .. } => false,
        }
    }

    /// Creates the tasks of due schedules. Like any create, this is throttled when the log is nearly full, and rejected
    /// when a voter's disk is.
    async fn tick(&self, now_ms: u64) -> Result<(), AttemptError> {
        let (count, bytes) = (BATCH_ITEMS_MAX, BATCH_BYTES_MAX);
        let due = self
            .state
            .read(|state| state.due_schedules(now_ms, count, bytes));
        // Finding a rare date such as 29 February is slow, and many schedules may use one.
        let ticks = host::thread::spawn_blocking(move || {
            let ticks = due.into_iter();
            let ticks = ticks.map(|(namespace, row)| tick_of(namespace, &row, now_ms));
            ticks.collect::<Vec<ScheduleTick>>()
        });
        let ticks = ticks.await.map_err(|_| AttemptError::NotLeader)?;
        if ticks.is_empty() {
            return Ok(());
        }
        let deadline = Instant::now() + Duration::from_millis(CALL_MS_MAX);
        let command = Command::Schedule(ScheduleChange::TickAll(ticks));
        self.write(&command, deadline).await.map(drop)
    }
}
