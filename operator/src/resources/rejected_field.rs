//! Maps a rejection by the API server to the spec field that caused it.

use crds::TaskStoreCluster;
use serde_json::Value;

/// Shorter values, like `1` or `on`, would match by accident.
const VALUE_CHARS_MIN: usize = 3;
/// Not narrowed down further, because the API server's message already names the pod's field.
const TEMPLATE: &str = "spec.template";

/// Returns the field whose value appears in the message. The API server only knows the rendered object, so it cannot
/// name the field itself.
pub fn find(cluster: &TaskStoreCluster, rejection: &str) -> Option<String> {
    let spec = serde_json::to_value(&cluster.spec).ok()?;
    let mut found = Vec::new();
    collect("spec", &spec, rejection, &mut found);
    let (_, field) = found.into_iter().max_by_key(|(chars, _)| *chars)?;
    let is_below = field.starts_with(&format!("{TEMPLATE}."));
    Some(if is_below { TEMPLATE.into() } else { field })
}

fn collect(path: &str, value: &Value, rejection: &str, found: &mut Vec<(usize, String)>) {
    let note = |text: &str, found: &mut Vec<_>| {
        if text.len() >= VALUE_CHARS_MIN && has_word(rejection, text) {
            found.push((text.len(), path.to_owned()));
        }
    };
    match value {
        Value::String(text) => note(text, found),
        Value::Object(fields) => {
            for (key, value) in fields {
                // Keys with these characters are user data, such as label keys.
                if key.contains(['/', '.', '-', ' ']) {
                    note(key, found);
                }
                collect(&format!("{path}.{key}"), value, rejection, found);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                collect(&format!("{path}[{index}]"), item, rejection, found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Whether the text appears on its own, and not as part of a longer name.
fn has_word(sentence: &str, word: &str) -> bool {
    let is_part = |char: char| char.is_alphanumeric() || "-_/.".contains(char);
    sentence.match_indices(word).any(|(at, _)| {
        let before = sentence[..at].chars().next_back();
        let mut after = sentence[at + word.len()..].chars();
        // A dot either ends the sentence or continues a name.
        let next = after
            .next()
            .filter(|next| *next != '.' || after.next().is_some_and(is_part));
        !before.is_some_and(is_part) && !next.is_some_and(is_part)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures;
    use serde_json::json;

    #[test]
    fn a_rejection_maps_to_the_field_whose_value_it_quotes() {
        let spec = json!({
            "serviceAccountName": "builder",
            "scheduling": {
                "priorityClassName": "hihg",
                "tolerations": [{"key": "disk", "operator": "Exist"}],
            },
            "podMetadata": {"annotations": {"my note/x y": "z"}},
            "resources": {"requests": {"memory": "64Mi"}},
            "template": {"spec": {"containers": [{"name": "app", "image": "app:1"}]}},
        });
        let cluster = fixtures::cluster(spec);
        for (rejection, named) in [
            (
                "no PriorityClass with name hihg was found",
                "spec.scheduling.priorityClassName",
            ),
            ("no PriorityClass with name hihger was found", ""),
            (
                "error looking up service account shop/builder: serviceaccount \"builder\" not found",
                "spec.serviceAccountName",
            ),
            (
                "spec.tolerations[0].operator: Invalid value: \"Exist\": operator must be Exists",
                "spec.scheduling.tolerations[0].operator",
            ),
            (
                "metadata.annotations: Invalid value: \"my note/x y\": name part must consist of",
                "spec.podMetadata.annotations",
            ),
            (
                "minimum memory usage per Container is 1Gi, but request is 64Mi.",
                "spec.resources.requests.memory",
            ),
            (
                "violates PodSecurity \"restricted\": container \"app\" must set",
                "spec.template",
            ),
            ("exceeded quota: small", ""),
        ] {
            assert_eq!(
                find(&cluster, rejection).unwrap_or_default(),
                named,
                "{rejection}"
            );
        }
    }
}
