//! An order as its owner knows it, and what must never happen to it.

use std::collections::BTreeSet;

use taskstore_proto::v1::WorkflowStatus;

use self::Role::*;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    /// No order is both shipped and refunded, and no lock is released while it is in use.
    NoConflict,
    /// A charge ends in a shipment or a refund, and a lock is released, unless the status says otherwise.
    Cleanup,
    /// Nothing starts before the work that it follows is over, or before its time.
    Order,
    /// What was cancelled neither starts nor counts as done, until it is retried.
    Cancel,
    /// A step finds the results that it reads, and can add its parts.
    Results,
    /// A retry gets an order out of `STUCK`, and `COMPLETED` means what it says.
    Status,
}

impl Promise {
    pub const ALL: [Promise; 6] = [
        Promise::NoConflict,
        Promise::Cleanup,
        Promise::Order,
        Promise::Cancel,
        Promise::Results,
        Promise::Status,
    ];
}

#[derive(Debug)]
pub struct Broken {
    pub promise: Promise,
    #[expect(dead_code, reason = "it is only printed")]
    what: String,
}

pub fn require(holds: bool, promise: Promise, who: &str, what: &str) -> Result<(), Broken> {
    let what = || format!("{who} {what}");
    holds.then_some(()).ok_or_else(|| Broken {
        promise,
        what: what(),
    })
}

/// Each has its own queue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Charge,
    Ship,
    /// A cleanup step, like `Unlock`.
    Refund,
    Lock,
    /// Uses the lock.
    Copy,
    /// Adds `Copy` steps beside itself.
    Split,
    Unlock,
    /// An `always` step.
    Report,
    Notify,
}

pub const ROLES: [Role; 9] = [
    Charge, Ship, Refund, Lock, Copy, Split, Unlock, Report, Notify,
];

/// The steps of a workflow from the last to the first, each with the positions of its parent and of the step that it
/// waits with.
pub type Shape = &'static [(Role, Option<usize>, Option<usize>)];

#[rustfmt::skip]
pub const SHAPES: [Shape; 10] = [
    &[(Ship, None, None), (Charge, Some(0), None)],
    &[(Refund, None, None), (Ship, Some(0), None), (Charge, Some(1), None)],
    &[(Refund, None, None), (Ship, Some(0), None), (Notify, Some(0), Some(1)), (Charge, Some(1), None)],
    &[(Notify, None, None), (Report, Some(0), None), (Refund, Some(1), None), (Ship, Some(2), None), (Charge, Some(3), None)],
    &[(Notify, None, None), (Unlock, Some(0), None), (Copy, Some(1), None), (Lock, Some(2), None)],
    &[(Unlock, None, None), (Copy, Some(0), None), (Copy, Some(0), Some(1)), (Lock, Some(1), None)],
    &[(Notify, None, None), (Unlock, Some(0), None), (Split, Some(1), None), (Lock, Some(2), None)],
    &[(Notify, None, None), (Report, Some(0), None), (Charge, Some(1), None), (Notify, Some(1), None)],
    &[(Notify, None, None), (Notify, Some(0), None), (Ship, Some(1), None), (Unlock, Some(0), Some(2)), (Charge, Some(2), None), (Lock, Some(2), None)],
    &[(Notify, None, None), (Refund, Some(0), None), (Unlock, Some(0), None), (Ship, Some(1), None), (Copy, Some(2), None),
      (Charge, Some(3), None), (Lock, Some(4), None)],
];

pub struct Step {
    pub id: String,
    pub role: Role,
    pub parent: Option<usize>,
    pub waits_with: Option<usize>,
    /// Unless somebody runs it early.
    pub not_before_ms: u64,
    pub has_started: bool,
    /// Its call has reached the outside system.
    pub has_had_effect: bool,
    /// The store has accepted its result.
    pub has_completed: bool,
    /// An attempt has failed or crashed.
    pub has_failed: bool,
}

impl Step {
    pub fn new(
        id: String,
        (role, parent, waits_with): (Role, Option<usize>, Option<usize>),
    ) -> Step {
        Step {
            id,
            role,
            parent,
            waits_with,
            not_before_ms: 0,
            has_started: false,
            has_had_effect: false,
            has_completed: false,
            has_failed: false,
        }
    }

    pub fn is_cleanup(&self) -> bool {
        matches!(self.role, Refund | Unlock)
    }

    fn needs_success(&self) -> bool {
        !self.is_cleanup() && self.role != Report
    }
}

#[derive(Default)]
pub struct Order {
    pub steps: Vec<Step>,
    /// The steps that a cancel has named, and no retry since.
    pub cancelled: BTreeSet<usize>,
    pub is_refunded: bool,
    pub is_locked: bool,
    /// As last read.
    pub status: WorkflowStatus,
    /// Its owner has forced a delete, and expects nothing more.
    pub is_erased: bool,
}

impl Order {
    pub fn children(&self, at: usize) -> impl Iterator<Item = usize> {
        let owner = self.steps[at].waits_with.unwrap_or(at);
        (0..self.steps.len()).filter(move |it| self.steps[*it].parent == Some(owner))
    }

    fn is_before(&self, earlier: usize, later: usize) -> bool {
        self.children(later)
            .any(|it| it == earlier || self.is_before(earlier, it))
    }

    fn has_happened(&self, role: Role) -> bool {
        self.steps
            .iter()
            .any(|it| it.role == role && it.has_had_effect)
    }

    pub fn cancel(&mut self, at: usize) {
        self.cancelled.insert(at);
    }

    pub fn retry(&mut self, at: usize) {
        let cancelled = self.cancelled.iter().copied();
        self.cancelled = cancelled
            .filter(|it| *it != at && !self.is_before(*it, at))
            .collect();
    }

    pub fn check_not_cancelled(&self, at: usize, what: &str) -> Result<(), Broken> {
        let (step, mut named) = (&self.steps[at], self.cancelled.iter());
        let is_cancelled = named.any(|it| *it == at || self.is_before(at, *it));
        require(
            !is_cancelled || step.is_cleanup(),
            Promise::Cancel,
            &step.id,
            what,
        )
    }

    /// Whether the step has done its work, and so have the steps whose failure it would pass on.
    fn has_succeeded(&self, at: usize) -> bool {
        let step = &self.steps[at];
        step.has_completed
            && (!step.is_cleanup() || self.children(at).all(|it| self.has_succeeded(it)))
    }

    pub fn start(&mut self, at: usize, now_ms: u64) -> Result<(), Broken> {
        let step = &self.steps[at];
        let in_order = |holds, what| require(holds, Promise::Order, &step.id, what);
        self.check_not_cancelled(at, "starts after a cancel")?;
        in_order(now_ms >= step.not_before_ms, "starts before its time")?;
        let is_ready = !step.needs_success() || self.children(at).all(|it| self.has_succeeded(it));
        in_order(
            is_ready,
            "starts although a step before it has not succeeded",
        )?;
        self.steps[at].has_started = true;
        Ok(())
    }

    /// A call of the step reaches the outside system.
    pub fn land(&mut self, at: usize) -> Result<(), Broken> {
        self.steps[at].has_had_effect = true;
        let step = &self.steps[at];
        let no_conflict = |holds, what| require(holds, Promise::NoConflict, &step.id, what);
        match step.role {
            Refund => self.is_refunded |= self.has_happened(Charge) && !self.has_happened(Ship),
            Lock => self.is_locked = true,
            Unlock => self.is_locked = false,
            Copy => no_conflict(self.is_locked, "works without the lock")?,
            Charge | Ship | Split | Report | Notify => {}
        }
        no_conflict(
            !(self.is_refunded && self.has_happened(Ship)),
            "is shipped and refunded",
        )?;
        let overtaken = |(later, it): (usize, &Step)| it.has_started && self.is_before(at, later);
        let is_overtaken = self.steps.iter().enumerate().any(overtaken);
        // A late charge or lock shows in the end, as one that nothing has undone.
        require(
            !is_overtaken || matches!(step.role, Charge | Lock),
            Promise::Order,
            &step.id,
            "works after a later step has started",
        )
    }

    /// The order must be at rest.
    pub fn check_end(&self) -> Result<(), Broken> {
        let id = &self.steps[0].id;
        let is_owed = self.has_happened(Charge) && !self.has_happened(Ship) && !self.is_refunded;
        let needs_attention = matches!(self.status, WorkflowStatus::Stuck | WorkflowStatus::Failed);
        for step in &self.steps {
            if step.role == Refund && is_owed || step.role == Unlock && self.is_locked {
                require(
                    step.has_failed && needs_attention,
                    Promise::Cleanup,
                    &step.id,
                    "has not cleaned up",
                )?;
            }
        }
        let has_completed = self.has_succeeded(0)
            && self
                .steps
                .iter()
                .all(|it| !it.is_cleanup() || it.has_completed);
        let what = format!("is {:?}", self.status);
        require(
            self.status != WorkflowStatus::Completed || has_completed,
            Promise::Status,
            id,
            &what,
        )?;
        let is_running = matches!(
            self.status,
            WorkflowStatus::Running | WorkflowStatus::Failing
        );
        require(!is_running, Promise::Status, id, &what)
    }
}
