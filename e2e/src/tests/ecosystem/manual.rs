//! Takes manifests from the manual, so that the tests apply what users copy.

use crate::build::cargo::workspace;
use crate::tests::TestContext;
use anyhow::{Context, Result, ensure};
use serde_json::Value;
use std::fs;

/// The Kubernetes namespace in the manual's examples.
const NAMESPACE: &str = "shop";

/// Returns the first YAML block of a page that contains `text`, for the test's namespace.
pub fn manifest(test: &TestContext, page: &str, text: &str) -> Result<Value> {
    let manual = fs::read_to_string(workspace().join("docs").join(page))?;
    let blocks = manual.split("```yaml").skip(1);
    let mut blocks = blocks.filter_map(|it| it.split_once('\n')?.1.split("```").next());
    let block = blocks.find(|it| it.contains(text));
    let block = block.with_context(|| format!("docs/{page} has no block with {text}"))?;
    Ok(serde_norway::from_str(
        &block.replace(NAMESPACE, &test.namespace),
    )?)
}

/// Returns a file of `crds/examples`, for the test's namespace. `page` must show the same object.
pub fn example(test: &TestContext, file: &str, page: &str) -> Result<Value> {
    let text = fs::read_to_string(workspace().join("crds/examples").join(file))?;
    let example: Value = serde_norway::from_str(&text.replace(NAMESPACE, &test.namespace))?;
    let kind = example["kind"].as_str().context("no kind")?;
    let shown = manifest(test, page, &format!("kind: {kind}"))?;
    ensure!(shown == example, "docs/{page} differs from {file}");
    Ok(example)
}
