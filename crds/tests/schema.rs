//! Runs `validate::cases` against the Rust rules, and checks the examples.

use crds::validate::cases::{Case, Verdict, cases};
use crds::validate::{obstacles, obstacles_to_backups, restore};
use crds::{TaskStoreCluster, TaskStoreRestore, Violation, validate};
use serde_json::Value;

fn parse(object: &Value) -> Result<TaskStoreCluster, serde_json::Error> {
    serde_json::from_value(object.clone())
}

fn violations(case: &Case) -> Vec<Violation> {
    let new = parse(&case.new).unwrap_or_else(|error| panic!("{}: {error}", case.name));
    let old = case.old.as_ref().map(|old| parse(old).unwrap());
    validate(&new, old.as_ref())
}

#[test]
fn the_pure_rules_agree_with_the_table() {
    for case in cases() {
        match case.verdict {
            Verdict::Accepted => assert_eq!(violations(&case), [], "{}", case.name),
            Verdict::Refused { field, message } | Verdict::RefusedLater { field, message } => {
                let violations = violations(&case);
                assert!(
                    violations
                        .iter()
                        .any(|v| v.field == field && v.message.contains(message)),
                    "{}: {violations:?}",
                    case.name
                );
            }
            // Schema errors come from the API server and cannot be checked here.
            Verdict::OutOfSchema { .. } => {}
        }
    }
}

#[test]
fn the_rules_of_a_restore_agree_with_their_table() {
    let mut broken = Vec::new();
    for case in restore::cases() {
        let parsed: Result<TaskStoreRestore, _> = serde_json::from_value(case.new);
        let violations = parsed
            .as_ref()
            .map(|parsed| restore::violations(&parsed.spec));
        match (case.verdict, violations) {
            (Verdict::Accepted, Ok(none)) => assert_eq!(none, [], "{}", case.name),
            (Verdict::Refused { field, message }, Ok(all)) => {
                let is_told = |one: &Violation| one.field == field && one.message.contains(message);
                assert!(all.iter().any(is_told), "{}: {all:?}", case.name);
                broken.extend(all);
            }
            (Verdict::OutOfSchema { .. }, Err(_)) => {}
            (_, told) => panic!("{}: {told:?}", case.name),
        }
    }
    for rule in restore::RULES {
        let is_broken = broken.iter().any(|one| one.message == rule.message);
        assert!(is_broken, "no case breaks: {}", rule.message);
    }
}

#[test]
fn every_rule_is_broken_by_some_case_and_names_are_unique() {
    let all = cases();
    let broken: Vec<Violation> = all
        .iter()
        .filter(|case| matches!(case.verdict, Verdict::Refused { .. }))
        .flat_map(violations)
        .collect();
    for rule in crds::validate::RULES {
        assert!(
            broken.iter().any(|v| v.message == rule.message),
            "no case breaks: {}",
            rule.message
        );
    }
    let names: std::collections::BTreeSet<_> = all.iter().map(|case| case.name).collect();
    assert_eq!(names.len(), all.len());
}

#[test]
fn the_bounds_in_cel_are_the_constants() {
    let text: String = crds::validate::RULES.iter().map(|rule| rule.cel).collect();
    assert!(text.contains(&format!("<= {}", crds::names::CLUSTER_NAME_CHARS_MAX)));
    assert!(text.contains(&format!(
        "'{}Mi'",
        crds::validate::LOG_BUDGET_BYTES_MIN >> 20
    )));
    let (soonest, latest) = (
        crds::validate::REPLACEMENT_AFTER_SECONDS_MIN,
        crds::validate::REPLACEMENT_AFTER_SECONDS_MAX / 3600,
    );
    assert!(text.contains(&format!(">= duration('{soonest}s')")));
    assert!(text.contains(&format!("<= duration('{latest}h')")));
    assert!(text.contains(&format!("matches('{}')", crds::duration::PATTERN)));
    let slowest = crds::validate::BACKUP_BYTES_PER_SECOND_MIN >> 10;
    assert!(text.contains(&format!("quantity('{slowest}Ki')")));
    let (count, days) = (
        crds::validate::BACKUPS_KEPT_MAX,
        crds::validate::BACKUP_DAYS_MAX,
    );
    assert!(text.contains(&format!("keep.count <= {count}")));
    assert!(text.contains(&format!("keep.days <= {days}")));
    let most = crds::validate::REPLACEMENTS_PER_HOUR_MAX;
    assert!(text.contains(&format!("maxPerHour <= {most}")));
}

#[test]
fn what_a_user_leaves_out_is_what_the_documentation_says() {
    let cluster = parse(&cases()[0].new).unwrap();
    assert_eq!(cluster.spec, crds::TaskStoreClusterSpec::default());
    assert_eq!(cluster.spec.replicas, 3);
    assert_eq!(cluster.spec.storage.size.0, "10Gi");
    assert_eq!(cluster.spec.replacement.after, "5m");
    assert_eq!(cluster.spec.replacement.max_per_hour, 1);
}

/// The operator must manage a store even if its backup settings are invalid.
#[test]
fn what_is_wrong_with_backups_stops_backups_alone() {
    let backup =
        serde_json::json!({"destination": {"url": "s3://bucket"}, "schedule": "0 25 * * *"});
    for (spec, of_all, of_backups) in [
        (serde_json::json!({}), "", ""),
        (
            serde_json::json!({ "backup": backup }),
            "",
            "spec.backup.schedule",
        ),
        (serde_json::json!({ "replicas": 2 }), "spec.replicas", ""),
    ] {
        let cluster = serde_json::json!({
            "apiVersion": "taskstore.dev/v1alpha1", "kind": "TaskStoreCluster",
            "metadata": {"name": "case"}, "spec": spec,
        });
        let cluster = parse(&cluster).unwrap();
        let fields = |found: Vec<Violation>| {
            let fields: Vec<_> = found.into_iter().map(|one| one.field).collect();
            fields.join(" ")
        };
        assert_eq!(fields(obstacles(&cluster)), of_all);
        assert_eq!(fields(obstacles_to_backups(&cluster)), of_backups);
    }
}

#[test]
fn a_number_is_taken_where_a_quantity_is_asked_for() {
    for (name, expected) in [("CPU as an integer", "1"), ("fractional CPU", "0.5")] {
        let case = cases().into_iter().find(|case| case.name == name).unwrap();
        let requests = parse(&case.new).unwrap().spec.resources.requests;
        assert_eq!(requests["cpu"].0, expected);
    }
}

#[test]
fn a_status_that_says_nothing_writes_next_to_nothing() {
    let status = serde_json::to_value(crds::TaskStoreClusterStatus::default()).unwrap();
    assert_eq!(
        status,
        serde_json::json!({"replicas": 0, "readyReplicas": 0})
    );
}

#[test]
fn the_examples_keep_every_rule_and_lose_no_field() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let mut seen = 0;
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let text = std::fs::read_to_string(&path).unwrap();
        let raw: Value = serde_norway::from_str(&text).unwrap();
        let read = if raw["kind"] == "TaskStoreRestore" {
            let order: TaskStoreRestore = serde_json::from_value(raw.clone()).unwrap();
            assert_eq!(restore::violations(&order.spec), [], "{path:?}");
            serde_json::to_value(&order).unwrap()
        } else {
            let cluster = parse(&raw).unwrap();
            assert_eq!(validate(&cluster, None), [], "{path:?}");
            serde_json::to_value(&cluster).unwrap()
        };
        assert_contains(&path.display().to_string(), &raw, &read);
        seen += 1;
    }
    assert!(seen >= 3);
}

/// Checks that the types know every field of the example. Numbers may have become quantities.
fn assert_contains(path: &str, raw: &Value, read: &Value) {
    match (raw, read) {
        (Value::Object(raw), Value::Object(read)) => {
            for (key, value) in raw {
                let known = read
                    .get(key)
                    .unwrap_or_else(|| panic!("{path}.{key} is not a field"));
                assert_contains(&format!("{path}.{key}"), value, known);
            }
        }
        (Value::Array(raw), Value::Array(read)) => {
            assert_eq!(raw.len(), read.len(), "{path}");
            for (index, (raw, read)) in raw.iter().zip(read).enumerate() {
                assert_contains(&format!("{path}[{index}]"), raw, read);
            }
        }
        (Value::Number(number), Value::String(text)) => {
            assert_eq!(&number.to_string(), text, "{path}")
        }
        (raw, read) => assert_eq!(raw, read, "{path}"),
    }
}
