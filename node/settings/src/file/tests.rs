//! Tests the parser of `taskstore apply`.

use serde_json::json;

use super::*;

#[test]
fn only_the_given_settings_are_read() {
    let documents = read(
        "# comments may stand alone\n---\nqueues:\n  mail:\n    running_max: 5\n    keep: 2d\n    paused: True\n  \
             index:\n---\nqueues:\n---\nqueues: {mail: {starts_per: default}}\n---\n",
    );
    let of = |document: Document| -> Vec<(String, Value)> {
        let queues = document.queues.into_iter().flat_map(|queues| queues.0);
        let queues = queues.map(|(name, settings)| (name, settings.0.into()));
        queues.collect()
    };
    let read: Vec<_> = documents.unwrap().into_iter().map(of).collect();
    let mail = json!({"running_max": 5, "keep_ms": 172_800_000, "paused": true});
    let expected = [
        vec![("mail".into(), mail), ("index".into(), json!({}))],
        vec![],
        vec![("mail".into(), json!({"starts_per_ms": 0}))],
        vec![],
    ];
    assert_eq!(read, expected);
}

fn schedule(task: &str) -> Value {
    let documents = read(&format!(
        "schedules: {{a: {{every: 15m, task: {{{task}}}}}}}"
    ));
    let schedules = documents.unwrap().remove(0).schedules.unwrap().0;
    Value::from(schedules.into_iter().next().unwrap().1.0)
}

#[test]
fn a_schedule_payload_is_text_or_json() {
    let (text, plain) = (
        schedule("payload: hello, lease: 10m"),
        schedule("json: {a: [1]}"),
    );
    let expected =
        json!({"every_ms": 900_000, "task": {"payload": "aGVsbG8=", "lease_ms": 600_000}});
    assert_eq!(text, expected);
    assert_eq!(plain["task"], json!({"json": {"a": [1]}}));
}

#[test]
fn a_list_field_takes_a_sequence_or_a_scalar() {
    for (yaml, labels) in [
        ("[a, b]", json!(["a", "b"])),
        ("[two words, 1.10]", json!(["two words", "1.10"])),
        ("[]", json!([])),
        ("a b", json!(["a", "b"])),
        ("2026", json!(["2026"])),
        ("1.10", json!(["1.10"])),
        ("", Value::Null),
    ] {
        let schedule = schedule(&format!("labels: {yaml}"));
        assert_eq!(schedule["task"]["labels"], labels, "{yaml}");
    }
}

#[test]
fn keys_have_a_standard_name_and_an_alias() {
    let queue = |key: &str, value: &str| {
        let documents = read(&format!("queues: {{a: {{{key}: {value}}}}}"));
        Value::from(documents.unwrap().remove(0).queues.unwrap().0.remove(0).1.0)
    };
    for (name, alias, value, expected) in [
        (
            "max_attempts",
            "attempts_max",
            "5",
            json!({"attempts_max": 5}),
        ),
        (
            "max_lease_expirations",
            "crashes_max",
            "5",
            json!({"crashes_max": 5}),
        ),
        (
            "backoff_initial",
            "retry_first",
            "1s",
            json!({"retry_ms_first": 1_000}),
        ),
        (
            "backoff_max",
            "retry_max",
            "1s",
            json!({"retry_ms_max": 1_000}),
        ),
        (
            "max_concurrency",
            "running_max",
            "5",
            json!({"running_max": 5}),
        ),
        (
            "max_group_concurrency",
            "group_running_max",
            "5",
            json!({"group_running_max": 5}),
        ),
        ("rate_limit", "starts_max", "5", json!({"starts_max": 5})),
        (
            "rate_period",
            "starts_per",
            "1s",
            json!({"starts_per_ms": 1_000}),
        ),
        ("retention", "keep", "1s", json!({"keep_ms": 1_000})),
        (
            "retention_count",
            "keep_tasks",
            "5",
            json!({"keep_tasks": 5}),
        ),
    ] {
        assert_eq!(queue(name, value), expected, "{name}");
        assert_eq!(queue(alias, value), expected, "{alias}");
    }
    let task = json!({"run_ms_max": 1_000, "attempts_max": 3});
    assert_eq!(schedule("timeout: 1s, max_attempts: 3")["task"], task);
    assert_eq!(schedule("run_max: 1s, attempts_max: 3")["task"], task);
    assert_eq!(
        schedule("start_by: 1s")["task"],
        json!({"start_by_ms": 1_000})
    );
}

#[test]
fn an_error_has_a_position_and_a_suggestion() {
    let queue = |line: &str| format!("queues:\n  mail:\n    keep: 2d\n    {line}\n");
    for (yaml, expected_text) in [
        (
            queue("max_concurency: 5"),
            "queues.mail: unknown field max_concurency (did you mean max_concurrency?) at line 4 column 5",
        ),
        (queue("retention_ms: 5"), "did you mean retention?"),
        (queue("colour: red"), "expected one of"),
        (queue("keep: 3d"), "duplicate key keep at line 4 column 5"),
        (queue("retention: 3d"), "duplicate key retention"),
        (
            "schedules: {a: {task: {labels: {b: c}}}}".to_owned(),
            "schedules.a.task.labels: invalid type: map, expected a list",
        ),
        (
            "schedules: {a: {task: {expires: 1h}}}".to_owned(),
            "unknown field expires",
        ),
        (
            queue("running_max: many"),
            "queues.mail.running_max: must be an integer",
        ),
        (
            queue("running_max: [5]"),
            "expected a single value at line 4 column 18",
        ),
        (
            queue("paused: 1"),
            "must be true or false at line 4 column 13",
        ),
        (
            "queue:\n".to_owned(),
            "unknown field `queue`, expected `queues`",
        ),
        ("queues: {a: , a: }".to_owned(), "duplicate key a"),
        (
            "schedules: {a: {task: {jsn: 1}}}".to_owned(),
            "schedules.a.task: unknown field jsn (did you mean json?)",
        ),
        ("queues: [mail]".to_owned(), "a map of names to settings"),
        ("queues: [".to_owned(), "at line"),
    ] {
        let error = read(&yaml).unwrap_err().to_string();
        assert!(error.contains(expected_text), "{yaml}: {error}");
    }
}

#[test]
fn null_is_absent_unless_it_is_quoted() {
    let nulls =
        schedule("unique_key: null, group: ~, kind: , labels: null, payload: null, priority: null");
    assert_eq!(nulls["task"], json!({}));
    assert_eq!(
        schedule("kind: 'null', labels: [a, null]")["task"],
        json!({"kind": "null", "labels": ["a"]})
    );
}

#[test]
fn merge_keys_and_exponents_are_read() {
    let yaml = "queues:\n  a: &a {running_max: 1e+06, keep: 1s}\n  b: &b {running_max: 2, <<: *a}\n  \
                c: {<<: [*b, *a], keep: null}\n  d: null\n  e: {max_bytes: 1.048576e+07}";
    let queues = read(yaml).unwrap().remove(0).queues.unwrap().0;
    let read = Vec::from_iter(queues.into_iter().map(|(_, settings)| settings.0));
    let expected = json!([
        {"running_max": 1_000_000, "keep_ms": 1_000},
        {"running_max": 2, "keep_ms": 1_000},
        {"running_max": 2},
        {},
        {"max_bytes": 10 << 20},
    ]);
    assert_eq!(json!(read), expected);
}
