//! Serves writes on the leader: single commands, claims and bulk actions.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use super::{Leader, with_caller};
use crate::bulk::{self, ACT_MARGIN};
use crate::claims::{MEMORY_RETRY, MEMORY_WAIT, lease_of, settle_all};
use crate::clock::now_ms;
use crate::error::{AttemptError, RETRY_AFTER, commit_timeout, flatten, stopping};
use crate::pool::Priority;
use crate::proposer::Receiver;
use crate::request::{Error, Response};
use state::State;
use state::commands::{
    Action, BulkProgress, Claim, Command, ConfigureQueue, Lease, Outcome, SettingsChange,
    SettleAction, Target, TaskAction, TaskFilter,
};
use state::model::{Caller, Encoded, Name, Rejection, TaskState};
use state::query::Selection;

/// Time reserved for committing a throttled command before its deadline.
const COMMIT_MARGIN: Duration = Duration::from_secs(1);
/// How long a peer's report of a nearly full disk stays valid.
const DISK_REPORT_TTL: Duration = Duration::from_secs(5);
/// The delay of a claimed task whose payload is damaged.
const REPAIR_WAIT_MS: u64 = 1_000;

impl Leader {
    pub async fn write(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> Result<Outcome, AttemptError> {
        let outcome = self.begin(command, None, deadline).await?;
        let outcome = tokio::time::timeout_at(deadline, outcome).await;
        flatten(outcome.map_err(commit_timeout)?)
    }

    /// Writes a command that a peer has encoded. The peer enforces the deadline by cancelling this call.
    pub(super) async fn write_forwarded(
        &self,
        command: &Command,
        encoded: Bytes,
        deadline: Instant,
    ) -> Result<Outcome, AttemptError> {
        flatten(self.begin(command, Some(encoded), deadline).await?.await)
    }

    /// Proposes a command. Commands that grow the store are throttled first.
    async fn begin(
        &self,
        command: &Command,
        encoded: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Receiver, AttemptError> {
        let may_grow = self.may_grow(command);
        if may_grow && self.disk_high_water() {
            return Err(AttemptError::Final(Error::DiskHighWater));
        }
        if may_grow {
            self.proposer.check_room_to_grow()?;
        }
        let admitted = self.proposer.admit(command, encoded)?;
        let bytes = admitted.encoded.len();
        if may_grow && !self.consensus.budget().try_acquire(bytes) {
            Box::pin(self.throttle(bytes, deadline)).await?;
        }
        Ok(self.claims.queue_ahead(command, admitted)?)
    }

    /// Waits for the log's rate limiter, which slows creates for a snapshot or a follower. Settles are never throttled.
    async fn throttle(&self, bytes: usize, deadline: Instant) -> Result<(), AttemptError> {
        let _permit = self.long_polls.permit()?;
        let until = deadline.checked_sub(COMMIT_MARGIN).unwrap_or(deadline);
        tokio::select! {
            biased;
            () = self.consensus.budget().acquire(bytes) => Ok(()),
            // The next leader's log may have space.
            () = self.long_polls.stepped_down() => Err(AttemptError::NotLeader),
            () = tokio::time::sleep_until(until) => Err(AttemptError::Final(Error::Overloaded {
                bound: match self.consensus.budget().is_limited_for_catch_up() {
                    true => "writes are throttled while a member catches up".into(),
                    false => "the log is full until the next snapshot is written".into(),
                },
                retry_after_ms: RETRY_AFTER.as_millis() as u64,
            })),
        }
    }

    /// Applies an action to tasks. A filter may take several entries, interleaved with other commands. If time runs out
    /// or a later entry fails, the outcome reports partial progress.
    pub(super) async fn act(
        &self,
        act: TaskAction,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Outcome, AttemptError> {
        let pass = || self.act_once(act.clone(), by, deadline);
        match act.target {
            Target::Filter(_) => bulk::in_passes(act.action, deadline, pass).await,
            // The member that searched repeats the whole search.
            Target::Found(..) | Target::Ids(_) | Target::Workflow(_) => pass().await,
        }
    }

    async fn act_once(
        &self,
        mut act: TaskAction,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Outcome, AttemptError> {
        let mut progress = BulkProgress::default();
        loop {
            let command = with_caller(Command::Act(act.clone()), by);
            match self.write(&command, deadline).await {
                Ok(outcome) if let Some(more) = outcome.bulk_progress() => progress.advance(more),
                // Returning the error would claim that nothing was applied.
                Ok(Outcome::ActRejected(_)) | Err(_) if progress.next_after_seq != 0 => break,
                Ok(Outcome::ActRejected(rejection)) => {
                    return Err(Error::Rejected(rejection).into());
                }
                result => return result,
            }
            let next_after_seq = progress.next_after_seq;
            if next_after_seq == 0 || Instant::now() + ACT_MARGIN >= deadline {
                break;
            }
            match &mut act.target {
                Target::Filter(filter) => filter.after_seq = next_after_seq,
                Target::Found(filter, _) => filter.after_seq = next_after_seq,
                Target::Ids(_) | Target::Workflow(_) => {}
            }
        }
        Ok(progress.into())
    }

    /// Deletes a queue: first its tasks, in several entries if there are many, and then its settings. If this is
    /// interrupted, the queue stays paused and limited, and is returned with its remaining tasks. `Prune` deletes
    /// only a queue that is not in use.
    pub(super) async fn delete_queue(
        &self,
        (namespace, queue): (&Name, &Name),
        action: Action,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        self.confirm(deadline).await?;
        let in_use = |state: &State| match state.unfinished(namespace, queue) {
            0 => state.needed_results(namespace, queue),
            unfinished => unfinished,
        };
        if action == Action::Prune
            && let tasks @ 1.. = self.state.read(in_use)
        {
            let queue = queue.clone();
            let in_use = Rejection::QueueInUse { queue, tasks };
            return Err(AttemptError::Final(Error::Rejected(in_use)));
        }
        let check_steps = || match self.state.read(|state| state.live_steps(namespace, queue)) {
            0 => Ok(()),
            steps => Err(Error::Rejected(Rejection::QueueHasSteps {
                queue: queue.clone(),
                steps,
            })),
        };
        if action != Action::ForceDelete {
            check_steps()?;
        }
        let selection = match action {
            Action::Prune => Selection::of_states(TaskState::FINISHED),
            _ => Selection::default(),
        };
        let delete = async |action| {
            let delete = TaskAction {
                namespace: namespace.clone(),
                target: Target::Filter(TaskFilter::new(queue.clone(), selection.clone())),
                action,
                seen: None,
            };
            let outcome = self.act_once(delete, by, deadline).await;
            outcome.map(|it| it.bulk_progress())
        };
        let mut progress = delete(action).await?;
        // Steps that were only kept go with their queue. A result that became needed meanwhile must stay.
        if let Some(first) = &mut progress
            && first.spared > 0
            && first.next_after_seq == 0
            && self.state.read(in_use) == 0
        {
            first.advance(delete(Action::Delete).await?.unwrap_or_default());
        }
        if progress.is_some_and(|it| it.spared > 0) {
            check_steps()?;
        }
        let (tasks, is_done) = progress.map_or((0, false), |it| (it.tasks, it.next_after_seq == 0));
        let deleted = |outcome| {
            Ok(Response::QueueDeleted {
                outcome: Box::new(outcome),
                tasks,
            })
        };
        if !is_done {
            let left = self
                .state
                .read(|state| state.queue(namespace, queue, now_ms()));
            return deleted(Outcome::Queue(Ok(Box::new(Encoded(left)))));
        }
        let set = |change| {
            Command::ConfigureQueue(ConfigureQueue {
                namespace: namespace.clone(),
                queue: queue.clone(),
                change,
            })
        };
        while self
            .state
            .read(|state| state.has_group_overrides(namespace, queue))
        {
            self.write(&set(SettingsChange::ResetGroups), deadline)
                .await?;
        }
        let reset_settings = set(SettingsChange::Settings(Encoded::default()));
        let outcome = match self.write(&reset_settings, deadline).await? {
            Outcome::Queue(Ok(_)) => {
                self.write(&set(SettingsChange::Paused(false)), deadline)
                    .await?
            }
            rejected => rejected,
        };
        deleted(outcome)
    }

    pub(super) async fn claim(
        &self,
        claim: &Claim,
        wait_ms: u64,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let now = Instant::now();
        self.reader.workers.record(claim, wait_ms, now);
        let until = deadline.min(now + Duration::from_millis(wait_ms));
        let result = self.claims.enter(claim.clone(), until)?;
        let grant = tokio::time::timeout_at(deadline, result).await;
        let mut grant = grant.map_err(commit_timeout)?.map_err(stopping)??;
        if grant.is_empty() && !grant.committed {
            // A newer leader may have tasks that this member has not seen.
            Box::pin(self.confirm(deadline)).await?;
        }
        // `grant` holds the tasks until their payloads are read, so they are released if the caller disconnects first,
        // or if they need more memory than was reserved and it stays short.
        let (mut reserved, mut waited) = (grant.memory.take(), Duration::ZERO);
        let (mut tasks, permit) = loop {
            let mut tasks = Vec::with_capacity(grant.tasks().len());
            self.state.read(|state| {
                tasks.extend(grant.tasks().filter_map(|one| state.view_claimed(one)))
            });
            let views = tasks.iter().map(|one| &one.task);
            match self.reader.reserve(views, reserved.take(), Priority::Claim) {
                Ok(permit) => break (tasks, permit),
                Err(error)
                    if waited >= MEMORY_WAIT || Instant::now() + MEMORY_RETRY >= deadline =>
                {
                    return Err(Error::from(error).into());
                }
                Err(_) => drop(tasks),
            }
            Box::pin(tokio::time::sleep(MEMORY_RETRY)).await;
            waited += MEMORY_RETRY;
        };
        let views = tasks.iter().map(|one| &one.task);
        let payloads = self.reader.payloads(views, permit).await?;
        grant.take();
        let (mut payloads, mut unread) = (payloads.into_iter(), Vec::new());
        tasks.retain_mut(|one| {
            // A missing payload means that the task was settled under another lease, or must wait for a repair.
            let Some(payload) = payloads.next().flatten() else {
                unread.extend(lease_of(&claim.namespace, one));
                return false;
            };
            one.task.task.payload = payload;
            true
        });
        if !unread.is_empty() {
            Box::pin(self.release_unread(unread, deadline)).await;
        }
        Ok(Response::Claimed(tasks))
    }

    /// Ends the leases that no worker gets. Otherwise it would seem that a worker still had their payloads.
    async fn release_unread(&self, leases: Vec<Lease>, deadline: Instant) {
        let action = SettleAction::ReleaseLater {
            delay_ms: REPAIR_WAIT_MS,
        };
        // If this fails, the leases expire.
        let _ = self.write(&settle_all(leases, action), deadline).await;
    }

    /// Returns whether any member has recently reported that its disk is nearly full.
    fn disk_high_water(&self) -> bool {
        self.own_report.borrow().disk_high_water || self.peers.has_high_disk(DISK_REPORT_TTL)
    }
}
