//! The client, with retries and failover between members.
//!
//! Every call is idempotent: a create by its task id, a claim by its claim id, a settle by its lease token and a
//! transaction by its request id. The client generates missing ids before the first attempt, so it can safely retry an
//! attempt whose outcome is unknown, on any member, until the deadline.

use std::any::Any;
use std::path::PathBuf;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tokio::time::Instant;

use crate::endpoints::Endpoints;
use crate::error::{CallError, HTTP2_REQUIRED, RetryAction, mark_outcomes_unknown};
use crate::method::{Method, Paged};
use crate::records::transaction::ms;
use crate::testing::Recorder;
use crate::tls::ConnectError;
use crate::transport::cluster_view::ClusterView;
use crate::transport::connection::{Connection, connections};
use crate::transport::leader::LeaderConnection;
use crate::transport::overdue::{CallOutcome, combine, is_small, needs_late_response};
use crate::transport::period::Period;
use crate::transport::slots::{Lanes, Slot, is_pending};
use crate::transport::token::TokenFile;
use crate::v1;
use crate::workflow::warn_if_workflow_continues;

/// Default deadline of a call, including retries. Its `wait_ms` is added.
pub const CALL_DEADLINE: Duration = Duration::from_secs(30);
const DEADLINE_MAX: Duration = Duration::from_hours(365 * 24);
/// Caps `wait_ms` for the deadline arithmetic. The store's own limit is far lower.
const WAIT_MAX: Duration = Duration::from_hours(1);
/// Maximum deadline of a transaction. The store remembers request ids for three minutes, so a later retry could be
/// applied twice.
const WRITE_DEADLINE_MAX: Duration = Duration::from_secs(60);
/// Timeout of one attempt, after which the client fails over to another member.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(5);
/// When a small request is resent. By then a frozen leader has a successor.
const SHORT_ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long there are no short attempts after a late response.
const SLOW_STORE_PERIOD: Duration = Duration::from_secs(60);
/// Minimum interval between moves away from an unhealthy member, since all may be unhealthy.
const MOVE_INTERVAL: Duration = Duration::from_secs(5);
const BACKOFF_MIN: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_millis(500);
/// An overloaded member still receives the requests that it rejects, so their backoff grows with their size.
const BACKOFF_SCALE_BYTES: usize = 128 << 10;
const BACKOFF_SCALE_MAX: usize = 8;

/// A client for one store. Clones are cheap and share their connections.
#[derive(Debug, Clone)]
pub struct TaskStoreClient {
    members: Arc<Members>,
    deadline: Duration,
    token: TokenFile,
}

#[derive(Debug)]
struct Members {
    connections: Vec<Connection>,
    current: AtomicUsize,
    /// How many attempts of a small request are short.
    short_attempts: usize,
    /// Active after a late response.
    slow: Period,
    /// Active after a move away from an unhealthy member.
    moved: Period,
    leader: LeaderConnection,
    view: ClusterView,
    lanes: Lanes,
    /// Takes the place of the connections in an application's tests.
    recorder: Option<Recorder>,
}

/// The long-poll time of a call.
struct Wait {
    is_long_poll: bool,
    end: Instant,
    /// Whether it may be spread over several shorter polls.
    may_split: bool,
    /// The first of several polls does not queue, so that a wait for something that is ready returns at once.
    may_queue: bool,
}

/// The attempts of a call so far.
struct History {
    backoff: Backoff,
    short_attempts_left: usize,
    last_error: Option<String>,
    is_outcome_unknown: bool,
    is_token_reloaded: bool,
    protocol_errors: usize,
    /// Shared with the overdue attempts, if there are any.
    has_late_response: Option<Arc<AtomicBool>>,
}

impl TaskStoreClient {
    /// Creates a client that connects lazily. Fails only if the settings are invalid.
    pub fn connect(endpoints: &Endpoints) -> Result<TaskStoreClient, ConnectError> {
        let addresses = endpoints.addresses.len();
        Ok(TaskStoreClient {
            token: TokenFile::from_env(&endpoints.trust),
            ..TaskStoreClient::new(connections(endpoints)?, addresses, None)
        })
    }

    pub(crate) fn recorder(&self) -> Option<&Recorder> {
        self.members.recorder.as_ref()
    }

    pub(crate) fn new(
        connections: Vec<Connection>,
        addresses: usize,
        recorder: Option<Recorder>,
    ) -> TaskStoreClient {
        let members = Members {
            connections,
            current: AtomicUsize::new(0),
            // Behind one address, the second attempt can reach the same member.
            short_attempts: if addresses == 1 { 2 } else { 1 },
            slow: Period::default(),
            moved: Period::default(),
            leader: LeaderConnection::default(),
            view: ClusterView::default(),
            lanes: Lanes::new(),
            recorder,
        };
        TaskStoreClient {
            members: Arc::new(members),
            deadline: CALL_DEADLINE,
            token: TokenFile::default(),
        }
    }

    /// Sets the bearer token file, which is reloaded when it changes. Defaults to `TASKSTORE_TOKEN_FILE`, or else to
    /// the [mounted](Endpoints::mounted) token. The token is sent only over TLS or to loopback.
    pub fn with_token_file(self, path: impl Into<PathBuf>) -> TaskStoreClient {
        let token = TokenFile::at(path.into());
        TaskStoreClient { token, ..self }
    }

    /// Sets the deadline of each call, including retries but excluding its `wait_ms`. Capped at a year, and at a minute
    /// for transactions.
    pub fn with_deadline(self, deadline: Duration) -> TaskStoreClient {
        let deadline = deadline.min(DEADLINE_MAX);
        TaskStoreClient { deadline, ..self }
    }

    /// Returns the highest incarnation (cluster epoch) that has served a call, or 0 before the first. Members of an
    /// older incarnation reject this client's calls.
    pub fn incarnation(&self) -> u16 {
        self.members.view.incarnation()
    }

    /// Restores a saved [`incarnation`](Self::incarnation), so that members of earlier ones stay fenced off across
    /// restarts of the application.
    pub fn with_incarnation(self, incarnation: u16) -> TaskStoreClient {
        self.members.view.raise_incarnation(incarnation);
        self
    }

    /// Creates a task, with a generated id if it has none.
    pub async fn create(
        &self,
        mut request: v1::CreateRequest,
    ) -> Result<v1::CreateResponse, CallError> {
        request.task.iter_mut().for_each(prepare_task);
        self.call(request).await
    }

    /// Creates several tasks, generating missing ids. Fails with the error of the first task that is rejected, although
    /// the others are created.
    pub async fn create_batch(
        &self,
        request: v1::CreateBatchRequest,
    ) -> Result<v1::CreateBatchResponse, CallError> {
        let created = self.try_create_batch(request).await?;
        for (index, item) in created.results.iter().enumerate() {
            if let Some(v1::create_result::Result::Error(error)) = &item.result {
                let message = format!("tasks[{index}]: {}", error.message);
                return Err(CallError::local(error.code.into(), &error.reason, message));
            }
        }
        Ok(created)
    }

    /// Like [`create_batch`](Self::create_batch), but a rejected task has its error in the results. The call still fails
    /// with `QUEUE_FULL` if a full namespace takes none.
    pub async fn try_create_batch(
        &self,
        mut request: v1::CreateBatchRequest,
    ) -> Result<v1::CreateBatchResponse, CallError> {
        request.tasks.iter_mut().for_each(prepare_task);
        self.call(request).await
    }

    /// Leases available tasks. Long-polls for up to `wait_ms`; an empty response is not an error.
    pub async fn claim(
        &self,
        mut request: v1::ClaimRequest,
    ) -> Result<v1::ClaimResponse, CallError> {
        ensure_id(&mut request.claim_id);
        self.call(request).await
    }

    /// Runs a transaction. A conflict is not an error, but a response with `done: false`.
    pub async fn write(
        &self,
        mut request: v1::WriteRequest,
    ) -> Result<v1::WriteResponse, CallError> {
        let may_split = request.request_id.is_empty();
        ensure_id(&mut request.request_id);
        let deadline = self.deadline.min(WRITE_DEADLINE_MAX);
        let client = self.clone().with_deadline(deadline);
        client.send(request, may_split).await
    }

    /// Triggers a schedule now, even if it is paused. Its next tick is unaffected.
    pub async fn run_schedule(
        &self,
        mut request: v1::RunScheduleRequest,
    ) -> Result<v1::CreateResponse, CallError> {
        ensure_id(&mut request.id);
        self.call(request).await
    }

    /// Fetches every page of a list, and passes each to `read` as it arrives.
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

    /// Sends any request, with retries and failover, until it succeeds, fails permanently or reaches the deadline. Each
    /// attempt gets what remains of `wait_ms`. When hundreds of calls wait at once, they take turns with shorter polls.
    pub async fn call<Q: Method>(&self, request: Q) -> Result<Q::Answer, CallError> {
        // Each poll of a transaction needs a new id, which must not replace the caller's.
        self.send(request, Q::PATH != v1::WriteRequest::PATH).await
    }

    /// Makes one attempt on the connection that writes use. A failure does not cause a failover.
    pub(crate) async fn try_once<Q: Method>(&self, request: &Q) -> Option<Q::Answer> {
        let members = &*self.members;
        let current = members
            .connections
            .get(members.current.load(Ordering::Relaxed));
        let leader = members.leader.get();
        let connection = leader.as_deref().or(current)?;
        let response = connection.call(request, ATTEMPT_TIMEOUT, self.token.read(), &members.view);
        let response = tokio::time::timeout(ATTEMPT_TIMEOUT, response).await;
        response.ok()?.ok()
    }

    /// Sends a request, and repeats a long poll that had to be shortened.
    async fn send<Q: Method>(
        &self,
        mut request: Q,
        may_split: bool,
    ) -> Result<Q::Answer, CallError> {
        if let Some(recorder) = self.recorder() {
            return recorder.call(&request);
        }
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| *wait_ms);
        let mut wait = Wait {
            is_long_poll: wait_ms > 0,
            end: Instant::now() + Duration::from_millis(wait_ms).min(WAIT_MAX),
            may_split,
            may_queue: !may_split,
        };
        loop {
            let is_small = !wait.is_long_poll && is_small(&request);
            let history = self.members.new_history(is_small);
            let (response, is_cut_short) = self.retry(&mut request, &wait, history).await?;
            if !is_cut_short {
                warn_if_workflow_continues(&request, &response);
                return Ok(response);
            }
            if !is_pending(&response) {
                if Q::PATH != v1::GetRequest::PATH {
                    return Ok(response);
                }
                // Fetch the whole task.
                wait.end = Instant::now();
            }
            if let Some(write) = (&mut request as &mut dyn Any).downcast_mut::<v1::WriteRequest>() {
                // The store remembers that the transaction with this id did not commit.
                write.request_id.clear();
                ensure_id(&mut write.request_id);
            }
            wait.may_queue = true;
        }
    }

    /// Takes a slot for an attempt at a long poll, and returns it with the longest poll that it allows.
    async fn slot<Q: Method>(
        &self,
        wait: &Wait,
        deadline: Instant,
    ) -> Option<(Slot<'_>, Duration)> {
        let lanes = &self.members.lanes;
        let queue_end = wait.may_queue.then_some(wait.end);
        if Instant::now() < wait.end
            && let Some(slot) = lanes.of::<Q>().acquire(queue_end).await
        {
            let poll_max = match wait.may_split {
                true => slot.poll_max(),
                false => Duration::MAX,
            };
            return Some((slot, poll_max));
        }
        Some((lanes.probes.acquire(Some(deadline)).await?, Duration::ZERO))
    }

    /// Retries a request until it succeeds. Also returns whether its long poll was cut short.
    async fn retry<Q: Method>(
        &self,
        request: &mut Q,
        wait: &Wait,
        mut history: History,
    ) -> Result<(Q::Answer, bool), CallError> {
        let deadline = wait.end + self.deadline;
        loop {
            let has_late_response = history.has_late_response.as_ref();
            if has_late_response.is_some_and(|it| it.load(Ordering::Relaxed)) {
                return Err(CallError::timed_out(None));
            }
            let (slot, poll_max) = match wait.is_long_poll {
                false => (None, Duration::ZERO),
                true => match self.slot::<Q>(wait, deadline).await {
                    Some((slot, poll_max)) => (Some(slot), poll_max),
                    None if history.is_outcome_unknown => {
                        return Err(CallError::no_slot().into_outcome_unknown());
                    }
                    None => return Err(CallError::no_slot()),
                },
            };
            let members = &*self.members;
            let member = members.current.load(Ordering::Relaxed) % members.connections.len();
            // Reads stay on the configured endpoints, so that follower reads don't all go to the leader.
            let leader = members.leader.get().filter(|_| Q::CHANGES);
            let connection = leader.as_deref().unwrap_or(&members.connections[member]);
            let now = Instant::now();
            let wait_left = wait.end.saturating_duration_since(now);
            let poll = wait_left.min(poll_max);
            if let Some(wait_ms) = request.wait_ms() {
                *wait_ms = ms(poll);
            }
            let is_shortened = poll < wait_left;
            let shortened = is_shortened.then(|| Box::new(with_basic_view(request)));
            let remaining = deadline.saturating_duration_since(now);
            let timeout = remaining.min(ATTEMPT_TIMEOUT + poll);
            let is_short = history.short_attempts_left > 0
                && timeout > SHORT_ATTEMPT_TIMEOUT
                && !members.slow.is_active();
            // After the leader, the current endpoint may lead to the same member.
            if leader.is_none() {
                history.short_attempts_left = history.short_attempts_left.saturating_sub(1);
            }
            let fail_over = |error: &CallError| match &leader {
                Some(leader) => members.leader.discard(leader),
                None => members.fail_over(member, error),
            };
            let sent = shortened.as_deref().unwrap_or(request);
            let response = {
                let mut attempt =
                    pin!(connection.call(sent, timeout, self.token.read(), &members.view));
                let limit = if is_short {
                    SHORT_ATTEMPT_TIMEOUT
                } else {
                    timeout
                };
                let response = tokio::time::timeout(limit, attempt.as_mut()).await;
                if is_short && response.is_err() {
                    fail_over(&CallError::timed_out(None));
                    let overdue = tokio::time::timeout_at(now + timeout, attempt);
                    let overdue = async { overdue.await.ok() };
                    let resend = self.resend(sent.clone(), wait, history, overdue);
                    return Ok((resend.await?, false));
                }
                response
            };
            drop(slot);
            let error = match response {
                Ok(Ok(mut response)) => {
                    if history.is_outcome_unknown
                        && let Some(batch) = (&mut response as &mut dyn Any).downcast_mut()
                    {
                        mark_outcomes_unknown(batch);
                    }
                    if let Some(host) = members.view.take_leader_hint() {
                        members.leader.dial(host, connection, &members.view);
                    }
                    if is_from_unhealthy_member(&response) {
                        members.leave(member);
                    }
                    // The store rejects a transaction early if waiting cannot help.
                    let is_early = Q::PATH == v1::WriteRequest::PATH && now.elapsed() < poll / 2;
                    return Ok((response, is_shortened && !is_early));
                }
                Ok(Err(error)) => {
                    history.last_error = Some(error.message.clone());
                    error
                }
                Err(_) => CallError::timed_out(history.last_error.as_deref()),
            };
            if error.reason() == "TOKEN_EXPIRED" && !history.is_token_reloaded {
                self.token.invalidate();
                history.is_token_reloaded = true;
                continue;
            }
            history.is_outcome_unknown |= Q::CHANGES && error.may_have_applied();
            if error.retry_action() == RetryAction::FailOver {
                fail_over(&error);
            }
            let delay = history.backoff.after(&error, request.encoded_len());
            // One such error may be a truncated response or one bad endpoint. An unbroken series is a misconfiguration.
            history.protocol_errors = if error.reason() == HTTP2_REQUIRED {
                history.protocol_errors + 1
            } else {
                0
            };
            let is_final = error.retry_action() == RetryAction::Stop
                || history.protocol_errors > members.connections.len();
            if is_final || Instant::now() + delay >= deadline {
                return Err(match history.is_outcome_unknown {
                    true => error.into_outcome_unknown(),
                    false => error,
                });
            }
            tokio::time::sleep(delay).await;
        }
    }

    /// Continues the retries while an overdue attempt stays open, which yields `None` if it times out. It is boxed,
    /// because it is recursive.
    fn resend<'a, Q: Method>(
        &'a self,
        mut request: Q,
        wait: &'a Wait,
        mut history: History,
        overdue: impl Future<Output = Option<CallOutcome<Q>>> + Send + 'a,
    ) -> Pin<Box<dyn Future<Output = CallOutcome<Q>> + Send + 'a>> {
        history.is_outcome_unknown |= Q::CHANGES;
        let has_late_response = history.has_late_response.get_or_insert_default().clone();
        Box::pin(async move {
            let mut late = pin!(async {
                let late = overdue.await?;
                if late
                    .as_ref()
                    .is_err_and(|error| error.retry_action() != RetryAction::Stop)
                {
                    return None;
                }
                has_late_response.store(true, Ordering::Relaxed);
                self.members.slow.start(SLOW_STORE_PERIOD);
                Some(late)
            });
            let mut resend = pin!(async { Ok(self.retry(&mut request, wait, history).await?.0) });
            let (resent, late) = tokio::select! {
                biased;
                // A resend that is still in flight could overtake the next call.
                late = &mut late => (resend.await, late),
                mut resent = &mut resend => match needs_late_response::<Q>(&mut resent) {
                    true => (resent, late.await),
                    false => (resent, None),
                },
            };
            match late {
                Some(late) => combine::<Q>(resent, late),
                None => resent,
            }
        })
    }
}

/// The retry delays of one call: none until every member has been tried, then exponential backoff with jitter.
struct Backoff {
    /// Immediate retries between two backoff delays.
    immediate_max: usize,
    immediate_left: usize,
    next_delay: Duration,
}

impl Backoff {
    fn new(members: usize) -> Backoff {
        // Even a single address gets one immediate retry, since several members may be behind it.
        let immediate_max = members.saturating_sub(1).max(1);
        Backoff {
            immediate_max,
            immediate_left: immediate_max,
            next_delay: BACKOFF_MIN,
        }
    }

    /// An untried member may be ready, so failing over to it ignores the previous member's `retry_after`.
    fn after(&mut self, error: &CallError, request_bytes: usize) -> Duration {
        if error.retry_action() == RetryAction::FailOver && self.immediate_left > 0 {
            self.immediate_left -= 1;
            return Duration::ZERO;
        }
        self.immediate_left = self.immediate_max;
        let scale = match error.reason() {
            "QUOTA" => (request_bytes / BACKOFF_SCALE_BYTES).clamp(1, BACKOFF_SCALE_MAX),
            _ => 1,
        };
        let jittered = self.next_delay.mul_f64(0.5 + fastrand::f64()) * scale as u32;
        self.next_delay = (self.next_delay * 2).min(BACKOFF_MAX);
        let retry_after = error.retry_after.unwrap_or_default();
        retry_after.min(BACKOFF_MAX).max(jittered)
    }
}

impl Members {
    fn new_history(&self, is_small: bool) -> History {
        History {
            backoff: Backoff::new(self.connections.len()),
            short_attempts_left: if is_small { self.short_attempts } else { 0 },
            last_error: None,
            is_outcome_unknown: false,
            is_token_reloaded: false,
            protocol_errors: 0,
            has_late_response: None,
        }
    }

    fn fail_over(&self, member: usize, error: &CallError) {
        if error.is_not_serving() {
            self.connections[member].reconnect();
        }
        self.advance(member);
    }

    /// Moves away from a member that a follower read has found unhealthy.
    fn leave(&self, member: usize) {
        if !self.moved.is_active() {
            self.moved.start(MOVE_INTERVAL);
            self.connections[member].reconnect();
            self.advance(member);
        }
    }

    /// Moves to the next member, unless a concurrent call already has.
    fn advance(&self, member: usize) {
        let next = (member + 1) % self.connections.len();
        let _ = self
            .current
            .compare_exchange(member, next, Ordering::Relaxed, Ordering::Relaxed);
    }
}

fn is_from_unhealthy_member(response: &dyn Any) -> bool {
    let get = response.downcast_ref::<v1::GetRecordsResponse>();
    let list = response.downcast_ref::<v1::ListRecordsResponse>();
    get.is_some_and(|it| it.member_unhealthy) || list.is_some_and(|it| it.member_unhealthy)
}

/// Frequent polls of a task must not each fetch its payload.
fn with_basic_view<Q: Method>(request: &Q) -> Q {
    let mut request = request.clone();
    if let Some(get) = (&mut request as &mut dyn Any).downcast_mut::<v1::GetRequest>() {
        get.set_view(v1::View::Basic);
    }
    request
}

pub(crate) fn ensure_id(id: &mut String) {
    if id.is_empty() {
        *id = host::time_ordered_uuid().to_string();
    }
}

fn prepare_task(task: &mut v1::NewTask) {
    ensure_id(&mut task.id);
    #[cfg(feature = "opentelemetry")]
    crate::trace::inject(task);
}

#[cfg(test)]
mod tests {
    use tonic::Status;

    use super::*;

    #[test]
    fn large_requests_back_off_longer_under_overload() {
        for (reason, bytes, ms) in [
            ("QUOTA", 100, 250..750),
            ("QUOTA", 1 << 20, 2_000..6_000),
            ("QUOTA", 8 << 20, 2_000..6_000),
            ("OUTCOME_UNKNOWN", 1 << 20, 250..750),
        ] {
            let error = CallError::local(tonic::Code::ResourceExhausted, reason, String::new());
            let mut backoff = Backoff::new(3);
            let longest = (0..30).map(|_| backoff.after(&error, bytes)).max();
            assert!(
                ms.contains(&longest.unwrap().as_millis()),
                "{reason} {bytes}"
            );
        }
    }

    #[test]
    fn backoff_starts_after_every_member_was_tried() {
        let mut not_ready = CallError::from(Status::unavailable("not ready"));
        not_ready.retry_after = Some(Duration::from_millis(200));
        for (members, immediate) in [(1, 1), (2, 1), (5, 4)] {
            let mut backoff = Backoff::new(members);
            for _ in 0..3 {
                for _ in 0..immediate {
                    assert_eq!(backoff.after(&not_ready, 0), Duration::ZERO, "{members}");
                }
                assert!(backoff.after(&not_ready, 0) >= Duration::from_millis(200));
            }
        }
    }
}
