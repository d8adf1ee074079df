//! Makes a call in wire types, for both protocols: checks the request, calls the service, converts the answer
//! and counts.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::request::Parts;
use tokio_util::task::AbortOnDropHandle;

use super::RequestContext;
use super::operations::{Call, Operation};
use super::unknown_fields::RawTask;
use crate::auth::sigv4::Signature;
use crate::auth::{Authenticator, Credentials};
use crate::error::{ApiResult, Problem, Reason};
use limits::{CALL_MS_MAX, CONNECTIONS_PASSED_ON_MAX};
use service::clock::now_ms;
use service::metrics::Metrics;
use service::request::{Request, Response};
use service::{Door, Rules, rights};
use state::access::row::AccessRow;
use state::access::{Caller, Right, Scope};
use state::command::{Outcome, Rejection};
use state::id::Name;
use state::task::carried::Carried;

/// How long before its caller gives up a waiting request is answered, in milliseconds.
const RESPONSE_MARGIN_MS: u64 = 200;
/// Largest request, in bytes, that can be read without holding up the other requests of its connection.
const INLINE_BYTES_MAX: usize = 64 << 10;
/// Retry advice for a request that began before the store had rules, in milliseconds.
const RULES_RETRY_MS: u64 = 50;

#[derive(Clone)]
pub struct Dispatcher {
    door: Arc<dyn Door>,
    metrics: Arc<Metrics>,
    authenticator: Arc<Authenticator>,
    /// The token and certificate of the request. A store without rules does not look.
    credentials: Option<Credentials>,
}

/// When a call began and how long its caller will wait.
#[derive(Debug, Clone, Copy)]
pub struct Deadline {
    started: Instant,
    timeout: Option<Duration>,
}

impl Deadline {
    pub fn new(timeout: Option<Duration>) -> Deadline {
        Deadline {
            started: Instant::now(),
            timeout,
        }
    }

    fn instant(&self, wait_ms: u64) -> Instant {
        let max = Duration::from_millis(wait_ms + CALL_MS_MAX);
        self.started + self.timeout.map_or(max, |timeout| timeout.min(max))
    }

    /// Returns the wait of a request, shortened so that time is left to answer. Tasks that are granted to a
    /// caller that is gone are released, but late.
    fn wait_ms(&self, wait_ms: u64) -> u64 {
        let Some(timeout) = self.timeout else {
            return wait_ms;
        };
        wait_ms.min((timeout.as_millis() as u64).saturating_sub(RESPONSE_MARGIN_MS))
    }
}

impl Dispatcher {
    pub fn new(door: Arc<dyn Door>, metrics: Arc<Metrics>) -> Dispatcher {
        Dispatcher {
            door,
            metrics,
            authenticator: Arc::default(),
            credentials: None,
        }
    }

    /// Lets these find out who calls, if the store has rules.
    pub fn with_authenticator(self, authenticator: Arc<Authenticator>) -> Dispatcher {
        Dispatcher {
            authenticator,
            ..self
        }
    }

    /// Returns the calls of one caller.
    pub fn for_client(&self, credentials: impl FnOnce() -> Credentials) -> Cow<'_, Dispatcher> {
        let rules = self.door.rules();
        match rules.is_some_and(|rules| rules.borrow().is_some()) {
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
        let started = Instant::now();
        self.caller().map(drop).inspect_err(|problem| {
            if let Some(operation) = operation {
                let reason = problem.reason.as_str();
                self.metrics
                    .answered(&operation.name, reason, started.elapsed());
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
        let signature = Signature::parse(&head.headers)?;
        let body = body.as_ref().map_err(Problem::clone)?;
        let token = Some(
            self.authenticator
                .verify_signature(&signature, head, body)?,
        );
        Ok(self.for_client(|| Credentials {
            token,
            certificate: None,
        }))
    }

    /// Checks a permission that the requests to the service do not imply.
    pub fn authorize(&self, right: Right, scope: Scope) -> ApiResult<()> {
        if let Some((row, caller)) = self.caller()? {
            let checked = row.access.check(&caller, right, scope);
            checked.map_err(Rejection::NotAllowed)?;
        }
        Ok(())
    }

    /// Returns the access rules and the authenticated caller, or `None` if authorization is disabled.
    fn caller(&self) -> ApiResult<Option<(Arc<AccessRow>, Caller)>> {
        let Some(row) = self.door.rules().and_then(|rules| rules.borrow().clone()) else {
            return Ok(None);
        };
        let credentials = self
            .credentials
            .as_ref()
            .ok_or_else(authorization_just_enabled)?;
        let caller = self.authenticator.identify(&row, credentials)?;
        Ok(Some((row, caller)))
    }

    pub fn store_id(&self) -> &str {
        self.door.store_id()
    }

    /// Returns the name of the member that leads, if another one does and can take the clients of this one as well.
    pub fn leader(&self) -> Option<String> {
        let connections = self.metrics.gauges.connections.get();
        let are_few = connections <= CONNECTIONS_PASSED_ON_MAX as u64;
        are_few.then(|| self.door.leader()).flatten()
    }

    /// Returns whether the member is about to end its connections.
    pub fn is_closing(&self) -> bool {
        self.door.is_closing()
    }

    /// Makes a call with an encoded request, and encodes the answer. A call that may keep a processor busy for long
    /// gets a task of its own, because the others of its connection share one.
    pub async fn serve(
        &self,
        operation: &'static Operation,
        request: Bytes,
        deadline: Deadline,
    ) -> ApiResult<Vec<u8>> {
        if !operation.is_read() && request.len() <= INLINE_BYTES_MAX {
            return (operation.serve)(self, request, deadline).await;
        }
        let dispatcher = self.clone();
        let call = async move { (operation.serve)(&dispatcher, request, deadline).await };
        let served = AbortOnDropHandle::new(tokio::spawn(call)).await;
        served.unwrap_or_else(|_| {
            Err(Problem::new(
                Reason::Internal,
                "the request handler was aborted",
            ))
        })
    }

    /// Makes a call. Encoded new tasks stand beside the request, and carried fields of tasks beside the answer.
    pub async fn call<Q: Call>(
        &self,
        request: Q,
        sent: &[RawTask],
        deadline: Deadline,
    ) -> ApiResult<(Q::Response, Vec<Carried>)> {
        let context = RequestContext {
            now_ms: now_ms(),
            level: self.door.feature_level(),
            sent,
        };
        let result = match request.prepare(context) {
            Ok((request, convert)) => {
                let dispatched = self.dispatch(Q::RIGHT, deadline, request);
                dispatched.await.and_then(|response| {
                    let carried = response.carried();
                    Ok((convert(response)?, carried))
                })
            }
            Err(problem) => Err(problem),
        };
        let code = result
            .as_ref()
            .map_or_else(|problem| problem.reason.as_str(), |_| "OK");
        self.metrics
            .answered(&Q::operation().name, code, deadline.started.elapsed());
        result
    }

    /// Passes a request to the service, if its caller may make it.
    async fn dispatch(
        &self,
        right: Right,
        deadline: Deadline,
        mut request: Request,
    ) -> ApiResult<Response> {
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| {
            *wait_ms = deadline.wait_ms(*wait_ms);
            *wait_ms
        });
        let deadline = deadline.instant(wait_ms);
        match self.door.rules() {
            Some(rules) if self.credentials.is_some() || must_watch_rules(&request, wait_ms) => {
                let call = self.dispatch_authorized(rules.clone(), right, request, deadline);
                Box::pin(call).await
            }
            Some(rules) if rules.borrow().is_some() => Err(authorization_just_enabled()),
            _ => Ok(self.door.call(request, deadline).await?),
        }
    }

    /// Lets the rules decide. A request that waits is made anew when they change, so it ends if its right is gone.
    async fn dispatch_authorized(
        &self,
        mut rules: Rules,
        right: Right,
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
            let identity = match (&row, &self.credentials) {
                (None, _) => None,
                (Some(_), None) => return Err(authorization_just_enabled()),
                (Some(row), Some(credentials)) => {
                    Some((row, self.authenticator.identify(row, credentials)?))
                }
            };
            let retry = (wait_ms > 0).then(|| request.clone());
            let admitted = match &identity {
                None => request,
                Some((row, caller)) => rights::admit(&row.access, caller, right, request)
                    .map_err(Rejection::NotAllowed)?,
            };
            let call = self.door.call(admitted, deadline);
            let Some(mut retry) = retry else {
                return Ok(redact_unreadable(call.await?, namespace.as_ref(), identity));
            };
            tokio::select! {
                biased;
                response = call => return Ok(redact_unreadable(response?, namespace.as_ref(), identity)),
                Ok(()) = rules.changed() => {
                    if let Some(left_ms) = retry.wait_ms() {
                        *left_ms = wait_ms.saturating_sub(started.elapsed().as_millis() as u64);
                    }
                    request = retry;
                }
            }
        }
    }
}

/// Returns whether a request may wait for long on a store without rules. Claims are the busiest ones that wait, so the
/// client port itself ends them when the first rules come.
fn must_watch_rules(request: &Request, wait_ms: u64) -> bool {
    wait_ms > 0 && !matches!(request, Request::Claim { .. })
}

/// Returns the error for a request that began before the store had rules, so that nobody has admitted who calls.
fn authorization_just_enabled() -> Problem {
    let detail = "authorization was just enabled; retry the request";
    Problem::new(Reason::NotReady, detail).retry_after_ms(RULES_RETRY_MS)
}

/// Leaves out the values that stand in the way of a write and that its caller may not read.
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
            if !row.access.may(&caller, Right::Read, &scope) {
                record.value.clear();
            }
        }
    }
    response
}
