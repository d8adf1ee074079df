//! The rules of a TaskStoreCluster. Each has two forms: CEL for the API server, and a pure function for the
//! operator.
//!
//! Expected flow: `schema::cluster_crd` writes [`RULES`] into the CRD; the operator calls [`validate`] in every
//! reconcile, because an object may be older than a rule. `cases` holds one table that both forms must agree on.
//!
//! Caveats: the API server skips a transition rule when the old or the new value is absent. All transition rules
//! therefore apply to `spec`, which always exists, and test optional fields with `has()` on both sides. CEL cannot
//! see a pod template, which is an open object in the schema, or a quantity that may be a fraction, so only the pure
//! function checks them (`template`, `resources`). `validate` with `old: None` checks an object by itself, as on
//! creation.

mod backup;
#[doc(hidden)]
pub mod cases;
mod resources;
pub mod restore;
mod template;

use std::borrow::Cow;
use std::cmp::Ordering;

use kube::ResourceExt;

use crate::cluster::TaskStoreCluster;
use crate::names::{CLUSTER_NAME_CHARS_MAX, is_own_secret};
use crate::schedule::Malformed;
use crate::{duration, quantity};

/// Smallest log budget, in bytes: four segments, because a snapshot is cut at a quarter of the budget.
pub const LOG_BUDGET_BYTES_MIN: u64 = 256 << 20;
/// Disk space for the image, in bytes: twice the changes that a member may hold in memory before it writes them
/// there (`IMAGE_DIRTY_BYTES_MAX` of the node).
const IMAGE_ROOM_BYTES: u64 = 512 << 20;

/// A member or its node's kubelet restarts within this time, so a shorter wait would replace healthy members.
pub const REPLACEMENT_AFTER_SECONDS_MIN: u64 = 10;
pub const REPLACEMENT_AFTER_SECONDS_MAX: u64 = 24 * 3600;
/// `status.replacements` keeps this many times.
pub const REPLACEMENTS_PER_HOUR_MAX: i32 = 10;

fn volume_bytes_min(log_budget_bytes: u64) -> u64 {
    log_budget_bytes
        .saturating_mul(2)
        .saturating_add(IMAGE_ROOM_BYTES)
}

/// A broken rule: the path of the field, and how to correct it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    pub field: Cow<'static, str>,
    pub message: Cow<'static, str>,
}

impl std::fmt::Display for Violation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}: {}", self.field, self.message)
    }
}

impl Violation {
    /// Whether the violation stops only the cluster's backups.
    fn is_of_backups(&self) -> bool {
        self.field.starts_with(OF_BACKUPS)
    }
}

const OF_BACKUPS: &str = "spec.backup.";

/// The schema node that carries a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The whole object. Only here can CEL see `metadata.name`.
    Object,
    Spec,
}

/// One rule in its two forms.
pub struct Rule {
    pub scope: Scope,
    /// The field that the violation reports.
    pub field: &'static str,
    /// CEL expression that is true when the object keeps the rule. It may name a pattern of
    /// [`crate::schedule::patterns`].
    pub cel: &'static str,
    pub message: &'static str,
    /// The same rule as `cel`, in Rust. The old object exists only on updates.
    keeps: fn(new: &TaskStoreCluster, old: Option<&TaskStoreCluster>) -> bool,
}

/// Whether the store has begun, so that its volumes hold data. Before that, `spec.storage` can be corrected.
fn has_begun(cluster: &TaskStoreCluster) -> bool {
    let status = cluster.status.as_ref();
    let identity = status.and_then(|status| status.identity.as_ref());
    identity.is_some_and(|identity| identity.initialized)
}

/// A CEL rule that holds from then on.
macro_rules! once_begun {
    ($rule:literal) => {
        concat!(
            "!has(oldSelf.status) || !has(oldSelf.status.identity) || !oldSelf.status.identity.initialized || (",
            $rule,
            ")"
        )
    };
}

/// The rules that the schema's own bounds cannot express.
pub const RULES: &[Rule] = &[
    Rule {
        scope: Scope::Object,
        field: "metadata.name",
        cel: "size(self.metadata.name) <= 46",
        message: "metadata.name must have at most 46 characters: names of pods and Services are made from it and hold 63",
        keeps: |new, _| new.name_any().chars().count() <= CLUSTER_NAME_CHARS_MAX,
    },
    Rule {
        scope: Scope::Object,
        field: "metadata.name",
        cel: "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        message: "metadata.name must be a DNS label that starts with a letter (a-z, 0-9 and '-'): Services are named after it",
        keeps: |new, _| is_service_name(&new.name_any()),
    },
    Rule {
        scope: Scope::Object,
        field: "metadata.name",
        cel: "!self.metadata.name.endsWith('-peers')",
        message: "metadata.name must not end with '-peers': the peer Service of another cluster may have that name",
        keeps: |new, _| !new.name_any().ends_with("-peers"),
    },
    Rule {
        scope: Scope::Object,
        field: "spec.tls.secretName",
        cel: "!has(self.spec.tls) || !has(self.spec.tls.secretName) || !self.spec.tls.secretName.startsWith(self.metadata.name) || !self.spec.tls.secretName.substring(size(self.metadata.name)).matches('^-(ca|client-tls|[0-9]+-[0-9]+-tls)$')",
        message: "spec.tls.secretName must not be a Secret that the operator makes for this cluster; leave it out to use the cluster's own CA",
        keeps: |new, _| {
            let secret = new.spec.tls.secret_name.as_deref();
            !secret.is_some_and(|secret| is_own_secret(&new.name_any(), secret))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replicas",
        cel: "self.replicas in [0, 1, 3, 5, 7]",
        message: "replicas must be 1, 3, 5 or 7: an even number of voters survives no more failures than the odd number below it",
        keeps: |new, _| [0, 1, 3, 5, 7].contains(&new.spec.replicas),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replicas",
        cel: "self.replicas != 0",
        message: "replicas must not be 0: to stop all members and keep their volumes, set spec.hibernated to true",
        keeps: |new, _| new.spec.replicas != 0,
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.storage.logBudget",
        cel: "isQuantity(string(self.storage.logBudget)) && quantity(string(self.storage.logBudget)).compareTo(quantity('256Mi')) >= 0",
        message: "storage.logBudget must be a quantity of at least 256Mi: a member's log needs four segments of 64Mi",
        keeps: |new, _| {
            quantity::units(&new.spec.storage.log_budget)
                .is_some_and(|bytes| bytes >= LOG_BUDGET_BYTES_MIN)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.storage.size",
        cel: "isQuantity(string(self.storage.size)) && (!isQuantity(string(self.storage.logBudget)) || quantity(string(self.storage.size)).compareTo(quantity(string(self.storage.logBudget)).add(quantity(string(self.storage.logBudget))).add(quantity('512Mi'))) >= 0)",
        message: "storage.size must be a quantity of at least twice storage.logBudget plus 512Mi: snapshots need as much space as the log, and the state on disk needs the rest",
        keeps: |new, _| {
            let storage = &new.spec.storage;
            match (
                quantity::units(&storage.size),
                quantity::units(&storage.log_budget),
            ) {
                (None, _) => false,
                (Some(_), None) => true,
                (Some(size), Some(budget)) => size >= volume_bytes_min(budget),
            }
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.storage.size",
        cel: once_begun!(
            "!isQuantity(string(self.spec.storage.size)) || !isQuantity(string(oldSelf.spec.storage.size)) || quantity(string(self.spec.storage.size)).compareTo(quantity(string(oldSelf.spec.storage.size))) >= 0"
        ),
        message: "storage.size may only grow: a volume cannot be made smaller; a backup can be restored into a cluster with smaller ones",
        keeps: |new, old| {
            old.filter(|old| has_begun(old)).is_none_or(|old| {
                quantity::compare(&new.spec.storage.size, &old.spec.storage.size)
                    != Some(Ordering::Less)
            })
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.storage.className",
        cel: once_begun!(
            "has(self.spec.storage.className) == has(oldSelf.spec.storage.className) && (!has(self.spec.storage.className) || self.spec.storage.className == oldSelf.spec.storage.className)"
        ),
        message: "storage.className may not change: a volume cannot change its class; a backup can be restored into a cluster with another one",
        keeps: |new, old| {
            let old = old.filter(|old| has_begun(old));
            old.is_none_or(|old| new.spec.storage.class_name == old.spec.storage.class_name)
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.storage.accessMode",
        cel: once_begun!("self.spec.storage.accessMode == oldSelf.spec.storage.accessMode"),
        message: "storage.accessMode may not change: a volume cannot change how it is mounted; a backup can be restored into a cluster with another one",
        keeps: |new, old| {
            let old = old.filter(|old| has_begun(old));
            old.is_none_or(|old| new.spec.storage.access_mode == old.spec.storage.access_mode)
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.storage.logBudget",
        cel: once_begun!(
            "!isQuantity(string(self.spec.storage.logBudget)) || !isQuantity(string(oldSelf.spec.storage.logBudget)) || quantity(string(self.spec.storage.logBudget)).compareTo(quantity(string(oldSelf.spec.storage.logBudget))) == 0"
        ),
        message: "storage.logBudget may not change: the log's disk is reserved when a volume is formatted; a backup can be restored into a cluster with another one",
        keeps: |new, old| {
            old.filter(|old| has_begun(old)).is_none_or(|old| {
                let order =
                    quantity::compare(&new.spec.storage.log_budget, &old.spec.storage.log_budget);
                order.is_none_or(Ordering::is_eq)
            })
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.restoredBy",
        cel: "has(self.restoredBy) == has(oldSelf.restoredBy) && (!has(self.restoredBy) || self.restoredBy == oldSelf.restoredBy)",
        message: "restoredBy may not change: it only applies when a cluster first starts",
        keeps: |new, old| old.is_none_or(|old| new.spec.restored_by == old.spec.restored_by),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.recovery.fromClaims",
        cel: "!has(self.restoredBy) || !has(self.recovery.fromClaims) || size(self.recovery.fromClaims) == 0",
        message: "recovery.fromClaims is not allowed with restoredBy: a store begins with volumes or with a backup",
        keeps: |new, _| new.spec.restored_by.is_none() || new.spec.recovery.from_claims.is_empty(),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.drillEvery",
        cel: "!has(self.backup) || (self.backup.drillEvery.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.backup.drillEvery) >= duration('1m') && duration(self.backup.drillEvery) <= duration('8760h'))",
        message: "backup.drillEvery must be hours, minutes and seconds like 30m or 24h, from 1m to 8760h",
        keeps: |new, _| {
            backup::of(new).is_none_or(|policy| {
                duration::seconds(&policy.drill_every)
                    .is_some_and(|seconds| (60..=8_760 * 3600).contains(&seconds))
            })
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replacement.after",
        cel: "self.replacement.after != '' && self.replacement.after.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.replacement.after) >= duration('10s') && duration(self.replacement.after) <= duration('24h')",
        message: "replacement.after must be hours, minutes and seconds like 90s or 1h30m, from 10s to 24h: in a shorter time, a restart would count as a loss",
        keeps: |new, _| {
            duration::seconds(&new.spec.replacement.after).is_some_and(|seconds| {
                (REPLACEMENT_AFTER_SECONDS_MIN..=REPLACEMENT_AFTER_SECONDS_MAX).contains(&seconds)
            })
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replacement.maxPerHour",
        cel: "self.replacement.maxPerHour >= 1 && self.replacement.maxPerHour <= 10",
        message: "replacement.maxPerHour must be 1 to 10",
        keeps: |new, _| {
            (1..=REPLACEMENTS_PER_HOUR_MAX).contains(&new.spec.replacement.max_per_hour)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.resources.requests",
        cel: "!has(self.resources.requests.memory) || !has(self.resources.limits) || !has(self.resources.limits.memory) || !isQuantity(string(self.resources.requests.memory)) || !isQuantity(string(self.resources.limits.memory)) || quantity(string(self.resources.requests.memory)).compareTo(quantity(string(self.resources.limits.memory))) <= 0",
        message: "resources.requests: memory must not be above resources.limits",
        keeps: |new, _| resources::is_within_limit(&new.spec.resources, "memory"),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.resources.requests",
        cel: "!has(self.resources.requests.ephemeral__dash__storage) || !has(self.resources.limits) || !has(self.resources.limits.ephemeral__dash__storage) || !isQuantity(string(self.resources.requests.ephemeral__dash__storage)) || !isQuantity(string(self.resources.limits.ephemeral__dash__storage)) || quantity(string(self.resources.requests.ephemeral__dash__storage)).compareTo(quantity(string(self.resources.limits.ephemeral__dash__storage))) <= 0",
        message: "resources.requests: ephemeral-storage must not be above resources.limits",
        keeps: |new, _| resources::is_within_limit(&new.spec.resources, "ephemeral-storage"),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.url",
        cel: "!has(self.backup) || self.backup.destination.url.matches('^((s3|gs|azure)://(.|\\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$')",
        message: "backup.destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/folder",
        keeps: |new, _| {
            let url = backup::of(new).map(|policy| policy.destination.url.as_str());
            url.is_none_or(backup::is_url)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.account",
        cel: "!has(self.backup) || (self.backup.destination.url.startsWith('azure://') ? has(self.backup.destination.account) || has(self.backup.destination.credentials) : !has(self.backup.destination.account))",
        message: "backup.destination.account is required for azure://, unless the Secret in credentials names the account, and for nothing else",
        keeps: |new, _| {
            backup::of(new).is_none_or(|policy| backup::has_its_account(&policy.destination))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.volumeClaim",
        cel: "!has(self.backup) || has(self.backup.destination.volumeClaim) == self.backup.destination.url.startsWith('file://')",
        message: "backup.destination.volumeClaim is required for file:// and for nothing else",
        keeps: |new, _| {
            backup::of(new).is_none_or(|policy| backup::has_its_volume(&policy.destination))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.endpoint",
        cel: "!has(self.backup) || !has(self.backup.destination.endpoint) || (self.backup.destination.endpoint.matches('^https?://[^/?#@]+/?$') && !self.backup.destination.url.startsWith('file://'))",
        message: "backup.destination.endpoint must be http:// or https://, a host and a port, and is not allowed for file:///",
        keeps: |new, _| {
            backup::of(new).is_none_or(|policy| backup::has_good_endpoint(&policy.destination))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.encryptionKeys",
        cel: "!has(self.backup) || !has(self.backup.destination.encryptionKeys) || !has(self.backup.destination.credentials) || self.backup.destination.encryptionKeys.name != self.backup.destination.credentials.name",
        message: "backup.destination.encryptionKeys must be another Secret than credentials: each of its values is a key",
        keeps: |new, _| {
            backup::of(new).is_none_or(|policy| {
                let keys = policy.destination.encryption_keys.as_ref();
                keys.is_none() || keys != policy.destination.credentials.as_ref()
            })
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.schedule",
        cel: "!has(self.backup) || (self.backup.schedule.matches('$fields') && !self.backup.schedule.matches('$backwards'))",
        message: "backup.schedule must be five fields, like 0 3 * * *: minute 0-59, hour 0-23, day of month 1-31, month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT; a range runs upwards, and some day must be like that",
        keeps: |new, _| backup::malformed(new) != Some(Malformed::Fields),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.timeZone",
        cel: "!has(self.backup) || self.backup.timeZone.matches('$zones')",
        message: "backup.timeZone must be a name of the IANA database, like Europe/Berlin or UTC",
        keeps: |new, _| backup::malformed(new) != Some(Malformed::Zone),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.keep.count",
        cel: "!has(self.backup) || (self.backup.keep.count >= 1 && self.backup.keep.count <= 1000)",
        message: "backup.keep.count must be 1 to 1000",
        keeps: |new, _| {
            backup::of(new).is_none_or(|policy| (1..=BACKUPS_KEPT_MAX).contains(&policy.keep.count))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.keep.days",
        cel: "!has(self.backup) || !has(self.backup.keep.days) || (self.backup.keep.days >= 1 && self.backup.keep.days <= 3650)",
        message: "backup.keep.days must be 1 to 3650",
        keeps: |new, _| {
            let days = backup::of(new).and_then(|policy| policy.keep.days);
            days.is_none_or(|days| (1..=BACKUP_DAYS_MAX).contains(&days))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.bytesPerSecondMax",
        cel: "!has(self.backup) || !has(self.backup.bytesPerSecondMax) || (isQuantity(string(self.backup.bytesPerSecondMax)) && quantity(string(self.backup.bytesPerSecondMax)).compareTo(quantity('64Ki')) >= 0)",
        message: "backup.bytesPerSecondMax must be a quantity of at least 64Ki",
        keeps: |new, _| {
            let bound = backup::of(new).and_then(|policy| policy.bytes_per_second_max.as_ref());
            bound.is_none_or(|bound| {
                quantity::units(bound).is_some_and(|bytes| bytes >= BACKUP_BYTES_PER_SECOND_MIN)
            })
        },
    },
];

/// Lowest allowed limit of a backup's speed. Below it, even a small store would take days.
pub const BACKUP_BYTES_PER_SECOND_MIN: u64 = 64 << 10;
/// The upper bounds of the fields in `spec.backup.keep`.
pub const BACKUPS_KEPT_MAX: i32 = 1000;
pub const BACKUP_DAYS_MAX: i32 = 3650;

/// Returns every rule that the object breaks, in the order of [`RULES`]. With `old`, the transition rules are
/// checked too. Problems with compute resources and the pod template follow, which no CEL rule can express.
pub fn validate(new: &TaskStoreCluster, old: Option<&TaskStoreCluster>) -> Vec<Violation> {
    let mut violations = broken(RULES.iter(), new, old);
    violations.extend(resources::violations(&new.spec.resources));
    violations.extend(template::violations(new));
    violations
}

/// Returns the violations that stop the operator from managing the cluster. Violations that stop only backups are left
/// out.
pub fn obstacles(cluster: &TaskStoreCluster) -> Vec<Violation> {
    let mut violations = validate(cluster, None);
    violations.retain(|violation| !violation.is_of_backups());
    violations
}

/// Returns the violations that stop only the cluster's backups.
pub fn obstacles_to_backups(cluster: &TaskStoreCluster) -> Vec<Violation> {
    let of_backups = RULES.iter();
    let of_backups = of_backups.filter(|rule| rule.field.starts_with(OF_BACKUPS));
    broken(of_backups, cluster, None)
}

fn broken<'a>(
    rules: impl Iterator<Item = &'a Rule>,
    new: &TaskStoreCluster,
    old: Option<&TaskStoreCluster>,
) -> Vec<Violation> {
    let broken = rules.filter(|rule| !(rule.keeps)(new, old));
    let violation = |rule: &Rule| Violation {
        field: rule.field.into(),
        message: rule.message.into(),
    };
    broken.map(violation).collect()
}

fn is_service_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.ends_with('-')
        && name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}
