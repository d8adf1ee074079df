//! The API server rejects typos and values that are out of range. The store accepts the extremes that it lets through.

use super::declared::{NAME, apply, manifest};
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use crds::Reason;
use serde_json::{Value, json};

pub async fn schema(test: TestContext) -> Result<()> {
    let cluster = json!({"name": test.ready_store("store", 1).await?.name});
    let queue = |it: Value| json!({"cluster": cluster, "queues": {"q": it}});
    let schedule = |it: Value| json!({"cluster": cluster, "schedules": {"s": it}});
    let task = |it: Value| schedule(json!({"queue": "q", "every": "1h", "task": it}));
    #[rustfmt::skip]
    let rejected = [
        (queue(json!({"maxConcurency": 1})), r#"unknown field "spec.queues.q.maxConcurency""#),
        (queue(json!({"maxConcurrency": 0})), "maxConcurrency in body should be greater than or equal to 1"),
        (queue(json!({"maxAttempts": 1001})), "maxAttempts in body should be less than or equal to 1000"),
        (queue(json!({"retention": "91d"})), "must be a duration from 1m to 90d"),
        (queue(json!({"retention": "2161h"})), "must be a duration from 1m to 90d"),
        (queue(json!({"retention": "59s"})), "must be a duration from 1m to 90d"),
        (queue(json!({"retention": "0d"})), "must be a duration from 1m to 90d"),
        (queue(json!({"retention": "2 days"})), "must be a duration from 1m to 90d"),
        (queue(json!({"retention": 3600})), "retention in body must be of type string"),
        (queue(json!({"ratePeriod": "1m"})), "ratePeriod requires rateLimit"),
        (queue(json!({"maxBytes": "200m"})), "maxBytes in body should match"),
        (json!({"cluster": cluster, "queues": {"a b": {}}}), "a name has 1 to 63 letters"),
        (schedule(json!({"every": "1h"})), "queue: Required value"),
        (schedule(json!({"queue": "q"})), "set either cron or every"),
        (schedule(json!({"queue": "q", "cron": "0 24 * * *"})), "cron in body should match"),
        (schedule(json!({"queue": "q", "every": "999ms"})), "must be a duration from 1s"),
        (schedule(json!({"queue": "q", "every": "1h", "timeZone": "UTC"})), "timeZone requires cron"),
        (task(json!({"priority": 10})), "priority in body should be less than or equal to 9"),
        (task(json!({"lease": "99ms"})), "must be a duration from 100ms to 1d"),
        (task(json!({"id": "a"})), r#"unknown field "spec.schedules.s.task.id""#),
    ];
    for (spec, expected) in rejected {
        expect_rejection(&test, NAME, &spec, expected).await?;
    }
    expect_rejection(
        &test,
        &"n".repeat(64),
        &queue(json!({})),
        "at most 63 characters",
    )
    .await?;

    let extremes = json!({
        "cluster": cluster,
        "queues": {
            "empty": {},
            "Min_1.q": {
                "maxAttempts": 1, "maxLeaseExpirations": 1, "backoffInitial": "1ms", "backoffMax": "1ms",
                "maxConcurrency": 1, "maxGroupConcurrency": 1, "rateLimit": 1, "ratePeriod": "1ms", "retention": "1m",
                "retentionCount": 1, "maxLength": 1, "maxBytes": 1, "ordered": false, "paused": false,
            },
            "max": {
                "maxAttempts": 1000, "maxLeaseExpirations": 1000, "backoffInitial": "3650d", "backoffMax": "87600h",
                "maxConcurrency": u32::MAX, "maxGroupConcurrency": u32::MAX, "rateLimit": 1_000_000, "ratePeriod": "1d",
                "retention": "2159h59m59s1000ms", "retentionCount": 1_000_000, "maxLength": (1_u64 << 53) - 1,
                "maxBytes": "999999TiB", "ordered": true, "paused": true,
            },
        },
        "schedules": {
            "min": {"queue": "q", "every": "1s", "paused": true, "task": {"lease": "100ms", "timeout": "1ms", "payload": "null"}},
            "max": {"queue": "q", "every": "3650d", "task": {
                "lease": "1d", "timeout": "3650d", "priority": 9, "maxAttempts": 1000, "payload": "x".repeat(64 << 10),
                "labels": ["1.10", "no", "a b"], "uniqueKey": "007", "uniqueRunning": true, "group": "~", "kind": "1e3",
            }},
            "cron": {"queue": "q", "cron": "*/5 9-17 L JAN-mar MON-FRI", "timeZone": "Europe/Berlin", "task": {"json": [1.5, null, "\u{85}\n"]}},
        },
    });
    apply(&test, &extremes, Reason::Applied).await?;
    let moved = json!({"cluster": {"name": "another"}});
    expect_rejection(&test, NAME, &moved, "cluster is immutable").await?;
    let explained = test
        .kubectl(&["explain", "tsn.spec.queues.maxConcurrency"])
        .await?;
    ensure!(explained.contains("Concurrency limit"), "{explained}");
    Ok(())
}

async fn expect_rejection(
    test: &TestContext,
    name: &str,
    spec: &Value,
    expected: &str,
) -> Result<()> {
    let error = test.apply(&manifest(name, spec).to_string()).await.err();
    let error = format!(
        "{:#}",
        error.with_context(|| format!("{spec} is accepted"))?
    );
    ensure!(error.contains(expected), "{spec}: {error}");
    Ok(())
}
