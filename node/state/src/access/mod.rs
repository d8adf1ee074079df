//! Access: the rules that a team sets for its store, and the row that replicates them.
//!
//! ```text
//! request ─▶ named queues and keys: `Access::may`, at the member that was asked
//!         ─▶ ids and lists: the request carries its caller, and the state looks (`guard`)
//! ```
//!
//! Without a row, whoever reaches the client port may do everything. With one, only what a rule grants is done.

pub mod guard;
pub mod pattern;
pub mod range;
pub mod read;
pub mod row;
pub mod sqs;
#[cfg(test)]
mod tests;

use derive_more::Display;
use serde::{Deserialize, Serialize};

use self::pattern::{Pattern, disjoint};
use self::range::{KeyRange, merge};
use self::sqs::RecordKind;
use crate::id::{Key, Name};

/// A right that a rule can give. Persisted, so variants are only ever appended.
#[derive(
    Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize,
)]
pub enum Right {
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

impl Right {
    pub const ALL: [Right; 5] = [
        Right::Create,
        Right::Work,
        Right::Read,
        Right::Write,
        Right::Manage,
    ];

    pub fn parse(word: &str) -> Option<Right> {
        Right::ALL
            .into_iter()
            .find(|right| right.to_string() == word)
    }
}

/// The caller, as a member has found out. Persisted, so variants are only ever appended.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
pub enum Caller {
    /// A pod of Kubernetes, by its account.
    #[display("the service account {name} of {namespace}")]
    ServiceAccount { namespace: String, name: String },
    /// The name of a token in the Secret.
    #[display("the token {_0}")]
    Token(String),
    /// The common name in a client's certificate.
    #[display("the certificate {_0}")]
    Certificate(String),
}

/// The queues or records that a request touches.
#[derive(Debug, Clone, PartialEq, Eq, Display, Serialize, Deserialize)]
pub enum Scope {
    #[display("queue {_1} of namespace {_0}")]
    Queue(Name, Name),
    #[display("record {_1} of namespace {_0}")]
    Record(Name, Key),
    /// Queues or records whose names begin so. An absent namespace stands for all of them.
    #[display("queues {_1}* of {}", _0.as_ref().map_or("any namespace".into(), |name| format!("namespace {name}")))]
    Queues(Option<Name>, String),
    #[display("records {_1}* of namespace {_0}")]
    Records(Name, String),
    /// The store itself, such as its members. Each rule with the right will do.
    #[display("anything in the store")]
    Store,
}

/// A right that a caller lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Denial {
    pub caller: Caller,
    pub right: Right,
    pub scope: Scope,
}

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    pub to: Vec<Caller>,
    pub may: Vec<Right>,
    /// `None` on one side alone grants nothing there. `None` on both sides means all queues and all records.
    pub queues: Option<Vec<Pattern>>,
    pub keys: Option<Vec<Pattern>>,
    pub namespaces: Vec<Name>,
}

/// The kind of names that a pattern of a rule is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Of {
    Queues,
    Records,
}

impl Rule {
    /// The names of one kind that the rule speaks of.
    fn patterns(&self, of: Of) -> &[Pattern] {
        let (own, other) = match of {
            Of::Queues => (&self.queues, &self.keys),
            Of::Records => (&self.keys, &self.queues),
        };
        match (own, other) {
            (Some(own), _) => own,
            (None, None) => Pattern::ALL,
            (None, Some(_)) => &[],
        }
    }
}

/// The rules of a store. Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Access {
    pub rules: Vec<Rule>,
}

impl Access {
    pub(crate) fn granting<'a>(
        &'a self,
        caller: &'a Caller,
        right: Right,
    ) -> impl Iterator<Item = &'a Rule> + 'a {
        let rules = self.rules.iter();
        rules.filter(move |rule| rule.may.contains(&right) && rule.to.contains(caller))
    }

    pub fn may(&self, caller: &Caller, right: Right, scope: &Scope) -> bool {
        let covers = |namespace: &Name, of: Of, name: &str| {
            self.granting(caller, right).any(|rule| {
                let mut patterns = rule.patterns(of).iter();
                rule.namespaces.contains(namespace) && patterns.any(|one| one.covers(name))
            })
        };
        match scope {
            Scope::Queue(namespace, queue) => covers(namespace, Of::Queues, queue.as_str()),
            Scope::Record(namespace, key) => match RecordKind::of(key) {
                None => covers(namespace, Of::Records, key.as_str()),
                Some(kind) => self
                    .queue_patterns(caller, kind.queue_rights(right), namespace)
                    .any(|queues| kind.keys(queues).covers(key.as_str())),
            },
            Scope::Queues(Some(namespace), prefix) => {
                let common = self.common(caller, right, namespace, Of::Queues, prefix);
                !common.is_empty()
            }
            Scope::Queues(None, prefix) => {
                let wanted = Pattern::prefix(prefix);
                self.granting(caller, right).any(|rule| {
                    let mut patterns = rule.patterns(Of::Queues).iter();
                    patterns.any(|one| one.common(&wanted).is_some())
                })
            }
            Scope::Records(namespace, prefix) => {
                let common = self.common(caller, right, namespace, Of::Records, prefix);
                // Without a `keys` rule, a caller can only list or watch its SQS records, and has to ask for them.
                !common.is_empty()
                    || right == Right::Read
                        && prefix.starts_with(sqs::PREFIX)
                        && !self.listable_keys(caller, namespace, prefix).is_empty()
            }
            Scope::Store => self.granting(caller, right).next().is_some(),
        }
    }

    /// Returns the denial if the caller lacks the right.
    pub fn check(&self, caller: &Caller, right: Right, scope: Scope) -> Result<(), Box<Denial>> {
        if self.may(caller, right, &scope) {
            return Ok(());
        }
        let (right, scope) = queue_permission(right, &scope).unwrap_or((right, scope));
        Err(Box::new(Denial {
            caller: caller.clone(),
            right,
            scope,
        }))
    }

    /// The patterns of the queues on which the caller has at least one of these permissions.
    fn queue_patterns<'a>(
        &'a self,
        caller: &'a Caller,
        rights: &'a [Right],
        namespace: &'a Name,
    ) -> impl Iterator<Item = &'a Pattern> {
        let rules = rights
            .iter()
            .flat_map(|right| self.granting(caller, *right));
        let rules = rules.filter(|rule| rule.namespaces.contains(namespace));
        rules.flat_map(|rule| rule.patterns(Of::Queues))
    }

    /// The keys with this prefix that the caller may list and watch, as sorted, disjoint ranges.
    pub fn listable_keys(&self, caller: &Caller, namespace: &Name, prefix: &str) -> Vec<KeyRange> {
        let granted = self.common(caller, Right::Read, namespace, Of::Records, prefix);
        let mut ranges: Vec<_> = granted.into_iter().map(KeyRange::from).collect();
        let wanted = Pattern::prefix(prefix);
        for kind in sqs::KINDS {
            let reserved = KeyRange::prefix(kind.prefix);
            let others = ranges.into_iter().flat_map(|keys| keys.without(&reserved));
            let queues = self.queue_patterns(caller, kind.list, namespace);
            let own = queues.filter_map(|queues| kind.keys(queues).common(&wanted));
            ranges = others.chain(own.map(KeyRange::from)).collect();
        }
        merge(ranges)
    }

    /// The names with this prefix that the caller's rules cover, as patterns in the order of
    /// names, none of which covers a part of another.
    pub fn common(
        &self,
        caller: &Caller,
        right: Right,
        namespace: &Name,
        of: Of,
        prefix: &str,
    ) -> Vec<Pattern> {
        let wanted = Pattern::prefix(prefix);
        let rules = self.granting(caller, right);
        let rules = rules.filter(|rule| rule.namespaces.contains(namespace));
        let patterns = rules.flat_map(|rule| rule.patterns(of));
        disjoint(patterns.filter_map(|one| one.common(&wanted)).collect())
    }

    /// Whether the right covers all names of a scope, so that no single one has to be looked at.
    pub fn covers(&self, caller: &Caller, right: Right, scope: &Scope) -> bool {
        match scope {
            Scope::Queues(Some(namespace), prefix) => {
                let common = self.common(caller, right, namespace, Of::Queues, prefix);
                common == [Pattern::prefix(prefix)]
            }
            Scope::Records(namespace, prefix) => {
                right == Right::Read
                    && self.listable_keys(caller, namespace, prefix) == [KeyRange::prefix(prefix)]
            }
            Scope::Queues(None, _) => false,
            Scope::Queue(..) | Scope::Record(..) | Scope::Store => self.may(caller, right, scope),
        }
    }
}

/// Returns the queue permission that would give access to an SQS record, so that a denial names what to grant.
fn queue_permission(right: Right, scope: &Scope) -> Option<(Right, Scope)> {
    let Scope::Record(namespace, key) = scope else {
        return None;
    };
    let kind = RecordKind::of(key)?;
    let queue = Scope::Queue(namespace.clone(), kind.queue(key)?);
    Some((*kind.queue_rights(right).first()?, queue))
}
