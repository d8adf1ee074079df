//! Cases for `spec.members`.

use serde_json::{Value, json};

use super::Verdict::Accepted;
use super::{Case, change, create, rejected};

pub fn cases() -> Vec<Case> {
    let app = |members: Option<i32>, replicas: i32| -> Value {
        let template = json!({"spec": {"containers": [{"name": "app", "image": "app:1"}]}});
        let mut spec = json!({"replicas": replicas, "template": template});
        if let Some(members) = members {
            spec["members"] = json!(members);
        }
        spec
    };
    let odd = rejected("spec.members", "must be 1, 3, 5 or 7");
    let unequal = rejected("spec.members", "only while replicas equals it");
    vec![
        create("many app pods", app(Some(3), 500), Accepted),
        create("fewer replicas than members", app(Some(3), 2), Accepted),
        create("members without replicas", app(Some(3), 0), Accepted),
        create("no members", app(Some(0), 3), odd),
        create("four members", app(Some(4), 4), odd),
        create(
            "members without a template",
            json!({"members": 3}),
            rejected("spec.members", "requires template"),
        ),
        create(
            "many replicas without members",
            app(None, 10),
            rejected("spec.replicas", "set spec.members"),
        ),
        change("adding members", app(None, 5), app(Some(3), 10), Accepted),
        change("removing members", app(Some(3), 10), app(None, 3), Accepted),
        change(
            "removing members from an idle app",
            app(Some(3), 1),
            app(None, 1),
            unequal,
        ),
        change(
            "removing members from a busy app",
            app(Some(3), 7),
            app(None, 7),
            unequal,
        ),
    ]
}
