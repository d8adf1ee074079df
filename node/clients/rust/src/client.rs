//! The client of producers and workers. A client knows several endpoints, and its retries never change what happens.
//!
//! Every call takes effect once: a create by its id, a claim by its claim id, a settle by its lease token, a
//! write by its request id. The client fills in ids that the caller leaves empty before the first attempt. So
//! it can send an attempt whose outcome is unknown again, to another member if need be, until the deadline.
//! Once a client has heard of a later incarnation of the store, no member of an earlier one serves it.

use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::direct::Direct;
use crate::endpoints::Endpoints;
use crate::error::{CallError, Verdict};
use crate::incarnation::Latest;
use crate::line::{Line, lines};
use crate::method::{Method, Paged};
use crate::tls::ConnectError;
use crate::token::TokenFile;
use crate::v1;
use crate::write::ms;

/// How long a call is retried by default, in addition to its wait.
pub const CALL_DEADLINE: Duration = Duration::from_secs(30);
const DEADLINE_MAX: Duration = Duration::from_hours(365 * 24);
/// Caps the wait of a call. The store's own limit is far lower.
const WAIT_MAX: Duration = Duration::from_hours(1);
/// How long a write is retried at most, in addition to its wait. The store remembers a write for three minutes,
/// and one that is sent later could be done twice.
const WRITE_DEADLINE_MAX: Duration = Duration::from_secs(60);
/// Time limit of one attempt. After it, the client leaves a hanging member for another one.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
const BACK_OFF_MIN: Duration = Duration::from_millis(20);
const BACK_OFF_MAX: Duration = Duration::from_millis(500);

#[derive(Debug, Clone)]
pub struct TaskStoreClient {
    members: Arc<Members>,
    deadline: Duration,
    token: TokenFile,
}

#[derive(Debug)]
struct Members {
    lines: Vec<Line>,
    current: AtomicUsize,
    direct: Direct,
    /// The latest incarnation and leader that any member has named.
    latest: Latest,
}

impl TaskStoreClient {
    /// Creates a client, which connects with the first call. Fails only for settings that can never work.
    pub fn connect(endpoints: &Endpoints) -> Result<TaskStoreClient, ConnectError> {
        let members = Members {
            lines: lines(endpoints)?,
            current: AtomicUsize::new(0),
            direct: Direct::default(),
            latest: Latest::default(),
        };
        Ok(TaskStoreClient {
            members: Arc::new(members),
            deadline: CALL_DEADLINE,
            token: TokenFile::find(),
        })
    }

    /// Sets the file with the token for a store with rules. The file is read again when it changes. The default is the
    /// file that `TASKSTORE_TOKEN_FILE` names, or `/var/run/secrets/taskstore/token` if that is there. A token travels
    /// only with TLS, or to this machine itself.
    pub fn with_token_file(self, path: impl Into<PathBuf>) -> TaskStoreClient {
        let token = TokenFile::at(path.into());
        TaskStoreClient { token, ..self }
    }

    /// Sets how long calls are retried, in addition to their wait; at most a year, and for writes of records at
    /// most a minute.
    pub fn with_deadline(self, deadline: Duration) -> TaskStoreClient {
        let deadline = deadline.min(DEADLINE_MAX);
        TaskStoreClient { deadline, ..self }
    }

    /// Returns the latest incarnation of the store that a member has answered with, or 0 before the first
    /// answer.
    pub fn incarnation(&self) -> u16 {
        self.members.latest.get()
    }

    /// Sets the latest known incarnation, as if a member had answered with it. A program that stores the value
    /// of `incarnation` and sets it after a restart is still served by no earlier incarnation.
    pub fn with_incarnation(self, incarnation: u16) -> TaskStoreClient {
        self.members.latest.hear(incarnation);
        self
    }

    pub async fn create(
        &self,
        mut request: v1::CreateRequest,
    ) -> Result<v1::CreateResponse, CallError> {
        request.task.iter_mut().for_each(prepare);
        self.call(request).await
    }

    pub async fn create_batch(
        &self,
        mut request: v1::CreateBatchRequest,
    ) -> Result<v1::CreateBatchResponse, CallError> {
        request.tasks.iter_mut().for_each(prepare);
        self.call(request).await
    }

    pub async fn claim(
        &self,
        mut request: v1::ClaimRequest,
    ) -> Result<v1::ClaimResponse, CallError> {
        fill_in(&mut request.claim_id);
        self.call(request).await
    }

    /// Writes to records and tasks, all or nothing. A write that the store could not do in time is an answer with
    /// `done: false`, and no error.
    pub async fn write(
        &self,
        mut request: v1::WriteRequest,
    ) -> Result<v1::WriteResponse, CallError> {
        fill_in(&mut request.request_id);
        let deadline = self.deadline.min(WRITE_DEADLINE_MAX);
        self.clone().with_deadline(deadline).call(request).await
    }

    /// Asks for all pages of a list, and gives each to `read` as soon as it is there.
    pub async fn pages<Q: Paged>(
        &self,
        mut request: Q,
        mut read: impl FnMut(Q::Answer),
    ) -> Result<(), CallError> {
        loop {
            let page = self.call(request.clone()).await?;
            Q::next(&page).clone_into(request.page_token());
            read(page);
            if request.page_token().is_empty() {
                return Ok(());
            }
        }
    }

    /// Makes a call of the protocol: sends the request to one member after the other until one answers, or refuses for
    /// good. A request that waits has less of its wait left with each try.
    pub async fn call<Q: Method>(&self, mut request: Q) -> Result<Q::Answer, CallError> {
        let wait = request.wait_ms().map_or(0, |wait_ms| *wait_ms);
        let waits_until = Instant::now() + Duration::from_millis(wait).min(WAIT_MAX);
        let deadline = waits_until + self.deadline;
        let mut pauses = Pauses::new(self.members.lines.len());
        let (mut heard, mut is_in_doubt, mut is_read_again) = (None, false, false);
        loop {
            let members = &*self.members;
            let member = members.current.load(Ordering::Relaxed) % members.lines.len();
            // Reads that any member can answer should not all burden the leader.
            let direct = members.direct.line().filter(|_| Q::CHANGES);
            let line = direct.as_deref().unwrap_or(&members.lines[member]);
            let now = Instant::now();
            let wait = waits_until.saturating_duration_since(now);
            if let Some(wait_ms) = request.wait_ms() {
                *wait_ms = ms(wait);
            }
            let left = deadline.saturating_duration_since(now);
            let patience = left.min(ATTEMPT_TIMEOUT + wait);
            let answer = line.ask(&request, patience, self.token.read(), &members.latest);
            let error = match tokio::time::timeout(patience, answer).await {
                Ok(Ok(answer)) => {
                    if let Some(leader) = members.latest.take_leader() {
                        members.direct.turn_to(leader, line, &members.latest);
                    }
                    return Ok(answer);
                }
                Ok(Err(error)) => {
                    heard = Some(error.message.clone());
                    error
                }
                Err(_) => CallError::silence(heard.as_deref()),
            };
            if error.reason() == "TOKEN_EXPIRED" && !is_read_again {
                self.token.read_again();
                is_read_again = true;
                continue;
            }
            is_in_doubt |= Q::CHANGES && error.leaves_doubt();
            if error.verdict() == Verdict::RetryElsewhere {
                match &direct {
                    Some(leader) => members.direct.leave(leader),
                    None => members.leave(member, &error),
                }
            }
            let pause = pauses.after(&error);
            if error.verdict() == Verdict::Final || Instant::now() + pause >= deadline {
                return Err(match is_in_doubt {
                    true => error.after_doubt(),
                    false => error,
                });
            }
            tokio::time::sleep(pause).await;
        }
    }
}

/// Computes how long one call waits before each retry.
struct Pauses {
    /// How many retries follow each other at once before the next pause.
    others: usize,
    left: usize,
    back_off: Duration,
}

impl Pauses {
    fn new(members: usize) -> Pauses {
        // Several members may be behind one address, so one retry comes at once even then.
        let others = members.saturating_sub(1).max(1);
        Pauses {
            others,
            left: others,
            back_off: BACK_OFF_MIN,
        }
    }

    /// Returns the pause before the next try. A member that was not asked yet may be ready, so the client tries
    /// it at once, whatever the last member said about itself.
    fn after(&mut self, error: &CallError) -> Duration {
        if error.verdict() == Verdict::RetryElsewhere && self.left > 0 {
            self.left -= 1;
            return Duration::ZERO;
        }
        self.left = self.others;
        let jittered = self.back_off.mul_f64(0.5 + fastrand::f64());
        self.back_off = (self.back_off * 2).min(BACK_OFF_MAX);
        let asked_for = error.retry_after.unwrap_or_default();
        asked_for.min(BACK_OFF_MAX).max(jittered)
    }
}

impl Members {
    /// Switches to the next member, unless another call has already switched away from this one.
    fn leave(&self, member: usize, error: &CallError) {
        if error.is_turned_away() {
            self.lines[member].renew();
        }
        let next = (member + 1) % self.lines.len();
        let _ = self
            .current
            .compare_exchange(member, next, Ordering::Relaxed, Ordering::Relaxed);
    }
}

/// Makes a new id if the caller has left it empty.
pub(crate) fn fill_in(id: &mut String) {
    if id.is_empty() {
        *id = uuid::Uuid::now_v7().to_string();
    }
}

/// Fills in what a new task should have and the caller has left empty.
fn prepare(task: &mut v1::NewTask) {
    fill_in(&mut task.id);
    #[cfg(feature = "opentelemetry")]
    crate::trace::carry(task);
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[test]
    fn a_pause_comes_once_every_member_was_asked() {
        let mut not_ready = CallError::from(Status::unavailable("it has not caught up yet"));
        not_ready.retry_after = Some(Duration::from_millis(200));
        for (members, at_once) in [(1, 1), (2, 1), (5, 4)] {
            let mut pauses = Pauses::new(members);
            for _ in 0..3 {
                for _ in 0..at_once {
                    assert_eq!(pauses.after(&not_ready), Duration::ZERO, "{members}");
                }
                assert!(pauses.after(&not_ready) >= Duration::from_millis(200));
            }
        }
    }
}
