//! The parts of an outcome that the model predicts.

use super::claim::Leased;
use crate::commands::Outcome;
use crate::model::{QueueLimit, Rejection, TaskState};

#[derive(Debug, PartialEq, Eq)]
pub enum Expected {
    Created(Vec<Result<Creation, Reason>>),
    Claimed(Vec<Leased>),
    States(Vec<Result<TaskState, Reason>>),
    Extended(Result<u64, Reason>),
    Done(Result<(), Reason>),
    Sealed,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Creation {
    New,
    Existed,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Reason {
    NotFound,
    LeaseLost,
    Duplicate,
    StoreFull,
    QueueFull(QueueLimit),
    TooLarge,
    QueueInUse,
    ParentStarted,
    Dead,
    WrongState,
    PayloadGone,
}

fn reason(rejection: Rejection) -> Reason {
    match rejection {
        Rejection::TaskNotFound { .. } => Reason::NotFound,
        Rejection::LeaseLost { .. } => Reason::LeaseLost,
        Rejection::Duplicate { .. } => Reason::Duplicate,
        Rejection::Full { .. } | Rejection::AtLimit { .. } => Reason::StoreFull,
        Rejection::QueueFull { setting, .. } => Reason::QueueFull(setting),
        Rejection::PayloadOverQueueLimit { .. } => Reason::TooLarge,
        Rejection::QueueInUse { .. } => Reason::QueueInUse,
        Rejection::ParentStarted { .. } => Reason::ParentStarted,
        Rejection::AlreadyEnded { .. } => Reason::Dead,
        Rejection::WrongState { .. } | Rejection::NeedsSuccess { .. } => Reason::WrongState,
        Rejection::PayloadGone { .. } => Reason::PayloadGone,
        other => panic!("no history is rejected with {other:?}"),
    }
}

impl From<Outcome> for Expected {
    fn from(outcome: Outcome) -> Expected {
        match outcome {
            Outcome::Created(results) => {
                let results =
                    results
                        .into_iter()
                        .map(|result| match result.map_err(reason)?.existed {
                            true => Ok(Creation::Existed),
                            false => Ok(Creation::New),
                        });
                Expected::Created(results.collect())
            }
            Outcome::Claimed(claimed) => {
                let leased = claimed
                    .iter()
                    .map(|one| (one.task.id.to_string(), one.token.0, one.lease_ms));
                Expected::Claimed(leased.collect())
            }
            Outcome::Settled(results)
            | Outcome::Acted(results)
            | Outcome::Continuing { results, .. } => {
                let states = results
                    .into_iter()
                    .map(|result| Ok(result.map_err(reason)?.state));
                Expected::States(states.collect())
            }
            Outcome::ActedOnAll { .. }
            | Outcome::Pruned(_)
            | Outcome::Erased { .. }
            | Outcome::Group(Ok(_)) => Expected::Done(Ok(())),
            Outcome::ActRejected(rejection) => Expected::Done(Err(reason(rejection))),
            Outcome::Extended(result) => Expected::Extended(result.map_err(reason)),
            Outcome::Written(result) => Expected::Done(
                result
                    .map(drop)
                    .map_err(|rejected| reason(rejected.rejection)),
            ),
            Outcome::Queue(result) => Expected::Done(result.map(drop).map_err(reason)),
            Outcome::Done => Expected::Done(Ok(())),
            Outcome::Sealed => Expected::Sealed,
            other => panic!("no history returns {other:?}"),
        }
    }
}
