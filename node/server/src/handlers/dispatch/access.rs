//! Authenticates and authorizes a call, and removes from its response what the caller may not read.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::request::Parts;
use tokio::time::Instant;

use super::Dispatcher;
use crate::auth::sigv4::Signature;
use crate::auth::{Authenticator, Credentials};
use crate::error::{ApiResult, Problem, Reason};
use crate::handlers::operations::Operation;
use crate::handlers::redaction::Viewer;
use service::request::{Request, Response};
use service::{AccessRules, authorization};
use state::commands::Outcome;
use state::model::{AccessRow, Caller, Name, Permission, Rejection, Scope};

const RULES_RETRY_MS: u64 = 50;

impl Dispatcher {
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

    /// Like `for_client`, without a copy.
    pub fn with_credentials(mut self, credentials: impl FnOnce() -> Credentials) -> Dispatcher {
        self.credentials = self.has_access_rules().then(credentials);
        self
    }

    fn has_access_rules(&self) -> bool {
        let rules = self.backend.access_rules();
        rules.is_some_and(|rules| rules.borrow().is_some())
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
            let checked =
                checked.map_err(|denial| self.explain_denial(Rejection::NotAllowed(denial).into()));
            checked.inspect_err(|problem| self.log_denial(problem, None))?;
        }
        Ok(())
    }

    /// Returns other errors unchanged.
    pub(super) fn explain_denial(&self, problem: Problem) -> Problem {
        if problem.reason == Reason::NotAllowed
            && let (Some(credentials), Some(rules)) = (&self.credentials, self.rules())
            && let Some(hint) = credentials.denial_hint(&rules)
        {
            return problem.with_hint(&hint);
        }
        problem
    }

    pub(super) fn rules(&self) -> Option<Arc<AccessRow>> {
        self.backend.access_rules()?.borrow().clone()
    }

    /// `None` if the access rules do not apply to this call.
    pub(super) fn viewer(&self, request: &Request) -> ApiResult<Option<Box<Viewer>>> {
        if self.operator.is_some() {
            return Ok(None);
        }
        Ok(self
            .caller()?
            .map(|(rules, caller)| Box::new(Viewer::new(rules, caller, request))))
    }

    /// Returns the access rules and the authenticated caller, or `None` if authorization is disabled.
    pub(crate) fn caller(&self) -> ApiResult<Option<(Arc<AccessRow>, Caller)>> {
        let Some(row) = self.rules() else {
            return Ok(None);
        };
        let credentials = self.credentials.as_ref();
        let credentials = credentials.ok_or_else(authorization_just_enabled)?;
        let caller = self.authenticator.identify(&row, credentials)?;
        Ok(Some((row, caller)))
    }

    /// Authorizes and sends a request. A long poll that a change of the access rules has ended is sent again, so it
    /// fails only if its permission was revoked.
    pub(super) async fn dispatch_authorized(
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

/// The request arrived before authorization was enabled, so its credentials were not read.
pub(super) fn authorization_just_enabled() -> Problem {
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
