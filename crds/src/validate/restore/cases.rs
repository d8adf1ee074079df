//! Valid and invalid TaskStoreRestores, which test the CEL and the Rust form of each rule.

use serde_json::{Value, json};

use crate::validate::cases::Verdict::{Accepted, OutOfSchema};
use crate::validate::cases::{Case, Verdict, rejected};

/// Returns the cases that the API server and [`violations`](super::violations) must agree on.
pub fn cases() -> Vec<Case> {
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
            OutOfSchema("spec.upto.time"),
        ),
        case(
            "a time with an invalid offset",
            &from,
            json!({"time": "2026-01-31T12:00:00+01:60"}),
            &new,
            OutOfSchema("spec.upto.time"),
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
            OutOfSchema("spec.cluster.inPlace.identity"),
        ),
    ];
    cases.extend(standby_cases(&new, &back));
    cases
}

fn standby_cases(new: &Value, in_place: &Value) -> Vec<Case> {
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
    let split = |namespaces: &[&str]| follow("namespaces", json!(namespaces));
    let pattern = rejected("spec.source.follow.namespaces", "prefixes such as eu-*");
    let mut promoted_split = split(&["a"]);
    promoted_split["follow"]["promote"] = json!("Switchover");
    vec![
        create("a split", split(&["billing", "eu-*"]), Accepted),
        create(
            "a split of no namespace",
            split(&[]),
            rejected("spec.source.follow.namespaces", "1 to 64 entries"),
        ),
        create("a split of every namespace", split(&["*"]), pattern),
        create("a split by suffix", split(&["billing", "*-eu"]), pattern),
        update("a promoted split", split(&["a"]), promoted_split, Accepted),
        update(
            "a wider split",
            split(&["a"]),
            split(&["a", "b"]),
            immutable,
        ),
        update(
            "a split becomes a standby",
            split(&["a"]),
            never.clone(),
            immutable,
        ),
        update(
            "a standby becomes a split",
            never.clone(),
            split(&["a"]),
            immutable,
        ),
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
            "a forced failover after a failover",
            promote("Failover"),
            promote("ForcedFailover"),
            Accepted,
        ),
        update(
            "a failover after a forced one",
            promote("ForcedFailover"),
            promote("Failover"),
            forward,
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
        "apiVersion": format!("{}/{}", crate::names::GROUP, crate::names::VERSION),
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
