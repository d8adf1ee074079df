//! Group commit on the leader: commands that wait together form an entry.
//!
//! Each caller encodes its own command, which then waits as bytes. One task proposes the entries, in order.
//! Each command gets one of three answers: its outcome, "nothing was appended", or "unknown".

mod flights;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

use self::flights::Flights;
use super::clock::Clock;
use super::level::{self, Gate};
use super::request::Error;
use crate::metrics::Metrics;
use limits::{
    COMMAND_BYTES_MAX, ENTRY_COMMAND_BYTES_MAX, ENTRY_COMMANDS_MAX, PROPOSALS_WAITING_BYTES_MAX,
    PROPOSALS_WAITING_MAX,
};
use raft::consensus::{Consensus, ProposeError, Role};
use state::commands::{Command, Entry, Outcome};
use storage::types::EntryBytes;

/// Time after which the entries in flight may have lost their quorum.
const QUORUM_PATIENCE: Duration = Duration::from_secs(2);
/// Pause before the next look at a log without room.
const ROOM_PAUSE: Duration = Duration::from_millis(20);
/// How long a caller should wait before it retries when too much work is waiting.
pub const RETRY_AFTER: Duration = Duration::from_millis(50);

type Reply = oneshot::Sender<Result<Outcome, ProposeError>>;
pub type Receiver = oneshot::Receiver<Result<Outcome, ProposeError>>;

struct Proposal {
    command: Bytes,
    reply: Reply,
    /// The command's share of the bytes that may wait. It is given back when the command goes into an entry.
    _waiting: OwnedSemaphorePermit,
}

/// Queues commands for the log.
#[derive(Clone)]
pub struct Proposer {
    queue: mpsc::Sender<Proposal>,
    room: Arc<Semaphore>,
    gate: Arc<Gate>,
    flights: Arc<Flights>,
}

impl Proposer {
    /// Starts the task that proposes entries. The task ends when the last `Proposer` is dropped.
    pub fn start(
        consensus: Consensus,
        clock: Clock,
        gate: Arc<Gate>,
        metrics: Arc<Metrics>,
    ) -> Proposer {
        let (queue, waiting) = mpsc::channel(PROPOSALS_WAITING_MAX);
        let flights = Arc::<Flights>::default();
        tokio::spawn(run(waiting, flights.clone(), consensus, clock, metrics));
        Proposer {
            queue,
            room: Arc::new(Semaphore::new(PROPOSALS_WAITING_BYTES_MAX)),
            gate,
            flights,
        }
    }

    /// Queues a command. The receiver gets its outcome once it is applied here, or the reason why there is
    /// none. An error means that nothing was appended: too many commands wait, or this one is too large for
    /// an entry or starts at a later feature level.
    pub fn propose(&self, command: Command) -> Result<Receiver, Error> {
        self.queue(self.encode(&command, None)?)
    }

    /// Returns the bytes of a command, or the error for one that no entry may hold. `encoded` has the bytes if another
    /// member has encoded the command.
    pub fn encode(&self, command: &Command, encoded: Option<Bytes>) -> Result<Bytes, Error> {
        self.gate.admit(level::of_command(command))?;
        let command = encoded.unwrap_or_else(|| command.encode().into());
        if command.len() > COMMAND_BYTES_MAX {
            let bytes = command.len();
            let bound = format!("{COMMAND_BYTES_MAX} bytes per call, got {bytes}");
            return Err(Error::TooLarge { bound });
        }
        Ok(command)
    }

    /// Queues a command that `encode` has returned.
    pub fn queue(&self, command: Bytes) -> Result<Receiver, Error> {
        let waiting = self
            .room
            .clone()
            .try_acquire_many_owned(command.len() as u32)
            .map_err(|_| overloaded(PROPOSALS_WAITING_BYTES_MAX, "bytes of pending proposals"))?;
        let (reply, outcome) = oneshot::channel();
        self.queue
            .try_send(Proposal {
                command,
                reply,
                _waiting: waiting,
            })
            .map_err(|_| overloaded(PROPOSALS_WAITING_MAX, "pending proposals"))?;
        // The proposing task holds one more command while it waits.
        self.flights.hear(self.waiting() + 1);
        Ok(outcome)
    }

    pub fn waiting(&self) -> usize {
        PROPOSALS_WAITING_MAX - self.queue.capacity()
    }
}

/// Returns the error for a limit on work in flight that was reached.
pub fn overloaded(bound: usize, of_what: &str) -> Error {
    Error::Overloaded {
        bound: format!("{bound} {of_what}"),
        retry_after_ms: RETRY_AFTER.as_millis() as u64,
    }
}

async fn run(
    mut waiting: mpsc::Receiver<Proposal>,
    flights: Arc<Flights>,
    consensus: Consensus,
    clock: Clock,
    metrics: Arc<Metrics>,
) {
    let mut held: Option<Proposal> = None;
    loop {
        let first = match held.take() {
            Some(proposal) => proposal,
            None => match waiting.recv().await {
                Some(proposal) => proposal,
                None => return,
            },
        };
        let has_turn = turn(&flights, &waiting, &consensus).await;
        // Callers that the last entry has answered are about to send their next command.
        tokio::task::yield_now().await;
        let mut batch = vec![first];
        held = gather(&mut waiting, &mut batch);
        let (commands, replies): (Vec<Bytes>, Vec<Reply>) = batch
            .into_iter()
            .map(|proposal| (proposal.command, proposal.reply))
            .unzip();
        let bytes = commands.iter().map(Bytes::len).sum();
        let may_start = has_turn && wait_for_room(bytes, &flights, &consensus).await;
        let (true, Some(stamp)) = (may_start, clock.stamp()) else {
            answer_all(replies, ProposeError::NotLeader);
            continue;
        };
        let flight = flights.begin(commands.len(), bytes);
        metrics.entry_commands.observe(commands.len() as f64);
        let entry = Entry::assemble(stamp.lease_time_ms, stamp.wall_time_ms, &commands);
        let proposed = consensus
            .propose(stamp.term, EntryBytes(Bytes::from(entry)))
            .await;
        tokio::spawn(async move {
            let answer = match proposed {
                Ok(outcome) => outcome.await,
                Err(error) => Err(error),
            };
            drop(flight);
            match answer {
                Ok(outcomes) => {
                    for (reply, outcome) in replies.into_iter().zip(outcomes.0) {
                        let _ = reply.send(Ok(outcome));
                    }
                }
                Err(error) => answer_all(replies, error),
            }
        });
    }
}

/// Waits until the next entry may start. Returns false if no quorum accepts those in flight, so that the commands behind
/// them may go to another leader.
async fn turn(
    flights: &Flights,
    waiting: &mpsc::Receiver<Proposal>,
    consensus: &Consensus,
) -> bool {
    // The caller has taken one more command out of the queue already.
    while !flights.may_start(|| waiting.len() + 1) {
        let changed = tokio::time::timeout(QUORUM_PATIENCE, flights.changed()).await;
        if changed.is_err() && consensus.is_left_by_quorum(QUORUM_PATIENCE) {
            return false;
        }
    }
    flights.is_empty() || !consensus.is_left_by_quorum(QUORUM_PATIENCE)
}

/// Waits until the log has room for an entry of this size behind those in flight. Returns false if this member no
/// longer leads, or no quorum hears it, so that the commands may go to another leader.
async fn wait_for_room(bytes: usize, flights: &Flights, consensus: &Consensus) -> bool {
    while !consensus.budget().has_room(flights.bytes() + bytes) {
        let leads = matches!(consensus.role(), Role::Leads { .. });
        if !leads || consensus.is_left_by_quorum(QUORUM_PATIENCE) {
            return false;
        }
        tokio::time::sleep(ROOM_PAUSE).await;
    }
    true
}

/// Adds waiting commands to the batch, up to its limits. Returns a command that no longer fits.
fn gather(waiting: &mut mpsc::Receiver<Proposal>, batch: &mut Vec<Proposal>) -> Option<Proposal> {
    let mut bytes: usize = batch.iter().map(|proposal| proposal.command.len()).sum();
    while batch.len() < ENTRY_COMMANDS_MAX {
        let Ok(next) = waiting.try_recv() else { break };
        bytes += next.command.len();
        if bytes > ENTRY_COMMAND_BYTES_MAX {
            return Some(next);
        }
        batch.push(next);
    }
    None
}

fn answer_all(replies: Vec<Reply>, error: ProposeError) {
    for reply in replies {
        let _ = reply.send(Err(error.clone()));
    }
}
