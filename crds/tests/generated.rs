//! Checks the generated CRDs and their reference page: they are up to date, and their schemas are well formed.

use serde_json::Value;

use crds::schema::definitions;

const CHART: &str = "../charts/taskstore-crds/templates";

#[test]
fn committed_crds_are_up_to_date() {
    let chart = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(CHART);
    for definition in definitions() {
        let committed = std::fs::read_to_string(chart.join(definition.file)).unwrap();
        assert!(
            committed == definition.yaml(),
            "{} is out of date: cargo xtask generate",
            definition.file
        );
    }
}

#[test]
fn reference_page_is_up_to_date() {
    let page = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/crds.md");
    assert!(
        std::fs::read_to_string(page).unwrap() == crds::reference::markdown(),
        "docs/crds.md is out of date: cargo xtask generate"
    );
}

#[test]
fn reference_page_has_a_row_for_every_field() {
    let page = crds::reference::markdown();
    every_node(|path, node| {
        if is_own(path) && !path.ends_with("[]") {
            let field = path.splitn(3, '.').last().unwrap();
            let about = node["description"].as_str().unwrap().replace('\n', " ");
            let is_row = |line: &str| {
                line.starts_with(&format!("| `{field}` |"))
                    && line.ends_with(&format!("| {about} |"))
                    && line.matches('|').count() == 5
            };
            assert!(page.lines().any(is_row), "{path} has no valid row");
        }
    });
}

#[test]
fn crds_contain_no_helm_template_syntax() {
    for definition in definitions() {
        assert!(!definition.yaml().contains("{{"), "{}", definition.file);
    }
}

#[test]
fn crds_fit_the_last_applied_annotation() {
    // kubectl keeps the last applied object in an annotation of at most 256 KiB.
    for definition in definitions() {
        let chars = definition.crd.to_string().len();
        assert!(chars < 256 << 10, "{}", definition.file);
    }
}

/// Calls `check` with the path of every node of the schema.
fn walk(path: &str, node: &Value, check: &mut impl FnMut(&str, &Value)) {
    check(path, node);
    for (key, child) in node["properties"].as_object().into_iter().flatten() {
        walk(&format!("{path}.{key}"), child, check);
    }
    for key in ["items", "additionalProperties"] {
        if node[key].is_object() {
            walk(&format!("{path}[]"), &node[key], check);
        }
    }
}

fn every_node(mut check: impl FnMut(&str, &Value)) {
    let mut nodes = 0;
    for definition in definitions() {
        let schema = &definition.crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        walk("", schema, &mut |path, node| {
            nodes += 1;
            check(path, node);
        });
    }
    assert!(nodes > 100, "only {nodes} nodes were walked");
}

/// The API server must reject numbers that overflow our types: one such object would break listing for all.
#[test]
fn integer_limits_fit_their_types() {
    every_node(|path, node| {
        if node["type"] == "integer" {
            let bound = |key: &str| node[key].as_i64().expect(path);
            let (least, max) = (bound("minimum"), bound("maximum"));
            let fits = |number| node["format"] != "int32" || i32::try_from(number).is_ok();
            assert!(least < max && fits(least) && fits(max), "{path}");
        }
    });
}

#[test]
fn every_string_list_and_map_has_a_size_limit() {
    every_node(|path, node| {
        let bounded = match node["type"].as_str() {
            Some("string") => ["maxLength", "enum", "format"]
                .iter()
                .any(|key| !node[key].is_null()),
            Some("array") => node["maxItems"].is_u64(),
            Some("object") => {
                node["additionalProperties"].is_null() || node["maxProperties"].is_u64()
            }
            _ => node["x-kubernetes-int-or-string"].is_null() || node["maxLength"].is_u64(),
        };
        assert!(bounded, "{path} has no bound: {node}");
    });
}

#[test]
fn schemas_have_no_nullable_or_float_limits() {
    every_node(|path, node| {
        assert!(node["nullable"].is_null(), "{path} is nullable");
        for key in ["minimum", "maximum"] {
            assert!(
                node[key].is_null() || node[key].is_i64(),
                "{path} has a float bound"
            );
        }
        let known = [
            Value::Null,
            "int32".into(),
            "int64".into(),
            "date-time".into(),
        ];
        assert!(
            known.contains(&node["format"]),
            "{path} has the format {}",
            node["format"]
        );
    });
}

/// `spec` itself has no default: the API server validates a default before defaulting its fields, which the rules need.
#[test]
fn objects_that_hold_defaults_default_to_an_empty_object() {
    every_node(|path, node| {
        let holds = node["properties"]
            .as_object()
            .is_some_and(|properties| properties.values().any(|child| !child["default"].is_null()));
        // An object with a required field cannot default to `{}`.
        if holds && path.starts_with(".spec.") && node["required"].is_null() {
            assert_eq!(node["default"], serde_json::json!({}), "{path}");
        }
    });
}

/// Without this default, Flux and other tools would report an object as done before the operator has seen it.
#[test]
fn observed_generation_defaults_to_minus_one() {
    for definition in definitions() {
        let schema = &definition.crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"];
        let status = &schema["properties"]["status"];
        let nobody = serde_json::json!({"observedGeneration": -1});
        assert_eq!(status["default"], nobody, "{}", definition.file);
    }
}

/// Excludes the fields of embedded Kubernetes types, which have their own descriptions.
fn is_own(path: &str) -> bool {
    let embedded = ["affinity.", "tolerations[]", "conditions[]", "valueFrom."];
    let is_below = path.starts_with(".spec.") || path.starts_with(".status.");
    is_below && !embedded.iter().any(|part| path.contains(part))
}

#[test]
fn every_field_of_spec_and_status_is_documented() {
    every_node(|path, node| {
        let text = node["description"].as_str().unwrap_or_default();
        assert!(
            !is_own(path) || path.ends_with("[]") || text.len() > 20,
            "{path} is not documented: {text:?}"
        );
    });
}

#[test]
fn every_setting_documents_its_default_and_mutability() {
    every_node(|path, node| {
        let is_setting = is_own(path) && path.starts_with(".spec.") && !path.contains("[]");
        if is_setting && node["properties"].is_null() {
            let text = node["description"].as_str().unwrap_or_default();
            let text = text.replace('\n', " ");
            for either in [
                &["Defaults to", "Optional.", "Required"][..],
                &["Mutable", "Immutable"],
            ] {
                assert!(
                    either.iter().any(|word| text.contains(word)),
                    "{path} does not say {either:?}: {text}"
                );
            }
        }
    });
}

#[test]
fn no_quantity_is_negative_as_a_string_or_as_a_number() {
    let mut quantities = 0;
    every_node(|path, node| {
        if !node["x-kubernetes-int-or-string"].is_null() {
            quantities += 1;
            assert!(node["minimum"].is_u64(), "{path}");
            assert!(node["pattern"].is_string(), "{path}");
        }
    });
    assert!(quantities >= 4, "{quantities}");
}
