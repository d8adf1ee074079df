//! Routes a request to the leader: serves it locally or forwards it, and retries across failovers.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::sync::watch;

use crate::request::{Error, List, Request, Response, UnavailableCause};
use crate::{AttemptError, Origin, Service, legacy, unavailable};
use limits::FRAME_BYTES_MAX;
use raft::consensus::{Consensus, Role};
use raft::transport::peers::{ForwardError, Peers};
use state::commands::{Command, WithCaller};
use state::model::{Caller, Name};
use state::query::Selection;

/// How long a request waits for a leader before it fails with `NoLeader`.
const LEADER_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause before a request is sent to the same member again.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Initial buffer size, enough for a request with a small payload.
const REQUEST_BYTES: usize = 2 << 10;
const FRAME_OVERHEAD_BYTES: usize = 64;

impl Service {
    /// Picks the member to forward to: the known leader or, while this member is leaving, each other member in turn.
    fn leader(&self, known: Option<u64>, rejections: usize) -> Option<u64> {
        if rejections == 0 || !self.is_leaving.load(Ordering::Relaxed) {
            return known;
        }
        let others = self.consensus.others();
        let next = rejections.checked_rem(others.len())?;
        others.get(next).copied()
    }

    /// Waits until this member has applied every write that was acknowledged before the call.
    pub async fn catch_up(&self, deadline: Instant) -> Result<(), Error> {
        match self.leader_revision(deadline).await {
            Ok(revision) => self.long_polls.applied(revision, deadline).await,
            // No write follows the seal.
            Err(_) if self.takeover_summary().is_sealed() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Reads the store's revision from a leader that is serving clients.
    pub async fn leader_revision(&self, deadline: Instant) -> Result<u64, Error> {
        // Every list response carries the store's revision, even for an empty queue.
        let anywhere = Name::parse("any").expect("a valid name");
        let read = Request::List(List {
            namespace: anywhere.clone(),
            queue: anywhere,
            selection: Selection::default(),
            page_size: 1,
            after_seq: u64::MAX,
            with_payload: false,
        });
        let response = self.route(read, deadline).await?;
        let Response::Page(page) = response else {
            let reason = "unexpected response from the leader";
            return Err(unavailable(UnavailableCause::NotReady, reason));
        };
        Ok(page.revision)
    }

    /// Serves or forwards the request, and retries until a leader responds.
    pub(super) fn route(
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
                    _ if let Err(error) = self.check_serves(&request) => Err(error.into()),
                    Role::Leads { .. } => self.serve_as_leader(&request, None, deadline).await,
                    Role::Follows { leader } => {
                        let to = self.leader(leader, rejections);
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
                    Ok(response) => return Ok(response),
                    Err(failure) => failure,
                };
                match (failure, unknown_outcome.take()) {
                    // An earlier attempt may have taken effect, so the outcome is still unknown.
                    (AttemptError::Final(error), Some(reason))
                        if !matches!(error, Error::Rejected(_)) =>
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
                    Some(_) => deadline,
                    None => deadline.min(began + leader_timeout),
                };
                if Instant::now() + RETRY_PAUSE >= limit {
                    return Err(match unknown_outcome {
                        Some(reason) => Error::OutcomeUnknown { reason },
                        None => unavailable(UnavailableCause::NoLeader, "no leader is known"),
                    });
                }
                Box::pin(pause_before_retry(&mut role)).await;
                attempt_started = Instant::now();
            }
        }
    }

    /// `command` is the encoded command of a forwarded write, if it can be appended unchanged.
    async fn serve_as_leader(
        &self,
        request: &Request,
        command: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        self.admit_as_leader(request)?;
        let response = match (request, command) {
            (Request::Write(command), Some(encoded)) => {
                let outcome = self.write_forwarded(command, encoded, deadline).await;
                outcome.map(Response::Outcome)
            }
            _ => self.handle(request, deadline).await,
        };
        self.check_still_cleared().and(response)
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
                let location = (namespace, queue);
                self.delete_queue(location, *with_tasks, deadline).await
            }
            Request::RunSchedule {
                namespace,
                name,
                id,
            } => self.run_schedule(namespace, name, id, by, deadline).await,
            Request::WriteEach(commands) => return self.write_each(commands, by, deadline).await,
            _ => {
                self.confirm(deadline).await?;
                return self.read(outer).await;
            }
        };
        outcome.map(Response::Outcome)
    }

    /// Serves a request from a member that believes this one is the leader.
    pub(super) async fn serve_forwarded(
        &self,
        request: &Request,
        command: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        match self.consensus.role() {
            Role::Follows { .. } => Err(AttemptError::NotLeader),
            Role::Leads { .. } => self.serve_as_leader(request, command, deadline).await,
        }
    }

    /// Forwards a request, and gives up when the role is no longer `seen`: the old leader may have died without
    /// closing its connection.
    async fn forward_until_change(
        &self,
        to: Option<u64>,
        request: &Request,
        deadline: Instant,
        (role, seen): (&mut watch::Receiver<Role>, Role),
    ) -> Result<Response, AttemptError> {
        tokio::select! {
            response = self.forward(to, request, deadline) => response,
            Ok(_) = role.wait_for(|now| *now != seen) => {
                Err(AttemptError::Unknown("the leader changed during the request".into()))
            }
        }
    }

    async fn forward(
        &self,
        to: Option<u64>,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, AttemptError> {
        let named = to.and_then(|to| Some((to, self.consensus.name_of(to)?)));
        let (to, name) = named.ok_or(AttemptError::NotLeader)?;
        let body = postcard::to_extend(request, Vec::with_capacity(REQUEST_BYTES))
            .expect("a request of plain values always encodes");
        let response = self.peers.forward(to, &name, body.into(), deadline.into());
        let response = match response.await {
            Ok(response) => response,
            Err(ForwardError::NotSent(_)) => return Err(AttemptError::NotLeader),
            Err(ForwardError::Unknown(reason)) => return Err(AttemptError::Unknown(reason)),
        };
        match postcard::from_bytes::<Result<Response, Error>>(&response) {
            Ok(Ok(response)) => legacy::read(response).map_err(undecodable),
            Ok(Err(Error::Unavailable { .. })) => Err(AttemptError::NotLeader),
            Ok(Err(Error::OutcomeUnknown { reason })) => Err(AttemptError::Unknown(reason)),
            Ok(Err(error)) => Err(AttemptError::Final(error)),
            Err(error) => Err(undecodable(error)),
        }
    }

    /// Decodes and serves a forwarded request, and encodes the response.
    pub async fn serve_peer(&self, body: Bytes, deadline: Instant) -> Bytes {
        let response = match postcard::take_from_bytes::<Request>(&body) {
            Ok((request, rest)) => {
                // After its variant tag, a write contains its command in log encoding. Tag 0 takes one byte, but
                // postcard also accepts longer encodings of it.
                let has_short_tag = body.first() == Some(&0);
                let command = (has_short_tag && can_append_verbatim(&request))
                    .then(|| body.slice(1..body.len() - rest.len()));
                self.serve_encoded(request, command, Origin::Peer, deadline)
                    .await
            }
            Err(error) => {
                let reason = format!("cannot decode the forwarded request: {error}");
                Err(unavailable(UnavailableCause::NotReady, &reason))
            }
        };
        let response = response.map(|response| legacy::at_level(response, self.level_gate.level()));
        let encode = |response: &Result<Response, Error>| {
            postcard::to_stdvec(response).expect("a response of plain values always encodes")
        };
        let mut body = encode(&response);
        if body.len() > FRAME_BYTES_MAX - FRAME_OVERHEAD_BYTES {
            // An oversized frame would close the connection, failing every call that shares it.
            let bound = format!("{FRAME_BYTES_MAX} bytes per response");
            body = encode(&Err(Error::TooLarge { bound }));
        }
        Bytes::from(body)
    }
}

async fn pause_before_retry(role: &mut watch::Receiver<Role>) {
    tokio::select! {
        // After Raft has shut down, `changed` fails immediately and only the pause limits retries.
        Ok(()) = role.changed() => {}
        () = tokio::time::sleep(RETRY_PAUSE) => {}
    }
}

/// Sends a request to one member, without retries. Returns `None` if it fails or times out.
pub(crate) async fn query_member(
    consensus: &Consensus,
    peers: &Peers,
    id: u64,
    request: Request,
    until: Instant,
) -> Option<Response> {
    let name = consensus.name_of(id)?;
    let body = postcard::to_stdvec(&request).expect("a request of plain values always encodes");
    let response = peers.forward(id, &name, body.into(), until.into()).await;
    let response = postcard::from_bytes::<Result<Response, Error>>(&response.ok()?);
    response.ok()?.ok()
}

fn undecodable(error: impl std::fmt::Display) -> AttemptError {
    AttemptError::Unknown(format!("cannot decode the leader's response: {error}"))
}

/// Attaches the caller, so that apply authorizes the parts of the command that only the state can resolve.
pub(super) fn with_caller(command: Command, by: Option<&Caller>) -> Command {
    match by {
        None => command,
        Some(by) => Command::WithCaller(WithCaller {
            by: by.clone(),
            command: Box::new(command),
        }),
    }
}

/// Whether the request is a write whose bytes can go into the log unchanged. Other commands may contain protobuf fields
/// that only the sender's version knows, and all members must decode the same command.
fn can_append_verbatim(request: &Request) -> bool {
    let Request::Write(command) = request else {
        return false;
    };
    matches!(
        command,
        Command::Create(_)
            | Command::CreateUnique(_)
            | Command::CreateTasks(_)
            | Command::Settle(_)
            | Command::Extend(_)
    )
}
