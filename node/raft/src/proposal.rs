//! Delivers the result of a proposed entry, without a task per entry.

use std::sync::{Arc, Mutex, PoisonError};

use openraft::errors::ClientWriteError;
use openraft::raft::ClientWriteResult;
use storage::types::{Callback, Outcomes, TypeConfig};

/// Why a proposal has no outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProposeError {
    /// Nothing was appended, so the command can safely be sent to another member.
    NotLeader,
    /// The entry was appended and may or may not be committed.
    Unknown(String),
}

pub trait Done: FnOnce(Result<Outcomes, ProposeError>) + Send + 'static {}

impl<F: FnOnce(Result<Outcomes, ProposeError>) + Send + 'static> Done for F {}

/// The proposer and the engine share it, because only the proposer knows whether the engine ever got the entry. If
/// neither has a result, the outcome is unknown.
pub(crate) struct Proposal<F: Done>(Mutex<Option<F>>);

impl<F: Done> Proposal<F> {
    pub fn new(done: F) -> Arc<Proposal<F>> {
        Arc::new(Proposal(Mutex::new(Some(done))))
    }

    pub fn responder(self: &Arc<Self>) -> Callback<ClientWriteResult<TypeConfig>> {
        let proposal = self.clone();
        Callback(Box::new(move |result| {
            proposal.finish(match result {
                Ok(response) => Ok(response.data),
                Err(ClientWriteError::ForwardToLeader(_)) => Err(ProposeError::NotLeader),
                Err(error) => Err(ProposeError::Unknown(error.to_string())),
            });
        }))
    }

    pub fn finish(&self, result: Result<Outcomes, ProposeError>) {
        let done = self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        if let Some(done) = done {
            done(result);
        }
    }
}

impl<F: Done> Drop for Proposal<F> {
    fn drop(&mut self) {
        let done = self.0.get_mut().unwrap_or_else(PoisonError::into_inner);
        if let Some(done) = done.take() {
            done(Err(ProposeError::Unknown("the member stopped".into())));
        }
    }
}
