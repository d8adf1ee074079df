//! The rejection texts that feature levels 1 to 4 store and hash. No release may reword them.

use crate::model::{Changed, LimitKind, Rejection};

pub(crate) fn legacy_limit_rejection(limit: LimitKind, max: u64) -> Rejection {
    let bound = match limit {
        LimitKind::MemberNumber => format!("member numbers up to {max}"),
        _ => format!("{max} {}", limit.unit()),
    };
    match limit {
        LimitKind::WriteBytes => Rejection::Quota { bound },
        _ => Rejection::Full { bound },
    }
}

pub(crate) fn legacy_conflict_rejection(what: Changed) -> Rejection {
    let message = format!("an effect before it names {what}, too");
    Rejection::Contradiction { message }
}
