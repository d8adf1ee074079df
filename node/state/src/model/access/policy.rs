//! Access rules, and how they are evaluated.

use serde::{Deserialize, Serialize};

use super::key_range::{KeyRange, merge};
use super::pattern::{Pattern, disjoint};
use super::permission::{Caller, Denial, Permission, Scope};
use super::sqs;
use super::sqs::RecordKind;
use crate::model::id::Name;

/// Persisted as postcard: fields are only ever appended.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRule {
    pub to: Vec<Caller>,
    pub may: Vec<Permission>,
    /// `None` on one side alone grants nothing there. `None` on both sides means all queues and all records.
    pub queues: Option<Vec<Pattern>>,
    pub keys: Option<Vec<Pattern>>,
    pub namespaces: Vec<Name>,
}

/// The kind of names that a pattern of a rule is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceKind {
    Queues,
    Records,
}

impl AccessRule {
    /// The names of one kind that the rule speaks of.
    fn patterns(&self, of: ResourceKind) -> &[Pattern] {
        let (own, other) = match of {
            ResourceKind::Queues => (&self.queues, &self.keys),
            ResourceKind::Records => (&self.keys, &self.queues),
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
pub struct AccessPolicy {
    pub rules: Vec<AccessRule>,
}

impl AccessPolicy {
    pub(crate) fn granting<'a>(
        &'a self,
        caller: &'a Caller,
        right: Permission,
    ) -> impl Iterator<Item = &'a AccessRule> + 'a {
        let rules = self.rules.iter();
        rules.filter(move |rule| rule.may.contains(&right) && rule.to.contains(caller))
    }

    pub fn may(&self, caller: &Caller, right: Permission, scope: &Scope) -> bool {
        let covers = |namespace: &Name, of: ResourceKind, name: &str| {
            self.granting(caller, right).any(|rule| {
                let mut patterns = rule.patterns(of).iter();
                rule.namespaces.contains(namespace) && patterns.any(|one| one.covers(name))
            })
        };
        match scope {
            Scope::Queue(namespace, queue) => {
                covers(namespace, ResourceKind::Queues, queue.as_str())
            }
            Scope::Record(namespace, key) => match RecordKind::of(key) {
                None => covers(namespace, ResourceKind::Records, key.as_str()),
                Some(kind) => self
                    .queue_patterns(caller, kind.queue_permissions(right), namespace)
                    .any(|queues| kind.keys(queues).covers(key.as_str())),
            },
            Scope::Queues(Some(namespace), prefix) => {
                let common = self.common(caller, right, namespace, ResourceKind::Queues, prefix);
                !common.is_empty()
            }
            Scope::Queues(None, prefix) => {
                let wanted = Pattern::prefix(prefix);
                self.granting(caller, right).any(|rule| {
                    let mut patterns = rule.patterns(ResourceKind::Queues).iter();
                    patterns.any(|one| one.common(&wanted).is_some())
                })
            }
            Scope::Records(namespace, prefix) => {
                let common = self.common(caller, right, namespace, ResourceKind::Records, prefix);
                // Without a `keys` rule, a caller can only list or watch its SQS records, and has to ask for them.
                !common.is_empty()
                    || right == Permission::Read
                        && prefix.starts_with(sqs::PREFIX)
                        && !self.listable_keys(caller, namespace, prefix).is_empty()
            }
            Scope::Store => self.granting(caller, right).next().is_some(),
        }
    }

    /// Returns the denial if the caller lacks the right.
    pub fn check(
        &self,
        caller: &Caller,
        right: Permission,
        scope: Scope,
    ) -> Result<(), Box<Denial>> {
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
        rights: &'a [Permission],
        namespace: &'a Name,
    ) -> impl Iterator<Item = &'a Pattern> {
        let rules = rights
            .iter()
            .flat_map(|right| self.granting(caller, *right));
        let rules = rules.filter(|rule| rule.namespaces.contains(namespace));
        rules.flat_map(|rule| rule.patterns(ResourceKind::Queues))
    }

    /// The keys with this prefix that the caller may list and watch, as sorted, disjoint ranges.
    pub fn listable_keys(&self, caller: &Caller, namespace: &Name, prefix: &str) -> Vec<KeyRange> {
        let granted = self.common(
            caller,
            Permission::Read,
            namespace,
            ResourceKind::Records,
            prefix,
        );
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
        right: Permission,
        namespace: &Name,
        of: ResourceKind,
        prefix: &str,
    ) -> Vec<Pattern> {
        let wanted = Pattern::prefix(prefix);
        let rules = self.granting(caller, right);
        let rules = rules.filter(|rule| rule.namespaces.contains(namespace));
        let patterns = rules.flat_map(|rule| rule.patterns(of));
        disjoint(patterns.filter_map(|one| one.common(&wanted)).collect())
    }

    /// Whether the right covers all names of a scope, so that no single one has to be looked at.
    pub fn covers(&self, caller: &Caller, right: Permission, scope: &Scope) -> bool {
        match scope {
            Scope::Queues(Some(namespace), prefix) => {
                let common = self.common(caller, right, namespace, ResourceKind::Queues, prefix);
                common == [Pattern::prefix(prefix)]
            }
            Scope::Records(namespace, prefix) => {
                right == Permission::Read
                    && self.listable_keys(caller, namespace, prefix) == [KeyRange::prefix(prefix)]
            }
            Scope::Queues(None, _) => false,
            Scope::Queue(..) | Scope::Record(..) | Scope::Store => self.may(caller, right, scope),
        }
    }
}

/// Returns the queue permission that would give access to an SQS record, so that a denial names what to grant.
fn queue_permission(right: Permission, scope: &Scope) -> Option<(Permission, Scope)> {
    let Scope::Record(namespace, key) = scope else {
        return None;
    };
    let kind = RecordKind::of(key)?;
    let queue = Scope::Queue(namespace.clone(), kind.queue(key)?);
    Some((*kind.queue_permissions(right).first()?, queue))
}
