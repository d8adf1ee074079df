//! Takes manifests from the manual, so that the tests apply what users copy.

use crate::build::cargo::workspace;
use crate::tests::TestContext;
use anyhow::{Context, Result};
use serde::Deserialize;
use serde_json::Value;
use std::fs;

/// The Kubernetes namespace in the manual's examples.
const NAMESPACE: &str = "shop";

/// Returns the first object of this kind on a page, for the test's namespace.
pub fn manifest(test: &TestContext, page: &str, kind: &str) -> Result<Value> {
    let text = fs::read_to_string(workspace().join("docs").join(page))?;
    let text = text.replace(NAMESPACE, &test.namespace);
    let blocks = text.split("```yaml").skip(1);
    let blocks = blocks.filter_map(|it| it.split_once('\n')?.1.split("```").next());
    let documents = blocks.flat_map(serde_norway::Deserializer::from_str);
    let mut objects = documents.map_while(|it| Value::deserialize(it).ok());
    let found = objects.find(|it| it["kind"] == kind);
    found.with_context(|| format!("docs/{page} has no {kind}"))
}
