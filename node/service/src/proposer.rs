//! Group commit: the leader batches waiting commands into one log entry.
//!
//! Callers encode their own commands, and a single task proposes the entries in order. Each command ends with its
//! outcome, with "not appended", or with "outcome unknown".

mod pipeline;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout, timeout_at};

use self::pipeline::Pipeline;
use crate::clock::Clock;
use crate::error::overloaded;
use crate::level::LevelGate;
use crate::metrics::Metrics;
use crate::pool::Pool;
use crate::request::Error;
use limits::{
    COMMAND_BYTES_MAX, ENTRY_COMMAND_BYTES_MAX, ENTRY_COMMANDS_MAX, ENTRY_WEIGHT_MAX,
    PROPOSALS_WAITING_MAX,
};
use raft::consensus::{Consensus, ProposeError};
use state::commands::{Command, Entry, Outcome};
use storage::shared_state::SharedState;
use storage::types::{EntryBytes, Outcomes};

/// How long entries may be in flight before the leader checks whether it has lost its quorum.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a full log is checked for space.
const LOG_FULL_PAUSE: Duration = Duration::from_millis(20);

type Reply = oneshot::Sender<Result<Outcome, ProposeError>>;
pub type Receiver = oneshot::Receiver<Result<Outcome, ProposeError>>;

/// A command that may be queued.
pub struct Admitted {
    pub encoded: Bytes,
    weight: usize,
}

struct Proposal {
    command: Admitted,
    /// Closes when the command's `Hold` is dropped.
    held: Option<oneshot::Receiver<()>>,
    reply: Reply,
}

/// Until this is dropped, its command starts no entry. Commands queued meanwhile can share that entry.
pub struct Hold {
    _release: oneshot::Sender<()>,
}

#[derive(Clone)]
pub struct Proposer {
    queue: mpsc::Sender<Proposal>,
    /// Commands count against it until they go into an entry, even if their caller has gone.
    pool: Arc<Pool>,
    level_gate: Arc<LevelGate>,
    state: Arc<SharedState>,
    pipeline: Arc<Pipeline>,
}

impl Proposer {
    /// Starts the task that proposes entries. The task ends when the last `Proposer` is dropped.
    pub fn start(
        consensus: Consensus,
        clock: Clock,
        level_gate: Arc<LevelGate>,
        state: Arc<SharedState>,
        pool: Arc<Pool>,
        metrics: Arc<Metrics>,
    ) -> Proposer {
        let (queue, waiting) = mpsc::channel(PROPOSALS_WAITING_MAX);
        let pipeline = Arc::<Pipeline>::default();
        tokio::spawn(run(
            waiting,
            pool.clone(),
            pipeline.clone(),
            consensus,
            clock,
            metrics,
        ));
        Proposer {
            queue,
            pool,
            level_gate,
            state,
            pipeline,
        }
    }

    /// Queues a command. The receiver gets its outcome once this member has applied it. An error means that nothing was
    /// appended: the queue is full, the command is too large, or the store's feature level does not allow it.
    pub fn propose(&self, command: Command) -> Result<Receiver, Error> {
        self.queue(self.admit(&command, None)?)
    }

    /// Checks, weighs and encodes a command. `encoded` is its encoding if a peer has already supplied one.
    pub fn admit(&self, command: &Command, encoded: Option<Bytes>) -> Result<Admitted, Error> {
        self.level_gate.admit_command(command)?;
        let encoded = encoded.unwrap_or_else(|| command.encode().into());
        if encoded.len() > COMMAND_BYTES_MAX {
            let bytes = encoded.len();
            let bound = format!("{COMMAND_BYTES_MAX} bytes per call, got {bytes}");
            return Err(Error::TooLarge { bound });
        }
        let weight = match command.is_light() {
            true => 0,
            false => self
                .state
                .read(|state| state.weigh(command))
                .map_err(|limit| {
                    let bound = limit.to_string();
                    Error::TooLarge { bound }
                })?,
        };
        Ok(Admitted { encoded, weight })
    }

    pub fn queue(&self, command: Admitted) -> Result<Receiver, Error> {
        self.send(command, None)
    }

    /// Like `queue`. All later commands wait for the hold too, so drop it soon.
    pub(crate) fn queue_held(&self, command: Admitted) -> Result<(Receiver, Hold), Error> {
        let (release, held) = oneshot::channel();
        let outcome = self.send(command, Some(held))?;
        Ok((outcome, Hold { _release: release }))
    }

    fn send(
        &self,
        command: Admitted,
        held: Option<oneshot::Receiver<()>>,
    ) -> Result<Receiver, Error> {
        let slot = self.queue.try_reserve().map_err(|_| too_many_proposals())?;
        let (reply, outcome) = oneshot::channel();
        self.pool.charge(command.encoded.len());
        slot.send(Proposal {
            command,
            held,
            reply,
        });
        // The proposer task holds one more command while it waits.
        self.pipeline.notify_waiting(self.waiting() + 1);
        Ok(outcome)
    }

    /// Rejects a command that grows the store while the queue is nearly full. The rest of it is for workers.
    pub(crate) fn check_room_to_grow(&self) -> Result<(), Error> {
        match self.waiting() < PROPOSALS_WAITING_MAX / 4 * 3 {
            true => Ok(()),
            false => Err(too_many_proposals()),
        }
    }

    /// Whether no command is waiting or in flight.
    pub fn is_idle(&self) -> bool {
        self.waiting() == 0 && self.pipeline.is_empty()
    }

    pub fn waiting(&self) -> usize {
        PROPOSALS_WAITING_MAX - self.queue.capacity()
    }
}

fn too_many_proposals() -> Error {
    overloaded(PROPOSALS_WAITING_MAX, "pending proposals")
}

async fn run(
    mut waiting: mpsc::Receiver<Proposal>,
    pool: Arc<Pool>,
    pipeline: Arc<Pipeline>,
    consensus: Consensus,
    clock: Clock,
    metrics: Arc<Metrics>,
) {
    let mut overflow: Option<Proposal> = None;
    let mut newest_at = Instant::now();
    loop {
        let mut first = match overflow.take() {
            Some(proposal) => proposal,
            None => match waiting.recv().await {
                Some(proposal) => proposal,
                None => return,
            },
        };
        if let Some(held) = first.held.take() {
            let _ = held.await;
        }
        let is_alone = pipeline.has_one_writer();
        let has_slot = wait_for_pipeline(&pipeline, newest_at, &waiting, &consensus).await;
        if !is_alone {
            // Callers of the previous entry are about to send their next commands.
            tokio::task::yield_now().await;
        }
        let mut batch = Vec::with_capacity(ENTRY_COMMANDS_MAX.min(1 + waiting.len()));
        batch.push(first);
        overflow = fill_batch(&mut waiting, &mut batch);
        let (commands, replies): (Vec<Bytes>, Vec<Reply>) = batch
            .into_iter()
            .map(|proposal| (proposal.command.encoded, proposal.reply))
            .unzip();
        let bytes = commands.iter().map(Bytes::len).sum();
        pool.release(bytes);
        let may_start = has_slot && wait_for_log_space(bytes, &pipeline, &consensus).await;
        let (true, Some(stamp)) = (may_start, clock.stamp()) else {
            fail_all(replies, ProposeError::NotLeader);
            continue;
        };
        let flight = pipeline.begin(commands.len(), bytes);
        newest_at = flight.began;
        metrics.entry_commands.observe(commands.len() as f64);
        let entry = Entry::assemble(stamp.lease_time_ms, stamp.wall_time_ms, &commands);
        let commit_seconds = metrics.commit_seconds.clone();
        let done = move |result: Result<Outcomes, ProposeError>| {
            drop(flight);
            match result {
                Ok(outcomes) => {
                    commit_seconds.observe(newest_at.elapsed().as_secs_f64());
                    reply_to_all(replies, outcomes);
                }
                Err(error) => fail_all(replies, error),
            }
        };
        let entry = EntryBytes(Bytes::from(entry));
        consensus.propose(stamp.term, entry, done).await;
    }
}

/// Waits until the next entry may be proposed. Returns false if the quorum is lost, so that queued commands can be
/// retried on another leader.
async fn wait_for_pipeline(
    pipeline: &Pipeline,
    newest_at: Instant,
    waiting: &mpsc::Receiver<Proposal>,
    consensus: &Consensus,
) -> bool {
    // The caller has already taken one command from the queue.
    while !pipeline.may_start(|| waiting.len() + 1) {
        if let Some(spacing) = pipeline.spacing().filter(|it| *it < QUORUM_TIMEOUT) {
            match timeout_at(newest_at + spacing, pipeline.changed()).await {
                Ok(()) => continue,
                Err(_) => break,
            }
        }
        let changed = timeout(QUORUM_TIMEOUT, pipeline.changed()).await;
        if changed.is_err() && consensus.has_lost_quorum(QUORUM_TIMEOUT) {
            return false;
        }
    }
    pipeline.is_empty() || !consensus.has_lost_quorum(QUORUM_TIMEOUT)
}

/// Waits until the log has space for this entry and those in flight. Returns false if leadership or the quorum is lost,
/// so that the commands can be retried on another leader.
async fn wait_for_log_space(bytes: usize, pipeline: &Pipeline, consensus: &Consensus) -> bool {
    while !consensus.budget().has_room(pipeline.bytes() + bytes) {
        let leads = consensus.role().is_leader();
        if !leads || consensus.has_lost_quorum(QUORUM_TIMEOUT) {
            return false;
        }
        tokio::time::sleep(LOG_FULL_PAUSE).await;
    }
    true
}

/// Adds waiting commands to the batch, up to its limits. Returns a command that no longer fits.
fn fill_batch(
    waiting: &mut mpsc::Receiver<Proposal>,
    batch: &mut Vec<Proposal>,
) -> Option<Proposal> {
    let commands = batch.iter().map(|proposal| &proposal.command);
    let mut bytes: usize = commands.clone().map(|it| it.encoded.len()).sum();
    let mut weight: usize = commands.map(|it| it.weight).sum();
    while batch.len() < ENTRY_COMMANDS_MAX {
        let Ok(next) = waiting.try_recv() else { break };
        bytes += next.command.encoded.len();
        weight += next.command.weight;
        if bytes > ENTRY_COMMAND_BYTES_MAX || weight > ENTRY_WEIGHT_MAX {
            return Some(next);
        }
        batch.push(next);
    }
    None
}

fn reply_to_all(replies: Vec<Reply>, outcomes: Outcomes) {
    for (reply, outcome) in replies.into_iter().zip(outcomes.0) {
        let _ = reply.send(match outcome {
            // Like a command that was never appended, it had no effect.
            Outcome::Sealed => Err(ProposeError::NotLeader),
            outcome => Ok(outcome),
        });
    }
}

fn fail_all(replies: Vec<Reply>, error: ProposeError) {
    for reply in replies {
        let _ = reply.send(Err(error.clone()));
    }
}
