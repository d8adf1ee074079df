//! Validation of a TaskStoreRestore's spec, in CEL and in Rust like that of a cluster.

mod cases;

use super::Violation;
use super::backup::{url_rule, volume_rule};
use crate::duration;
use crate::restore::{BucketSource, TaskStoreRestoreSpec};
use crate::split::{PATTERNS_MAX, is_pattern};
use crate::standby::{DRAIN_SECONDS_MAX, FollowSource, Promote};

pub use cases::cases;

pub struct Rule {
    pub field: &'static str,
    /// True if the spec is valid.
    pub cel: &'static str,
    pub message: &'static str,
    /// The same check in Rust. `old` is set only on updates.
    is_valid: fn(new: &TaskStoreRestoreSpec, old: Option<&TaskStoreRestoreSpec>) -> bool,
}

/// 9999-01-01T00:00:00Z in Unix seconds.
const YEAR_9999: i64 = 253_370_764_800;

pub const RULES: &[Rule] = &[
    Rule {
        field: "spec",
        cel: "has(self.source.follow) && has(oldSelf.source.follow) \
            ? self.cluster == oldSelf.cluster && self.source.follow.destination == oldSelf.source.follow.destination \
              && self.source.follow.clusterId == oldSelf.source.follow.clusterId \
              && self.source.follow.drain == oldSelf.source.follow.drain \
              && has(self.source.follow.namespaces) == has(oldSelf.source.follow.namespaces) \
              && (!has(self.source.follow.namespaces) || self.source.follow.namespaces == oldSelf.source.follow.namespaces) \
            : self == oldSelf",
        message: "spec is immutable, except for source.follow.promote: create a new TaskStoreRestore instead",
        is_valid: |spec, old| old.is_none_or(|old| without_promote(spec) == without_promote(old)),
    },
    Rule {
        field: "spec.source.follow.promote",
        cel: "!has(self.source.follow) || !has(oldSelf.source.follow) || oldSelf.source.follow.promote == 'Never' \
            || self.source.follow.promote in [oldSelf.source.follow.promote, 'ForcedFailover'] \
            || (self.source.follow.promote == 'Failover' && oldSelf.source.follow.promote == 'Switchover')",
        message: "source.follow.promote can only change from Never to Switchover to Failover to ForcedFailover: a promotion cannot be undone",
        is_valid: |spec, old| {
            let both = follow(spec).zip(old.and_then(follow));
            both.is_none_or(|(new, old)| new.promote >= old.promote)
        },
    },
    Rule {
        field: "spec.source",
        cel: "[has(self.source.backup), has(self.source.bucket), has(self.source.follow)].exists_one(set, set)",
        message: "source must have exactly one of backup, bucket and follow",
        is_valid: |TaskStoreRestoreSpec { source, .. }, _| {
            let set = [
                source.backup.is_some(),
                source.bucket.is_some(),
                source.follow.is_some(),
            ];
            set.into_iter().filter(|set| *set).count() == 1
        },
    },
    Rule {
        field: "spec.source.follow",
        cel: "!has(self.source.follow) || (!has(self.cluster.inPlace) && (!has(self.upto) || (!has(self.upto.index) && !has(self.upto.time))))",
        message: "source.follow is not allowed with upto or cluster.inPlace: a standby is a new cluster that follows the whole log",
        is_valid: |spec, _| {
            spec.source.follow.is_none() || (spec.upto.is_none() && spec.cluster.in_place.is_none())
        },
    },
    Rule {
        field: "spec.source.follow.drain",
        cel: "!has(self.source.follow) || (self.source.follow.drain.matches('^([0-9]{1,5}h)?([0-9]{1,5}m)?([0-9]{1,5}s)?$') && duration(self.source.follow.drain) <= duration('1h'))",
        message: "source.follow.drain must be a duration from 0s to 1h, such as 30s or 5m (units: h, m, s)",
        is_valid: |spec, _| {
            follow(spec).is_none_or(|follow| {
                duration::seconds(&follow.drain).is_some_and(|seconds| seconds <= DRAIN_SECONDS_MAX)
            })
        },
    },
    // A template that yields an empty list must not take over the whole store.
    Rule {
        field: "spec.source.follow.namespaces",
        cel: "!has(self.source.follow) || !has(self.source.follow.namespaces) || size(self.source.follow.namespaces) > 0",
        message: "source.follow.namespaces must have 1 to 64 entries: omit it to take over the whole store",
        is_valid: |spec, _| {
            namespaces(spec).is_none_or(|all| (1..=PATTERNS_MAX).contains(&all.len()))
        },
    },
    Rule {
        field: "spec.source.follow.namespaces",
        cel: "!has(self.source.follow) || !has(self.source.follow.namespaces) \
            || self.source.follow.namespaces.all(name, name.matches('^[0-9A-Za-z_][0-9A-Za-z._-]{0,62}[*]?$'))",
        message: "source.follow.namespaces must be names such as billing or prefixes such as eu-*: 1 to 63 characters of A-Z, a-z, 0-9, '_', '.' and '-', not starting with '.' or '-', and an optional '*' at the end",
        is_valid: |spec, _| namespaces(spec).is_none_or(|all| all.iter().all(|it| is_pattern(it))),
    },
    url_rule!("source.follow", follow),
    volume_rule!("source.follow", follow),
    url_rule!("source.bucket", bucket),
    volume_rule!("source.bucket", bucket),
    Rule {
        field: "spec.upto",
        cel: "!has(self.upto) || !has(self.upto.index) || !has(self.upto.time)",
        message: "upto must have at most one of index and time",
        is_valid: |spec, _| spec.upto.index.is_none() || spec.upto.time.is_none(),
    },
    // The operator cannot parse later times, and one such object would break listing for all.
    Rule {
        field: "spec.upto.time",
        cel: "!has(self.upto) || !has(self.upto.time) || self.upto.time < timestamp('9999-01-01T00:00:00Z')",
        message: "upto.time must be before the year 9999",
        is_valid: |spec, _| {
            let time = spec.upto.time.as_ref();
            time.is_none_or(|time| time.0.as_second() < YEAR_9999)
        },
    },
    Rule {
        field: "spec.cluster",
        cel: "has(self.cluster.spec) != has(self.cluster.inPlace)",
        message: "cluster must have exactly one of spec (a new cluster) and inPlace (an existing cluster)",
        is_valid: |spec, _| spec.cluster.spec.is_some() != spec.cluster.in_place.is_some(),
    },
];

fn follow(spec: &TaskStoreRestoreSpec) -> Option<&FollowSource> {
    spec.source.follow.as_ref()
}

fn namespaces(spec: &TaskStoreRestoreSpec) -> Option<&[String]> {
    follow(spec)?.namespaces.as_deref()
}

fn bucket(spec: &TaskStoreRestoreSpec) -> Option<&BucketSource> {
    spec.source.bucket.as_ref()
}

fn without_promote(spec: &TaskStoreRestoreSpec) -> TaskStoreRestoreSpec {
    let mut spec = spec.clone();
    if let Some(follow) = &mut spec.source.follow {
        follow.promote = Promote::Never;
    }
    spec
}

/// Checked on every reconcile, because the object may predate a rule. `old` is set only on updates.
pub fn violations(
    spec: &TaskStoreRestoreSpec,
    old: Option<&TaskStoreRestoreSpec>,
) -> Vec<Violation> {
    let broken = RULES.iter().filter(|rule| !(rule.is_valid)(spec, old));
    let violation = |rule: &Rule| Violation::new(rule.field, rule.message);
    broken.map(violation).collect()
}
