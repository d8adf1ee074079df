//! Decides whether this member may serve a request: gathers the facts for the `rule`, and checks namespace ownership.
//!
//! The facts are read when they are needed and never cached, because after a process pause a request may run before
//! any background job does. Apply checks the seal and the ownership again, for commands that were already in flight.

mod clearance;
mod ownership;
mod rule;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::sync::watch;

pub use self::clearance::{Clearance, Moment};
use self::ownership::OwnershipCache;
pub use self::rule::{Facts, RequestClass, ServingState};
use crate::error::unavailable;
use crate::request::{Error, Origin, Request, UnavailableCause};
use raft::transport::wire::MemberReport;
use state::commands::Command;
use state::model::{Name, Rejection, TakeoverSummary};
use storage::shared_state::SharedState;

/// How long a watch may outlast the clearance, whose expiration is not an event.
const CLEARANCE_POLL_INTERVAL: Duration = Duration::from_secs(1);

pub struct Gate {
    state: Arc<SharedState>,
    own_report: watch::Receiver<MemberReport>,
    takeover: watch::Receiver<TakeoverSummary>,
    clearance: Clearance,
    ownership: OwnershipCache,
    requires_rules: AtomicBool,
    is_fenced: AtomicBool,
    is_stopping: AtomicBool,
    is_closing: AtomicBool,
    /// Makes every long poll check whether it may continue. One channel for all causes keeps claims cheap.
    changed: watch::Sender<()>,
}

impl Gate {
    pub(crate) fn start(
        state: Arc<SharedState>,
        own_report: watch::Receiver<MemberReport>,
    ) -> Arc<Gate> {
        let gate = Arc::new(Gate {
            takeover: state.takeover_summary(),
            state,
            own_report,
            clearance: Clearance::default(),
            ownership: OwnershipCache::default(),
            requires_rules: AtomicBool::default(),
            is_fenced: AtomicBool::default(),
            is_stopping: AtomicBool::default(),
            is_closing: AtomicBool::default(),
            changed: watch::Sender::default(),
        });
        tokio::spawn(gate.relay_changes());
        gate
    }

    /// Keeps clients out whenever the store has no access rules.
    pub fn require_rules(&self) {
        self.set(&self.requires_rules, true);
    }

    pub fn set_fenced(&self, is_fenced: bool) {
        self.set(&self.is_fenced, is_fenced);
    }

    /// Begins the shutdown.
    pub fn stop(&self) {
        self.set(&self.is_stopping, true);
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Acquire)
    }

    /// Ends the shutdown delay, if there was one.
    pub fn close(&self) {
        self.stop();
        self.set(&self.is_closing, true);
    }

    fn set(&self, fact: &AtomicBool, value: bool) {
        fact.store(value, Ordering::Release);
        self.changed.send_replace(());
    }

    pub fn clearance(&self) -> &Clearance {
        &self.clearance
    }

    /// Whether this member must pass the successor check.
    pub fn awaits_check(&self) -> bool {
        let takeover = *self.takeover.borrow();
        self.lacks_clearance(takeover)
    }

    /// Unlike `awaits_check`, this stays true after a seal: a write just before a late seal never reached the successor.
    pub(crate) fn has_lost_clearance(&self) -> bool {
        self.takeover.borrow().allows_takeover() && !self.clearance.is_valid(Moment::now())
    }

    pub(crate) fn is_sealed(&self) -> bool {
        self.takeover.borrow().is_sealed()
    }

    fn lacks_clearance(&self, takeover: TakeoverSummary) -> bool {
        takeover.allows_takeover()
            && !takeover.is_sealed()
            && !self.clearance.is_valid(Moment::now())
    }

    pub fn facts(&self) -> Facts {
        self.read(|_| true).0
    }

    /// Skips the lock or the clock for a state that does not matter, and reports that it does not apply.
    #[inline]
    fn read(&self, matters: impl Fn(ServingState) -> bool) -> (Facts, TakeoverSummary) {
        // Read first: the summary is current only once the member is ready.
        let is_ready = !matters(ServingState::Starting) || self.own_report.borrow().ready;
        let takeover = *self.takeover.borrow();
        let facts = Facts {
            is_sealed: takeover.is_sealed(),
            awaits_access: takeover.awaits_access
                || (takeover.lacks_rules && self.requires_rules.load(Ordering::Acquire)),
            is_fenced: self.is_fenced.load(Ordering::Acquire),
            is_ready,
            awaits_check: matters(ServingState::AwaitsCheck) && self.lacks_clearance(takeover),
            is_stopping: self.is_stopping(),
            is_closing: self.is_closing.load(Ordering::Acquire),
        };
        (facts, takeover)
    }

    /// Applies the rule. Returns the summary that it read, which saves the ownership check a lock.
    #[inline]
    pub(crate) fn check(&self, class: RequestClass) -> Result<TakeoverSummary, Error> {
        let (facts, takeover) = self.read(|state| !state.allows(class));
        facts.check(class).map(|()| takeover)
    }

    /// Applies the rule, and fails if the store serves none of the request's namespaces.
    #[inline]
    pub(crate) fn check_request(
        &self,
        class: RequestClass,
        request: &Request,
    ) -> Result<(), Error> {
        match self.ownership.get(&self.state, self.check(class)?) {
            Some(row) => ownership::check(&row, request).map_err(ownership::moved),
            None => Ok(()),
        }
    }

    /// For a read that has waited, because its namespace may have moved meanwhile.
    pub(crate) fn check_namespace(&self, namespace: &Name) -> Result<(), Error> {
        let row = self
            .ownership
            .get(&self.state, self.check(RequestClass::Attempt)?);
        row.map_or(Ok(()), |row| row.check(namespace).map_err(ownership::moved))
    }

    /// For one item of a batch, which fails on its own.
    pub(crate) fn check_item(&self, command: &Command) -> Result<(), Rejection> {
        let takeover = *self.takeover.borrow();
        let row = self.ownership.get(&self.state, takeover);
        row.map_or(Ok(()), |row| command.check_owner(&row))
    }

    /// Returns the future that ends a long poll once the member may no longer serve it. It also ends a client's long
    /// poll when the access rules change, so that it is authorized again.
    ///
    /// Call this before the request is checked, so that no change is missed.
    pub(crate) fn end_of_long_poll<'a>(
        &'a self,
        request: &Request,
        origin: Origin,
    ) -> Result<impl Future<Output = Error> + use<'a>, Error> {
        let mut changed = self.changed.subscribe();
        let rules = (origin == Origin::Client).then(|| self.state.rules());
        let content = request.content().0;
        let class = RequestClass::of(request, origin);
        let waiting = match (origin, content) {
            // The member that the client called decides how long it waits.
            (Origin::Peer, _) => class,
            _ if self.is_stopping() => {
                self.check(RequestClass::LongPoll)?;
                RequestClass::LongPoll
            }
            (_, Request::Claim { .. }) => RequestClass::EarlyClaim,
            _ => RequestClass::LongPoll,
        };
        // A claim's tasks are released, but a transaction's writes stay.
        let may_write = matches!(content, Request::WriteRecords { .. });
        let namespace = request.namespace().cloned();
        let check = move || {
            self.check(class)?;
            let row = self.ownership.get(&self.state, self.check(waiting)?);
            if let (Some(row), Some(namespace)) = (row, &namespace) {
                row.check(namespace).map_err(ownership::moved)?;
            }
            match rules.as_ref().map(watch::Receiver::has_changed) {
                Some(Ok(true)) => Err(unavailable(
                    UnavailableCause::NotReady,
                    "the access rules have changed; retry the request",
                )),
                _ => Ok(()),
            }
        };
        Ok(async move {
            loop {
                // The wait cannot fail, because the gate owns the sender.
                let _ = changed.changed().await;
                match check() {
                    Ok(()) => {}
                    Err(error) if may_write => {
                        return Error::OutcomeUnknown {
                            reason: error.to_string(),
                        };
                    }
                    Err(error) => return error,
                }
            }
        })
    }

    /// Wakes the long polls when a fact changes that the gate does not own. Runs until the store is closed.
    fn relay_changes(self: &Arc<Gate>) -> impl Future<Output = ()> + use<> {
        let (mut own_report, mut takeover) = (self.own_report.clone(), self.takeover.clone());
        let (mut rules, gate) = (self.state.rules(), Arc::downgrade(self));
        async move {
            loop {
                let needs_clearance = takeover.borrow().allows_takeover();
                let has_changed = tokio::select! {
                    changed = takeover.changed() => changed.is_ok(),
                    Ok(()) = own_report.changed() => true,
                    Ok(()) = rules.changed() => true,
                    () = tokio::time::sleep(CLEARANCE_POLL_INTERVAL), if needs_clearance => false,
                };
                let Some(gate) = gate.upgrade() else { return };
                if has_changed || gate.awaits_check() {
                    gate.changed.send_replace(());
                }
            }
        }
    }
}
