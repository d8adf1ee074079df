//! Writes on the leader: changes, claims, and actions on many tasks.

use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::oneshot::error::RecvError;

use super::clock::now_ms;
use super::leading::called;
use super::proposer::{RETRY_AFTER, Receiver};
use super::request::{Error, Response};
use super::{Miss, Service};
use raft::consensus::ProposeError;
use state::State;
use state::commands::{
    Action, Claim, Command, ConfigureQueue, Outcome, SettingsChange, Target, TaskAction, TaskFilter,
};
use state::model::{Caller, Encoded, Name, Rejection, TaskState};
use state::query::Selection;

/// Time that must be left to commit a command once its turn has come.
const COMMIT_MARGIN: Duration = Duration::from_secs(1);
/// Time that must be left for one more entry of an action on many tasks.
pub(super) const ACT_MARGIN: Duration = Duration::from_secs(2);
/// How long the facts that a member last reported about its disk are used.
const FACTS_BELIEVED_FOR: Duration = Duration::from_secs(5);

impl Service {
    pub(super) async fn write(
        &self,
        command: &Command,
        deadline: Instant,
    ) -> Result<Outcome, Miss> {
        let outcome = self.begin(command, None, deadline).await?;
        match tokio::time::timeout_at(deadline.into(), outcome).await {
            Ok(outcome) => answer(outcome),
            Err(_) => Err(Miss::Unknown("timed out waiting for the commit".into())),
        }
    }

    /// Writes a command that another member has encoded and forwarded. That member gives up at the deadline, and
    /// cancels this call.
    pub(super) async fn write_forwarded(
        &self,
        command: &Command,
        encoded: Bytes,
        deadline: Instant,
    ) -> Result<Outcome, Miss> {
        answer(self.begin(command, Some(encoded), deadline).await?.await)
    }

    /// Proposes a command. A command that makes the store grow first waits for its turn to fill the log.
    async fn begin(
        &self,
        command: &Command,
        encoded: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Receiver, Miss> {
        let may_grow = self.may_grow(command);
        if may_grow && self.disk_high_water() {
            return Err(Miss::Final(Error::DiskHighWater));
        }
        let encoded = self.proposer.encode(command, encoded);
        let encoded = encoded.map_err(Miss::Final)?;
        if may_grow && !self.consensus.budget().is_turn(encoded.len()) {
            Box::pin(self.turn(encoded.len(), deadline)).await?;
        }
        let outcome = self.proposer.queue(encoded).map_err(Miss::Final)?;
        self.claims.expect(command);
        Ok(outcome)
    }

    /// Waits for a turn to fill the log, which creates share until a snapshot frees it. Settles need no turn.
    async fn turn(&self, bytes: usize, deadline: Instant) -> Result<(), Miss> {
        let _place = self.waits.place(bytes).map_err(Miss::Final)?;
        let until = deadline.checked_sub(COMMIT_MARGIN).unwrap_or(deadline);
        tokio::select! {
            biased;
            () = self.consensus.budget().turn(bytes) => Ok(()),
            // The log of the next leader may have room.
            () = self.waits.resigned() => Err(Miss::NotHere),
            () = tokio::time::sleep_until(until.into()) => Err(Miss::Final(Error::Overloaded {
                bound: "the log is full until the next snapshot is written".into(),
                retry_after_ms: RETRY_AFTER.as_millis() as u64,
            })),
        }
    }

    /// Acts on tasks. All tasks of a filter take several entries, and other commands come between them. When the time
    /// is nearly over, or a later entry is refused or lost, the answer says that there are more.
    pub(super) async fn act(
        &self,
        mut act: TaskAction,
        by: Option<&Caller>,
        deadline: Instant,
    ) -> Result<Outcome, Miss> {
        // How many tasks the entries so far have changed, and where the next entry begins: 0 before the first.
        let (mut tasks, mut next_after_seq) = (0, 0);
        loop {
            let command = called(Command::Act(act.clone()), by);
            match self.write(&command, deadline).await {
                Ok(Outcome::ActedOnAll {
                    tasks: more,
                    next_after_seq: next,
                }) => (tasks, next_after_seq) = (tasks + more, next),
                // The error alone would say that nothing was done.
                Err(_) if next_after_seq != 0 => break,
                answer => return answer,
            }
            if next_after_seq == 0 || Instant::now() + ACT_MARGIN >= deadline {
                break;
            }
            if let Target::Filter(filter) = &mut act.target {
                filter.after_seq = next_after_seq;
            }
        }
        Ok(Outcome::ActedOnAll {
            tasks,
            next_after_seq,
        })
    }

    /// Deletes a queue: its tasks first, in several entries if there are many, and then its settings. If the deletion is
    /// interrupted, the queue stays paused and limited, and is returned with the tasks that are left.
    pub(super) async fn delete_queue(
        &self,
        (namespace, queue): (&Name, &Name),
        with_tasks: bool,
        deadline: Instant,
    ) -> Result<Outcome, Miss> {
        self.confirm(deadline).await?;
        let unfinished = |state: &State| state.unfinished(namespace, queue);
        let tasks = self.state.read(unfinished);
        if tasks > 0 && !with_tasks {
            let queue = queue.clone();
            let in_use = Rejection::QueueInUse { queue, tasks };
            return Err(Miss::Final(Error::Rejected(in_use)));
        }
        let filter = TaskFilter {
            queue: queue.clone(),
            selection: match with_tasks {
                true => Selection::default(),
                false => Selection::of_states(TaskState::FINISHED),
            },
            kind: String::new(),
            finished_from_ms: 0,
            finished_before_ms: 0,
            after_seq: 0,
        };
        let delete = TaskAction {
            namespace: namespace.clone(),
            target: Target::Filter(filter),
            action: Action::Delete,
        };
        let deleted = self.act(delete, None, deadline).await?;
        if !matches!(
            deleted,
            Outcome::ActedOnAll {
                next_after_seq: 0,
                ..
            }
        ) {
            let left = self
                .state
                .read(|state| state.queue(namespace, queue, now_ms()));
            return Ok(Outcome::Queue(Ok(Encoded(left))));
        }
        let set = |change| {
            Command::ConfigureQueue(ConfigureQueue {
                namespace: namespace.clone(),
                queue: queue.clone(),
                change,
            })
        };
        let no_rules = set(SettingsChange::Settings(Encoded::default()));
        match self.write(&no_rules, deadline).await? {
            Outcome::Queue(Ok(_)) => {
                self.write(&set(SettingsChange::Paused(false)), deadline)
                    .await
            }
            rejected => Ok(rejected),
        }
    }

    /// Proposes an internal command, never a client's, and waits for its outcome.
    pub async fn propose(&self, command: Command, deadline: Instant) -> Result<Outcome, Error> {
        let outcome = self.write(&command, deadline).await;
        outcome.map_err(Miss::into_error)
    }

    pub(super) async fn claim(
        &self,
        claim: Claim,
        wait_ms: u64,
        deadline: Instant,
    ) -> Result<Response, Miss> {
        let until = deadline.min(Instant::now() + Duration::from_millis(wait_ms));
        let answer = self.claims.enter(claim, until).map_err(Miss::Final)?;
        let granted = match tokio::time::timeout_at(deadline.into(), answer).await {
            Ok(Ok(granted)) => granted?,
            Ok(Err(_)) => return Err(Miss::Unknown("the member is stopping".into())),
            Err(_) => return Err(Miss::Unknown("timed out waiting for the commit".into())),
        };
        if granted.is_empty() && !granted.committed {
            // A newer leader may have tasks that this member does not know of.
            self.confirm(deadline).await?;
        }
        let tasks: Vec<_> = self.state.read(|state| {
            let shown = granted.tasks().filter_map(|one| state.view_claimed(one));
            shown.collect()
        });
        // `granted` keeps the tasks until their payloads are read: if the caller disconnects before that,
        // they are released.
        let payloads = self.payloads(tasks.iter().map(|one| &one.task)).await?;
        granted.take();
        let whole = tasks
            .into_iter()
            .zip(payloads)
            .filter_map(|(mut one, payload)| {
                // A payload that is already gone belongs to a task that was settled under another lease.
                one.task.task.payload = payload?;
                Some(one)
            });
        Ok(Response::Claimed(whole.collect()))
    }

    /// Returns whether any member has recently reported that its disk is nearly full.
    fn disk_high_water(&self) -> bool {
        self.own.borrow().disk_high_water || self.peers.has_high_disk(FACTS_BELIEVED_FOR)
    }
}

/// Reads what the proposer has answered.
pub(super) fn answer(
    outcome: Result<Result<Outcome, ProposeError>, RecvError>,
) -> Result<Outcome, Miss> {
    Ok(outcome.map_err(|_| Miss::Unknown("the member is stopping".into()))??)
}
