//! The errors that the store itself assigns to tasks. From feature level 5 on they are stored as fixed codes, and
//! turned into messages when a task is read.

use std::borrow::Cow;

use taskstore_proto::v1::Cause;

use crate::model::{Feature, Level};

/// The first character of every code. A worker's error never starts with it.
pub const MARK: char = '\0';

pub(crate) const EXPIRED: &str = "\0too late";

pub(crate) const TIMED_OUT: &str = "\0ran too long";

pub(crate) const LEASE_EXPIRED: &str = "\0lease expired";
pub(crate) const PAYLOAD_LOST: &str = "\0payload lost";
pub(crate) const NO_HANDLER: &str = "\0no handler";
pub(crate) const NOT_RELEASED: &str = "\0not released";
/// The id of the step that failed follows, unless that was deleted. Only `legacy_workflows` stores this.
pub(crate) const STOPPED: &str = "\0stopped ";
const TOO_MANY_EXPIRATIONS: &str = "\0leases ran out ";

/// The error of a task that was discarded after too many lease expirations.
pub(crate) fn too_many_expirations(level: Level, leases: u32) -> String {
    let code = format!("{TOO_MANY_EXPIRATIONS}{leases}");
    match level.has(Feature::TypedErrors) {
        // These levels store the message itself, so no release may reword it.
        false => message(&code).into(),
        true => code,
    }
}

pub(crate) fn message(error: &str) -> Cow<'_, str> {
    match error {
        EXPIRED => "expired before it started".into(),
        TIMED_OUT => "the attempt timed out".into(),
        LEASE_EXPIRED => "the lease expired".into(),
        PAYLOAD_LOST => "the payload was lost: it is damaged on the disk of every member".into(),
        NO_HANDLER => "waiting for a worker that has a handler for its kind".into(),
        NOT_RELEASED => "its producer did not create all of the parent's children in time".into(),
        STOPPED => "the workflow stopped: an earlier step was deleted".into(),
        error if let Some(step) = error.strip_prefix(STOPPED) => {
            format!("the workflow stopped: step {step} did not complete").into()
        }
        error => match error.strip_prefix(TOO_MANY_EXPIRATIONS) {
            Some(leases) => format!("abandoned: {leases} leases ran out").into(),
            None => error.into(),
        },
    }
}

pub(crate) fn cause(error: &str) -> Cause {
    match error {
        EXPIRED => Cause::Expired,
        TIMED_OUT => Cause::TimedOut,
        LEASE_EXPIRED => Cause::LeaseExpired,
        PAYLOAD_LOST => Cause::PayloadLost,
        NO_HANDLER => Cause::NoHandler,
        NOT_RELEASED => Cause::NotReleased,
        error if error.starts_with(TOO_MANY_EXPIRATIONS) => Cause::LeaseExpired,
        _ => Cause::Unspecified,
    }
}
