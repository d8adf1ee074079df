//! Tests the parser of `taskstore apply`.

use serde_json::{Value, json};

use super::*;

fn read(yaml: &str) -> Result<Vec<Document>, yaml::Error> {
    super::read(yaml.as_bytes())
}

#[test]
fn only_the_given_settings_are_read() {
    let documents = read(
        "# comments may stand alone\n---\nqueues:\n  mail:\n    max_concurrency: 5\n    retention: 2d\n    paused: True\n  \
             index:\n---\nqueues:\n---\nqueues: {mail: {rate_period: default}}\n---\n",
    );
    let of = |document: Document| -> Vec<(String, Value)> {
        let queues = document.queues.into_iter().flatten();
        queues.map(|it| (it.name, it.given.values.into())).collect()
    };
    let read: Vec<_> = documents.unwrap().into_iter().map(of).collect();
    let mail = json!({"max_concurrency": 5, "retention_ms": 172_800_000, "paused": true});
    let expected = [
        vec![("mail".into(), mail), ("index".into(), json!({}))],
        vec![],
        vec![("mail".into(), json!({"rate_period_ms": 0}))],
    ];
    assert_eq!(read, expected);
}

fn schedule(task: &str) -> Value {
    let documents = read(&format!(
        "schedules: {{a: {{every: 15m, task: {{{task}}}}}}}"
    ));
    let schedules = documents.unwrap().remove(0).schedules;
    schedules.unwrap().remove(0).given.values.into()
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
        ("", Value::Null),
    ] {
        let schedule = schedule(&format!("labels: {yaml}"));
        assert_eq!(schedule["task"]["labels"], labels, "{yaml}");
    }
}

#[test]
fn an_error_names_its_cause_and_its_line() {
    let queue =
        |line: &str| format!("queues:\n  mail:\n    retention: 2d\n{line}\n    paused: true\n");
    let task = |line: &str| format!("schedules:\n  a:\n    task:\n      {line}\n    queue: q\n");
    for (yaml, cause) in [
        (
            queue("    max_concurency: 5"),
            "unknown field max_concurency (did you mean max_concurrency?)",
        ),
        (queue("    retention_ms: 5"), "did you mean retention?"),
        (queue("    colour: red"), "expected one of"),
        (
            queue("    retention: 3d"),
            "duplicate mapping key `retention`",
        ),
        (
            queue("  b: {rate_limit: 1, rateLimit: 2}"),
            "rate_limit and rateLimit are the same setting",
        ),
        (
            queue("    maxConcurrency: many"),
            "maxConcurrency must be an integer",
        ),
        (queue("    max_concurrency: [5]"), "expected string"),
        (queue("    ordered: 1"), "ordered must be true or false"),
        (queue("\tordered: true"), "not a tab"),
        ("\n\nqueues:\n\tmail:\n".to_owned(), "not a tab"),
        ("queues:\n  mail: {}\n\n  \tsms:\n".to_owned(), "not a tab"),
        (queue("  mail:"), "duplicate mapping key `mail`"),
        (queue("queue:"), "unknown field `queue`"),
        (task("labels: {b: c}"), "a list such as [a, b] for labels"),
        (task("labels: 1.10"), "a list such as [a, b] for labels"),
        (task("expires: 1h"), "unknown field expires"),
        (task("jsn: 1"), "unknown field jsn (did you mean json?)"),
        ("\n\n\nqueues: [mail]".to_owned(), "expected mapping"),
        ("\n\n\nqueues: {a: {".to_owned(), "unclosed"),
    ] {
        let error = read(&yaml).unwrap_err();
        assert!(
            error.line == 4 && error.cause.contains(cause),
            "{yaml}: {error}"
        );
    }
}

#[test]
fn a_rejection_is_traced_to_the_key_as_it_was_written() {
    let yaml = "schedules:\n  a:\n    queue: q\n    task:\n      maxAttempts: 5000\n";
    let Entry { line, given, .. } = read(yaml).unwrap().remove(0).schedules.unwrap().remove(0);
    let rejection = "task.max_attempts must be 0 to 1000, got 5000";
    assert_eq!(
        given.reword(rejection),
        "maxAttempts must be at most 1000, got 5000"
    );
    assert_eq!((line, given.line_of(rejection)), (2, Some(5)));
    assert_eq!(given.line_of("cron is required"), None);
}

#[test]
fn a_file_may_be_in_utf16_or_json() {
    let text = "\u{feff}{\"schedules\": {\"a\": {\"task\": {\"kind\": \"é\\ud83d\\ude00\"}}}}\r\n";
    let utf16 = |write: fn(u16) -> [u8; 2]| text.encode_utf16().flat_map(write).collect();
    for bytes in [
        Vec::from(text),
        utf16(u16::to_le_bytes),
        utf16(u16::to_be_bytes),
    ] {
        let schedules = super::read(&bytes[..]).unwrap().remove(0).schedules;
        assert_eq!(schedules.unwrap()[0].given.values["task"]["kind"], "é😀");
    }
    let error = super::read(&b"queues:\n  caf\xe9: {}\n"[..])
        .unwrap_err()
        .to_string();
    assert_eq!(error, "line 2: the text is not valid UTF-8");
}

#[test]
fn a_payload_is_read_as_yaml_1_2() {
    let expected = json!(["no", "0123", "1_000", 5, 1.5, true, null]);
    assert_eq!(
        schedule("json: [no, 0123, 1_000, 5, 1.5, true, ~]")["task"]["json"],
        expected
    );
}

#[test]
fn many_queues_may_share_an_anchor() {
    let others = (1..20_000).map(|number| format!("  q{number}: {{<<: *shared}}\n"));
    let yaml = format!(
        "queues:\n  q0: &shared {{rate_limit: 5}}\n{}",
        String::from_iter(others)
    );
    assert_eq!(read(&yaml).unwrap().remove(0).queues.unwrap().len(), 20_000);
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
    let yaml = "queues:\n  a: &a {max_concurrency: 1e+06, retention: 1s}\n  b: &b {max_concurrency: 2, <<: *a}\n  \
                c: {<<: [*b, *a], retention: null}\n  d: null\n  e: {max_bytes: 1.048576e+07}";
    let queues = read(yaml).unwrap().remove(0).queues.unwrap();
    let read = Vec::from_iter(queues.into_iter().map(|it| it.given.values));
    let expected = json!([
        {"max_concurrency": 1_000_000, "retention_ms": 1_000},
        {"max_concurrency": 2, "retention_ms": 1_000},
        {"max_concurrency": 2},
        {},
        {"max_bytes": 10 << 20},
    ]);
    assert_eq!(json!(read), expected);
}
