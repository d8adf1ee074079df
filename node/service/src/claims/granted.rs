//! Tasks on their way to the caller of a claim. If they cannot be delivered, they are released.
//!
//! A claim may be sent again while an earlier call with its id is still open. The calls may overtake each other, so
//! the store cannot tell which of them still has a caller, and gives all of them the same tasks. The last call to end
//! releases the tasks, unless one call has delivered them.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::proposer::Proposer;
use state::commands::{Claim, Claimed, Command, Lease, Settle, SettleAction};
use state::model::Name;

/// A namespace and the id of a claim in it.
pub type ClaimKey = (Name, String);

/// The open calls of all claims.
pub struct Calls {
    open: Mutex<HashMap<ClaimKey, Open>>,
    proposer: Proposer,
}

/// The open calls of one claim.
#[derive(Default)]
struct Open {
    calls: usize,
    answered: Answered,
    /// The tasks that a call could not deliver.
    undelivered: Vec<Claimed>,
}

/// The answer that the caller has got from one of the calls.
#[derive(Default, PartialEq)]
enum Answered {
    #[default]
    Nothing,
    NoTasks,
    Tasks,
}

/// A call with a claim id, from its arrival until its answer is taken.
pub struct Call {
    claim: ClaimKey,
    calls: Arc<Calls>,
}

/// The result of a claim.
pub struct Granted {
    tasks: Vec<Claimed>,
    /// Whether an entry was committed for the claim, which proves that this member led.
    pub committed: bool,
    call: Call,
}

impl Calls {
    pub fn new(proposer: Proposer) -> Calls {
        Calls {
            open: Mutex::default(),
            proposer,
        }
    }

    pub fn begin(self: &Arc<Self>, claim: &Claim) -> Call {
        let claim = (claim.namespace.clone(), claim.claim_id.clone());
        self.lock().entry(claim.clone()).or_default().calls += 1;
        Call {
            claim,
            calls: self.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<ClaimKey, Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Call {
    pub fn claim(&self) -> &ClaimKey {
        &self.claim
    }

    /// Returns whether no other call with the same claim id is open.
    pub fn is_only(&self) -> bool {
        let all = self.calls.lock();
        all.get(&self.claim).is_none_or(|open| open.calls == 1)
    }

    /// Returns whether another call with the same claim id has answered the caller, who then waits no longer.
    pub fn is_obsolete(&self) -> bool {
        let all = self.calls.lock();
        let open = all.get(&self.claim);
        open.is_some_and(|open| open.answered != Answered::Nothing)
    }

    fn note(&self, change: impl FnOnce(&mut Open)) {
        if let Some(open) = self.calls.lock().get_mut(&self.claim) {
            change(open);
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut all = self.calls.lock();
        let Some(open) = all.get_mut(&self.claim) else {
            return;
        };
        open.calls -= 1;
        if open.calls > 0 {
            return;
        }
        if open.answered != Answered::Tasks && !open.undelivered.is_empty() {
            // The lock is still held, so that the log has this before the same claim, if that is sent again.
            release(&self.calls.proposer, &open.undelivered);
        }
        all.remove(&self.claim);
    }
}

impl Granted {
    pub fn new(tasks: Vec<Claimed>, committed: bool, call: Call) -> Granted {
        Granted {
            tasks,
            committed,
            call,
        }
    }

    pub fn tasks(&self) -> impl ExactSizeIterator<Item = &Claimed> {
        self.tasks.iter()
    }

    /// Returns the tasks for the caller. From here on they count as delivered.
    pub fn take(mut self) -> Vec<Claimed> {
        let tasks = std::mem::take(&mut self.tasks);
        self.call.note(|open| match tasks.is_empty() {
            false => open.answered = Answered::Tasks,
            true if open.answered == Answered::Nothing => open.answered = Answered::NoTasks,
            true => {}
        });
        tasks
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }
}

impl Drop for Granted {
    fn drop(&mut self) {
        let tasks = std::mem::take(&mut self.tasks);
        if !tasks.is_empty() {
            self.call.note(|open| open.undelivered = tasks);
        }
    }
}

/// Releases tasks that could not be delivered. That counts neither as an attempt nor as an abandonment. If
/// this proposal gets lost, too, the leases expire.
fn release(proposer: &Proposer, claimed: &[Claimed]) {
    let settles = claimed
        .iter()
        .map(|claimed| Settle {
            lease: Lease {
                namespace: claimed.task.namespace.clone(),
                id: claimed.task.id.clone(),
                token: claimed.token,
            },
            action: SettleAction::Release,
        })
        .collect();
    let _ = proposer.propose(Command::Settle(settles));
}
