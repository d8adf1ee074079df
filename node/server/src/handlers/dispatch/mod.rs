//! Runs an operation for any protocol: authenticates, validates, authorizes, calls the service and records metrics.

mod access;
mod audit;
mod deadline;
mod memory;

use std::sync::Arc;

use bytes::Bytes;
use futures::TryFutureExt;
use futures::future::{BoxFuture, Either};
use tokio_util::task::AbortOnDropHandle;

use self::access::authorization_just_enabled;
use self::audit::Source;
pub use self::deadline::Deadline;
use super::operations::{Call, Operation};
use super::unknown_fields::RawTask;
use super::{Handling, RequestContext};
use crate::auth::{Authenticator, Credentials};
use crate::error::{ApiResult, Problem};
use crate::net::connection::ConnectionState;
use limits::BufferPlan;
use service::Backend;
use service::clock::now_ms;
use service::gate::Facts;
use service::metrics::Metrics;
use service::pool::{Permit, Pool};
use service::request::{Request, Response};
use state::model::{Carried, Level, Permission};

/// Larger requests get their own task, so that they do not block their connection.
const INLINE_BYTES_MAX: usize = 64 << 10;

#[derive(Clone)]
pub struct Dispatcher {
    backend: Arc<dyn Backend>,
    metrics: Arc<Metrics>,
    authenticator: Arc<Authenticator>,
    /// `None` if the store had no access rules when the request arrived.
    credentials: Option<Credentials>,
    /// Set for calls through the admin port, which the access rules do not apply to. It is the caller in the audit log.
    operator: Option<Arc<str>>,
    source: Source,
    handling: Handling,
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

impl Dispatcher {
    pub fn new(backend: Arc<dyn Backend>, metrics: Arc<Metrics>) -> Dispatcher {
        let buffers = BufferPlan::default();
        Dispatcher {
            backend,
            metrics,
            authenticator: Arc::default(),
            credentials: None,
            operator: None,
            source: Source::Api,
            handling: Handling::Strict,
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
            source: Source::Background,
            ..self.clone()
        }
    }

    pub(crate) fn for_operator(&self, caller: &str) -> Dispatcher {
        Dispatcher {
            operator: Some(caller.into()),
            ..self.clone()
        }
    }

    pub(crate) fn with_handling(&self, handling: Handling) -> Dispatcher {
        Dispatcher {
            handling,
            ..self.clone()
        }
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

    pub fn feature_level(&self) -> Level {
        self.backend.feature_level()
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
        let context = RequestContext {
            now_ms: now_ms(),
            sent,
            handling: self.handling,
        };
        let encoded = (Q::PERMISSION == Permission::Manage).then(|| request.encode_to_vec());
        let (mut described, mut viewer) = (None, None);
        let dispatched = request.prepare(context).and_then(|(request, convert)| {
            // The list of members is needed most while a member is not ready.
            if !matches!(request, Request::ListMembers) {
                self.backend.check_ready()?;
            }
            described = self.describe(Q::operation(), encoded, &request);
            if Q::REDACTION.is_some() {
                viewer = self.viewer(&request)?;
            }
            Ok((self.dispatch(Q::PERMISSION, deadline, request)?, convert))
        });
        let described = described.filter(|_| dispatched.is_ok());
        let mut audit = described.map(|(action, request)| self.begin_audit(action, request));
        async move {
            let result = match dispatched {
                Ok((response, convert)) => response.await.and_then(|response| {
                    if let Some(audit) = &mut audit {
                        audit.count(&response);
                    }
                    let mut carried = response.carried();
                    let mut response = convert(response)?;
                    if let Some((redact, mut viewer)) = Q::REDACTION.zip(viewer) {
                        // The caller may have lost `Read` during a long poll.
                        if let Some(rules) = self.rules() {
                            viewer.rules = rules;
                        }
                        redact(&mut response, &mut viewer);
                        // Nobody knows what the pass-through fields hold.
                        if viewer.has_redacted_tasks {
                            carried.clear();
                        }
                    }
                    Ok((response, carried))
                }),
                Err(problem) => Err(problem),
            };
            let result = result.map_err(|problem| self.explain_denial(problem));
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

    /// A leaderless member stays in the Service, so it closes the connection: the next one may reach another member.
    /// SQS requests wait for a leader instead, because AWS SDKs give up after a few quick retries.
    fn check_leader(&self, request: &Request) -> ApiResult<()> {
        if let (Source::Api, Some(connection)) = (&self.source, &self.connection) {
            self.backend
                .check_leader(request)
                .inspect_err(|_| connection.stop.cancel())?;
        }
        Ok(())
    }

    fn dispatch(
        &self,
        permission: Permission,
        deadline: Deadline,
        mut request: Request,
    ) -> ApiResult<impl Future<Output = ApiResult<Response>> + Send> {
        self.check_leader(&request)?;
        let wait_ms = request.wait_ms().map_or(0, |wait_ms| {
            *wait_ms = deadline.wait_ms(*wait_ms);
            *wait_ms
        });
        let deadline = deadline.instant(wait_ms);
        let waits_on = self.connection.as_deref().filter(|_| wait_ms > 0);
        let may_write = matches!(request, Request::WriteRecords { .. });
        let rules = self.backend.access_rules();
        let rules = rules.filter(|_| self.operator.is_none());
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
}
