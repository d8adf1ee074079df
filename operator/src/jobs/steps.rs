//! The steps of each job. Status stores those of all jobs as one `Step`, which only this file knows: a job reads and
//! records its own steps, and only in an operation of its own.

use crds::status::{Operation, OperationKind, Step};

/// The steps of one job.
pub trait Steps: Copy + PartialEq {
    /// The kinds of operation that take these steps.
    const KINDS: &[OperationKind];

    /// Returns the step of an operation. None if the operation or its step is of another job.
    fn of(operation: &Operation) -> Option<Self>;

    fn stored(self) -> Step;
}

macro_rules! steps {
    ($($job:ident in $($kind:ident)|+: $($step:ident),+;)+) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $job {
            $($step,)+
        }

        impl Steps for $job {
            const KINDS: &[OperationKind] = &[$(OperationKind::$kind),+];

            fn of(operation: &Operation) -> Option<Self> {
                let step = [$(Self::$step),+].into_iter().find(|step| step.stored() == operation.step);
                step.filter(|_| Self::KINDS.contains(&operation.kind))
            }

            fn stored(self) -> Step {
                match self {
                    $(Self::$step => Step::$step,)+
                }
            }
        }
    )+};
}

steps! {
    BootstrapStep in Bootstrap: Format, Initialize;
    AdoptStep in Adopt: Inspect, Start;
    ChangeStep in ScaleOut | ScaleIn | Replace:
        Reserve, CreateMembers, AddLearners, CatchUp, CloseBudget, HandOver, Promote, Remove, Retire;
    RolloutStep in Rollout: CloseBudget, HandOver, Restart, Rejoin;
    RecoverStep in Recover | RecoverClaims: StopMembers, Rewrite, Start;
    RestoreStep in Restore: Fill, Start;
    InPlaceStep in RestoreInPlace: Fill, StopMembers, Retire, Start;
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures::cluster;
    use crate::jobs::draft::Draft;
    use crate::world::Observed;

    #[test]
    fn a_job_neither_reads_nor_changes_the_step_of_another() {
        let (cluster, observed) = (cluster(json!({})), Observed::default());
        let mut draft = Draft::new(&cluster, &observed, jiff::Timestamp::UNIX_EPOCH);
        draft.begin(OperationKind::Restore, RestoreStep::Fill, Vec::new());
        assert!(!draft.is_step(InPlaceStep::Fill));
        draft.step(InPlaceStep::Start);
        assert!(draft.is_step(RestoreStep::Fill));
    }
}
