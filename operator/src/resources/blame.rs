//! Finds the field of the spec that a refusal of the API server is about.

use crds::TaskStoreCluster;
use serde_json::Value;

/// Length of the shortest value that counts. Shorter ones, like `1` or `on`, also stand in other sentences.
const VALUE_CHARS_MIN: usize = 3;
/// The pod template is an open object. Its fields are named in the API server's own words.
const TEMPLATE: &str = "spec.template";

/// Returns the field whose value the refusal repeats. The API server speaks of our objects, like a pod, so it
/// cannot name the field itself.
pub fn field(cluster: &TaskStoreCluster, refusal: &str) -> Option<String> {
    let spec = serde_json::to_value(&cluster.spec).ok()?;
    let mut found = Vec::new();
    collect("spec", &spec, refusal, &mut found);
    let (_, field) = found.into_iter().max_by_key(|(chars, _)| *chars)?;
    let is_below = field.starts_with(&format!("{TEMPLATE}."));
    Some(if is_below { TEMPLATE.into() } else { field })
}

fn collect(path: &str, value: &Value, refusal: &str, found: &mut Vec<(usize, String)>) {
    let note = |text: &str, found: &mut Vec<_>| {
        if text.len() >= VALUE_CHARS_MIN && has_word(refusal, text) {
            found.push((text.len(), path.to_owned()));
        }
    };
    match value {
        Value::String(text) => note(text, found),
        Value::Object(fields) => {
            for (key, value) in fields {
                // Keys with such signs are the user's, like those of labels.
                if key.contains(['/', '.', '-', ' ']) {
                    note(key, found);
                }
                collect(&format!("{path}.{key}"), value, refusal, found);
            }
        }
        Value::Array(items) => {
            for (index, item) in items.iter().enumerate() {
                collect(&format!("{path}[{index}]"), item, refusal, found);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}

/// Whether the text stands in the sentence by itself, not as a part of a longer name.
fn has_word(sentence: &str, word: &str) -> bool {
    let is_part = |char: char| char.is_alphanumeric() || "-_/.".contains(char);
    sentence.match_indices(word).any(|(at, _)| {
        let before = sentence[..at].chars().next_back();
        let mut after = sentence[at + word.len()..].chars();
        // A dot ends a sentence, or goes on with a name.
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
    fn a_refusal_is_about_the_field_whose_value_it_repeats() {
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
        for (refusal, named) in [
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
                field(&cluster, refusal).unwrap_or_default(),
                named,
                "{refusal}"
            );
        }
    }
}
