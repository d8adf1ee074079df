//! Checks the labels and annotations of PVCs and the ServiceAccount. No dry run covers these objects, and a PVC that
//! the API server rejects would block the replacement of a member.

use super::{Violation, template};
use crate::cluster::TaskStoreClusterSpec;

const NAME_CHARS_MAX: usize = 63;
const PREFIX_CHARS_MAX: usize = 253;
const NAME: &str =
    "at most 63 letters, digits, '-', '_' or '.', starting and ending with a letter or digit";

pub fn violations(spec: &TaskStoreClusterSpec) -> Vec<Violation> {
    let (pvcs, account) = (&spec.storage, &spec.service_account_metadata);
    let mut found = Vec::new();
    for (path, labels, annotations) in [
        ("spec.storage", &pvcs.labels, &pvcs.annotations),
        (
            "spec.serviceAccountMetadata",
            &account.labels,
            &account.annotations,
        ),
    ] {
        found.extend(template::metadata(path, labels, annotations));
        let mut reject = |kind: &str, key: &str, rule: &str| {
            let field = format!("{path}.{kind}[{key}]");
            found.push(Violation::new(
                field.clone(),
                format!("{field} {rule} {NAME}"),
            ));
        };
        let bad_key = "must have a key with an optional DNS subdomain and '/', then";
        for (key, value) in labels {
            if !is_key(key) {
                reject("labels", key, bad_key);
            } else if !value.is_empty() && !is_name(value) {
                reject("labels", key, "must have a value of");
            }
        }
        // Kubernetes ignores the case of an annotation's prefix.
        for key in annotations
            .keys()
            .filter(|key| !is_key(&key.to_ascii_lowercase()))
        {
            reject("annotations", key, bad_key);
        }
    }
    found
}

fn is_key(key: &str) -> bool {
    let Some((prefix, name)) = key.split_once('/') else {
        return is_name(key);
    };
    prefix.len() <= PREFIX_CHARS_MAX
        && !prefix.contains(char::is_uppercase)
        && prefix.split('.').all(|label| is_word(label, "-"))
        && is_name(name)
}

fn is_name(text: &str) -> bool {
    text.len() <= NAME_CHARS_MAX && is_word(text, "-_.")
}

/// Whether the text is alphanumeric, apart from `punctuation` in its interior.
fn is_word(text: &str, punctuation: &str) -> bool {
    let is_plain = |c: char| c.is_ascii_alphanumeric();
    text.starts_with(is_plain)
        && text.ends_with(is_plain)
        && text.chars().all(|c| is_plain(c) || punctuation.contains(c))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::{TaskStoreCluster, validate};

    #[test]
    fn malformed_and_reserved_metadata_is_rejected_by_key() {
        let long = "a".repeat(64);
        for (kind, key, value, expected) in [
            ("labels", "example.org/cost_center", "A-1.b", ""),
            ("labels", "team", "", ""),
            ("annotations", "Example.org/role", "arn:role/a b", ""),
            ("labels", "team", "blue team", "must have a value"),
            ("labels", "team", &long, "must have a value"),
            ("labels", "Example.org/team", "blue", "must have a key"),
            ("labels", "a/b/c", "blue", "must have a key"),
            ("annotations", "/note", "", "must have a key"),
            ("annotations", "note-", "", "must have a key"),
            ("labels", "taskstore.dev/retired", "true", "is reserved"),
            ("labels", "app.kubernetes.io/name", "mine", "is reserved"),
            ("annotations", "taskstore.dev/kept", "true", "is reserved"),
        ] {
            for parent in ["storage", "serviceAccountMetadata"] {
                let spec = serde_json::from_value(json!({parent: {kind: {key: value}}})).unwrap();
                let found = validate(&TaskStoreCluster::new("demo", spec), None);
                let start = format!("spec.{parent}.{kind}[{key}] {expected}");
                assert_eq!(found.len(), usize::from(!expected.is_empty()), "{start}");
                assert!(
                    found.iter().all(|it| it.message.starts_with(&start)),
                    "{found:?}"
                );
            }
        }
    }
}
