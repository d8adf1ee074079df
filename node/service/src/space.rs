//! Finds rejections for lack of space. They say nothing about an earlier attempt in doubt, which can still arrive once
//! there is room.

use crate::request::Response;
use state::commands::Outcome;
use state::model::Rejection;

pub fn is_for_space(rejection: &Rejection) -> bool {
    use Rejection::*;
    matches!(
        rejection,
        Full { .. } | Quota { .. } | AtLimit { .. } | QueueFull { .. } | NoSpace(_)
    )
}

impl Response {
    /// Whether the request, or any item of it, was rejected for lack of space.
    pub(crate) fn lacks_space(&self) -> bool {
        match self {
            Response::Outcome(outcome) => lacks_space(outcome),
            Response::Outcomes(outcomes) => outcomes.iter().any(lacks_space),
            _ => false,
        }
    }
}

fn lacks_space(outcome: &Outcome) -> bool {
    fn rejects<T>(result: &Result<T, Rejection>) -> bool {
        result.as_ref().is_err_and(is_for_space)
    }
    match outcome {
        Outcome::Created(items) => items.iter().any(rejects),
        Outcome::Settled(items)
        | Outcome::Acted(items)
        | Outcome::Continuing { results: items, .. } => items.iter().any(rejects),
        Outcome::Extended(result) => rejects(result),
        Outcome::Queue(result) => rejects(result),
        Outcome::Group(result) => rejects(result),
        Outcome::Schedule(result) => rejects(result),
        Outcome::Written(result) => result.as_ref().is_err_and(|it| is_for_space(&it.rejection)),
        Outcome::ActRejected(rejection) | Outcome::BatchRejected { rejection, .. } => {
            is_for_space(rejection)
        }
        Outcome::Done
        | Outcome::Claimed(_)
        | Outcome::Reserved(_)
        | Outcome::ActedOnAll { .. }
        | Outcome::Pruned(_)
        | Outcome::Erased { .. }
        | Outcome::Sealed
        | Outcome::NamespaceDeleted(_) => false,
    }
}
