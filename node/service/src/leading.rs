//! Finds the leader for a request: this member, or the one that it forwards to.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use bytes::Bytes;

use super::request::{Error, List, Request, Response, UnavailableCause};
use super::{Miss, Origin, Service, old, unavailable};
use limits::FRAME_BYTES_MAX;
use raft::consensus::Role;
use raft::transport::peers::ForwardError;
use state::commands::{Command, WithCaller};
use state::model::{Caller, Name};
use state::query::Selection;

/// How long a request waits for a leader before its caller is told that there is none.
const LEADER_PATIENCE: Duration = Duration::from_secs(3);
/// Pause before a request is sent to the same member again.
const RETRY_PAUSE: Duration = Duration::from_millis(10);
/// Room for a request with a small payload, so that its buffer need not grow.
const REQUEST_BYTES: usize = 2 << 10;
/// Bytes that a frame holds beside an answer.
const ANSWER_FRAME_BYTES: usize = 64;

impl Service {
    /// Returns the member to ask after this number of refusals: the known leader, or the next member if this one is
    /// leaving.
    fn leader(&self, heard: Option<u64>, refusals: usize) -> Option<u64> {
        if refusals == 0 || !self.is_leaving.load(Ordering::Relaxed) {
            return heard;
        }
        let others = self.consensus.others();
        let next = refusals.checked_rem(others.len())?;
        others.get(next).copied()
    }

    /// Returns once this member has applied everything that any member had acknowledged before the call.
    pub async fn catch_up(&self, deadline: Instant) -> Result<(), Error> {
        // Each list answer holds the revision of the whole store, even for a queue without tasks.
        let anywhere = Name::parse("any").expect("a valid name");
        let read = Request::List(List {
            namespace: anywhere.clone(),
            queue: anywhere,
            selection: Selection::default(),
            page_size: 1,
            after_seq: u64::MAX,
            with_payload: false,
        });
        let answer = self.find_leader(read, deadline).await?;
        let Response::Page(page) = answer else {
            let reason = "unexpected response from the leader";
            return Err(unavailable(UnavailableCause::NotReady, reason));
        };
        self.waits.applied(page.revision, deadline).await
    }

    /// Serves the request here or forwards it, and retries while no leader answers.
    pub(super) async fn find_leader(
        &self,
        mut request: Request,
        deadline: Instant,
    ) -> Result<Response, Error> {
        let began = Instant::now();
        let wait_ms_max = request.wait_ms().map_or(0, |wait_ms| *wait_ms);
        let mut patience = LEADER_PATIENCE;
        let mut role = self.consensus.watch_role();
        let (mut doubt, mut refusals): (Option<String>, usize) = (None, 0);
        loop {
            let seen = *role.borrow_and_update();
            if let Some(wait_ms) = request.wait_ms() {
                // The time that the request has waited on earlier leaders counts.
                *wait_ms = wait_ms_max.saturating_sub(began.elapsed().as_millis() as u64);
            }
            let asked = Instant::now();
            let miss = match seen {
                Role::Leads { .. } => self.lead(&request, deadline).await,
                Role::Follows { leader } => tokio::select! {
                    answer = self.forward(self.leader(leader, refusals), &request, deadline) => answer,
                    // The member that was asked may have died without closing its connection.
                    Ok(_) = role.wait_for(|now| *now != seen) => {
                        Err(Miss::Unknown("the leader changed during the request".into()))
                    }
                },
            };
            let miss = match miss {
                Ok(response) => return Ok(response),
                Err(miss) => miss,
            };
            match (miss, doubt.take()) {
                // An earlier try may have taken effect, so the outcome is still unknown.
                (Miss::Final(error), Some(reason)) if !matches!(error, Error::Rejected(_)) => {
                    return Err(Error::OutcomeUnknown { reason });
                }
                (Miss::Final(error), _) => return Err(error),
                (Miss::Unknown(reason), _) => doubt = Some(reason),
                (Miss::NotHere, before) => {
                    refusals += 1;
                    doubt = before;
                }
            }
            if let Some(wait_ms) = request.wait_ms() {
                // Time that the request waited on a leader does not count as time without a leader.
                patience += asked.elapsed().min(Duration::from_millis(*wait_ms));
            }
            let limit = match doubt {
                Some(_) => deadline,
                None => deadline.min(began + patience),
            };
            if Instant::now() + RETRY_PAUSE >= limit {
                return Err(match doubt {
                    Some(reason) => Error::OutcomeUnknown { reason },
                    None => unavailable(UnavailableCause::NoLeader, "no leader is known"),
                });
            }
            tokio::select! {
                // After Raft has ended, `changed` fails at once and the pause alone limits the retries.
                Ok(()) = role.changed() => {}
                () = tokio::time::sleep(RETRY_PAUSE) => {}
            }
        }
    }

    async fn lead(&self, whole: &Request, deadline: Instant) -> Result<Response, Miss> {
        let (request, by) = whole.content();
        let outcome = match request {
            Request::Write(Command::Act(act)) => self.act(act.clone(), by, deadline).await,
            Request::Write(Command::Schedule(change)) => {
                self.change_schedule(change.clone(), by, deadline).await
            }
            Request::Write(command) => match by {
                None => self.write(command, deadline).await,
                Some(_) => self.write(&called(command.clone(), by), deadline).await,
            },
            Request::Claim { claim, wait_ms } => {
                return self.claim(claim.clone(), *wait_ms, deadline).await;
            }
            Request::WriteRecords { write, wait_ms } => {
                return self.write_records(write, *wait_ms, by, deadline).await;
            }
            Request::DeleteQueue {
                namespace,
                queue,
                with_tasks,
            } => {
                let place = (namespace, queue);
                self.delete_queue(place, *with_tasks, deadline).await
            }
            Request::RunSchedule {
                namespace,
                name,
                id,
            } => self.run_schedule(namespace, name, id, by, deadline).await,
            Request::WriteEach(commands) => return self.write_each(commands, by, deadline).await,
            _ => {
                self.confirm(deadline).await?;
                return self.read(whole).await;
            }
        };
        outcome.map(Response::Outcome)
    }

    /// Serves a request for a member that takes this one for the leader.
    pub(super) async fn lead_for_peer(
        &self,
        request: &Request,
        command: Option<Bytes>,
        deadline: Instant,
    ) -> Result<Response, Miss> {
        match (self.consensus.role(), request, command) {
            (Role::Follows { .. }, ..) => Err(Miss::NotHere),
            (_, Request::Write(command), Some(encoded)) => {
                let outcome = self.write_forwarded(command, encoded, deadline).await;
                outcome.map(Response::Outcome)
            }
            _ => self.lead(request, deadline).await,
        }
    }

    async fn forward(
        &self,
        to: Option<u64>,
        request: &Request,
        deadline: Instant,
    ) -> Result<Response, Miss> {
        let named = to.and_then(|to| Some((to, self.consensus.name_of(to)?)));
        let Some((to, name)) = named else {
            return Err(Miss::NotHere);
        };
        let body = postcard::to_extend(request, Vec::with_capacity(REQUEST_BYTES))
            .expect("a request of plain values always encodes");
        let answer = match self
            .peers
            .forward(to, &name, Bytes::from(body), deadline.into())
            .await
        {
            Ok(answer) => answer,
            Err(ForwardError::NotSent(_)) => return Err(Miss::NotHere),
            Err(ForwardError::Unknown(reason)) => return Err(Miss::Unknown(reason)),
        };
        match postcard::from_bytes::<Result<Response, Error>>(&answer) {
            Ok(Ok(response)) => old::read(response).map_err(not_understood),
            Ok(Err(Error::Unavailable { .. })) => Err(Miss::NotHere),
            Ok(Err(Error::OutcomeUnknown { reason })) => Err(Miss::Unknown(reason)),
            Ok(Err(error)) => Err(Miss::Final(error)),
            Err(error) => Err(not_understood(error)),
        }
    }

    /// Answers a request that another member forwarded.
    pub async fn answer_peer(&self, body: Bytes, deadline: Instant) -> Bytes {
        let answer = match postcard::take_from_bytes::<Request>(&body) {
            Ok((request, rest)) => {
                // Behind the number of its variant, a write has its command as the log takes it. The number 0 takes one
                // byte, but postcard also reads longer forms.
                let has_short_number = body.first() == Some(&0);
                let command = (has_short_number && is_plain(&request))
                    .then(|| body.slice(1..body.len() - rest.len()));
                self.serve_encoded(request, command, Origin::Peer, deadline)
                    .await
            }
            Err(error) => {
                let reason = format!("cannot decode the forwarded request: {error}");
                Err(unavailable(UnavailableCause::NotReady, &reason))
            }
        };
        let answer = answer.map(|response| old::at_level(response, self.gate.level()));
        let encode = |answer: &Result<Response, Error>| {
            postcard::to_stdvec(answer).expect("a response of plain values always encodes")
        };
        let mut body = encode(&answer);
        if body.len() > FRAME_BYTES_MAX - ANSWER_FRAME_BYTES {
            // A frame over the limit would close the connection, and with it all calls that share it.
            let bound = format!("{FRAME_BYTES_MAX} bytes per response");
            body = encode(&Err(Error::TooLarge { bound }));
        }
        Bytes::from(body)
    }
}

fn not_understood(error: impl std::fmt::Display) -> Miss {
    Miss::Unknown(format!("cannot decode the leader's response: {error}"))
}

/// Lets apply look what the caller may do, where its rules do not cover all that the command may be about.
pub(super) fn called(command: Command, by: Option<&Caller>) -> Command {
    match by {
        None => command,
        Some(by) => Command::WithCaller(WithCaller {
            by: by.clone(),
            command: Box::new(command),
        }),
    }
}

/// Returns whether the request is a write whose bytes may go into the log as they came. Other commands can hold messages
/// with fields that only the sender's version knows, and members must not differ in what they read.
fn is_plain(request: &Request) -> bool {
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
