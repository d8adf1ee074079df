//! Backup errors, and how object store errors map to them.

pub(crate) mod classify;

use std::{fmt, io};

use self::classify::{ErrorClass, shortened};
use storage::identity::Lineage;

/// An operation on the object store, and the permission that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, derive_more::Display)]
#[display(rename_all = "lowercase")]
pub enum Access {
    Read,
    Write,
    Create,
    List,
    Delete,
}

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A field of the request, the destination or the configuration is wrong.
    #[error("{field} {reason}")]
    Invalid { field: &'static str, reason: String },
    #[error("no permission to {access} {object}: {reason}")]
    Forbidden {
        access: Access,
        object: String,
        reason: String,
    },
    #[error("{object} does not exist")]
    Missing { object: String },
    #[error("{object} already exists: {reason}")]
    Taken { object: String, reason: String },
    #[error("{object} is damaged: {reason}")]
    Damaged { object: String, reason: String },
    /// Every checksum matches, so the fault may be in either state.
    #[error(
        "replaying the log after {after} gives a different state than {object} has: {replayed} instead of {expected}; \
         the members that wrote them may have diverged, so check the store's Diverged condition"
    )]
    DifferentState {
        object: String,
        /// The backup that the replay began with.
        after: String,
        replayed: String,
        expected: String,
    },
    #[error("{object} has {what} {found}, but this version supports {what}s up to {known}")]
    Newer {
        object: String,
        /// "format", "snapshot format" or "feature level".
        what: &'static str,
        found: u32,
        known: u32,
    },
    #[error("{object} belongs to {found}, not to {expected}")]
    Foreign {
        object: String,
        found: String,
        expected: String,
    },
    /// Another store has this incarnation or a higher one. Fencing tokens must only increase, so the restored store
    /// needs a higher incarnation.
    #[error(
        "{object} already has incarnation {highest}, so it cannot be restored as incarnation {incarnation}"
    )]
    Outlived {
        object: String,
        highest: u16,
        incarnation: u16,
    },
    /// The key that decrypts the object is missing or wrong.
    #[error("{object} is encrypted with the key {key_id}, {reason}")]
    Locked {
        object: String,
        key_id: String,
        reason: &'static str,
    },
    /// A retry may succeed.
    #[error("cannot {access} {object} now: {reason}")]
    Unavailable {
        access: Access,
        object: String,
        reason: String,
    },
    #[error("the object store cannot {access} {object}: {reason}")]
    Unsupported {
        access: Access,
        object: String,
        reason: String,
    },
    /// The member lacks entries that others have acknowledged.
    #[error("the member is behind the store: {0}")]
    Behind(String),
    /// The member's own disk failed.
    #[error("local file: {0}")]
    Local(#[from] io::Error),
}

impl Error {
    pub fn invalid(field: &'static str, reason: impl Into<String>) -> Error {
        Error::Invalid {
            field,
            reason: reason.into(),
        }
    }

    pub fn damaged(object: impl Into<String>, reason: impl Into<String>) -> Error {
        Error::Damaged {
            object: object.into(),
            reason: reason.into(),
        }
    }

    pub fn newer(object: impl Into<String>, what: &'static str, found: u32, known: u32) -> Error {
        Error::Newer {
            object: object.into(),
            what,
            found,
            known,
        }
    }

    pub fn foreign(object: impl Into<String>, found: &Lineage, expected: &Lineage) -> Error {
        Error::Foreign {
            object: object.into(),
            found: found.to_string(),
            expected: expected.to_string(),
        }
    }

    pub fn locked(object: &str, key_id: &str, reason: &'static str) -> Error {
        Error::Locked {
            object: object.into(),
            key_id: key_id.into(),
            reason,
        }
    }

    /// Whether the object is damaged or cannot be decrypted with the available keys.
    pub fn is_unreadable(&self) -> bool {
        matches!(self, Error::Damaged { .. } | Error::Locked { .. })
    }

    pub fn is_final_or_forbidden(&self) -> bool {
        self.is_final() || matches!(self, Error::Forbidden { .. })
    }

    /// Whether retries fail until the bucket's content or the request changes.
    pub fn is_final(&self) -> bool {
        match self {
            // The files of a Secret may still arrive or be corrected.
            Error::Invalid {
                field: "credentials" | "encryption_keys",
                ..
            } => false,
            Error::Unavailable { .. }
            | Error::Forbidden { .. }
            | Error::Behind(_)
            | Error::Local(_) => false,
            Error::Invalid { .. }
            | Error::Missing { .. }
            | Error::Taken { .. }
            | Error::Damaged { .. }
            | Error::DifferentState { .. }
            | Error::Newer { .. }
            | Error::Foreign { .. }
            | Error::Locked { .. }
            | Error::Outlived { .. }
            | Error::Unsupported { .. } => true,
        }
    }

    pub fn unavailable(
        access: Access,
        object: impl Into<String>,
        reason: impl fmt::Display,
    ) -> Error {
        Error::Unavailable {
            access,
            object: object.into(),
            reason: shortened(&reason.to_string()),
        }
    }

    /// `object` is the object's full name.
    pub fn of_store(access: Access, object: String, error: &object_store::Error) -> Error {
        let (class, reason) = classify::classify(access, error);
        match class {
            ErrorClass::Transient | ErrorClass::Conflict => {
                Error::unavailable(access, object, reason)
            }
            ErrorClass::Clock => {
                let clocks = "the clocks of this machine and the object store differ";
                Error::unavailable(access, object, format!("{clocks}: {reason}"))
            }
            ErrorClass::Forbidden => Error::Forbidden {
                access,
                object,
                reason,
            },
            ErrorClass::Missing => Error::Missing { object },
            ErrorClass::Taken => Error::Taken { object, reason },
            ErrorClass::Unsupported => Error::Unsupported {
                access,
                object,
                reason,
            },
            ErrorClass::Invalid(field, what) => Error::invalid(field, format!("{what}: {reason}")),
        }
    }
}
