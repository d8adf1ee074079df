//! Validation of a TaskStoreRestore's spec, in CEL and in Rust like that of a cluster.

use super::cases::Verdict::{Accepted, OutOfSchema, Rejected};
use super::cases::{Case, Verdict};
use super::{Violation, backup};
use crate::duration;
use crate::restore::TaskStoreRestoreSpec;
use crate::standby::{DRAIN_SECONDS_MAX, Promote};
use serde_json::{Value, json};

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
            : self == oldSelf",
        message: "spec is immutable, except for source.follow.promote: create a new TaskStoreRestore instead",
        is_valid: |spec, old| old.is_none_or(|old| without_promote(spec) == without_promote(old)),
    },
    Rule {
        field: "spec.source.follow.promote",
        cel: "!has(self.source.follow) || !has(oldSelf.source.follow) || oldSelf.source.follow.promote == 'Never' \
            || self.source.follow.promote in [oldSelf.source.follow.promote, 'Failover']",
        message: "source.follow.promote can only change from Never to Switchover to Failover: a promotion cannot be undone",
        is_valid: |spec, old| {
            let old = old.and_then(|old| old.source.follow.as_ref());
            let both = spec.source.follow.as_ref().zip(old);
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
            spec.source.follow.as_ref().is_none_or(|follow| {
                duration::seconds(&follow.drain).is_some_and(|seconds| seconds <= DRAIN_SECONDS_MAX)
            })
        },
    },
    Rule {
        field: "spec.source.follow.destination.url",
        cel: "!has(self.source.follow) || self.source.follow.destination.url.matches('^((s3|gs|azure)://(.|\\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$')",
        message: "source.follow.destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/path",
        is_valid: |spec, _| {
            let follow = spec.source.follow.as_ref();
            follow.is_none_or(|follow| backup::is_url(&follow.destination.url))
        },
    },
    Rule {
        field: "spec.source.follow.destination.volumeClaim",
        cel: "!has(self.source.follow) || has(self.source.follow.destination.volumeClaim) == self.source.follow.destination.url.startsWith('file://')",
        message: "source.follow.destination.volumeClaim is required for file:// and not allowed otherwise",
        is_valid: |spec, _| {
            let follow = spec.source.follow.as_ref();
            follow.is_none_or(|follow| backup::has_valid_volume(&follow.destination))
        },
    },
    Rule {
        field: "spec.source.bucket.destination.url",
        cel: "!has(self.source.bucket) || self.source.bucket.destination.url.matches('^((s3|gs|azure)://(.|\\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$')",
        message: "source.bucket.destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/path",
        is_valid: |spec, _| {
            let bucket = spec.source.bucket.as_ref();
            bucket.is_none_or(|bucket| backup::is_url(&bucket.destination.url))
        },
    },
    Rule {
        field: "spec.source.bucket.destination.volumeClaim",
        cel: "!has(self.source.bucket) || has(self.source.bucket.destination.volumeClaim) == self.source.bucket.destination.url.startsWith('file://')",
        message: "source.bucket.destination.volumeClaim is required for file:// and not allowed otherwise",
        is_valid: |spec, _| {
            let bucket = spec.source.bucket.as_ref();
            bucket.is_none_or(|bucket| backup::has_valid_volume(&bucket.destination))
        },
    },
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

/// Returns the cases that the API server and [`violations`] must agree on.
pub fn cases() -> Vec<Case> {
    let rejected = |field, message| Rejected { field, message };
    let source = rejected("spec.source", "exactly one of backup, bucket and follow");
    let cluster = rejected("spec.cluster", "exactly one of spec");
    let from = json!({"backup": "b"});
    let bucket = json!({
        "destination": {"url": "s3://bucket"},
        "lineage": {"clusterId": "lost", "incarnation": 4},
    });
    let dir = |url: &str| {
        let lineage = json!({"clusterId": "lost", "incarnation": 4});
        json!({"destination": {"url": url}, "lineage": lineage})
    };
    let new = json!({"name": "demo", "spec": {}});
    let identity = json!({"clusterId": "this-one", "incarnation": 1});
    let back = json!({"name": "demo", "inPlace": {"identity": identity}});
    let both = json!({"name": "demo", "spec": {}, "inPlace": {"identity": identity}});
    let mut cases = vec![
        case("a new cluster", &from, json!({}), &new, Accepted),
        case("an in-place restore", &from, json!({}), &back, Accepted),
        case(
            "a bucket alone",
            &json!({"bucket": bucket}),
            json!({"index": 7}),
            &back,
            Accepted,
        ),
        case(
            "a directory outside of the volume",
            &json!({"bucket": dir("file:///data")}),
            json!({}),
            &new,
            rejected("spec.source.bucket.destination.url", "file:///backups/path"),
        ),
        case(
            "a directory without a volume",
            &json!({"bucket": dir("file:///backups")}),
            json!({}),
            &new,
            rejected(
                "spec.source.bucket.destination.volumeClaim",
                "is required for file://",
            ),
        ),
        case("no source", &json!({}), json!({}), &new, source),
        case(
            "two sources",
            &json!({"backup": "b", "bucket": bucket}),
            json!({}),
            &new,
            source,
        ),
        case(
            "both an index and a time",
            &from,
            json!({"index": 7, "time": "2026-01-31T12:00:00Z"}),
            &new,
            rejected("spec.upto", "at most one of index and time"),
        ),
        case(
            "a time with ten fractional digits",
            &from,
            json!({"time": "2026-01-31T12:00:00.1234567891Z"}),
            &new,
            OutOfSchema {
                field: "spec.upto.time",
            },
        ),
        case(
            "a time with an invalid offset",
            &from,
            json!({"time": "2026-01-31T12:00:00+01:60"}),
            &new,
            OutOfSchema {
                field: "spec.upto.time",
            },
        ),
        case(
            "a time in the year 9999",
            &from,
            json!({"time": "9999-06-01T00:00:00Z"}),
            &new,
            rejected("spec.upto.time", "before the year 9999"),
        ),
        case(
            "neither a new cluster nor in place",
            &from,
            json!({}),
            &json!({"name": "demo"}),
            cluster,
        ),
        case(
            "both a new cluster and in place",
            &from,
            json!({}),
            &both,
            cluster,
        ),
        case(
            "in place without an identity",
            &from,
            json!({}),
            &json!({"name": "demo", "inPlace": {}}),
            OutOfSchema {
                field: "spec.cluster.inPlace.identity",
            },
        ),
    ];
    cases.extend(standby_cases(&new, &back));
    cases
}

fn standby_cases(new: &Value, in_place: &Value) -> Vec<Case> {
    let rejected = |field, message| Rejected { field, message };
    let follow = |field: &str, value: Value| {
        let mut follow = json!({"destination": {"url": "s3://bucket"}, "clusterId": "primary"});
        follow[field] = value;
        json!({ "follow": follow })
    };
    let promote = |mode: &str| follow("promote", json!(mode));
    let create = |name, source: Value, verdict| case(name, &source, json!({}), new, verdict);
    let update = |name, old: Value, source: Value, verdict| Case {
        old: Some(create(name, old, Accepted).new),
        ..create(name, source, verdict)
    };
    let whole_log = rejected("spec.source.follow", "not allowed with upto");
    let forward = rejected("spec.source.follow.promote", "cannot be undone");
    let immutable = rejected("spec", "spec is immutable");
    let drain = rejected("spec.source.follow.drain", "from 0s to 1h");
    let (never, other) = (
        promote("Never"),
        json!({"name": "demo", "spec": {"replicas": 5}}),
    );
    let destination = |url: &str| follow("destination", json!({ "url": url }));
    vec![
        create(
            "a standby without a drain",
            follow("drain", json!("0s")),
            Accepted,
        ),
        create("a drain of two hours", follow("drain", json!("2h")), drain),
        create(
            "a drain without a unit",
            follow("drain", json!("30")),
            drain,
        ),
        create(
            "a standby of an unknown kind of bucket",
            destination("ftp://bucket"),
            rejected("spec.source.follow.destination.url", "must be s3://"),
        ),
        create(
            "a standby of a directory without a volume",
            destination("file:///backups"),
            rejected("spec.source.follow.destination.volumeClaim", "is required"),
        ),
        case(
            "a standby up to an index",
            &never,
            json!({"index": 7}),
            new,
            whole_log,
        ),
        case("a standby in place", &never, json!({}), in_place, whole_log),
        update(
            "a switchover",
            promote("Never"),
            promote("Switchover"),
            Accepted,
        ),
        update(
            "a failover after a switchover",
            promote("Switchover"),
            promote("Failover"),
            Accepted,
        ),
        update(
            "an undone switchover",
            promote("Switchover"),
            promote("Never"),
            forward,
        ),
        update(
            "a switchover after a failover",
            promote("Failover"),
            promote("Switchover"),
            forward,
        ),
        update(
            "another primary",
            promote("Never"),
            follow("clusterId", json!("other")),
            immutable,
        ),
        update(
            "another backup",
            json!({"backup": "a"}),
            json!({"backup": "b"}),
            immutable,
        ),
        Case {
            old: Some(create("", promote("Never"), Accepted).new),
            ..case(
                "another spec for a standby",
                &never,
                json!({}),
                &other,
                immutable,
            )
        },
    ]
}

fn case(
    name: &'static str,
    source: &Value,
    upto: Value,
    cluster: &Value,
    verdict: Verdict,
) -> Case {
    let new = json!({
        "apiVersion": format!("{}/{}", crate::GROUP, crate::VERSION),
        "kind": "TaskStoreRestore",
        "metadata": {"name": "case"},
        "spec": {"source": source, "upto": upto, "cluster": cluster},
    });
    Case {
        name,
        old: None,
        new,
        verdict,
    }
}
