//! Callers, permissions, and the resources that a permission applies to.

use derive_more::Display;
use serde::{Deserialize, Serialize};

use crate::model::id::{Key, Name};

/// A right that a rule can give. Persisted, so variants are only ever appended.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize,
)]
pub enum Permission {
    /// Makes tasks, also through a write.
    Create,
    /// Claims, extends and settles tasks.
    Work,
    /// Gets, lists, counts and watches.
    Read,
    /// Changes records and takes locks.
    Write,
    /// Sets the rules of queues, and pauses, runs again, cancels and deletes.
    Manage,
}

impl Permission {
    pub const ALL: [Permission; 5] = [
        Permission::Create,
        Permission::Work,
        Permission::Read,
        Permission::Write,
        Permission::Manage,
    ];

    pub fn parse(word: &str) -> Option<Permission> {
        Permission::ALL
            .into_iter()
            .find(|right| right.to_string() == word)
    }
}

/// The caller, as a member has found out. Persisted, so variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
pub enum Caller {
    /// A pod of Kubernetes, by its account.
    #[display("service account {namespace}/{name}")]
    ServiceAccount { namespace: String, name: String },
    /// The name of a token in the Secret.
    #[display("token {_0}")]
    Token(String),
    /// The common name in a client's certificate.
    #[display("certificate {_0}")]
    Certificate(String),
}

/// The queues or records that a request touches.
#[derive(Debug, Clone, PartialEq, Eq, Display, Serialize, Deserialize)]
pub enum Scope {
    #[display("queue {_1} in namespace {_0}")]
    Queue(Name, Name),
    #[display("record {_1} in namespace {_0}")]
    Record(Name, Key),
    /// Queues or records whose names begin so. An absent namespace state_now for all of them.
    #[display("queues {_1}* in {}", _0.as_ref().map_or("any namespace".into(), |name| format!("namespace {name}")))]
    Queues(Option<Name>, String),
    #[display("records {_1}* in namespace {_0}")]
    Records(Name, String),
    /// The store itself, such as its members. Each rule with the right will do.
    #[display("any resource")]
    Store,
}

/// A right that a caller lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Denial {
    pub caller: Caller,
    pub right: Permission,
    pub scope: Scope,
}
