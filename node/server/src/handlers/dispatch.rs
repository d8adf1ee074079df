//! Makes a call in wire types, for both protocols: checks the request, calls the service, converts the answer
//! and counts.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::request::Parts;
use tokio_util::task::AbortOnDropHandle;

use super::Arrival;
use super::operations::{Call, Operation};
use super::unknown_fields::Sent;
use crate::auth::sigv4::Signature;
use crate::auth::{Callers, Shown};
use crate::error::{ApiResult, Case, Problem};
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
const ANSWER_MS: u64 = 200;
/// Largest request, in bytes, that can be read without holding up the other requests of its connection.
const SHORT_BYTES: usize = 64 << 10;
/// Retry advice for a request that began before the store had rules, in milliseconds.
const RULES_RETRY_MS: u64 = 50;

#[derive(Clone)]
pub struct Calls {
    door: Arc<dyn Door>,
    metrics: Arc<Metrics>,
    callers: Arc<Callers>,
    /// The token and certificate of the request. A store without rules does not look.
    shown: Option<Shown>,
}

/// When a call began and how long its caller will wait.
#[derive(Debug, Clone, Copy)]
pub struct Patience {
    began: Instant,
    asked: Option<Duration>,
}

impl Patience {
    pub fn new(asked: Option<Duration>) -> Patience {
        Patience {
            began: Instant::now(),
            asked,
        }
    }

    fn deadline(&self, wait_ms: u64) -> Instant {
        let most = Duration::from_millis(wait_ms + CALL_MS_MAX);
        self.began + self.asked.map_or(most, |asked| asked.min(most))
    }

    /// Returns the wait of a request, shortened so that time is left to answer. Tasks that are granted to a
    /// caller that is gone are released, but late.
    fn wait_ms(&self, wait_ms: u64) -> u64 {
        let Some(asked) = self.asked else {
            return wait_ms;
        };
        wait_ms.min((asked.as_millis() as u64).saturating_sub(ANSWER_MS))
    }
}

impl Calls {
    pub fn new(door: Arc<dyn Door>, metrics: Arc<Metrics>) -> Calls {
        Calls {
            door,
            metrics,
            callers: Arc::default(),
            shown: None,
        }
    }

    /// Lets these find out who calls, if the store has rules.
    pub fn with_callers(self, callers: Arc<Callers>) -> Calls {
        Calls { callers, ..self }
    }

    /// Returns the calls of one caller.
    pub fn of(&self, show: impl FnOnce() -> Shown) -> Cow<'_, Calls> {
        let rules = self.door.rules();
        match rules.is_some_and(|rules| rules.borrow().is_some()) {
            false => Cow::Borrowed(self),
            true => Cow::Owned(Calls {
                shown: Some(show()),
                ..self.clone()
            }),
        }
    }

    /// Rejects missing or invalid credentials. Call this before validating a request, so that an unauthenticated client
    /// gets 401 whatever it sends.
    pub fn authenticate(&self, operation: Option<&'static Operation>) -> ApiResult<()> {
        let began = Instant::now();
        self.caller().map(drop).inspect_err(|problem| {
            if let Some(operation) = operation {
                let reason = problem.case.reason();
                self.metrics
                    .answered(&operation.name, reason, began.elapsed());
            }
        })
    }

    /// Like `authenticate`, but a request without a token or certificate must have an AWS signature. Returns the
    /// dispatcher for the signer.
    pub fn signed(&self, head: &Parts, body: &ApiResult<Bytes>) -> ApiResult<Cow<'_, Calls>> {
        let Some(Shown {
            token: None,
            certificate: None,
        }) = &self.shown
        else {
            return self.authenticate(None).map(|()| Cow::Borrowed(self));
        };
        let signature = Signature::of(&head.headers)?;
        let body = body.as_ref().map_err(Problem::clone)?;
        let token = Some(self.callers.signer(&signature, head, body)?);
        Ok(self.of(|| Shown {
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
        let shown = self.shown.as_ref().ok_or_else(rules_are_new)?;
        let caller = self.callers.identify(&row, shown)?;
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
        patience: Patience,
    ) -> ApiResult<Vec<u8>> {
        if !operation.is_read() && request.len() <= SHORT_BYTES {
            return (operation.serve)(self, request, patience).await;
        }
        let calls = self.clone();
        let call = async move { (operation.serve)(&calls, request, patience).await };
        let served = AbortOnDropHandle::new(tokio::spawn(call)).await;
        served.unwrap_or_else(|_| {
            Err(Problem::new(
                Case::Internal,
                "the request handler was aborted",
            ))
        })
    }

    /// Makes a call. Encoded new tasks stand beside the request, and carried fields of tasks beside the answer.
    pub async fn call<Q: Call>(
        &self,
        request: Q,
        sent: &[Sent],
        patience: Patience,
    ) -> ApiResult<(Q::Answer, Vec<Carried>)> {
        let arrival = Arrival {
            now_ms: now_ms(),
            level: self.door.feature_level(),
            sent,
        };
        let answered = match request.ask(arrival) {
            Ok((request, answer)) => {
                let passed = self.pass(Q::RIGHT, patience, request);
                passed.await.and_then(|response| {
                    let carried = response.carried();
                    Ok((answer(response)?, carried))
                })
            }
            Err(problem) => Err(problem),
        };
        let code = answered
            .as_ref()
            .map_or_else(|problem| problem.case.reason(), |_| "OK");
        self.metrics
            .answered(&Q::operation().name, code, patience.began.elapsed());
        answered
    }

    /// Passes a request to the service, if its caller may make it.
    async fn pass(
        &self,
        right: Right,
        patience: Patience,
        mut request: Request,
    ) -> ApiResult<Response> {
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| {
            *wait_ms = patience.wait_ms(*wait_ms);
            *wait_ms
        });
        let deadline = patience.deadline(wait_ms);
        match self.door.rules() {
            Some(rules) if self.shown.is_some() || waits_for_a_change(&request, wait_ms) => {
                let guarded = self.guarded(rules.clone(), right, request, deadline);
                Box::pin(guarded).await
            }
            Some(rules) if rules.borrow().is_some() => Err(rules_are_new()),
            _ => Ok(self.door.call(request, deadline).await?),
        }
    }

    /// Lets the rules decide. A request that waits is made anew when they change, so it ends if its right is gone.
    async fn guarded(
        &self,
        mut rules: Rules,
        right: Right,
        mut request: Request,
        deadline: Instant,
    ) -> ApiResult<Response> {
        let began = Instant::now();
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| *wait_ms);
        let namespace = match &request {
            Request::WriteRecords { write, .. } => Some(write.namespace.clone()),
            _ => None,
        };
        loop {
            let row = rules.borrow_and_update().clone();
            let of = match (&row, &self.shown) {
                (None, _) => None,
                (Some(_), None) => return Err(rules_are_new()),
                (Some(row), Some(shown)) => Some((row, self.callers.identify(row, shown)?)),
            };
            let again = (wait_ms > 0).then(|| request.clone());
            let asked = match &of {
                None => request,
                Some((row, caller)) => rights::admit(&row.access, caller, right, request)
                    .map_err(Rejection::NotAllowed)?,
            };
            let answer = self.door.call(asked, deadline);
            let Some(mut again) = again else {
                return Ok(seen(answer.await?, namespace.as_ref(), of));
            };
            tokio::select! {
                biased;
                answer = answer => return Ok(seen(answer?, namespace.as_ref(), of)),
                Ok(()) = rules.changed() => {
                    if let Some(left_ms) = again.wait_ms() {
                        *left_ms = wait_ms.saturating_sub(began.elapsed().as_millis() as u64);
                    }
                    request = again;
                }
            }
        }
    }
}

/// Returns whether a request may wait for long on a store without rules. Claims are the busiest ones that wait, so the
/// client port itself ends them when the first rules come.
fn waits_for_a_change(request: &Request, wait_ms: u64) -> bool {
    wait_ms > 0 && !matches!(request, Request::Claim { .. })
}

/// Returns the error for a request that began before the store had rules, so that nobody has asked who calls.
fn rules_are_new() -> Problem {
    let detail = "authorization was just enabled; retry the request";
    Problem::new(Case::NotReady, detail).retry_after_ms(RULES_RETRY_MS)
}

/// Leaves out the values that stand in the way of a write and that its caller may not read.
fn seen(
    mut response: Response,
    namespace: Option<&Name>,
    of: Option<(&Arc<AccessRow>, Caller)>,
) -> Response {
    if let (
        Response::Outcome(Outcome::Written(Ok(written))),
        Some(namespace),
        Some((row, caller)),
    ) = (&mut response, namespace, of)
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
