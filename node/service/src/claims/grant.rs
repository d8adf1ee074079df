//! Hands claimed tasks to the caller, and releases them if they cannot be delivered.
//!
//! A claim may be retried while an earlier call with the same id is still open. Calls can be reordered, so the store
//! cannot know which one still has a caller, and gives all of them the same tasks. The last call to end releases the
//! tasks, unless one of the calls delivered them. A call that finds its tasks already leased never releases them,
//! because a call that has ended may have delivered them.

use std::hash::{BuildHasher, Hash, Hasher};
use std::sync::{Arc, Mutex};

use crate::fast_map::FastMap;
use crate::lock::lock;
use crate::pool::Permit;
use crate::proposer::Proposer;
use state::commands::{Claim, Claimed, Command, Lease, Settle, SettleAction};
use state::model::{Name, TaskId, TaskView};

/// A namespace and a claim id. A claim looks up its key about ten times, so the key is hashed only once.
#[derive(Clone, PartialEq, Eq)]
pub struct ClaimKey {
    hash: u64,
    claim: Arc<(Name, String)>,
}

impl Hash for ClaimKey {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.hash);
    }
}

pub struct Calls {
    open: Mutex<FastMap<ClaimKey, Open>>,
    proposer: Proposer,
}

#[derive(Default)]
struct Open {
    calls: usize,
    delivered: Delivered,
    /// Tasks that a call failed to deliver.
    undelivered: Vec<Claimed>,
}

/// What the caller has received from any of the calls.
#[derive(Default, PartialEq)]
enum Delivered {
    #[default]
    Nothing,
    NoTasks,
    Tasks,
}

/// One call of a claim, from its arrival until its grant is taken or dropped.
pub struct Call {
    claim: ClaimKey,
    calls: Arc<Calls>,
    /// The claim held tasks before this call arrived.
    pub is_repeat: bool,
}

/// The result of a claim. Dropping it without calling `take` releases the tasks.
pub struct Grant {
    tasks: Vec<Claimed>,
    /// Whether the claim was committed, which proves that this member was the leader.
    pub committed: bool,
    /// What was reserved for the response.
    pub memory: Option<Permit>,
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
        let claim = Arc::new((claim.namespace.clone(), claim.claim_id.clone()));
        let mut open = lock(&self.open);
        let hash = open.hasher().hash_one(&claim);
        let claim = ClaimKey { hash, claim };
        open.entry(claim.clone()).or_default().calls += 1;
        Call {
            claim,
            calls: self.clone(),
            is_repeat: false,
        }
    }
}

impl Call {
    pub fn claim(&self) -> &ClaimKey {
        &self.claim
    }

    /// Returns whether no other call with the same claim id is open.
    pub fn is_only(&self) -> bool {
        let all = lock(&self.calls.open);
        all.get(&self.claim).is_none_or(|open| open.calls == 1)
    }

    /// Whether another call with the same claim id has responded, so that the caller is no longer waiting.
    pub fn is_obsolete(&self) -> bool {
        let all = lock(&self.calls.open);
        let open = all.get(&self.claim);
        open.is_some_and(|open| open.delivered != Delivered::Nothing)
    }

    fn update(&self, change: impl FnOnce(&mut Open)) {
        if let Some(open) = lock(&self.calls.open).get_mut(&self.claim) {
            change(open);
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        let mut all = lock(&self.calls.open);
        let Some(open) = all.get_mut(&self.claim) else {
            return;
        };
        open.calls -= 1;
        if open.calls > 0 {
            return;
        }
        if open.delivered != Delivered::Tasks && !open.undelivered.is_empty() {
            // The lock is still held, so the release reaches the log before any retry of the claim.
            release(&self.calls.proposer, &open.undelivered);
        }
        all.remove(&self.claim);
    }
}

impl Grant {
    pub fn new(tasks: Vec<Claimed>, memory: Option<Permit>, call: Call) -> Grant {
        Grant {
            tasks,
            committed: true,
            memory,
            call,
        }
    }

    pub fn uncommitted(call: Call) -> Grant {
        Grant {
            tasks: Vec::new(),
            committed: false,
            memory: None,
            call,
        }
    }

    pub fn tasks(&self) -> impl ExactSizeIterator<Item = &Claimed> {
        self.tasks.iter()
    }

    /// Takes the tasks and marks them as delivered.
    pub fn take(mut self) -> Vec<Claimed> {
        let tasks = std::mem::take(&mut self.tasks);
        self.call.update(|open| match tasks.is_empty() {
            false => open.delivered = Delivered::Tasks,
            true if open.delivered == Delivered::Nothing => open.delivered = Delivered::NoTasks,
            true => {}
        });
        tasks
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty()
    }
}

impl Drop for Grant {
    fn drop(&mut self) {
        let tasks = std::mem::take(&mut self.tasks);
        if !tasks.is_empty() && !self.call.is_repeat {
            self.call.update(|open| open.undelivered = tasks);
        }
    }
}

/// Releases undelivered tasks, which counts as neither an attempt nor a lease expiration. If this proposal is lost too,
/// the leases expire.
fn release(proposer: &Proposer, claimed: &[Claimed]) {
    let leases = claimed.iter().map(|claimed| Lease {
        namespace: claimed.task.namespace.clone(),
        id: claimed.task.id.clone(),
        token: claimed.token,
    });
    let _ = proposer.propose(settle_all(leases, SettleAction::Release));
}

pub fn lease_of(namespace: &Name, claimed: &Claimed<TaskView>) -> Option<Lease> {
    Some(Lease {
        namespace: namespace.clone(),
        id: TaskId::parse(&claimed.task.task.id).ok()?,
        token: claimed.token,
    })
}

pub fn settle_all(leases: impl IntoIterator<Item = Lease>, action: SettleAction) -> Command {
    let settle = |lease| Settle {
        lease,
        action: action.clone(),
    };
    Command::Settle(leases.into_iter().map(settle).collect())
}
