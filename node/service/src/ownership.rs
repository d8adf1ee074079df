//! Rejects requests for namespaces that belong to another store since a split.
//!
//! The state rejects their commands too. This covers reads and long polls, and keeps hopeless commands out of the log.

use std::sync::{Arc, Mutex};

use crate::request::{Error, LocalRequest, Request, UnavailableCause};
use crate::{Service, lock};
use state::commands::{Command, any_owned};
use state::model::{Name, Ownership, Rejection, TakeoverSummary};

/// The ownership row, so that requests need not wait for apply to read it.
#[derive(Debug, Default)]
pub struct OwnershipCache(Mutex<Option<Arc<Ownership>>>);

impl Service {
    /// Fails if the store is sealed, or serves none of the request's namespaces.
    pub(crate) fn check_serves(&self, request: &Request) -> Result<(), Error> {
        self.check_takeover(self.takeover_summary(), |row| request.check_owner(row))
    }

    pub(crate) fn check_serves_namespace(&self, namespace: &Name) -> Result<(), Error> {
        self.check_takeover(self.takeover_summary(), |row| row.check(namespace))
    }

    /// For one item of a batch, which fails on its own.
    pub(crate) fn check_item(&self, command: &Command) -> Result<(), Rejection> {
        self.check_ownership(self.takeover_summary(), |row| command.check_owner(row))
    }

    pub(crate) fn check_takeover(
        &self,
        takeover: TakeoverSummary,
        check: impl FnOnce(&Ownership) -> Result<(), Rejection>,
    ) -> Result<(), Error> {
        if takeover.is_sealed() {
            return Err(Error::sealed());
        }
        // Unlike a rejection, this error leaves the outcome of an earlier attempt unknown.
        let checked = self.check_ownership(takeover, check);
        checked.map_err(|rejection| Error::Unavailable {
            cause: UnavailableCause::Sealed,
            reason: rejection.to_string(),
            retry_after_ms: 0,
        })
    }

    fn check_ownership(
        &self,
        takeover: TakeoverSummary,
        check: impl FnOnce(&Ownership) -> Result<(), Rejection>,
    ) -> Result<(), Rejection> {
        let Some(version) = takeover.ownership_version else {
            return Ok(());
        };
        let cached = lock(&self.ownership.0).clone();
        let row = cached.filter(|row| row.last_record >= version).or_else(|| {
            let row = self.state.read(|state| state.ownership().cloned());
            lock(&self.ownership.0).clone_from(&row);
            row
        });
        row.map_or(Ok(()), |row| check(&row))
    }
}

impl Request {
    fn check_owner(&self, row: &Ownership) -> Result<(), Rejection> {
        match self.content().0 {
            Request::Write(command) => command.check_owner(row),
            Request::WriteEach(commands) => {
                any_owned(commands.iter().map(|command| command.check_owner(row)))
            }
            request => request.namespace().map_or(Ok(()), |name| row.check(name)),
        }
    }

    /// The namespace that the request is confined to. Writes are left to their commands.
    pub(crate) fn namespace(&self) -> Option<&Name> {
        match self {
            Request::Get { namespace, .. }
            | Request::QueueStats { namespace, .. }
            | Request::GetRecords { namespace, .. }
            | Request::GetQueue { namespace, .. }
            | Request::DeleteQueue { namespace, .. }
            | Request::RunSchedule { namespace, .. } => Some(namespace),
            Request::Claim { claim, .. } => Some(&claim.namespace),
            // A list after the last possible task reads only the store's revision, as `leader_revision` does.
            Request::List(list) => (list.after_seq < u64::MAX).then_some(&list.namespace),
            Request::ListRecords(list) => Some(&list.namespace),
            Request::ListSchedules(list) => Some(&list.namespace),
            Request::ListQueues(list) => list.filter.namespace.as_ref(),
            Request::WriteRecords { write, .. } => Some(&write.namespace),
            Request::Local(LocalRequest::Changes { query, .. }) => Some(&query.namespace),
            Request::Local(LocalRequest::Read { read: request, .. })
            | Request::WithCaller { request, .. } => request.namespace(),
            Request::Write(_) | Request::WriteEach(_) | Request::ListMembers | Request::GetTime => {
                None
            }
        }
    }
}
