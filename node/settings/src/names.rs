//! The documented names of API fields, as used in flags, `apply` files, resources and output.

/// Fields whose documented name differs from their name in the API, which cannot change.
const RENAMED: [(&str, &str); 19] = [
    ("abandoned_total", "lease_expirations_total"),
    ("abandonments", "lease_expirations"),
    ("attempts_max", "max_attempts"),
    ("bytes_max", "max_bytes"),
    ("crashes_max", "max_lease_expirations"),
    ("group_running_max", "max_group_concurrency"),
    ("group_starts_max", "group_rate_limit"),
    ("group_starts_per_ms", "group_rate_period"),
    ("has_rules", "has_settings"),
    ("keep_ms", "retention"),
    ("keep_tasks", "retention_count"),
    ("retry_ms_first", "backoff_initial"),
    ("retry_ms_max", "backoff_max"),
    ("run_ms_max", "timeout"),
    ("running_max", "max_concurrency"),
    ("start_by_ms", "expires"),
    ("starts_max", "rate_limit"),
    ("starts_per_ms", "rate_period"),
    ("tasks_max", "max_tasks"),
];

/// Returns the documented name of a field.
pub fn name(field: &str) -> String {
    let renamed = RENAMED.iter().find(|(api, _)| *api == field);
    renamed.map_or_else(|| alias(field), |(_, name)| (*name).to_owned())
}

/// Returns the API name without its unit, which is accepted as a hidden alias.
pub fn alias(field: &str) -> String {
    let words = field.split('_').filter(|word| *word != "ms");
    words.collect::<Vec<_>>().join("_")
}

/// Spells a name as in a Kubernetes resource.
pub fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut camel = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.extend(letters);
    }
    camel
}

pub fn is_milliseconds(field: &str) -> bool {
    field.split('_').any(|word| word == "ms")
}
