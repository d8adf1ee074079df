//! Validation of a TaskStoreCluster. Each rule has two forms: CEL for the API server, and Rust for the operator, which
//! checks again on every reconcile because an object may predate a rule. `cases` keeps the two in agreement.
//!
//! The operator does not evaluate the CEL itself (kube's `cel` feature): that engine recompiles our large regular
//! expressions on every call, and overflows on quantities such as `1e99`, which the schema accepts.
//!
//! The API server skips a transition rule if the old or new value is absent, so these rules are attached to nodes that
//! always exist, and test optional fields with `has()`. CEL cannot see the pod template or fractional quantities, so
//! only Rust checks those (`template`, `resources`). It also checks `quotas`, whose nested lists are costly in CEL.

mod autoscaling;
mod backup;
#[doc(hidden)]
pub mod cases;
mod metadata;
mod quotas;
mod resources;
pub mod restore;
mod template;

use std::borrow::Cow;
use std::cmp::Ordering;

use kube::ResourceExt;

use crate::access::DefaultAccess;
use crate::cluster::TaskStoreCluster;
use crate::job::Job;
use crate::names::{CLUSTER_NAME_CHARS_MAX, is_own_secret};
use crate::schedule::ScheduleError;
use crate::{duration, quantity};

/// Four segments, because a snapshot is taken at a quarter of the budget.
pub const LOG_BUDGET_BYTES_MIN: u64 = 256 << 20;
/// Disk space reserved for the on-disk state, in addition to the log and snapshots.
const STATE_BYTES_MIN: u64 = 512 << 20;

/// A member or kubelet can take this long to restart, so a shorter delay would replace healthy members.
pub const REPLACEMENT_AFTER_SECONDS_MIN: u64 = 10;
pub const REPLACEMENT_AFTER_SECONDS_MAX: u64 = 24 * 3600;
/// Also the capacity of `status.replacements`.
pub const REPLACEMENTS_PER_HOUR_MAX: i32 = 10;

fn volume_bytes_min(log_budget_bytes: u64) -> u64 {
    log_budget_bytes
        .saturating_mul(2)
        .saturating_add(STATE_BYTES_MIN)
}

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
    pub fn new(field: impl Into<Cow<'static, str>>, message: impl Into<Cow<'static, str>>) -> Self {
        let (field, message) = (field.into(), message.into());
        Self { field, message }
    }

    fn is_about_backups(&self) -> bool {
        self.field.starts_with(BACKUP_FIELDS)
    }
}

const BACKUP_FIELDS: &str = "spec.backup.";

/// The schema node that a rule is attached to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// The whole object. Only here can CEL see `metadata.name`.
    Object,
    Spec,
}

/// A validation rule, in CEL and in Rust.
pub struct Rule {
    pub scope: Scope,
    pub field: &'static str,
    /// True if the object is valid. It may contain the placeholders of [`crate::schedule::patterns`].
    pub cel: &'static str,
    pub message: &'static str,
    /// The same check in Rust. `old` is set only on updates.
    is_valid: fn(new: &TaskStoreCluster, old: Option<&TaskStoreCluster>) -> bool,
}

/// Until the store is initialized its volumes hold no data, so `spec.storage` can still be corrected.
fn is_initialized(cluster: &TaskStoreCluster) -> bool {
    let status = cluster.status.as_ref();
    let identity = status.and_then(|status| status.identity.as_ref());
    identity.is_some_and(|identity| identity.initialized)
}

/// A CEL rule that applies only once the store is initialized.
macro_rules! once_initialized {
    ($rule:literal) => {
        concat!(
            "!has(oldSelf.status) || !has(oldSelf.status.identity) || !oldSelf.status.identity.initialized || (",
            $rule,
            ")"
        )
    };
}

/// The rules that the schema cannot express, or would report unhelpfully: an `enum` for `replicas` would not explain
/// why 4 is rejected.
pub const RULES: &[Rule] = &[
    Rule {
        scope: Scope::Object,
        field: "metadata.name",
        cel: "size(self.metadata.name) <= 46",
        message: "metadata.name must be at most 46 characters: pod and Service names are derived from it and limited to 63",
        is_valid: |new, _| new.name_any().chars().count() <= CLUSTER_NAME_CHARS_MAX,
    },
    Rule {
        scope: Scope::Object,
        field: "metadata.name",
        cel: "self.metadata.name.matches('^[a-z]([-a-z0-9]*[a-z0-9])?$')",
        message: "metadata.name must be a DNS label that starts with a letter (a-z, 0-9 and '-'): Services are named after it",
        is_valid: |new, _| is_service_name(&new.name_any()),
    },
    Rule {
        scope: Scope::Object,
        field: "metadata.name",
        cel: "!self.metadata.name.endsWith('-peers')",
        message: "metadata.name must not end with '-peers': it could collide with another cluster's headless Service",
        is_valid: |new, _| !new.name_any().ends_with("-peers"),
    },
    Rule {
        scope: Scope::Object,
        field: "spec.tls.secretName",
        cel: "!has(self.spec.tls) || !has(self.spec.tls.secretName) || !self.spec.tls.secretName.startsWith(self.metadata.name) || !self.spec.tls.secretName.substring(size(self.metadata.name)).matches('^-(ca|client-tls|[0-9]+-[0-9]+-tls)$')",
        message: "spec.tls.secretName must not be a Secret that the operator manages for this cluster; omit it to use the cluster's own CA",
        is_valid: |new, _| {
            let secret = new.spec.tls.secret_name.as_deref();
            !secret.is_some_and(|secret| is_own_secret(&new.name_any(), secret))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.defaultAccess",
        cel: "!has(self.defaultAccess) || self.defaultAccess != 'Open' || !has(self.access)",
        message: "defaultAccess must not be Open while access is set: an open store ignores access rules",
        is_valid: |new, _| {
            new.spec.default_access != Some(DefaultAccess::Open) || new.spec.access.is_none()
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replicas",
        cel: "has(self.members) || self.replicas in [0, 1, 3, 5, 7]",
        message: "replicas must be 1, 3, 5 or 7: an even number of voters tolerates no more failures than the odd number below it; to scale an app in sidecar mode freely, set spec.members",
        is_valid: |new, _| {
            new.spec.members.is_some() || [0, 1, 3, 5, 7].contains(&new.spec.replicas)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replicas",
        cel: "has(self.members) || self.replicas != 0",
        message: "replicas must not be 0: to stop all members and keep their volumes, set spec.hibernated to true",
        is_valid: |new, _| new.spec.members.is_some() || new.spec.replicas != 0,
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.members",
        cel: "!has(self.members) || self.members in [1, 3, 5, 7]",
        message: "members must be 1, 3, 5 or 7: an even number of voters tolerates no more failures than the odd number below it",
        is_valid: |new, _| new.spec.members.is_none_or(|it| [1, 3, 5, 7].contains(&it)),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.members",
        cel: "!has(self.members) || has(self.template)",
        message: "members requires template: outside sidecar mode, replicas is the number of members",
        is_valid: |new, _| new.spec.members.is_none() || new.spec.template.is_some(),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.members",
        cel: "has(self.members) || !has(oldSelf.members) || self.replicas == oldSelf.members",
        message: "members can be removed only while replicas equals it, because replicas then sets the number of voters: remove the autoscaler first",
        is_valid: |new, old| {
            let before = old.and_then(|old| old.spec.members);
            new.spec.members.is_some() || before.is_none_or(|it| it == new.spec.replicas)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.storage.logBudget",
        cel: "isQuantity(string(self.storage.logBudget)) && quantity(string(self.storage.logBudget)).compareTo(quantity('256Mi')) >= 0",
        message: "storage.logBudget must be a quantity of at least 256Mi: a member's log needs four segments of 64Mi",
        is_valid: |new, _| {
            quantity::units(&new.spec.storage.log_budget)
                .is_some_and(|bytes| bytes >= LOG_BUDGET_BYTES_MIN)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.storage.size",
        cel: "isQuantity(string(self.storage.size)) && (!isQuantity(string(self.storage.logBudget)) || quantity(string(self.storage.size)).compareTo(quantity(string(self.storage.logBudget)).add(quantity(string(self.storage.logBudget))).add(quantity('512Mi'))) >= 0)",
        message: "storage.size must be a quantity of at least twice storage.logBudget plus 512Mi: snapshots need as much space as the log, and the on-disk state needs the rest",
        is_valid: |new, _| {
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
        cel: once_initialized!(
            "!isQuantity(string(self.spec.storage.size)) || !isQuantity(string(oldSelf.spec.storage.size)) || quantity(string(self.spec.storage.size)).compareTo(quantity(string(oldSelf.spec.storage.size))) >= 0 || (has(oldSelf.status.volumeSize) && isQuantity(string(oldSelf.status.volumeSize)) && quantity(string(self.spec.storage.size)).compareTo(quantity(string(oldSelf.status.volumeSize))) >= 0)"
        ),
        message: "storage.size cannot be decreased below the largest volume (status.volumeSize): to shrink the volumes, restore a backup into a new cluster",
        is_valid: |new, old| {
            old.filter(|old| is_initialized(old)).is_none_or(|old| {
                let largest = old.status.as_ref().and_then(|it| it.volume_size.as_ref());
                let mut floors = largest.into_iter().chain([&old.spec.storage.size]);
                floors
                    .any(|it| quantity::compare(&new.spec.storage.size, it) != Some(Ordering::Less))
            })
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.storage.accessMode",
        cel: once_initialized!("self.spec.storage.accessMode == oldSelf.spec.storage.accessMode"),
        message: "storage.accessMode is immutable once the store is initialized: to change it, restore a backup into a new cluster",
        is_valid: |new, old| {
            let old = old.filter(|old| is_initialized(old));
            old.is_none_or(|old| new.spec.storage.access_mode == old.spec.storage.access_mode)
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.storage.logBudget",
        cel: once_initialized!(
            "!isQuantity(string(self.spec.storage.logBudget)) || !isQuantity(string(oldSelf.spec.storage.logBudget)) || quantity(string(self.spec.storage.logBudget)).compareTo(quantity(string(oldSelf.spec.storage.logBudget))) == 0"
        ),
        message: "storage.logBudget is immutable once the store is initialized: to change it, restore a backup into a new cluster",
        is_valid: |new, old| {
            old.filter(|old| is_initialized(old)).is_none_or(|old| {
                let order =
                    quantity::compare(&new.spec.storage.log_budget, &old.spec.storage.log_budget);
                order.is_none_or(Ordering::is_eq)
            })
        },
    },
    Rule {
        scope: Scope::Object,
        field: "spec.restoredBy",
        cel: "has(self.spec.restoredBy) ? has(oldSelf.spec.restoredBy) && self.spec.restoredBy == oldSelf.spec.restoredBy : !has(oldSelf.spec.restoredBy) || (has(oldSelf.status) && has(oldSelf.status.identity) && oldSelf.status.identity.initialized && !(has(oldSelf.status.operation) && oldSelf.status.operation.kind == 'Restore'))",
        message: "restoredBy is immutable, except that it can be removed once the store has started",
        is_valid: |new, old| {
            old.is_none_or(|old| {
                let operation = old.status.as_ref().and_then(|it| it.operation.as_ref());
                let has_started = is_initialized(old)
                    && !operation.is_some_and(|it| matches!(it.job, Job::Restore(_)));
                new.spec.restored_by == old.spec.restored_by
                    || new.spec.restored_by.is_none() && has_started
            })
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.recovery.fromClaims",
        cel: "!has(self.restoredBy) || !has(self.recovery.fromClaims) || size(self.recovery.fromClaims) == 0",
        message: "recovery.fromClaims is not allowed with restoredBy: a cluster starts from either existing volumes or a backup",
        is_valid: |new, _| {
            new.spec.restored_by.is_none() || new.spec.recovery.from_claims.is_empty()
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.recovery.stopBefore",
        cel: "!has(self.recovery.stopBefore) || (has(self.recovery.fromClaims) && size(self.recovery.fromClaims) > 0)",
        message: "recovery.stopBefore requires recovery.fromClaims: only a recovery from existing volumes can drop log entries",
        is_valid: |new, _| {
            new.spec.recovery.stop_before.is_none() || !new.spec.recovery.from_claims.is_empty()
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.recovery.stopBefore",
        cel: "!has(self.recovery.stopBefore) || (self.recovery.stopBefore.matches('^[^/]+/[0-9]{1,5}/[0-9]{1,19}$') && int(self.recovery.stopBefore.split('/')[1]) <= 65535)",
        message: "recovery.stopBefore must be CLUSTER_ID/INCARNATION/INDEX: copy it from status.replayCrash.entry",
        is_valid: |new, _| {
            let recovery = &new.spec.recovery;
            recovery.stop_before.is_none() || recovery.stop_entry().is_some()
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.drillEvery",
        cel: "!has(self.backup) || (self.backup.drillEvery.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.backup.drillEvery) >= duration('1m') && duration(self.backup.drillEvery) <= duration('8760h'))",
        message: "backup.drillEvery must be a duration from 1m to 8760h, such as 30m or 24h (units: h, m, s)",
        is_valid: |new, _| {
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
        message: "replacement.after must be a duration from 10s to 24h, such as 90s or 1h30m (units: h, m, s)",
        is_valid: |new, _| {
            duration::seconds(&new.spec.replacement.after).is_some_and(|seconds| {
                (REPLACEMENT_AFTER_SECONDS_MIN..=REPLACEMENT_AFTER_SECONDS_MAX).contains(&seconds)
            })
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.replacement.maxPerHour",
        cel: "self.replacement.maxPerHour >= 1 && self.replacement.maxPerHour <= 10",
        message: "replacement.maxPerHour must be between 1 and 10",
        is_valid: |new, _| {
            (1..=REPLACEMENTS_PER_HOUR_MAX).contains(&new.spec.replacement.max_per_hour)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.resources.requests",
        cel: "!has(self.resources.requests.memory) || !has(self.resources.limits) || !has(self.resources.limits.memory) || !isQuantity(string(self.resources.requests.memory)) || !isQuantity(string(self.resources.limits.memory)) || quantity(string(self.resources.requests.memory)).compareTo(quantity(string(self.resources.limits.memory))) <= 0",
        message: "resources.requests: memory must not exceed resources.limits",
        is_valid: |new, _| resources::is_within_limit(&new.spec.resources, "memory"),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.resources.requests",
        cel: "!has(self.resources.requests.ephemeral__dash__storage) || !has(self.resources.limits) || !has(self.resources.limits.ephemeral__dash__storage) || !isQuantity(string(self.resources.requests.ephemeral__dash__storage)) || !isQuantity(string(self.resources.limits.ephemeral__dash__storage)) || quantity(string(self.resources.requests.ephemeral__dash__storage)).compareTo(quantity(string(self.resources.limits.ephemeral__dash__storage))) <= 0",
        message: "resources.requests: ephemeral-storage must not exceed resources.limits",
        is_valid: |new, _| resources::is_within_limit(&new.spec.resources, "ephemeral-storage"),
    },
    autoscaling::MEMORY_MIN,
    autoscaling::MEMORY_MAX,
    autoscaling::MEMORY_OVERRIDE,
    autoscaling::STORAGE_MIN,
    autoscaling::STORAGE_MAX,
    autoscaling::SCALE_DOWN_AFTER,
    backup::url_rule!("backup", backup::of, scope: Scope::Spec),
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.whenRecreated",
        cel: "!has(self.backup) || self.backup.whenRecreated != 'Restore' || self.backup.logShipping",
        message: "backup.whenRecreated: Restore requires backup.logShipping: a store that ships nothing looks lost",
        is_valid: |new, _| {
            backup::of(new)
                .is_none_or(|policy| !policy.restores_when_recreated() || policy.log_shipping)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.allowTakeover",
        cel: "!has(self.backup) || !self.backup.allowTakeover || self.backup.logShipping",
        message: "backup.allowTakeover requires backup.logShipping: a standby follows the shipped log",
        is_valid: |new, _| {
            backup::of(new).is_none_or(|policy| !policy.allow_takeover || policy.log_shipping)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.url",
        cel: "!has(self.backup) || !has(oldSelf.backup) || !self.backup.allowTakeover || !oldSelf.backup.allowTakeover || self.backup.destination.url == oldSelf.backup.destination.url",
        message: "backup.destination.url is immutable while backup.allowTakeover is set: a standby could no longer seal this store",
        is_valid: |new, old| {
            backup::takeover_destinations(new, old).is_none_or(|(new, old)| new.url == old.url)
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination",
        cel: "!has(self.backup) || !has(oldSelf.backup) || !self.backup.allowTakeover || !oldSelf.backup.allowTakeover || self.backup.destination.url != oldSelf.backup.destination.url || ((has(self.backup.destination.endpoint) ? has(oldSelf.backup.destination.endpoint) && self.backup.destination.endpoint == oldSelf.backup.destination.endpoint : !has(oldSelf.backup.destination.endpoint)) && (has(self.backup.destination.account) ? has(oldSelf.backup.destination.account) && self.backup.destination.account == oldSelf.backup.destination.account : !has(oldSelf.backup.destination.account)) && (has(self.backup.destination.volumeClaim) ? has(oldSelf.backup.destination.volumeClaim) && self.backup.destination.volumeClaim == oldSelf.backup.destination.volumeClaim : !has(oldSelf.backup.destination.volumeClaim)))",
        message: "backup.destination: endpoint, account and volumeClaim are immutable while backup.allowTakeover is set: a standby could no longer seal this store",
        is_valid: |new, old| {
            let both = backup::takeover_destinations(new, old);
            both.is_none_or(|(new, old)| new.url != old.url || new.has_same_location(old))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.account",
        cel: "!has(self.backup) || (self.backup.destination.url.startsWith('azure://') ? has(self.backup.destination.account) || has(self.backup.destination.credentials) : !has(self.backup.destination.account))",
        message: "backup.destination.account is required for azure:// unless the credentials Secret provides it, and not allowed otherwise",
        is_valid: |new, _| {
            backup::of(new).is_none_or(|policy| backup::has_valid_account(&policy.destination))
        },
    },
    backup::volume_rule!("backup", backup::of, scope: Scope::Spec),
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.endpoint",
        cel: "!has(self.backup) || !has(self.backup.destination.endpoint) || (self.backup.destination.endpoint.matches('^https?://[^/?#@]+/?$') && !self.backup.destination.url.startsWith('file://'))",
        message: "backup.destination.endpoint must be http(s)://host[:port], and is not allowed for file://",
        is_valid: |new, _| {
            backup::of(new).is_none_or(|policy| backup::has_valid_endpoint(&policy.destination))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.destination.encryptionKeys",
        cel: "!has(self.backup) || !has(self.backup.destination.encryptionKeys) || !has(self.backup.destination.credentials) || self.backup.destination.encryptionKeys.name != self.backup.destination.credentials.name",
        message: "backup.destination.encryptionKeys must be a different Secret from credentials: every value in it is used as a key",
        is_valid: |new, _| {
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
        message: "backup.schedule must be a cron expression with five fields, such as 0 3 * * *: minute 0-59, hour 0-23, day of month 1-31, month 1-12 or JAN-DEC, day of week 0-7 or SUN-SAT; ranges must ascend, and the date must exist",
        is_valid: |new, _| backup::schedule_error(new) != Some(ScheduleError::Fields),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.timeZone",
        cel: "!has(self.backup) || self.backup.timeZone.matches('$zones')",
        message: "backup.timeZone must be an IANA time zone, such as Europe/Berlin or UTC",
        is_valid: |new, _| backup::schedule_error(new) != Some(ScheduleError::Zone),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.jitter",
        cel: "!has(self.backup) || !has(self.backup.jitter) || (self.backup.jitter.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.backup.jitter) <= duration('12h'))",
        message: "backup.jitter must be a duration of at most 12h, such as 30m or 2h (units: h, m, s)",
        is_valid: |new, _| backup::of(new).is_none_or(|policy| policy.jitter().is_some()),
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.keep.count",
        cel: "!has(self.backup) || !has(self.backup.keep.count) || (self.backup.keep.count >= 1 && self.backup.keep.count <= 1000)",
        message: "backup.keep.count must be between 1 and 1000",
        is_valid: |new, _| {
            backup::of(new)
                .and_then(|policy| policy.keep.count)
                .is_none_or(|count| (1..=BACKUPS_KEPT_MAX).contains(&count))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.keep.days",
        cel: "!has(self.backup) || !has(self.backup.keep.days) || (self.backup.keep.days >= 1 && self.backup.keep.days <= 3650)",
        message: "backup.keep.days must be between 1 and 3650",
        is_valid: |new, _| {
            let days = backup::of(new).and_then(|policy| policy.keep.days);
            days.is_none_or(|days| (1..=BACKUP_DAYS_MAX).contains(&days))
        },
    },
    Rule {
        scope: Scope::Spec,
        field: "spec.backup.bytesPerSecondMax",
        cel: "!has(self.backup) || !has(self.backup.bytesPerSecondMax) || (isQuantity(string(self.backup.bytesPerSecondMax)) && quantity(string(self.backup.bytesPerSecondMax)).compareTo(quantity('64Ki')) >= 0)",
        message: "backup.bytesPerSecondMax must be a quantity of at least 64Ki",
        is_valid: |new, _| {
            let bound = backup::of(new).and_then(|policy| policy.bytes_per_second_max.as_ref());
            bound.is_none_or(|bound| {
                quantity::units(bound).is_some_and(|bytes| bytes >= BACKUP_BYTES_PER_SECOND_MIN)
            })
        },
    },
];

/// Below this, even a small store would take days to back up.
pub const BACKUP_BYTES_PER_SECOND_MIN: u64 = 64 << 10;
pub const BACKUPS_KEPT_MAX: i32 = 1000;
pub const BACKUP_DAYS_MAX: i32 = 3650;

/// Returns all violations: those of [`RULES`] in order, then those that CEL cannot check. With `old`, transition rules
/// are checked too.
pub fn validate(new: &TaskStoreCluster, old: Option<&TaskStoreCluster>) -> Vec<Violation> {
    let mut violations = broken(RULES.iter(), new, old);
    violations.extend(resources::violations(&new.spec.resources));
    violations.extend(quotas::violations(&new.spec.quotas));
    violations.extend(template::violations(new));
    violations.extend(metadata::violations(&new.spec));
    violations
}

/// Returns the violations that block reconciliation. Invalid backup settings do not.
pub fn blocking_violations(cluster: &TaskStoreCluster) -> Vec<Violation> {
    let mut violations = validate(cluster, None);
    violations.retain(|violation| !violation.is_about_backups());
    violations
}

pub fn backup_violations(cluster: &TaskStoreCluster) -> Vec<Violation> {
    let of_backups = RULES.iter();
    let of_backups = of_backups.filter(|rule| rule.field.starts_with(BACKUP_FIELDS));
    broken(of_backups, cluster, None)
}

fn broken<'a>(
    rules: impl Iterator<Item = &'a Rule>,
    new: &TaskStoreCluster,
    old: Option<&TaskStoreCluster>,
) -> Vec<Violation> {
    let broken = rules.filter(|rule| !(rule.is_valid)(new, old));
    let violation = |rule: &Rule| Violation::new(rule.field, rule.message);
    broken.map(violation).collect()
}

fn is_service_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_lowercase())
        && !name.ends_with('-')
        && name
            .bytes()
            .all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-')
}
