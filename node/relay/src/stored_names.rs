//! The field names in rows that were inserted for API version 1. Such a row may still be pending, or be sent again.

use std::collections::BTreeMap;

use serde_json::Value;
use serde_json::value::RawValue;

const RENAMED: [([&str; 2], &str); 3] = [
    (["attempts_max", "attemptsMax"], "max_attempts"),
    (["run_ms_max", "runMsMax"], "timeout_ms"),
    (["start_by_ms", "startByMs"], "expires_ms"),
];

/// Returns the task with the API's names and its values untouched, or `None` if it has no such field.
pub fn renamed(task: &str) -> Option<String> {
    let fields: BTreeMap<String, &RawValue> = serde_json::from_str(task).ok()?;
    let api_name = |name: &str| Some(RENAMED.iter().find(|it| it.0.contains(&name))?.1);
    fields.keys().find_map(|name| api_name(name))?;
    let fields = fields.iter().map(|(name, value)| {
        let name = Value::from(api_name(name).unwrap_or(name));
        format!("{name}:{value}")
    });
    Some(format!("{{{}}}", Vec::from_iter(fields).join(",")))
}
