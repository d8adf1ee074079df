//! The read-only view of the state that a transaction's effects are planned against.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::commands::settle::{Extend, Lease};
use crate::data::{OtherEffects, State};
use crate::model::{
    DelayTime, Key, LeaseEnd, LeaseRow, LeaseTime, Name, NamespaceId, RecordRow, Rejection, TaskId,
    Token,
};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum HeldLease {
    Task { id: TaskId, token: Token },
    Record { key: Key, token: Token },
}

#[derive(Debug, PartialEq, Eq)]
pub enum EffectError {
    /// The record is leased by someone else, or an add would exceed its `max`. Waiting may help.
    Blocked(Key),
    Rejected(Rejection),
}

impl From<Rejection> for EffectError {
    fn from(rejection: Rejection) -> EffectError {
        EffectError::Rejected(rejection)
    }
}

/// The state before the transaction, and the leases named in its conditions.
pub struct WriteContext<'a> {
    pub state: &'a State,
    pub namespace: &'a Name,
    /// The id that the namespace has or will get.
    pub namespace_id: NamespaceId,
    pub held: BTreeSet<&'a Key>,
    pub other_effects: OtherEffects<'a>,
    pub creates_workflow: bool,
}

impl<'a> WriteContext<'a> {
    pub fn record(&self, key: &Key) -> Option<&'a RecordRow> {
        self.state.live_record(self.namespace_id, key)
    }

    pub fn check_held(&self, held: &HeldLease) -> Result<(), Rejection> {
        match held {
            HeldLease::Record { key, token } => self.leased(key, *token).map(|_| ()),
            HeldLease::Task { id, token } => {
                let lease = self.lease_on_task(id, *token);
                // A worker holds a lease if it may extend it.
                let extend = Extend { lease, lease_ms: 0 };
                extend.check(self.state).map(|_| ())
            }
        }
    }

    pub fn lease_on_task(&self, id: &TaskId, token: Token) -> Lease {
        Lease {
            namespace: self.namespace.clone(),
            id: id.clone(),
            token,
        }
    }

    /// Returns the record and its lease if `token` holds it.
    pub fn leased(
        &self,
        key: &Key,
        token: Token,
    ) -> Result<(&'a RecordRow, &'a LeaseRow), Rejection> {
        let lost = || Rejection::RecordLeaseLost { key: key.clone() };
        let row = self.record(key).ok_or_else(lost)?;
        let lease = row.lease(&self.state.tables.meta);
        let lease = lease.filter(|lease| lease.token == token.0);
        Ok((row, lease.ok_or_else(lost)?))
    }

    /// Returns the record, if any. A leased record is writable only by a transaction that holds its lease.
    pub fn writable(&self, key: &Key) -> Result<Option<&'a RecordRow>, EffectError> {
        let row = self.record(key);
        let is_leased = row.is_some_and(|row| row.lease(&self.state.tables.meta).is_some());
        match is_leased && !self.held.contains(key) {
            true => Err(EffectError::Blocked(key.clone())),
            false => Ok(row),
        }
    }

    /// The lease that a record keeps when it gets a value.
    pub fn lease_after_put(&self, row: &RecordRow) -> Option<Box<LeaseRow>> {
        let mut lease = row.lease(&self.state.tables.meta)?.clone();
        if lease.end == LeaseEnd::DropUnlessPut {
            lease.end = LeaseEnd::Keep;
        }
        Some(Box::new(lease))
    }

    pub fn new_row(&self, key: &Key, value: &[u8]) -> RecordRow {
        let revision = self.state.revision();
        RecordRow::new(self.namespace_id, revision, key.as_str(), value)
    }

    pub fn end_after(&self, ttl_ms: u64) -> DelayTime {
        match ttl_ms {
            0 => DelayTime::NONE,
            ttl_ms => self.state.tables.meta.delay_time_ms.after(ttl_ms),
        }
    }

    pub fn deadline_after(&self, lease_ms: u64) -> LeaseTime {
        self.state.now().lease_time_ms.after(lease_ms)
    }
}
