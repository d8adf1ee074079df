//! Validation of a TaskStoreRestore's spec, in CEL and in Rust like that of a cluster.

use super::cases::Verdict::{Accepted, OutOfSchema, Rejected};
use super::cases::{Case, Verdict};
use super::{Violation, backup};
use crate::restore::TaskStoreRestoreSpec;
use serde_json::{Value, json};

pub struct Rule {
    pub field: &'static str,
    /// True if the spec is valid.
    pub cel: &'static str,
    pub message: &'static str,
    is_valid: fn(&TaskStoreRestoreSpec) -> bool,
}

/// 9999-01-01T00:00:00Z in Unix seconds.
const YEAR_9999: i64 = 253_370_764_800;

pub const RULES: &[Rule] = &[
    Rule {
        field: "spec.source",
        cel: "has(self.source.backup) != has(self.source.bucket)",
        message: "source must have exactly one of backup and bucket",
        is_valid: |spec| spec.source.backup.is_some() != spec.source.bucket.is_some(),
    },
    Rule {
        field: "spec.source.bucket.destination.url",
        cel: "!has(self.source.bucket) || self.source.bucket.destination.url.matches('^((s3|gs|azure)://(.|\\n)+|file:///backups(/[0-9A-Za-z_-][0-9A-Za-z._-]*)*)$')",
        message: "source.bucket.destination.url must be s3://bucket/prefix, gs://bucket/prefix, azure://container/prefix or file:///backups/path",
        is_valid: |spec| {
            let bucket = spec.source.bucket.as_ref();
            bucket.is_none_or(|bucket| backup::is_url(&bucket.destination.url))
        },
    },
    Rule {
        field: "spec.source.bucket.destination.volumeClaim",
        cel: "!has(self.source.bucket) || has(self.source.bucket.destination.volumeClaim) == self.source.bucket.destination.url.startsWith('file://')",
        message: "source.bucket.destination.volumeClaim is required for file:// and not allowed otherwise",
        is_valid: |spec| {
            let bucket = spec.source.bucket.as_ref();
            bucket.is_none_or(|bucket| backup::has_valid_volume(&bucket.destination))
        },
    },
    Rule {
        field: "spec.upto",
        cel: "!has(self.upto) || !has(self.upto.index) || !has(self.upto.time)",
        message: "upto must have at most one of index and time",
        is_valid: |spec| spec.upto.index.is_none() || spec.upto.time.is_none(),
    },
    // The operator cannot parse later times, and one such object would break listing for all.
    Rule {
        field: "spec.upto.time",
        cel: "!has(self.upto) || !has(self.upto.time) || self.upto.time < timestamp('9999-01-01T00:00:00Z')",
        message: "upto.time must be before the year 9999",
        is_valid: |spec| {
            let time = spec.upto.time.as_ref();
            time.is_none_or(|time| time.0.as_second() < YEAR_9999)
        },
    },
    Rule {
        field: "spec.cluster",
        cel: "has(self.cluster.spec) != has(self.cluster.inPlace)",
        message: "cluster must have exactly one of spec (a new cluster) and inPlace (an existing cluster)",
        is_valid: |spec| spec.cluster.spec.is_some() != spec.cluster.in_place.is_some(),
    },
];

/// Checked on every reconcile, because the object may predate a rule.
pub fn violations(spec: &TaskStoreRestoreSpec) -> Vec<Violation> {
    let broken = RULES.iter().filter(|rule| !(rule.is_valid)(spec));
    let violation = |rule: &Rule| Violation::new(rule.field, rule.message);
    broken.map(violation).collect()
}

/// Returns the cases that the API server and [`violations`] must agree on.
pub fn cases() -> Vec<Case> {
    let rejected = |field, message| Rejected { field, message };
    let source = rejected("spec.source", "exactly one of backup and bucket");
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
    vec![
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
