//! Serves a request on the leader: proposes a write, or confirms the leadership and reads.

mod records;
pub mod schedules;
pub mod writes;

use std::sync::Arc;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::claims::Claims;
use crate::clock::Clock;
use crate::error::AttemptError;
use crate::gate::{Gate, RequestClass};
use crate::long_poll::LongPolls;
use crate::proposer::Proposer;
use crate::reader::Reader;
use crate::request::{Request, Response};
use crate::resources::Capacity;
use raft::consensus::Consensus;
use raft::transport::peers::Peers;
use raft::transport::wire::MemberReport;
use state::commands::{Action, Command, WithCaller};
use state::model::Caller;
use storage::shared_state::SharedState;

pub struct Leader {
    pub consensus: Consensus,
    pub state: Arc<SharedState>,
    pub gate: Arc<Gate>,
    pub clock: Clock,
    pub proposer: Proposer,
    pub claims: Claims,
    pub long_polls: Arc<LongPolls>,
    pub(crate) capacity: Capacity,
    pub reader: Reader,
    /// This member and its peers report whether their disks are nearly full.
    pub own_report: watch::Receiver<MemberReport>,
    pub peers: Arc<Peers>,
}

impl Leader {
    /// `command` is the encoded command of a forwarded write, if it can be appended unchanged.
    pub async fn serve(
        &self,
        request: &Request,
        command: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        self.gate.check_request(RequestClass::Lead, request)?;
        let response = match (request, command) {
            (Request::Write(command), Some(encoded)) => {
                let outcome = self.write_forwarded(command, encoded, deadline).await;
                outcome.map(Response::Outcome)
            }
            _ => self.handle(request, deadline).await,
        };
        // The clearance may have expired during the request, as it does in a process pause.
        match self.gate.has_lost_clearance() {
            true => Err(AttemptError::Unknown(
                "a standby may have taken over".into(),
            )),
            false => response,
        }
    }

    /// Serves plain writes and claims here. The future of the other requests is several times larger, so it is boxed.
    async fn handle(&self, request: &Request, deadline: Instant) -> Result<Response, AttemptError> {
        match request {
            Request::Write(command)
                if !matches!(command, Command::Act(_) | Command::Schedule(_)) =>
            {
                self.write(command, deadline).await.map(Response::Outcome)
            }
            Request::Claim { claim, wait_ms } => self.claim(claim, *wait_ms, deadline).await,
            _ => Box::pin(self.handle_other(request, deadline)).await,
        }
    }

    async fn handle_other(
        &self,
        outer: &Request,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let (request, by) = outer.content();
        let outcome = match request {
            Request::Write(Command::Act(act)) => self.act(act.clone(), by, deadline).await,
            Request::Write(Command::Schedule(change)) => {
                self.change_schedule(change.clone(), by, deadline).await
            }
            Request::Write(command) => {
                self.write(&with_caller(command.clone(), by), deadline)
                    .await
            }
            Request::Claim { claim, wait_ms } => {
                return self.claim(claim, *wait_ms, deadline).await;
            }
            Request::WriteRecords { write, wait_ms } => {
                return self.write_records(write, *wait_ms, by, deadline).await;
            }
            Request::DeleteQueue {
                namespace,
                queue,
                with_tasks,
            } => {
                let action = if *with_tasks {
                    Action::Delete
                } else {
                    Action::Prune
                };
                return self
                    .delete_queue((namespace, queue), action, by, deadline)
                    .await;
            }
            Request::ForceDeleteQueue { namespace, queue } => {
                return self
                    .delete_queue((namespace, queue), Action::ForceDelete, by, deadline)
                    .await;
            }
            Request::RunSchedule {
                namespace,
                name,
                id,
            } => self.run_schedule(namespace, name, id, by, deadline).await,
            Request::WriteEach(commands) => return self.write_each(commands, by, deadline).await,
            _ => {
                self.confirm(deadline).await?;
                return self.reader.read(outer, deadline).await;
            }
        };
        outcome.map(Response::Outcome)
    }

    async fn confirm(&self, deadline: Instant) -> Result<(), AttemptError> {
        // Boxed, because this large future would otherwise be moved with the future of every call.
        let confirmed = Box::pin(self.consensus.confirm_leadership());
        match tokio::time::timeout_at(deadline, confirmed).await {
            // The store may have been sealed meanwhile.
            Ok(Ok(())) if self.gate.is_sealed() => Err(AttemptError::NotLeader),
            Ok(Ok(())) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(AttemptError::NotLeader),
        }
    }
}

/// Attaches the caller, so that apply authorizes the parts of the command that only the state can resolve.
fn with_caller(command: Command, by: Option<&Caller>) -> Command {
    match by {
        None => command,
        Some(by) => Command::WithCaller(WithCaller {
            by: by.clone(),
            command: Box::new(command),
        }),
    }
}
