//! A member as its clients and the readiness probe see it. The ports open long before the service exists.

use std::future::ready;

use futures::future::BoxFuture;
use tokio::time::Instant;

use super::running::Running;
use super::{Member, Phase, Readiness};
use service::gate::{Facts, RequestClass, ServingState};
use service::request::{Error, Request, Response, UnavailableCause};
use service::{AccessRules, Backend, Service};
use state::model::Level;

const STARTING_RETRY_MS: u64 = 500;

impl Member {
    /// Passes client requests to the service from now on.
    pub fn open(&self, running: &Running) {
        let _ = self.open.set(running.service.clone());
    }

    pub fn readiness(&self) -> Readiness {
        let state = match self.facts().state_for(RequestClass::Probe) {
            ServingState::Serving => return Readiness::Ready,
            ServingState::Sealed => "sealed".into(),
            ServingState::Fenced => "fenced".into(),
            ServingState::AwaitsCheck => "awaiting the successor check".into(),
            _ if let Some(reason) = self.health.level_too_low() => {
                return Readiness::NotReady(format!("the store's {reason}"));
            }
            _ => self.health.phase().name(),
        };
        Readiness::NotReady(format!("the member is {state}"))
    }

    /// If the disk is rejected, the service never opens.
    fn service(&self) -> Result<&Service, Error> {
        let not_open = || not_ready(format!("the member is {}", self.health.phase().name()));
        self.open.get().map(AsRef::as_ref).ok_or_else(not_open)
    }
}

fn not_ready(reason: String) -> Error {
    Error::Unavailable {
        cause: UnavailableCause::NotReady,
        reason,
        retry_after_ms: STARTING_RETRY_MS,
    }
}

impl Backend for Member {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        match self.service() {
            Ok(service) => service.call(request, deadline),
            Err(error) => Box::pin(ready(Err(error))),
        }
    }

    fn check_ready(&self) -> Result<(), Error> {
        let checked = self.service().and_then(Service::check_ready);
        checked.map_err(|error| match self.health.level_too_low() {
            Some(reason) => not_ready(format!("the store's {reason}")),
            None => error,
        })
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        self.open.get()?.access_rules()
    }

    fn store_id(&self) -> &str {
        &self.config.member.cluster_id
    }

    fn leader(&self) -> Option<String> {
        self.open.get()?.leader()
    }

    fn check_leader(&self, request: &Request) -> Result<(), Error> {
        self.open
            .get()
            .map_or(Ok(()), |it| it.check_leader(request))
    }

    fn feature_level(&self) -> Level {
        let running = self.running.get();
        running.map_or(Level::UNKNOWN, |running| running.service.feature_level())
    }

    fn facts(&self) -> Facts {
        match self.running.get() {
            Some(running) => running.service.facts(),
            None => Facts {
                is_fenced: self.health.is_fenced(),
                is_ready: self.health.watch_own().borrow().ready,
                is_stopping: self.health.phase() == Phase::Stopping,
                ..Facts::default()
            },
        }
    }
}
