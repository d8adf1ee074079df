//! Takes manifests from the manual, so that the tests apply what users copy.

use crate::build::cargo::workspace;
use crate::tests::TestContext;
use anyhow::{Context, Result};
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
