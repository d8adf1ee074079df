//! A backend for tests of the servers.

use futures::future::BoxFuture;
use tokio::time::Instant;

use crate::backend::{AccessRules, Backend};
use crate::gate::Facts;
use crate::request::{Error, Request, Response};
use state::model::Level;

/// A member that always serves. By default, its store has no access rules.
pub trait FakeBackend: Send + Sync + 'static {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>>;

    fn access_rules(&self) -> Option<&AccessRules> {
        None
    }
}

impl<T: FakeBackend> Backend for T {
    fn call(&self, request: Request, deadline: Instant) -> BoxFuture<'_, Result<Response, Error>> {
        FakeBackend::call(self, request, deadline)
    }

    fn check_ready(&self) -> Result<(), Error> {
        Ok(())
    }

    fn access_rules(&self) -> Option<&AccessRules> {
        FakeBackend::access_rules(self)
    }

    fn store_id(&self) -> &str {
        ""
    }

    fn leader(&self) -> Option<String> {
        None
    }

    fn check_leader(&self, _: &Request) -> Result<(), Error> {
        Ok(())
    }

    fn feature_level(&self) -> Level {
        Level::LATEST
    }

    fn facts(&self) -> Facts {
        Facts::SERVING
    }
}
