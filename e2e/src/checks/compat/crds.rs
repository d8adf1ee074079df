//! Checks that the CRDs accept every object that those of the baseline do.

use crate::build::cargo::workspace;
use anyhow::{Result, ensure};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The fields whose default has changed on purpose. The changelog has their upgrade steps.
const NEW_DEFAULTS: [&str; 3] = [
    "spec.backup.keep",
    "spec.backup.keep.count",
    "spec.backup.whenRecreated",
];

pub fn compare(old: &Path) -> Result<()> {
    let (new, mut breaks) = (schemas(workspace())?, Vec::new());
    for (kind, old) in schemas(old)? {
        compare_schemas(
            &kind,
            &old,
            new.get(&kind).unwrap_or(&Value::Null),
            &mut breaks,
        );
    }
    ensure!(breaks.is_empty(), "{}", breaks.join("\n"));
    Ok(())
}

/// Returns the schema of each kind and version.
fn schemas(root: &Path) -> Result<BTreeMap<String, Value>> {
    let manifest = fs::read_to_string(root.join("charts/install.yaml"))?;
    let mut schemas = BTreeMap::new();
    for document in serde_norway::Deserializer::from_str(&manifest) {
        let spec = Value::deserialize(document)?["spec"].take();
        for version in items(&spec["versions"]) {
            let names = [&spec["names"]["kind"], &version["name"]]
                .map(|it| it.as_str().unwrap_or_default());
            schemas.insert(
                names.join("/"),
                version["schema"]["openAPIV3Schema"].clone(),
            );
        }
    }
    ensure!(!schemas.is_empty(), "{root:?} has no CRDs");
    Ok(schemas)
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Finds what `new` rejects or reads differently. It does not judge patterns and CEL rules.
fn compare_schemas(path: &str, old: &Value, new: &Value, breaks: &mut Vec<String>) {
    if new.is_null() {
        return breaks.push(format!("{path} is gone"));
    }
    let number = |value: &Value, otherwise| value.as_f64().unwrap_or(otherwise);
    let is_within = |some, all| items(some).iter().all(|it| items(all).contains(it));
    let keys = old
        .as_object()
        .into_iter()
        .chain(new.as_object())
        .flatten()
        .map(|(key, _)| key);
    for key in std::collections::BTreeSet::from_iter(keys) {
        let (before, after) = (&old[key], &new[key]);
        let is_kept = match key.as_str() {
            "type" => before == after,
            "default" => {
                before.is_null()
                    || before == after
                    || NEW_DEFAULTS.iter().any(|it| path.ends_with(it))
            }
            "enum" => after.is_null() || !before.is_null() && is_within(before, after),
            "required" => is_within(after, before),
            key if key.starts_with("max") => number(after, f64::MAX) >= number(before, f64::MAX),
            key if key.starts_with("min") => number(after, f64::MIN) <= number(before, f64::MIN),
            _ => true,
        };
        if !is_kept {
            breaks.push(format!("{path}: {key} was {before}, and is {after}"));
        }
    }
    for (name, field) in old["properties"].as_object().into_iter().flatten() {
        compare_schemas(
            &format!("{path}.{name}"),
            field,
            &new["properties"][name],
            breaks,
        );
    }
    for key in ["items", "additionalProperties"] {
        if old[key].is_object() {
            compare_schemas(&format!("{path}[]"), &old[key], &new[key], breaks);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_schema_may_only_accept_more() {
        for (old, new, is_break) in [
            (json!({"enum": ["A"]}), json!({"enum": ["A", "B"]}), false),
            (json!({"enum": ["A", "B"]}), json!({"enum": ["A"]}), true),
            (json!({}), json!({"enum": ["A"]}), true),
            (json!({"maxLength": 5}), json!({}), false),
            (json!({}), json!({"maxLength": 5}), true),
            (json!({"minimum": 1}), json!({"minimum": 2}), true),
            (json!({"required": ["a"]}), json!({}), false),
            (json!({}), json!({"required": ["a"]}), true),
            (json!({"default": 3}), json!({"default": 5}), true),
            (
                json!({"items": {"type": "string"}}),
                json!({"items": {"type": "integer"}}),
                true,
            ),
            (
                json!({"properties": {"a": {}}}),
                json!({"properties": {"b": {}}}),
                true,
            ),
        ] {
            let mut breaks = Vec::new();
            compare_schemas("x", &old, &new, &mut breaks);
            assert_eq!(breaks.len(), usize::from(is_break), "{old} to {new}");
        }
    }
}
