//! Access rules, and how they are evaluated.

use serde::{Deserialize, Serialize};

use super::sqs::{self, RecordKind};
use crate::model::{Caller, Denial, KeyRange, Name, Pattern, Permission, Scope, disjoint, merge};

/// The access rules of a store. Persisted as postcard: only append fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessPolicy {
    pub rules: Vec<AccessRule>,
}

/// Persisted as postcard: only append fields.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AccessRule {
    pub to: Vec<Caller>,
    pub may: Vec<Permission>,
    /// If only one of `queues` and `keys` is `None`, it grants nothing. If both are, the rule covers everything.
    pub queues: Option<Vec<Pattern>>,
    pub keys: Option<Vec<Pattern>>,
    #[serde(with = "super::pattern::as_texts")]
    pub namespaces: Vec<Pattern>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResourceKind {
    Queues,
    Records,
}

impl AccessPolicy {
    pub fn check(
        &self,
        caller: &Caller,
        permission: Permission,
        scope: Scope,
    ) -> Result<(), Box<Denial>> {
        if self.may(caller, permission, &scope) {
            return Ok(());
        }
        let (permission, scope) =
            queue_permission(permission, &scope).unwrap_or((permission, scope));
        // A denial names `Read`, which includes `Monitor`.
        let permission = match permission {
            Permission::Monitor => Permission::Read,
            other => other,
        };
        Err(Box::new(Denial {
            caller: caller.clone(),
            permission,
            scope,
        }))
    }

    pub fn may(&self, caller: &Caller, permission: Permission, scope: &Scope) -> bool {
        let covers = |namespace: &Name, of: ResourceKind, name: &str| {
            self.granting(caller, permission).any(|rule| {
                let mut patterns = rule.patterns(of).iter();
                rule.applies_in(namespace) && patterns.any(|one| one.covers(name))
            })
        };
        match scope {
            Scope::Queue(namespace, queue) => {
                covers(namespace, ResourceKind::Queues, queue.as_str())
            }
            Scope::Record(namespace, key) => match RecordKind::of(key) {
                None => covers(namespace, ResourceKind::Records, key.as_str()),
                Some(kind) => self
                    .queue_patterns(caller, kind.queue_permissions(permission), namespace)
                    .any(|queues| kind.keys(queues).covers(key.as_str())),
            },
            Scope::Queues(Some(namespace), prefix) => {
                let common =
                    self.common(caller, permission, namespace, ResourceKind::Queues, prefix);
                !common.is_empty()
            }
            Scope::Queues(None, prefix) => {
                let wanted = Pattern::prefix(prefix);
                self.granting(caller, permission).any(|rule| {
                    let mut patterns = rule.patterns(ResourceKind::Queues).iter();
                    patterns.any(|one| one.common(&wanted).is_some())
                })
            }
            Scope::Records(namespace, prefix) => {
                let common =
                    self.common(caller, permission, namespace, ResourceKind::Records, prefix);
                // Without a `keys` rule, a caller can only list or watch its SQS records, and has to ask for them.
                !common.is_empty()
                    || permission == Permission::Read
                        && prefix.starts_with(sqs::PREFIX)
                        && !self.listable_keys(caller, namespace, prefix).is_empty()
            }
            Scope::Store => self.granting(caller, permission).next().is_some(),
        }
    }

    /// Whether the permission covers the whole scope, so that individual names need no check.
    pub fn covers(&self, caller: &Caller, permission: Permission, scope: &Scope) -> bool {
        match scope {
            Scope::Queues(Some(namespace), prefix) => {
                let common =
                    self.common(caller, permission, namespace, ResourceKind::Queues, prefix);
                common == [Pattern::prefix(prefix)]
            }
            Scope::Records(namespace, prefix) => {
                permission == Permission::Read
                    && self.listable_keys(caller, namespace, prefix) == [KeyRange::prefix(prefix)]
            }
            Scope::Queues(None, _) => false,
            Scope::Queue(..) | Scope::Record(..) | Scope::Store => {
                self.may(caller, permission, scope)
            }
        }
    }

    /// Requires the permission on every queue and every record of a namespace.
    pub fn check_namespace(
        &self,
        caller: &Caller,
        permission: Permission,
        namespace: &Name,
    ) -> Result<(), Box<Denial>> {
        let lacks = |of| self.common(caller, permission, namespace, of, "") != Pattern::ALL;
        let scope = if lacks(ResourceKind::Queues) {
            Scope::Queues(Some(namespace.clone()), String::new())
        } else if lacks(ResourceKind::Records) {
            Scope::Records(namespace.clone(), String::new())
        } else {
            return Ok(());
        };
        Err(Box::new(Denial {
            caller: caller.clone(),
            permission,
            scope,
        }))
    }

    /// The names with this prefix that the caller's rules cover, as sorted, disjoint patterns.
    pub fn common(
        &self,
        caller: &Caller,
        permission: Permission,
        namespace: &Name,
        of: ResourceKind,
        prefix: &str,
    ) -> Vec<Pattern> {
        let wanted = Pattern::prefix(prefix);
        let rules = self.granting(caller, permission);
        let rules = rules.filter(|rule| rule.applies_in(namespace));
        let patterns = rules.flat_map(|rule| rule.patterns(of));
        disjoint(patterns.filter_map(|one| one.common(&wanted)).collect())
    }

    /// The keys with this prefix that the caller may list and watch, as sorted, disjoint ranges.
    pub fn listable_keys(&self, caller: &Caller, namespace: &Name, prefix: &str) -> Vec<KeyRange> {
        let of = ResourceKind::Records;
        let granted = self.common(caller, Permission::Read, namespace, of, prefix);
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

    pub fn subjects(&self) -> impl Iterator<Item = &Caller> {
        self.rules.iter().flat_map(|rule| &rule.to)
    }

    pub fn granting<'a>(
        &'a self,
        caller: &'a Caller,
        permission: Permission,
    ) -> impl Iterator<Item = &'a AccessRule> + 'a {
        let rules = self.rules.iter();
        rules.filter(move |rule| {
            rule.may.iter().any(|granted| granted.includes(permission))
                && rule.to.iter().any(|subject| caller.matches(subject))
        })
    }

    /// The patterns of the queues on which the caller has at least one of these permissions.
    fn queue_patterns<'a>(
        &'a self,
        caller: &'a Caller,
        permissions: &'a [Permission],
        namespace: &'a Name,
    ) -> impl Iterator<Item = &'a Pattern> {
        let rules = permissions
            .iter()
            .flat_map(|permission| self.granting(caller, *permission));
        let rules = rules.filter(|rule| rule.applies_in(namespace));
        rules.flat_map(|rule| rule.patterns(ResourceKind::Queues))
    }
}

impl AccessRule {
    fn applies_in(&self, namespace: &Name) -> bool {
        self.namespaces
            .iter()
            .any(|one| one.covers(namespace.as_str()))
    }

    pub fn patterns(&self, of: ResourceKind) -> &[Pattern] {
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

/// Returns the queue permission that would give access to an SQS record, so that a denial names what to grant.
fn queue_permission(permission: Permission, scope: &Scope) -> Option<(Permission, Scope)> {
    let Scope::Record(namespace, key) = scope else {
        return None;
    };
    let kind = RecordKind::of(key)?;
    let queue = Scope::Queue(namespace.clone(), kind.queue(key)?);
    Some((*kind.queue_permissions(permission).first()?, queue))
}
