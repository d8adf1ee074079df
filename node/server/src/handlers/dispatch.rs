//! Runs an operation for any protocol: authenticates, validates, authorizes, calls the service and records metrics.

use std::borrow::Cow;
use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use bytes::Bytes;
use futures::TryFutureExt;
use futures::future::{BoxFuture, Either};
use http::request::Parts;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::RequestContext;
use super::operations::{Call, Operation};
use super::unknown_fields::RawTask;
use crate::audit::{AuditEntry, Sender};
use crate::auth::sigv4::Signature;
use crate::auth::{Authenticator, Credentials};
use crate::error::{ApiResult, Problem, Reason};
use crate::json::JsonMessage;
use crate::net::connection::ConnectionState;
use limits::{BufferPlan, CALL_MS_MAX};
use service::clock::now_ms;
use service::gate::Facts;
use service::metrics::Metrics;
use service::pool::{Permit, Pool, Priority, RESPONSE_COPIES, SMALL_RESPONSE_BYTES};
use service::request::{Request, Response};
use service::{AccessRules, Backend, authorization};
use state::commands::Outcome;
use state::model::{AccessRow, Caller, Carried, Level, Name, Permission, Rejection, Scope};

/// A long poll ends this long before the client's deadline.
const RESPONSE_MARGIN_MS: u64 = 200;
/// Larger requests get their own task, so that they do not block their connection.
const INLINE_BYTES_MAX: usize = 64 << 10;
const RULES_RETRY_MS: u64 = 50;
const EVICTED_RETRY_MS: u64 = 1_000;

#[derive(Clone)]
pub struct Dispatcher {
    backend: Arc<dyn Backend>,
    metrics: Arc<Metrics>,
    authenticator: Arc<Authenticator>,
    /// `None` if the store had no access rules when the request arrived.
    credentials: Option<Credentials>,
    pool: Arc<Pool>,
    connections_max: usize,
    /// `None` for requests that the member makes itself.
    connection: Option<Arc<ConnectionState>>,
    /// What each call has reserved besides its request.
    call_bytes: usize,
}

pub struct EncodedResponse {
    pub bytes: Vec<u8>,
    /// Covers a large response and its copies, until it is queued on its connection.
    pub permit: Option<Permit>,
}

/// When a call started, and the client's timeout, if it sent one.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    started: Instant,
    timeout: Option<Duration>,
}

impl Deadline {
    pub fn new(timeout: Option<Duration>) -> Deadline {
        Deadline::since(Instant::now(), timeout)
    }

    pub fn since(started: Instant, timeout: Option<Duration>) -> Deadline {
        Deadline { started, timeout }
    }

    fn instant(&self, wait_ms: u64) -> Instant {
        let max = Duration::from_millis(wait_ms + CALL_MS_MAX);
        self.started + self.timeout.map_or(max, |timeout| timeout.min(max))
    }

    /// Shortens a long poll so that the response arrives in time. Tasks claimed for a client that has timed out are
    /// released only after a delay.
    fn wait_ms(&self, wait_ms: u64) -> u64 {
        let Some(timeout) = self.timeout else {
            return wait_ms;
        };
        wait_ms.min((timeout.as_millis() as u64).saturating_sub(RESPONSE_MARGIN_MS))
    }
}

impl Dispatcher {
    pub fn new(backend: Arc<dyn Backend>, metrics: Arc<Metrics>) -> Dispatcher {
        let buffers = BufferPlan::default();
        Dispatcher {
            backend,
            metrics,
            authenticator: Arc::default(),
            credentials: None,
            pool: Pool::new(buffers.pool_bytes),
            connections_max: buffers.connections,
            connection: None,
            call_bytes: 0,
        }
    }

    pub fn with_limits(self, pool: Arc<Pool>, connections_max: usize) -> Dispatcher {
        Dispatcher {
            pool,
            connections_max,
            ..self
        }
    }

    pub fn pool(&self) -> &Arc<Pool> {
        &self.pool
    }

    /// Returns a dispatcher whose long polls count against the connection's client.
    pub(crate) fn for_connection(
        &self,
        connection: &Arc<ConnectionState>,
        call_bytes: usize,
    ) -> Dispatcher {
        Dispatcher {
            connection: Some(connection.clone()),
            call_bytes,
            ..self.clone()
        }
    }

    /// Returns a dispatcher that may outlive the connection.
    pub fn detached(&self) -> Dispatcher {
        Dispatcher {
            connection: None,
            ..self.clone()
        }
    }

    /// Like `for_client`, without a copy.
    pub fn with_credentials(mut self, credentials: impl FnOnce() -> Credentials) -> Dispatcher {
        self.credentials = self.has_access_rules().then(credentials);
        self
    }

    fn has_access_rules(&self) -> bool {
        let rules = self.backend.access_rules();
        rules.is_some_and(|rules| rules.borrow().is_some())
    }

    /// Reserves memory to encode a response. Only that of a read can be rejected.
    pub(super) fn reserve_response(
        &self,
        bytes: usize,
        is_read: bool,
    ) -> ApiResult<Option<Permit>> {
        let copies = RESPONSE_COPIES * bytes;
        Ok(match bytes {
            ..=SMALL_RESPONSE_BYTES => None,
            _ if is_read => Some(self.pool.reserve(None, copies, Priority::Normal)?),
            _ => Some(self.pool.permit(None).force(copies)),
        })
    }

    pub fn with_authenticator(self, authenticator: Arc<Authenticator>) -> Dispatcher {
        Dispatcher {
            authenticator,
            ..self
        }
    }

    /// Returns the dispatcher for one request. `credentials` is called only if the store has access rules.
    pub fn for_client(&self, credentials: impl FnOnce() -> Credentials) -> Cow<'_, Dispatcher> {
        match self.has_access_rules() {
            false => Cow::Borrowed(self),
            true => Cow::Owned(Dispatcher {
                credentials: Some(credentials()),
                ..self.clone()
            }),
        }
    }

    /// Rejects missing or invalid credentials. Call this before validating a request, so that an unauthenticated client
    /// gets 401 whatever it sends.
    pub fn authenticate(&self, operation: Option<&'static Operation>) -> ApiResult<()> {
        let started = self.credentials.is_some().then(Instant::now);
        self.caller().map(drop).inspect_err(|problem| {
            self.log_denial(problem, operation);
            if let Some(operation) = operation {
                let reason = problem.reason.as_str();
                let took = started.map_or(Duration::ZERO, |started| started.elapsed());
                self.metrics.record_request(&operation.name, reason, took);
            }
        })
    }

    /// Like `authenticate`, but a request without a token or certificate must have an AWS signature. Returns the
    /// dispatcher for the signer.
    pub fn authenticate_signed(
        &self,
        head: &Parts,
        body: &ApiResult<Bytes>,
    ) -> ApiResult<Cow<'_, Dispatcher>> {
        let Some(Credentials {
            token: None,
            certificate: None,
        }) = &self.credentials
        else {
            return self.authenticate(None).map(|()| Cow::Borrowed(self));
        };
        let log = |problem: &Problem| self.log_denial(problem, None);
        let signature = Signature::parse(&head.headers).inspect_err(log)?;
        let body = body.as_ref().map_err(Problem::clone)?;
        let token = self
            .authenticator
            .verify_signature(&signature, head, body)
            .inspect_err(log)?;
        Ok(self.for_client(|| Credentials {
            token: Some(token),
            certificate: None,
        }))
    }

    /// Checks a permission that the requests to the service do not imply.
    pub fn authorize(&self, permission: Permission, scope: Scope) -> ApiResult<()> {
        if let Some((row, caller)) = self.caller()? {
            let checked = row.access.check(&caller, permission, scope);
            let checked = checked.map_err(|denial| Problem::from(Rejection::NotAllowed(denial)));
            checked.inspect_err(|problem| self.log_denial(problem, None))?;
        }
        Ok(())
    }

    fn log_denial(&self, problem: &Problem, operation: Option<&Operation>) {
        let action = operation.map(|it| it.name.as_str());
        self.authenticator
            .denials
            .record(problem, action, || self.sender());
    }

    fn sender(&self) -> Sender {
        Sender {
            caller: self.caller().ok().flatten().map(|(_, caller)| caller),
            address: self.connection.as_ref().map(|it| it.client.address),
        }
    }

    fn begin_audit(&self, operation: &'static Operation, request: &[u8]) -> Box<AuditEntry> {
        let without_payloads = JsonMessage::new(operation.request, request, false);
        Box::new(AuditEntry::new(
            self.sender(),
            &operation.name,
            without_payloads,
        ))
    }

    /// Returns the access rules and the authenticated caller, or `None` if authorization is disabled.
    fn caller(&self) -> ApiResult<Option<(Arc<AccessRow>, Caller)>> {
        let rules = self.backend.access_rules();
        let Some(row) = rules.and_then(|rules| rules.borrow().clone()) else {
            return Ok(None);
        };
        let credentials = self.credentials.as_ref();
        let credentials = credentials.ok_or_else(authorization_just_enabled)?;
        let caller = self.authenticator.identify(&row, credentials)?;
        Ok(Some((row, caller)))
    }

    pub fn store_id(&self) -> &str {
        self.backend.store_id()
    }

    /// Returns the leader to redirect clients to, if it is another member and this one has few enough connections to
    /// hand over.
    pub fn leader(&self) -> Option<String> {
        let connections = self.metrics.gauges.connections.get();
        // The leader needs room for the clients of seven members.
        let are_few = connections <= self.connections_max as u64 / 8;
        are_few.then(|| self.backend.leader()).flatten()
    }

    pub fn facts(&self) -> Facts {
        self.backend.facts()
    }

    /// Runs an operation on an encoded request. Reads and large requests may use much CPU, so they are spawned off the
    /// connection's task.
    pub fn serve(
        &self,
        operation: &'static Operation,
        request: Bytes,
        deadline: Deadline,
    ) -> BoxFuture<'_, ApiResult<EncodedResponse>> {
        if !operation.is_read && request.len() <= INLINE_BYTES_MAX {
            return (operation.serve)(self, request, deadline);
        }
        let dispatcher = self.clone();
        let call = async move { (operation.serve)(&dispatcher, request, deadline).await };
        Box::pin(async move {
            let served = AbortOnDropHandle::new(tokio::spawn(call)).await;
            served.unwrap_or_else(|_| Err(Problem::internal("the request handler was aborted")))
        })
    }

    /// Runs an operation on a decoded request. `sent` has its new tasks as encoded, and the result includes the
    /// pass-through fields of the tasks in the response.
    ///
    /// The request is handed over at once, so that the future, which is moved several times, stays small.
    pub fn call<'a, Q: Call>(
        &'a self,
        request: Q,
        sent: &[RawTask],
        deadline: Deadline,
    ) -> impl Future<Output = ApiResult<(Q::Response, Vec<Carried>)>> + Send + use<'a, Q> {
        let level = self.backend.feature_level();
        let context = RequestContext {
            now_ms: now_ms(),
            level: *level.as_ref().unwrap_or(&Level::LATEST),
            sent,
        };
        let audited = (Q::PERMISSION == Permission::Manage).then(|| request.encode_to_vec());
        let dispatched = request.prepare(context).and_then(|(request, convert)| {
            // A request that was prepared for a guessed level must not run, even if the member is ready by now. The
            // list of members is the same at every level, and is needed most while a member is not ready.
            if !matches!(request, Request::ListMembers) {
                level?;
            }
            Ok((self.dispatch(Q::PERMISSION, deadline, request)?, convert))
        });
        let audited = audited.filter(|_| dispatched.is_ok());
        let mut audit = audited.map(|request| self.begin_audit(Q::operation(), &request));
        async move {
            let result = match dispatched {
                Ok((response, convert)) => response.await.and_then(|response| {
                    if let Some(audit) = &mut audit {
                        audit.count(&response);
                    }
                    let carried = response.carried();
                    Ok((convert(response)?, carried))
                }),
                Err(problem) => Err(problem),
            };
            if let Some(audit) = audit {
                audit.finish(result.as_ref().err());
            }
            if let Err(problem) = &result {
                self.log_denial(problem, Some(Q::operation()));
            }
            let code = result
                .as_ref()
                .map_or_else(|problem| problem.reason.as_str(), |_| "OK");
            self.metrics
                .record_request(&Q::operation().name, code, deadline.started.elapsed());
            result
        }
    }

    fn dispatch(
        &self,
        permission: Permission,
        deadline: Deadline,
        mut request: Request,
    ) -> ApiResult<impl Future<Output = ApiResult<Response>> + Send> {
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| {
            *wait_ms = deadline.wait_ms(*wait_ms);
            *wait_ms
        });
        let deadline = deadline.instant(wait_ms);
        let waits_on = self.connection.as_deref().filter(|_| wait_ms > 0);
        let may_write = matches!(request, Request::WriteRecords { .. });
        let rules = self.backend.access_rules();
        if let (Some(rules), Some(credentials)) = (rules, &self.credentials) {
            let call =
                self.dispatch_authorized(rules.clone(), credentials, permission, request, deadline);
            let call: BoxFuture<'_, _> = match waits_on {
                Some(connection) => Box::pin(self.long_poll(connection, may_write, call)),
                None => Box::pin(call),
            };
            return Ok(Either::Left(call));
        }
        let check_open = || match rules.is_some_and(|rules| rules.borrow().is_some()) {
            true => Err(authorization_just_enabled()),
            false => Ok(()),
        };
        check_open()?;
        let response = self.backend.call(request, deadline);
        if wait_ms > 0 {
            // The backend notices only the changes that follow the call.
            check_open()?;
        }
        let response = response.err_into::<Problem>();
        Ok(match waits_on {
            Some(connection) => {
                Either::Left(Box::pin(self.long_poll(connection, may_write, response)))
            }
            None => Either::Right(response),
        })
    }

    /// Runs a long poll until it ends or is evicted.
    async fn long_poll(
        &self,
        connection: &ConnectionState,
        may_write: bool,
        response: impl Future<Output = ApiResult<Response>>,
    ) -> ApiResult<Response> {
        let mut slot = connection.begin_long_poll();
        let client = Some(&connection.client.usage);
        // Long polls are limited by their number, so that they do not keep other requests out.
        let _refund = self.pool.permit(client).refund(self.call_bytes);
        let mut response = pin!(response);
        let ended = poll_fn(|cx| match response.as_mut().poll(cx) {
            Poll::Ready(response) => Poll::Ready(Some(response)),
            Poll::Pending => slot.poll_evicted(cx).map(|()| None),
        });
        ended.await.unwrap_or_else(|| {
            if connection.is_http1() {
                connection.stop.cancel();
            }
            Err(evicted(may_write))
        })
    }

    /// Authorizes and sends a request. A long poll that a change of the access rules has ended is sent again, so it
    /// fails only if its permission was revoked.
    async fn dispatch_authorized(
        &self,
        mut rules: AccessRules,
        credentials: &Credentials,
        permission: Permission,
        mut request: Request,
        deadline: Instant,
    ) -> ApiResult<Response> {
        let started = Instant::now();
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| *wait_ms);
        let namespace = match &request {
            Request::WriteRecords { write, .. } => Some(write.namespace.clone()),
            _ => None,
        };
        loop {
            let row = rules.borrow_and_update().clone();
            let identity = match &row {
                None => None,
                Some(row) => Some((row, self.authenticator.identify(row, credentials)?)),
            };
            let retry = (wait_ms > 0).then(|| request.clone());
            let admitted = match &identity {
                None => request,
                Some((row, caller)) => {
                    authorization::authorize(&row.access, caller, permission, request)
                        .map_err(Rejection::NotAllowed)?
                }
            };
            let call = self.backend.call(admitted, deadline);
            let is_outdated = || retry.is_some() && rules.has_changed().unwrap_or(false);
            if !is_outdated() {
                let response = call.await;
                if response.is_ok() || !is_outdated() {
                    return Ok(redact_unreadable(response?, namespace.as_ref(), identity));
                }
            }
            request = retry.expect("only a long poll is outdated");
            if let Some(left_ms) = request.wait_ms() {
                *left_ms = wait_ms.saturating_sub(started.elapsed().as_millis() as u64);
            }
        }
    }
}

/// A claim's tasks are released, but a transaction may have been proposed.
fn evicted(may_write: bool) -> Problem {
    let reason = match may_write {
        true => Reason::OutcomeUnknown,
        false => Reason::Quota,
    };
    let detail = "limit exceeded: the long poll was ended to make room for other requests";
    Problem::new(reason, detail).retry_after_ms(EVICTED_RETRY_MS)
}

/// The request arrived before authorization was enabled, so its credentials were not read.
fn authorization_just_enabled() -> Problem {
    let detail = "authorization was just enabled; retry the request";
    Problem::new(Reason::NotReady, detail).retry_after_ms(RULES_RETRY_MS)
}

/// A failed transaction returns the conflicting records. Removes the values that the caller may not read.
fn redact_unreadable(
    mut response: Response,
    namespace: Option<&Name>,
    identity: Option<(&Arc<AccessRow>, Caller)>,
) -> Response {
    if let (
        Response::Outcome(Outcome::Written(Ok(written))),
        Some(namespace),
        Some((row, caller)),
    ) = (&mut response, namespace, identity)
    {
        for record in &mut written.found {
            let scope = Scope::Record(namespace.clone(), record.key.clone());
            if !row.access.may(&caller, Permission::Read, &scope) {
                record.value.clear();
            }
        }
    }
    response
}
