//! Routes a request to the leader: serves it locally or forwards it, and retries across failovers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::watch;
use tokio::time::Instant;

use crate::claims::{lease_of, settle_all};
use crate::error::{AttemptError, no_leader, unavailable};
use crate::gate::{Gate, RequestClass};
use crate::leader::Leader;
use crate::peer;
use crate::pool::Priority;
use crate::request::{Error, Request, Response, UnavailableCause};
use crate::space::is_for_space;
use raft::consensus::{Consensus, Role};
use raft::transport::peers::{ForwardError, Peers};
use state::commands::{Claimed, SettleAction};
use state::model::{Name, TaskView};
use storage::types::MemberId;

/// How long a request waits for a leader before it fails with `NoLeader`.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before a request is sent to the same member again.
const RETRY_PAUSE: Duration = Duration::from_millis(10);

pub struct Router {
    pub consensus: Consensus,
    pub peers: Arc<Peers>,
    pub gate: Arc<Gate>,
    pub leader: Arc<Leader>,
}

impl Router {
    /// Serves or forwards the request, and retries until a leader responds.
    pub fn route(
        &self,
        mut request: Request,
        deadline: Instant,
    ) -> impl Future<Output = Result<Response, Error>> {
        let began = Instant::now();
        // An `async fn` would hold two copies of the request.
        async move {
            let wait_ms_max = request.wait_ms().map_or(0, |wait_ms| *wait_ms);
            let mut leader_timeout = LEADER_TIMEOUT;
            let mut role = self.consensus.watch_role();
            let (mut unknown_outcome, mut rejections): (Option<String>, usize) = (None, 0);
            let mut attempt_started = began;
            loop {
                let seen = *role.borrow_and_update();
                if let Some(wait_ms) = request.wait_ms() {
                    // Time spent waiting on earlier leaders counts against the long poll.
                    *wait_ms =
                        wait_ms_max.saturating_sub((attempt_started - began).as_millis() as u64);
                }
                let failure = match seen {
                    _ if let Err(error) =
                        self.gate.check_request(RequestClass::Attempt, &request) =>
                    {
                        Err(error.into())
                    }
                    _ if self.is_leaderless() => Err(AttemptError::NotLeader),
                    Role::Leads { .. } => tokio::select! {
                        biased;
                        response = self.leader.serve(&request, None, deadline) => response,
                        () = self.consensus.liveness().cannot_lead() => {
                            Err(AttemptError::Unknown("the member lost its leadership during the request".into()))
                        }
                    },
                    Role::Follows { leader } => {
                        let to = self.target(leader, rejections);
                        Box::pin(self.forward_until_change(
                            to,
                            &request,
                            deadline,
                            (&mut role, seen),
                        ))
                        .await
                    }
                };
                let failure = match failure {
                    Ok(response) => {
                        return match unknown_outcome.filter(|_| response.lacks_space()) {
                            Some(reason) => Err(Error::OutcomeUnknown { reason }),
                            None => Ok(response),
                        };
                    }
                    Err(failure) => failure,
                };
                match (failure, unknown_outcome.take()) {
                    // An earlier attempt may have taken effect, so the outcome is still unknown.
                    (AttemptError::Final(error), Some(reason)) if !matches!(&error, Error::Rejected(it) if !is_for_space(it)) =>
                    {
                        return Err(Error::OutcomeUnknown { reason });
                    }
                    (AttemptError::Final(error), _) => return Err(error),
                    (AttemptError::Unknown(reason), _) => unknown_outcome = Some(reason),
                    (AttemptError::NotLeader, before) => {
                        rejections += 1;
                        unknown_outcome = before;
                    }
                }
                if let Some(wait_ms) = request.wait_ms() {
                    // Long polling on a leader does not count as time without a leader.
                    leader_timeout += attempt_started
                        .elapsed()
                        .min(Duration::from_millis(*wait_ms));
                }
                let limit = match unknown_outcome {
                    // A long poll's deadline is too far away to keep its client from the other members.
                    Some(_) if wait_ms_max > 0 && self.is_leaderless() => began,
                    Some(_) => deadline,
                    None => deadline.min(began + leader_timeout),
                };
                if Instant::now() + RETRY_PAUSE >= limit {
                    return Err(match unknown_outcome {
                        Some(reason) => Error::OutcomeUnknown { reason },
                        None => no_leader(),
                    });
                }
                Box::pin(pause_before_retry(&mut role)).await;
                attempt_started = Instant::now();
            }
        }
    }

    /// A member that was removed gets no heartbeats, but still forwards while it stops.
    pub fn is_leaderless(&self) -> bool {
        self.consensus.liveness().is_leaderless() && !self.gate.facts().is_stopping
    }

    pub async fn leader_revision(&self, deadline: Instant) -> Result<u64, Error> {
        let response = self.route(Request::GetRevision, deadline).await?;
        let Response::Revision(revision) = response else {
            let reason = "unexpected response from the leader";
            return Err(unavailable(UnavailableCause::NotReady, reason));
        };
        Ok(revision)
    }

    /// Serves a request from a member that believes this one is the leader.
    pub async fn serve_forwarded(
        &self,
        request: &Request,
        command: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        match self.consensus.role() {
            Role::Follows { .. } => Err(AttemptError::NotLeader),
            Role::Leads { .. } => self.leader.serve(request, command, deadline).await,
        }
    }

    /// Forwards a request, and gives up when the role is no longer `seen`: the old leader may have died without
    /// closing its connection.
    async fn forward_until_change(
        &self,
        to: Option<MemberId>,
        request: &Request,
        deadline: Instant,
        (role, seen): (&mut watch::Receiver<Role>, Role),
    ) -> Result<Response, AttemptError> {
        let response = async {
            match (
                request.content().0,
                self.forward(to, request, deadline).await?,
            ) {
                (Request::Claim { claim, .. }, Response::Claimed(tasks)) => {
                    self.accept_claimed(to, &claim.namespace, tasks, deadline)
                        .await
                }
                (_, response) => Ok(response),
            }
        };
        tokio::select! {
            response = response => response,
            Ok(_) = role.wait_for(|now| *now != seen) => {
                Err(AttemptError::Unknown("the leader changed during the request".into()))
            }
        }
    }

    /// Reserves this member's memory for a forwarded claim's response, after which it is always sent. Without memory, the
    /// tasks go back to the leader, which uses up no attempt.
    async fn accept_claimed(
        &self,
        to: Option<MemberId>,
        namespace: &Name,
        mut tasks: Vec<Claimed<TaskView>>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let views = tasks.iter().map(|one| &one.task);
        match self.leader.reader.reserve(views, None, Priority::Claim) {
            Ok(permit) => {
                if let Some((permit, first)) = permit.zip(tasks.first_mut()) {
                    let payload = &mut first.task.task.payload;
                    *payload = permit.attach(std::mem::take(payload));
                }
                Ok(Response::Claimed(tasks))
            }
            Err(exhausted) => {
                let leases = tasks
                    .into_iter()
                    .filter_map(|one| lease_of(namespace, &one));
                let release = Request::Write(settle_all(leases, SettleAction::Release));
                // A retry gets the same tasks, or finds them released.
                match Box::pin(self.forward(to, &release, deadline)).await {
                    Ok(_) => Err(Error::from(exhausted).into()),
                    Err(_) => Err(AttemptError::Unknown(
                        "the claimed tasks could not be released".into(),
                    )),
                }
            }
        }
    }

    async fn forward(
        &self,
        to: Option<MemberId>,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let named = to.and_then(|to| Some((to, self.consensus.name_of(to)?)));
        let (to, name) = named.ok_or(AttemptError::NotLeader)?;
        let body = peer::encode_request(request);
        match self.peers.forward(to, &name, body, deadline).await {
            Ok(response) => peer::decode_response(request, &response),
            Err(ForwardError::NotSent(_)) => Err(AttemptError::NotLeader),
            Err(ForwardError::Unknown(reason)) => Err(AttemptError::Unknown(reason)),
        }
    }

    /// Picks the member to forward to. A stopping member tries each other member in turn, because it learns of no new
    /// leader once it was removed from the cluster.
    fn target(&self, known: Option<MemberId>, rejections: usize) -> Option<MemberId> {
        if rejections == 0 || !self.gate.facts().is_stopping {
            return known;
        }
        let others = self.consensus.others();
        let next = rejections.checked_rem(others.len())?;
        others.get(next).copied()
    }
}

async fn pause_before_retry(role: &mut watch::Receiver<Role>) {
    tokio::select! {
        // After Raft has shut down, `changed` fails immediately and only the pause limits retries.
        Ok(()) = role.changed() => {}
        () = tokio::time::sleep(RETRY_PAUSE) => {}
    }
}
