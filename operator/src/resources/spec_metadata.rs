//! Keeps the spec's labels and annotations on Services, PVCs and the ServiceAccount. Other controllers write to these
//! objects too, so each object records which keys came from the spec, and only those are ever removed.

use std::collections::BTreeMap;

use crds::names::annotation;
use crds::template::TemplateMetadata;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::{add_metadata, annotation_of};

type StringMap = BTreeMap<String, String>;
/// The keys of labels, then those of annotations.
type Keys = [Vec<String>; 2];

/// Adds the spec's labels and annotations, and records their keys.
pub(super) fn with(mut metadata: ObjectMeta, from_spec: &TemplateMetadata) -> ObjectMeta {
    add_metadata(&mut metadata, from_spec);
    let keys: Keys = [&from_spec.labels, &from_spec.annotations]
        .map(|entries| entries.keys().cloned().collect());
    if keys != Keys::default() {
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(annotation::FROM_SPEC.into(), json!(keys).to_string());
    }
    metadata
}

/// Returns the labels and annotations that came from the spec, with their current values.
pub fn read(found: &ObjectMeta) -> TemplateMetadata {
    let [labels, annotations] = recorded(found);
    let only = |keys: Vec<String>, all: &Option<StringMap>| {
        let entries = all.clone().into_iter().flatten();
        entries.filter(|(key, _)| keys.contains(key)).collect()
    };
    TemplateMetadata {
        labels: only(labels, &found.labels),
        annotations: only(annotations, &found.annotations),
    }
}

/// Whether an object has the wanted labels and annotations, and none that were removed from the spec.
pub fn is_current(found: &ObjectMeta, wanted: &ObjectMeta) -> bool {
    let has = |found: &Option<StringMap>, wanted: &Option<StringMap>| {
        let mut wanted = wanted.iter().flatten();
        wanted.all(|(key, value)| found.as_ref().and_then(|found| found.get(key)) == Some(value))
    };
    recorded(found) == recorded(wanted)
        && has(&found.labels, &wanted.labels)
        && has(&found.annotations, &wanted.annotations)
}

/// Returns the merge patch that gives an object the wanted labels and annotations.
pub fn repair(found: &ObjectMeta, wanted: &ObjectMeta) -> Value {
    let [labels, annotations] = recorded(found);
    let change = |earlier: Vec<String>, wanted: &Option<StringMap>| -> BTreeMap<String, Value> {
        let earlier = earlier.into_iter().map(|key| (key, Value::Null));
        let wanted = wanted.iter().flatten();
        let wanted = wanted.map(|(key, value)| (key.clone(), json!(value)));
        earlier.chain(wanted).collect()
    };
    let mut annotations = change(annotations, &wanted.annotations);
    annotations
        .entry(annotation::FROM_SPEC.into())
        .or_insert(Value::Null);
    json!({"metadata": {"labels": change(labels, &wanted.labels), "annotations": annotations}})
}

fn recorded(metadata: &ObjectMeta) -> Keys {
    let keys = annotation_of(metadata, annotation::FROM_SPEC).unwrap_or_default();
    serde_json::from_str(keys).unwrap_or_default()
}
