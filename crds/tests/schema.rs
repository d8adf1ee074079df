//! Runs `validate::cases` against the Rust rules, and checks the examples.

use crds::standby::DRAIN_SECONDS_MAX;
use crds::validate::cases::{Case, Verdict, cases};
use crds::validate::{backup_violations, blocking_violations, restore};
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
fn cluster_rules_match_the_cases() {
    for case in cases() {
        match case.verdict {
            Verdict::Accepted => assert_eq!(violations(&case), [], "{}", case.name),
            Verdict::Rejected { field, message }
            | Verdict::RejectedByOperator { field, message } => {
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
            Verdict::OutOfSchema(_) => {}
        }
    }
}

#[test]
fn restore_rules_match_the_cases() {
    let mut broken = Vec::new();
    for case in restore::cases() {
        let parsed: Result<TaskStoreRestore, _> = serde_json::from_value(case.new);
        let old = case.old.map(|old| {
            serde_json::from_value::<TaskStoreRestore>(old)
                .unwrap()
                .spec
        });
        let violations = parsed
            .as_ref()
            .map(|parsed| restore::violations(&parsed.spec, old.as_ref()));
        match (case.verdict, violations) {
            (Verdict::Accepted, Ok(none)) => assert_eq!(none, [], "{}", case.name),
            (Verdict::Rejected { field, message }, Ok(all)) => {
                let is_expected =
                    |one: &Violation| one.field == field && one.message.contains(message);
                assert!(all.iter().any(is_expected), "{}: {all:?}", case.name);
                broken.extend(all);
            }
            (Verdict::OutOfSchema(_), Err(_)) => {}
            (_, result) => panic!("{}: {result:?}", case.name),
        }
    }
    for rule in restore::RULES {
        let is_broken = broken.iter().any(|one| one.message == rule.message);
        assert!(is_broken, "no case breaks: {}", rule.message);
    }
}

#[test]
fn every_rule_has_a_case_and_names_are_unique() {
    let all = cases();
    let broken: Vec<Violation> = all
        .iter()
        .filter(|case| matches!(case.verdict, Verdict::Rejected { .. }))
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
fn cel_limits_match_the_constants() {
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
    let max = crds::validate::REPLACEMENTS_PER_HOUR_MAX;
    assert!(text.contains(&format!("maxPerHour <= {max}")));
}

/// Otherwise the API server would accept a promotion that the member rejects.
#[test]
fn standby_limits_match_the_members() {
    assert_eq!(DRAIN_SECONDS_MAX * 1_000, limits::DRAIN_MS_MAX);
    let text: String = restore::RULES.iter().map(|rule| rule.cel).collect();
    let drain = text.split("drain) <= duration('").nth(1).unwrap();
    let drain = drain.split('\'').next().and_then(crds::duration::seconds);
    assert_eq!(drain, Some(DRAIN_SECONDS_MAX));
    assert!(text.contains(&format!("drain.matches('{}')", crds::duration::PATTERN)));
    assert!(text.contains(&format!("name.matches('{}')", crds::split::PATTERN)));
}

#[test]
fn empty_spec_gets_the_documented_defaults() {
    let cluster = parse(&cases()[0].new).unwrap();
    assert_eq!(cluster.spec, crds::TaskStoreClusterSpec::default());
    assert_eq!(cluster.spec.replicas, 3);
    assert_eq!(cluster.spec.storage.size.0, "10Gi");
    assert_eq!(cluster.spec.replacement.after, "5m");
    assert_eq!(cluster.spec.replacement.max_per_hour, 1);
}

/// The operator must manage a store even if its backup settings are invalid.
#[test]
fn invalid_backup_settings_block_only_backups() {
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
        assert_eq!(fields(blocking_violations(&cluster)), of_all);
        assert_eq!(fields(backup_violations(&cluster)), of_backups);
    }
}

#[test]
fn quantities_can_be_numbers() {
    for (name, expected) in [("CPU as an integer", "1"), ("fractional CPU", "0.5")] {
        let case = cases().into_iter().find(|case| case.name == name).unwrap();
        let requests = parse(&case.new).unwrap().spec.resources.requests;
        assert_eq!(requests["cpu"].0, expected);
    }
}

#[test]
fn default_status_serializes_only_the_replica_counts() {
    let status = serde_json::to_value(crds::TaskStoreClusterStatus::default()).unwrap();
    assert_eq!(
        status,
        serde_json::json!({"replicas": 0, "readyReplicas": 0})
    );
}

#[test]
fn examples_are_valid_and_have_no_unknown_fields() {
    let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("examples");
    let mut seen = 0;
    let paths = std::fs::read_dir(dir).unwrap().map(|it| it.unwrap().path());
    for path in paths.filter(|path| path.is_file()) {
        let text = std::fs::read_to_string(&path).unwrap();
        let raw: Value = serde_norway::from_str(&text).unwrap();
        let read = if raw["kind"] == "TaskStoreRestore" {
            let object: TaskStoreRestore = serde_json::from_value(raw.clone()).unwrap();
            assert_eq!(restore::violations(&object.spec, None), [], "{path:?}");
            serde_json::to_value(&object).unwrap()
        } else if raw["kind"] == "TaskStoreNamespace" {
            let object: crds::TaskStoreNamespace = serde_json::from_value(raw.clone()).unwrap();
            serde_json::to_value(&object).unwrap()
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
