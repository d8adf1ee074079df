//! A workflow step, and the one function that decides its state until a worker claims it. From feature level 11 on.
//!
//! A workflow is a tree whose root, the last step, runs last. Each other step is a child of one *join*. The steps that
//! wait for a join are its *readers*: the one that the children name as their parent, which owns it, and those that
//! wait with that one. A step is created before its children, so ascending `seq` is the reverse of the running order.
//!
//! No step ends before its children. So a step needs to look only at those, and a workflow is at rest as soon as its
//! last step has ended. Actions only change flags here, and `turn` does the rest.

use std::mem::discriminant;

use serde::{Deserialize, Serialize};

use crate::model::{CancelCause, Now, Phase, RunningLease, Seq, TaskRow};

/// Persisted as postcard, like the types below.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    /// The last step.
    pub workflow: Seq,
    /// The owner of the join that this step is a child of.
    pub parent: Option<Seq>,
    /// The owner of the join that this step reads, unless that is the step itself.
    pub waits_with: Option<Seq>,
    pub when: When,
    /// It expires when its delay ends, unless a retry releases it first.
    pub is_held: bool,
    /// If a reader has this, so has every step before it that a cancel can take.
    pub cancel: Cancel,
    /// For a cleanup step that has been claimed, the step before it that has failed.
    pub passes_on: Option<Seq>,
    pub stage: Stage,
}

/// When a step runs, once its children have ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum When {
    #[default]
    Success,
    /// Either way, even if cancelled. It passes a failure on.
    Cleanup,
    /// Either way. It handles a failure.
    Always,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Cancel {
    No,
    Requested,
    /// No retry undoes this.
    Replaced,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    Open,
    /// It has failed, and a later step has been claimed. A step that has succeeded needs no mark.
    Final,
    /// A last step that has completed. Its workflow closes as soon as an entry has time for that.
    Closing,
    Closed(Ending),
}

/// The status of a workflow that cannot go on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ending {
    Completed,
    Cancelled,
    Failed,
}

/// How a step, or all children of a join together, count for the steps after them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Unended,
    Succeeded,
    /// With the step that failed first.
    Failed(Seq),
}

impl Step {
    pub(crate) fn last(workflow: Seq) -> Step {
        Step {
            workflow,
            parent: None,
            waits_with: None,
            when: When::Success,
            is_held: false,
            cancel: Cancel::No,
            passes_on: None,
            stage: Stage::Open,
        }
    }

    /// Why the step must not run, if a cancel has taken it and does not spare it.
    pub(crate) fn cancel_cause(&self) -> Option<CancelCause> {
        match (self.cancel, self.when) {
            (Cancel::No, _) | (_, When::Cleanup) => None,
            (Cancel::Requested, _) => Some(CancelCause::User),
            (Cancel::Replaced, _) => Some(CancelCause::Replaced),
        }
    }

    /// Whether the step is exempt from retention and eviction.
    pub(crate) fn is_kept(&self) -> bool {
        !matches!(self.stage, Stage::Closed(_))
    }
}

impl TaskRow {
    /// The owner of the join that the task reads.
    pub(crate) fn join(&self) -> Seq {
        self.step()
            .and_then(|step| step.waits_with)
            .unwrap_or(self.seq)
    }

    pub(crate) fn progress(&self) -> Progress {
        match self.history().phase {
            Phase::Completed(_) => {
                let failed = self.step().and_then(|step| step.passes_on);
                failed.map_or(Progress::Succeeded, Progress::Failed)
            }
            Phase::Cancelled {
                cause: CancelCause::FailedStep(seq),
                ..
            } => Progress::Failed(seq),
            Phase::Cancelled { .. } | Phase::Discarded { .. } => Progress::Failed(self.seq),
            _ => Progress::Unended,
        }
    }

    /// Whether the task is a cleanup step that has been claimed. No cancel concerns it any more.
    pub(crate) fn is_started_cleanup(&self) -> bool {
        self.history().token != 0 && self.step().is_some_and(|step| step.when == When::Cleanup)
    }
}

/// Returns the phase that a step must enter, or `None` if it stays as it is.
pub(crate) fn turn(row: &TaskRow, children: Progress, now: Now) -> Option<Phase> {
    let step = row.step().filter(|step| step.stage == Stage::Open)?;
    let phase = &row.history().phase;
    let next = match (phase, children, step.cancel_cause()) {
        (Phase::Completed(_), ..) | (Phase::Running(_), _, None) => return None,
        (Phase::Running(lease), ..) => Phase::Running(RunningLease {
            is_stopping: true,
            ..lease.clone()
        }),
        (_, Progress::Unended, _) => Phase::Pending,
        (_, _, Some(cause)) => now.cancelled(cause),
        (_, Progress::Failed(seq), _) if step.when == When::Success => {
            now.cancelled(CancelCause::FailedStep(seq))
        }
        (Phase::Pending | Phase::Cancelled { .. }, ..) => now.scheduled(row.not_before_ms),
        _ => return None,
    };
    // Another failed step must not move a long chain of stopped steps.
    let is_same = match (row.cancel_cause(), &next) {
        (Some(before), Phase::Cancelled { cause, .. }) => {
            discriminant(&before) == discriminant(cause)
        }
        _ => next == *phase,
    };
    (!is_same).then_some(next)
}
